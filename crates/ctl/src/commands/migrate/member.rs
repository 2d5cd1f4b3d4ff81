//! A member for the time of a migration: it is made in a data directory, lives alone, and is stopped with the command.
//!
//! In: the directory, and as whom the member is to come back. Out: an endpoint that only the owner of the directory can reach. The member is the
//! program `quorate`, on sockets in the directory, so no port is taken and nobody else writes.
//! Invariant: the process does not outlive this one, however this one ends.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use quorate_client::Config;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::commands::offline;
use crate::failure::{self, CommandError, CommandResult};
use crate::flags::Parsed;
use quorate_cli::exit_code;

/// How often to look whether the member serves.
const LOOK: Duration = Duration::from_millis(50);
/// How long a directory may be in use by the member of a command that was killed.
const PATIENCE: Duration = Duration::from_secs(15);
/// Names in the directory; none of them keeps a member from being made there.
const SOCKET: &str = ".migrate.sock";
const PEER_SOCKET: &str = ".migrate-peer.sock";
const LOG: &str = "migrate.log";

/// The member while it runs.
pub struct LocalMember {
    process: Child,
    dir: PathBuf,
}

/// The flag `--initial-cluster`, or what follows from the others. The member is alone: nobody else could be reached from here.
fn cluster(flags: &Parsed) -> CommandResult<String> {
    let (name, urls) = (flags.text("name"), flags.text("initial-advertise-peer-urls"));
    let own = || urls.split(',').map(|url| format!("{name}={}", url.trim())).collect::<Vec<_>>().join(",");
    let given = flags.text("initial-cluster");
    let other = given.split(',').find(|entry| !given.is_empty() && entry.split('=').next().map(str::trim) != Some(name));
    match other {
        Some(other) => Err(failure::bad_args(format!(
            "--initial-cluster names {other:?}, and --to-data-dir makes the member {name:?} alone: add others to it with `member add`, or start the new cluster first and name it with --to"
        ))),
        None if given.is_empty() => Ok(own()),
        None => Ok(given.to_string()),
    }
}

fn directory(flags: &Parsed) -> CommandResult<PathBuf> {
    let given = flags.text("to-data-dir");
    std::path::absolute(given).map_err(|e| failure::bad_args(format!("--to-data-dir {given}: {e}")))
}

/// Returns the error of the member's `--check-config`. Fails if the member has peers, which it would contact.
async fn check_configuration(flags: &Parsed, dir: &Path) -> CommandResult<Option<String>> {
    let mut command = command(&offline::program()?, dir, flags, &cluster(flags)?, Stdio::piped());
    let output = command.arg("--check-config").stdout(Stdio::piped()).output().await?;
    let [summary, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if summary.contains(&format!("\n{}: ", quorate_proto::OTHER_MEMBERS)) {
        return Err(failure::error(format!("{} holds a member of a larger cluster: name another directory", dir.display())));
    }
    Ok((!output.status.success()).then(|| errors.lines().last().unwrap_or_default().to_owned()))
}

/// Copies a stopped member. RocksDB never changes its table files, so those become symbolic links.
fn copy_member(from: &Path, to: &Path) -> std::io::Result<()> {
    if from.is_dir() {
        std::fs::create_dir(to)?;
        std::fs::read_dir(from)?
            .try_for_each(|entry| entry.and_then(|entry| copy_member(&entry.path(), &to.join(entry.file_name()))))
    } else if from.extension().is_some_and(|extension| extension == "sst" || extension == "blob") {
        std::os::unix::fs::symlink(from, to)
    } else {
        std::fs::copy(from, to).map(drop)
    }
}

impl LocalMember {
    /// Makes a member in the directory that `--to-data-dir` names, or goes on with the one that an earlier command made there.
    ///
    /// # Errors
    /// When the directory is another's or in use, or the program is not there.
    pub async fn start(flags: &Parsed) -> CommandResult<Self> {
        let dir = directory(flags)?;
        if dir.join("member").exists() {
            // The start reports the other errors itself, after waiting for an earlier command's member.
            check_configuration(flags, &dir).await?;
        }
        Self::start_in(flags, dir).await
    }

    /// Checks that [`Self::start`] would succeed, without changing the member. If the directory holds
    /// one, starts a copy of it in the returned temporary directory.
    pub async fn rehearse(flags: &Parsed) -> CommandResult<Option<(Self, TempDir)>> {
        let dir = directory(flags)?;
        if let Some(error) = check_configuration(flags, &dir).await? {
            return Err(failure::error(format!("no member can start in {}: {error}", dir.display())));
        }
        if !dir.join("member").exists() {
            return Ok(None);
        }
        let scratch = quorate_cli::private::temp_dir().or_else(|_| quorate_cli::private::temp_dir_in(&dir))?;
        let lock = File::open(dir.join("member/wal/lock"))?;
        lock.try_lock().map_err(|_| failure::error(format!("a member is running in {}", dir.display())))?;
        copy_member(&dir.join("member"), &scratch.path().join("member"))?;
        Ok(Some((Self::start_in(flags, scratch.path().to_owned()).await?, scratch)))
    }

    async fn start_in(flags: &Parsed, dir: PathBuf) -> CommandResult<Self> {
        let cluster = cluster(flags)?;
        let fails = |e: std::io::Error| failure::error(format!("{}: {e}", dir.display()));
        quorate_cli::private::create_dir(&dir).map_err(fails)?;
        let program = offline::program()?;
        let until = Instant::now() + PATIENCE;
        loop {
            // The member of a command that was killed takes a moment to end.
            while UnixStream::connect(dir.join(SOCKET)).is_ok() {
                if Instant::now() >= until {
                    return Err(failure::error(format!("another command migrates into {}: end it first", dir.display())));
                }
                sleep(LOOK).await;
            }
            let log = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(dir.join(LOG)).map_err(fails)?;
            let mut process = command(&program, &dir, flags, &cluster, log).spawn().map_err(fails)?;
            let ended = loop {
                if responds(&dir.join(SOCKET)).await.is_ok() {
                    return Ok(Self { process, dir });
                }
                match process.try_wait()? {
                    Some(status) => break status,
                    None => sleep(LOOK).await,
                }
            };
            if ended.code() != Some(exit_code::IN_USE) || Instant::now() >= until {
                let why = format!("the member in {} could not be started: {}", dir.display(), last_words(&dir));
                // The directory may be another's: it is left as it was.
                let _ = std::fs::remove_file(dir.join(LOG)).and_then(|()| std::fs::remove_dir(&dir));
                return Err(failure::error(why));
            }
            sleep(LOOK).await;
        }
    }

    /// Returns `base`, changed to reach this member.
    pub fn config(&self, base: Config) -> Config {
        Config { endpoints: vec![format!("unix://{}", self.dir.join(SOCKET).display())], credentials: None, tls: None, ..base }
    }

    /// Returns when it ends by itself, which is a failure.
    pub async fn ended(&mut self) -> CommandError {
        let _ = self.process.wait().await;
        failure::error(format!("the member in {} ended: {}", self.dir.display(), last_words(&self.dir)))
    }

    /// Stops it, after which all it has is on disk and `quorate` may start there.
    ///
    /// # Errors
    /// When it did not end well.
    pub async fn stop(mut self) -> CommandResult {
        if let Some(id) = self.process.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)) {
            // An error means that it is gone already, which its status tells.
            let _ = kill_process(id, Signal::TERM);
        }
        if !self.process.wait().await?.success() {
            let (dir, words) = (self.dir.display(), last_words(&self.dir));
            return Err(failure::error(format!("the member in {dir} did not end well: {words} (its log is {dir}/{LOG})")));
        }
        let _ = std::fs::remove_file(self.dir.join(LOG));
        Ok(())
    }
}

/// Waits for a response on `socket`. A connection proves nothing, because a member listens before it
/// locks its directory.
async fn responds(socket: &Path) -> quorate_client::Result<()> {
    let endpoint = format!("unix://{}", socket.display());
    quorate_client::get_response(&quorate_client::Config::new([endpoint.clone()]), &endpoint, "/version").await.map(drop)
}

fn command(program: &Path, dir: &Path, flags: &Parsed, cluster: &str, log: impl Into<Stdio>) -> Command {
    let socket = |name| format!("unix://{}", dir.join(name).display());
    let (client, peer) = (socket(SOCKET), socket(PEER_SOCKET));
    let mut command = Command::new(program);
    // The copy brings the source's users, whose certificates cannot be shown on a socket.
    command.arg("--data-dir").arg(dir).arg("--unix-clients-as-root");
    for (flag, value) in [
        ("--name", flags.text("name")),
        ("--initial-cluster", cluster),
        ("--initial-cluster-token", flags.text("initial-cluster-token")),
        ("--initial-advertise-peer-urls", flags.text("initial-advertise-peer-urls")),
        ("--listen-client-urls", &client),
        ("--advertise-client-urls", &client),
        ("--listen-peer-urls", &peer),
        ("--log-format", "console"),
        // No limit of this member may be lower than the source's.
        ("--quota-backend-bytes", "-1"),
        ("--max-request-bytes", "268435456"),
    ] {
        command.args([flag, value]);
    }
    // Settings of a server that is to run here later are not this one's.
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| ["ETCD_", "QUORATE_"].iter().any(|own| name.to_string_lossy().starts_with(own)))
    {
        command.env_remove(name);
    }
    // No client can renew a lease here, and the migration's hold does not cover every moment.
    command.arg("--suspend-lease-expiry");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    #[expect(unsafe_code, reason = "system calls between fork and exec, which touch no memory")]
    // SAFETY: umask and prctl may be called there.
    unsafe {
        command.pre_exec(|| {
            // Only the owner may connect to the sockets.
            rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
            #[cfg(target_os = "linux")]
            rustix::process::set_parent_process_death_signal(Some(Signal::TERM))?;
            Ok(())
        });
    }
    command
}

/// What the member said last.
fn last_words(dir: &Path) -> String {
    let said = std::fs::read(dir.join(LOG)).unwrap_or_default();
    let said = String::from_utf8_lossy(&said);
    said.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it said nothing").to_string()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::commands::migrate::FLAGS;

    /// A list that is copied from a server's command line is taken when the member stands there alone.
    #[test]
    fn the_member_is_alone() {
        let read = |line: &str| {
            let words: Vec<Bytes> = line.split_whitespace().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            cluster(&Parsed::read(&words, &FLAGS.iter().collect::<Vec<_>>()).unwrap()).map_err(|e| e.message.unwrap_or_default())
        };
        assert_eq!(read("").unwrap(), "default=http://localhost:2380");
        let own = "--name a --initial-advertise-peer-urls https://h:1,https://i:1";
        assert_eq!(read(own).unwrap(), "a=https://h:1,a=https://i:1");
        assert_eq!(read(&format!("{own} --initial-cluster a=https://h:1,a=https://i:1")).unwrap(), "a=https://h:1,a=https://i:1");
        let refused = read("--name a --initial-cluster a=https://h:1,b=https://i:1").unwrap_err();
        assert!(refused.contains("b=https://i:1") && refused.contains("member add"), "{refused}");
    }
}
