//! `--check-config` as whoever writes a configuration meets it: an exit code, a sentence, and nothing else.

use std::process::Command;

#[test]
fn a_check_says_what_is_wrong_and_starts_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let check = |text: &str| {
        let file = dir.path().join("quorate.yaml");
        std::fs::write(&file, format!("name: a\ndata-dir: {}/data\n{text}", dir.path().display())).expect("a file");
        let mut program = Command::new(env!("CARGO_BIN_EXE_quorate"));
        let ended = program.env_clear().arg("--check-config").arg("--config-file").arg(&file).output().expect("it runs");
        assert_eq!(std::fs::read_dir(dir.path()).expect("a folder").count(), 1, "{text}: something was written");
        (ended.status.code(), String::from_utf8(ended.stderr).expect("text"))
    };
    assert_eq!(check(""), (Some(0), String::new()));
    let tls = "listen-client-urls: https://127.0.0.1:1\nadvertise-client-urls: https://127.0.0.1:1\nclient-transport-security:\n";
    for (text, words) in [
        ("max-reqest-bytes: 10", "did you mean max-request-bytes?"),
        ("listen-client-urls: nowhere", "scheme"),
        (&format!("{tls}  {{cert-file: /absent.pem, key-file: /absent.key}}"), "/absent.pem"),
        ("auth-token: jwt,sign-method=RS256,priv-key=/absent.key", "/absent.key"),
        ("initial-cluster: b=http://127.0.0.1:2380", "couldn't find local name"),
    ] {
        let (code, said) = check(text);
        assert!(code == Some(1) && said.contains(words), "{text}: {code:?} {said}");
    }
}
