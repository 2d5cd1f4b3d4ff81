//! `--config-file`: read as etcd reads it, however it was saved.

use super::*;

const FILE: &str = "
name: m1
data-dir: /data
wal-dir:
snapshot-count: 5000
heartbeat-interval: 50
listen-client-urls: https://127.0.0.1:2379
initial-cluster:
cors:
enable-pprof: true
proxy: 'off'
discovery-fallback: proxy
auto-compaction-retention: 1
watch-progress-notify-interval: 5000000000
corrupt-check-time: 1h
log-outputs: [stderr]
cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]
feature-gates: InitialCorruptCheck=true
socket-options:
  reuse-port: true
client-transport-security:
  cert-file: c
  key-file: k
  client-cert-auth: true
  trusted-ca-file: ca
  allowed-cn: [root, admin]
peer-transport-security:
  auto-tls: true
  bogus: 1
colour: red
";

#[test]
fn the_file_replaces_etcd_s_flags_and_variables() {
    let (c, warnings) = run(&["--config-file=x.yml", "--name=flag"], &[("ETCD_DATA_DIR", "/env")], Some(FILE));
    assert_eq!((c.name.as_str(), c.data_dir.to_str(), c.wal_dir), ("m1", Some("/data"), None));
    assert_eq!((c.snapshot_count, c.heartbeat_interval), (5000, Duration::from_millis(50)));
    assert_eq!(c.initial_cluster, "m1=http://localhost:2380");
    assert_eq!(c.auto_compaction, AutoCompaction::Periodic(secs(3600)));
    assert_eq!((c.watch_progress_notify_interval, c.corrupt_check_interval), (secs(5), Some(secs(3600))));
    assert_eq!(c.tls.cipher_suites.len(), 2);
    assert!(c.features.initial_corrupt_check && c.socket_reuse_port);
    assert!(c.client_tls.cert_auth && c.peer_tls.auto);
    assert_eq!(c.client_tls.allowed_cns, ["root", "admin"]);
    for (setting, text) in [
        ("--name", "ignored, since etcd's settings come from the config file \"x.yml\""),
        ("ETCD_DATA_DIR", "ignored, since"),
        ("proxy", "removed"),
        ("peer-transport-security.bogus", "unknown key"),
        ("colour", "unknown key"),
        ("enable-pprof", "no Go runtime"),
    ] {
        assert!(warnings.iter().any(|w| w.setting == setting && w.message.contains(text)), "{setting}: {warnings:#?}");
    }
    let (c, _) = run(&[], &[("ETCD_CONFIG_FILE", "y.yml")], Some(""));
    assert_eq!(c.name, "default");
}

#[test]
fn the_file_is_read_as_etcd_s_yaml_library_reads_it() {
    let read = |text: &str| run(&["--config-file=f"], &[], Some(text)).0;
    assert_eq!(read("\u{feff}name: m2\n").name, "m2");
    assert_eq!(read("name: first\n---\nname: second\n").name, "first");
    for (word, on) in [("yes", true), ("On", true), ("no", false), ("OFF", false), ("true", true), ("false", false)] {
        assert_eq!(read(&format!("pre-vote: {word}\n")).pre_vote, on, "{word}");
    }
    let c = read("quota-backend-bytes: 1e9\nwatch-progress-notify-interval: 5e9\nv2-deprecation: not-yet\n");
    assert_eq!((c.quota_bytes, c.watch_progress_notify_interval), (Some(1_000_000_000), secs(5)));
}

#[test]
fn the_file_is_read_however_it_was_saved() {
    let text = "name: m\u{fc}\r\nmax-request-bytes: 1024\r\n";
    let wide = |bytes: fn(u16) -> [u8; 2]| "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(bytes).collect();
    let saved: [Vec<u8>; 4] = [text.into(), format!("\u{feff}{text}").into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)];
    for file in saved {
        match parse_saved(&["--config-file=f"], &[], Some(&file)) {
            Ok(Parsed::Run(c, warnings)) => {
                assert_eq!((c.name.as_str(), c.max_request_bytes, warnings), ("m\u{fc}", 1024, vec![]), "{file:x?}");
            }
            other => panic!("{file:x?}: {other:?}"),
        }
    }
    for (file, text) in [(&b"\xff\xfen"[..], "save the file as UTF-8"), (b"name: \xfc\n", "line 1 is not UTF-8")] {
        let error = parse_saved(&["--config-file=f"], &[], Some(file)).expect_err(text);
        assert!(error.exit_code() == 1 && error.to_string().contains(text), "{error}");
    }
}

/// What is set under a name that nothing has does nothing: a start warns and names the nearest, and a check counts it as an error.
#[test]
fn slips_of_the_pen_are_named() {
    const FILE: &str = "
max-reqest-bytes: 10
inital_cluster_state: new
client-transport-securty: {cert-file: c}
peer-transport-security: {trusted-ca-fil: ca}
colour: red
";
    let env = [("ETCD_QUOTA_BACKEND_BYTE", "1"), ("ETCD_PORT", "tcp://10.0.0.1:2379")];
    let unknown = |warnings: &[Warning]| {
        let slips = warnings.iter().filter(|w| w.level == Level::Unknown);
        slips
            .map(|w| (w.setting.clone(), w.message.rsplit_once("did you mean ").map(|(_, near)| near.to_owned())))
            .collect::<Vec<_>>()
    };
    let named =
        |slips: &[(&str, Option<&str>)]| slips.iter().map(|(s, n)| ((*s).to_owned(), n.map(str::to_owned))).collect::<Vec<_>>();
    assert_eq!(
        unknown(&run(&["--config-file=f"], &[], Some(FILE)).1),
        named(&[
            ("max-reqest-bytes", Some("max-request-bytes?")),
            ("inital_cluster_state", Some("initial-cluster-state?")),
            ("client-transport-securty", Some("client-transport-security?")),
            ("peer-transport-security.trusted-ca-fil", Some("peer-transport-security.trusted-ca-file?")),
            ("colour", None),
        ])
    );
    assert_eq!(unknown(&run(&[], &env, None).1), named(&[("ETCD_QUOTA_BACKEND_BYTE", Some("ETCD_QUOTA_BACKEND_BYTES?"))]));
    let rotation = ["--log-outputs=/l", "--enable-log-rotation", r#"--log-rotation-config-json={"MaxSize":1,"maxbackup":3}"#];
    assert_eq!(unknown(&run(&rotation, &[], None).1), named(&[("log-rotation-config-json", None)]));
    assert_eq!(unknown(&run(&["--auth-token=simple,ttl=5m"], &[], None).1), named(&[("auth-token", None)]));

    // The wish for a check is the command line's alone, and stands beside a file.
    for (args, env, checks) in [
        (&["--check-config", "--config-file=f"][..], &[][..], true),
        (&["--check-config"], &[], true),
        (&["--check-config=false"], &[], false),
        (&[], &[("QUORATE_CHECK_CONFIG", "true")], false),
    ] {
        match parse(args, env, Some("name: a")) {
            Ok(Parsed::Check(_, warnings)) => {
                assert!(checks && warnings.iter().all(|w| w.level == Level::Note), "{args:?}: {warnings:?}")
            }
            Ok(Parsed::Run(..)) => assert!(!checks, "{args:?}"),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn bad_files_are_refused() {
    for (file, text) in [
        (None, "config file \"f\": cannot be read"),
        (Some("- a\n"), "expected a map"),
        (Some("a: [1"), "not valid YAML"),
        (Some("name: {a: 1}"), "invalid value"),
        (Some("pre-vote: sometimes"), "expected true or false"),
        (Some("client-transport-security: 5"), "must be a map"),
        (Some("listen-peer-urls: nowhere"), "scheme"),
        (Some("watch-progress-notify-interval: 0.5"), "expected duration"),
        (Some("name: a\nname: b\n"), "duplicate"),
        (Some("discovery-config: {token: t}"), "both --discovery-token and --discovery-endpoints"),
    ] {
        let error = parse(&["--config-file", "f"], &[], file).expect_err(text);
        assert_eq!(error.exit_code(), 1);
        assert!(error.to_string().contains(text), "{file:?}: {error}");
    }
}

#[test]
fn pasted_file_is_rejected_with_the_cause_and_its_line() {
    for (file, cause) in [
        ("name: a\ndata-dir:\u{a0}/data\nwal-dir: /wal\n", "line 2 has a no-break space"),
        ("name:\u{202f}a\n", "line 1 has a no-break space"),
        ("name: a\r\npre-vote: true\u{a0}\r\n", "line 2 has a no-break space"),
        ("# a\u{a0}comment\nname: a\nlisten-peer-urls: \u{a0}x\n", "line 3 has a no-break space"),
        ("name: a\t# harmless\nsocket-options:\n\treuse-port: true\n", "line 3 has a tab"),
        ("```yaml\nname: a\n```\n", "line 1 has a Markdown code fence"),
        ("name: a\n```", "line 2 has a Markdown code fence"),
        ("name: a\nsocket-options:\n\u{a0}\u{a0}reuse-port: true\n", "line 3 has a no-break space"),
        ("~~~\nname: a\n~~~\n", "line 1 has a Markdown code fence"),
    ] {
        let error = parse(&["--config-file", "f"], &[], Some(file)).expect_err(file);
        assert_eq!(error.exit_code(), 1);
        assert!(error.to_string().starts_with(&format!("config file \"f\": {cause}")), "{file:?}: {error}");
    }
}

#[test]
fn harmless_pasted_character_is_not_blamed_for_another_mistake() {
    for file in ["name: a\t# a\u{a0}comment\nname: b\n", "#\u{a0}\tcomment\npre-vote: sometimes\n", "name: a\t\nx: [1\n"] {
        let error = parse(&["--config-file", "f"], &[], Some(file)).expect_err(file).to_string();
        assert!(!error.contains("replace it"), "{file:?}: {error}");
    }
}
