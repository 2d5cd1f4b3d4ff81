//! Export: `quorate snapshot export SOURCE --out FILE`, the way back to etcd.
//!
//! In: a snapshot file, with deltas if there are any, or the data directory of a member that does not run, be it one of etcd. Out: a
//! snapshot as etcd's tools read it. The source stays as it is; beside the new file lie, while it is made, about as many bytes again,
//! unless the source is a member of ours.

use super::arguments::{only_path, usage};
use super::input::Input;
use super::{progress, recover, source};
use crate::data_dir::{StartError, is_member, load_snapshot, open_still, require_etcd_data, verify_snapshot};
use crate::env::files::RealFiles;
use crate::exit::ExitError;
use crate::snapshot::{ReplayTarget, SnapshotError, is_pipe, save_for_etcd};
use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use quorate_cli::{exit_code, private};
use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};

pub(super) const FLAGS: &[Flag] = &[
    flag("out", Kind::Text, "file to create, or - for standard output"),
    flag("format", Kind::Text, "format to write; only etcd").or("etcd"),
    flag("wal-dir", Kind::Text, "WAL directory of a Quorate data directory, if separate"),
    flag("bump-revision", Kind::Text, "must be 0; pass it to etcdutl snapshot restore instead"),
    flag("mark-compacted", Kind::Bool, "must be false; pass it to etcdutl snapshot restore instead"),
    source::KEEP_REVISION,
    source::DISCARD_V2_KEYS,
    source::SKIP_HASH,
    source::WITHOUT_AUTH,
    source::INCREMENTAL,
    source::TO_REVISION,
    source::TO_TIME,
    source::ACCEPT_LOSS,
    source::MAP_SIZE,
];

/// Removes what lies beside the new file, and the file itself unless it is whole.
struct UnfinishedExport<'a> {
    rows: PathBuf,
    out: Option<&'a Path>,
}

impl Drop for UnfinishedExport<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.rows);
        if let Some(out) = self.out {
            let _ = std::fs::remove_file(out);
        }
    }
}

pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let (name, out) = (only_path(parsed)?, Path::new(parsed.text("out")));
    if parsed.text("format") != "etcd" {
        return Err(usage("snapshot export writes only the format etcd"));
    }
    let is_stdout = ["-", "/dev/stdout"].contains(&parsed.text("out"));
    let summary = |revision| {
        format!("wrote revision {revision} of {} to {}: etcdutl snapshot restore takes it", name.display(), out.display())
    };
    match parsed.text("out") {
        "" => Err(usage("snapshot export needs --out")),
        _ if !is_stdout && !is_pipe(out) => Ok(summary(export(parsed, &name, out)?)),
        _ => {
            let fail = |e: std::io::Error| ExitError {
                text: format!("cannot write to {} through TMPDIR: {e}", out.display()),
                code: exit_code::DISK,
            };
            let scratch = private::temp_dir().map_err(fail)?;
            let file = scratch.path().join("snapshot");
            let revision = export(parsed, &name, &file)?;
            let mut file = File::open(file).map_err(fail)?;
            // The reader may be slow, and a signal must not leave the file behind.
            drop(scratch);
            let mut sink = if is_stdout { private::stdout() } else { File::options().write(true).open(out) }.map_err(fail)?;
            std::io::copy(&mut file, &mut sink).map_err(fail)?;
            eprintln!("{}", summary(revision));
            Ok(String::new())
        }
    }
}

/// Writes the file `out` and returns its revision.
fn export(parsed: &Parsed, name: &Path, out: &Path) -> Result<i64, ExitError> {
    let (mut options, json) = (source::options(parsed)?, parsed.text("write-out") == "json");
    if options.bump_revision > 0 {
        return Err(usage("snapshot export takes no --bump-revision: give it to etcdutl snapshot restore"));
    }
    let is_ours = is_member(name);
    if is_ours && (!options.deltas.files.is_empty() || options.deltas.until != ReplayTarget::Newest) {
        return Err(usage("--incremental, --to-revision and --to-time need a snapshot file, not a data directory"));
    }
    let rows = PathBuf::from([out.as_os_str(), ".rows".as_ref()].into_iter().collect::<OsString>());
    for path in [out, &rows] {
        if path.exists() {
            return Err(ExitError { text: format!("{} already exists", path.display()), code: exit_code::DISK });
        }
    }
    require_etcd_data(name)?;
    let input = Input::open_stream(name)?;
    let fail =
        |e: StartError| ExitError { text: format!("{}: {}", input.name(), input.renamed(&e.to_string())), code: e.exit_code() };
    let wal_dir = parsed.given("wal-dir").then(|| parsed.text("wal-dir").into());
    let settings = recover::settings_of(&(input.path().to_path_buf(), wal_dir))?;
    if !is_ours {
        progress::reading("checking", &input, json, || verify_snapshot(input.path(), &mut options)).map_err(|e| input.error(e))?;
    }
    let mut begun = UnfinishedExport { rows, out: Some(out) };
    let save = |store: &_| {
        let saved = progress::writing(out, json, || save_for_etcd(store, out, options.without_auth));
        saved.map_err(|e: SnapshotError| fail(e.into()))
    };
    let revision = if is_ours {
        let member = open_still(&settings, &RealFiles::shared()).map_err(fail)?;
        member.complete_raise().map_err(fail)?;
        save(&member.store)?
    } else {
        let open = || load_snapshot(input.path(), &begun.rows, &settings, &options);
        let (store, reached) = progress::reading("reading", &input, json, open).map_err(fail)?;
        source::print_warnings(&reached);
        save(store.as_ref())?
    };
    begun.out = None;
    Ok(revision)
}
