//! `--check-config` as whoever writes a configuration meets it: an exit code, a summary, warnings, and no files.

use std::process::Command;

#[test]
fn a_check_says_what_is_wrong_and_starts_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let check = |text: &str| {
        let file = dir.path().join("quorate.yaml");
        let ports = ["listen-client-urls", "listen-peer-urls"].iter().filter(|key| !text.contains(*key));
        let ports: String = ports.map(|key| format!("{key}: http://127.0.0.1:0\n")).collect();
        std::fs::write(&file, format!("{ports}name: a\ndata-dir: {}/data\n{text}", dir.path().display())).expect("a file");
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
        ("backup-url: /absent\nbackup-keys: /absent.key", "/absent.key"),
        ("initial-cluster: b=http://127.0.0.1:2380", "couldn't find local name"),
    ] {
        let (code, said) = check(text);
        assert!(code == Some(1) && said.contains(words), "{text}: {code:?} {said}");
    }
}

/// Checks one setting as a flag, as a variable and as a file key. Returns each verdict with its output.
fn check_each_way(name: &str, value: &str) -> [(bool, String); 3] {
    let dir = tempfile::tempdir().unwrap();
    let url = "http://127.0.0.1:0";
    let settings = [
        ("listen-client-urls", url),
        ("listen-peer-urls", url),
        ("advertise-client-urls", "http://a:1"),
        ("audit-log-path", "-"),
        (name, value),
    ];
    let variable = |name: &str| quorate::config::flags().iter().find(|flag| flag.name == name).unwrap().env_name();
    std::fs::write(
        dir.path().join("file"),
        settings.map(|(name, value)| format!("{name}: {value}\n").replace(": -\n", ": '-'\n")).concat(),
    )
    .unwrap();
    let mut commands = [(); 3].map(|()| Command::new(env!("CARGO_BIN_EXE_quorate")));
    commands[0].env_clear().args(settings.map(|(name, value)| format!("--{name}={value}")));
    commands[1].env_clear().envs(settings.map(|(name, value)| (variable(name), value)));
    commands[2].env_clear().arg("--config-file=file");
    commands.map(|mut command| {
        let output = command.current_dir(dir.path()).arg("--check-config").output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    })
}

#[test]
fn every_size_has_the_same_grammar_in_every_source() {
    for name in ["quota-backend-bytes", "max-request-bytes", "memory-limit", "snapshot-rate", "audit-log-max-size"] {
        for (value, bytes) in
            [("1.5GiB", 3 << 29), ("512Mi", 512 << 20), ("500 mb", 500_000_000), ("1e9", 1_000_000_000), ("99999999", 99_999_999)]
        {
            for (is_valid, output) in check_each_way(name, value) {
                assert!(is_valid && output.contains(&format!("\n{name}: {bytes} bytes")), "{name} {value}: {output}");
            }
        }
    }
}

#[test]
fn doubtful_values_pass_with_a_warning_that_names_them() {
    for (name, value, words) in [
        ("audit-log-max-size", "100", "100 bytes is implausibly small"),
        ("quota-backend-bytes", "8192", "8192 bytes is implausibly small"),
        ("host-whitelist", "a.test:2379", "\"a.test:2379\" probably matches nothing"),
        ("audit-exclude-users", "kube-*", "\"kube-*\" probably matches nothing"),
        ("client-cert-allowed-cn", "CN=app", "\"CN=app\" probably matches nothing"),
        ("peer-cert-allowed-hostname", "“a”", "\"“a”\" probably matches nothing"),
    ] {
        for (is_valid, output) in check_each_way(name, value) {
            assert!(is_valid && output.contains(&format!("{name}: {words}")), "{output}");
        }
    }
}

#[test]
fn error_names_a_setting_as_the_user_must_write_it() {
    let [flag, variable, file] = check_each_way("election-timeout", "0.2s").map(|(_, output)| output);
    assert!(flag.ends_with("200ms should be at least 5 times as long as --heartbeat-interval (100ms)\n"), "{flag}");
    assert!(variable.contains("ETCD_HEARTBEAT_INTERVAL") && file.contains("`heartbeat-interval`"), "{variable}{file}");
}

#[test]
fn etcds_variable_enables_the_v2_api_unless_quorates_is_set() {
    for (etcds, own, expected) in [("true", "", Some(true)), ("true", "false", Some(false)), ("maybe", "", None)] {
        let env = [("ETCD_ENABLE_V2".into(), etcds.into()), ("QUORATE_ENABLE_V2".into(), own.into())];
        match quorate::config::Config::from_env_and_args([].into_iter(), env.into_iter(), |path| std::fs::read(path), || None) {
            Ok(quorate::config::Parsed::Run(config, _)) => assert_eq!(Some(config.enable_v2), expected),
            other => assert!(expected.is_none() && other.is_err_and(|error| error.to_string().contains("ETCD_ENABLE_V2"))),
        }
    }
}
