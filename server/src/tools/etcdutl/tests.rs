//! etcdutl's commands on snapshots of either form and on a member's data directory.

use super::*;
use crate::tools::tests::damaged_files::saved;

/// Runs a command line: what it prints, or its exit code and error.
fn utl(line: &[&str]) -> Result<String, (i32, String)> {
    let args = std::iter::once("/usr/bin/etcdutl").chain(line.iter().copied()).map(OsString::from);
    run(args).expect("it is called etcdutl").map_err(|failure| (failure.code, failure.text))
}

/// A link and a first word lead here; the server's own command lines do not.
#[test]
fn names_that_call_it() {
    let called = |line: &str| run(line.split(' ').map(OsString::from)).map(|done| done.unwrap());
    let version = Some("etcdutl version: 3.7.3\nAPI version: 3.7".to_string());
    assert_eq!((called("bin/etcdutl version"), called("quorate etcdutl version")), (version.clone(), version));
    assert_eq!((called("quorate"), called("quorate --name etcdutl"), called("etcd snapshot status f")), (None, None, None));
}

/// Mistakes have etcdutl's words and exit codes.
#[test]
fn mistakes() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().to_str().unwrap();
    let database = format!("stat {dir}/member/snap/db: no such file or directory");
    for (line, code, text) in [
        (&["nonsense"][..], FAILED, "unknown command \"nonsense\" for \"etcdutl\""),
        (&["defrag"], FAILED, "required flag(s) \"data-dir\" not set"),
        (&["defrag", "--data-dir", dir], FAILED, &format!("Failed to defragment etcd data[{dir}] ({database})")),
        (&["hashkv"], FAILED, "accepts 1 arg(s), received 0"),
        (&["hashkv", dir], FAILED, &database),
        (&["hashkv", dir, "-w", "xml"], BAD_FEATURE, "unsupported output format"),
        (&["migrate", "--data-dir", dir], FAILED, "required flag(s) \"target-version\" not set"),
        (&["migrate", "--data-dir", dir, "--target-version", "3"], BAD_ARGS, "wrong target version format"),
        (&["snapshot", "status"], BAD_ARGS, "snapshot status requires exactly one argument"),
        (&["snapshot", "status", "nofile"], FAILED, "stat nofile: no such file or directory"),
        (&["snapshot", "restore", "f", "--mark-compacted"], BAD_ARGS, "--mark-compacted required"),
    ] {
        let refused = utl(line).unwrap_err();
        assert!(refused.0 == code && refused.1.starts_with(text), "{line:?}: {refused:?}");
    }
}

/// A snapshot of either form and the member made of it have one hash, which a defragmentation does not change. One that is in use is
/// refused.
#[tokio::test]
async fn one_hash() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_string();
    std::fs::write(path("own"), saved(1, None).await).unwrap();
    std::fs::write(path("etcd"), saved(1, Some("3.7.0")).await).unwrap();
    let data = path("data");
    assert_eq!(utl(&["snapshot", "restore", &path("own"), "--data-dir", &data]), Ok(String::new()));
    let hash = utl(&["hashkv", &data]).unwrap();
    assert!(hash.ends_with(", 199, -1"), "{hash}");
    assert_eq!((utl(&["hashkv", &path("own")]), utl(&["hashkv", &path("etcd")])), (Ok(hash.clone()), Ok(hash.clone())));
    assert_eq!(utl(&["defrag", "--data-dir", &data]), Ok(String::new()));
    assert_eq!(utl(&["hashkv", &data]), Ok(hash));
    let future = utl(&["hashkv", &data, "--rev", "200"]).unwrap_err();
    assert_eq!(future.1, "mvcc: required revision is a future revision");

    let settings = recover::settings_of(&(data.clone().into(), None)).unwrap();
    let _member = data_dir::open_still(&settings, &RealFiles::shared()).unwrap();
    for line in [&["defrag", "--data-dir", &data][..], &["hashkv", &data]] {
        let refused = utl(&[line, &["--timeout", "1ms"]].concat()).unwrap_err();
        assert_eq!(refused.0, FAILED, "{refused:?}");
    }
}

/// Data of ours fit every version of ours; for an etcd there is a way that the command names.
#[tokio::test]
async fn migrations() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_string();
    std::fs::write(path("own"), saved(1, None).await).unwrap();
    utl(&["snapshot", "restore", &path("own"), "--data-dir", &path("data")]).unwrap();
    let to = |version: &str| utl(&["migrate", "--data-dir", &path("data"), "--target-version", version]);
    assert_eq!(to("3.7"), Ok(String::new()));
    assert!(to("3.6").unwrap_err().1.contains("quorate snapshot export"));
}
