//! Each of Quorate's own settings takes effect or stops the start.

use super::*;

const FILE: &str = "--config-file=f";

/// Returns the error, which `--check-config` must report too.
fn error(args: &[&str], env: Env<'_>, file: &str) -> String {
    let error = parse(args, env, Some(file)).expect_err(&format!("{args:?} {env:?} {file}"));
    assert_eq!(parse(&[args, &["--check-config"]].concat(), env, Some(file)), Err(error.clone()));
    assert!(error.exit_code() == 1 && !error.to_string().contains("hunter2"), "{error}");
    error.to_string()
}

#[test]
fn flags_and_variables_apply_beside_a_file() {
    for (args, env, file) in [
        (&["--backup-url=/b", "--backup-keys=k"][..], &[][..], ""),
        (&[], &[("QUORATE_BACKUP_KEYS", "k")], "backup-url: /b"),
        (&["--backup-url=/b"], &[("QUORATE_BACKUP_KEYS", "k")], "backup-url: /b\nbackup-keys: ''"),
        (&["--backup-keys=", "--backup-retention=168h"], &[], "backup-url: /b\nbackup-keys: k\nbackup-retention: 10080m"),
    ] {
        let (config, warnings) = run(&[args, &[FILE]].concat(), env, Some(&format!("name: a\n{file}")));
        let backup = config.backup.expect(file);
        assert_eq!((backup.url.0.as_str(), backup.keys, warnings), ("/b", Some("k".into()), vec![]), "{args:?} {env:?}");
    }
    assert!(!run(&[FILE], &[("ETCD_ENABLE_V2", "true")], Some("")).0.enable_v2);
}

#[test]
fn setting_that_contradicts_the_file_is_rejected() {
    let file = "backup-url: /b";
    assert!(error(&[FILE, "--backup-url=/c"], &[], file).starts_with("--backup-url and the config file's key backup-url"));
    assert!(error(&[FILE], &[("QUORATE_BACKUP_URL", "/c")], file).starts_with("QUORATE_BACKUP_URL and"));
    assert!(error(&[FILE], &[("QUORATE_BACKUP_KEYS", "k")], "").contains("requires --backup-url"));
}

#[test]
fn empty_password_key_or_path_is_rejected() {
    for (args, env, file) in [
        (&["--root-password-file="][..], &[][..], ""),
        (&[FILE, "--root-password-file="], &[], "name: a"),
        (&[FILE], &[], "root-password-file: ''"),
        (&[FILE], &[], "root-password-file:"),
        (&[FILE], &[], "backup-url: /b\nbackup-keys:"),
        (&[], &[("QUORATE_ROOT_PASSWORD", "")], ""),
        (&["--backup-url=/b", "--backup-keys="], &[("QUORATE_BACKUP_KEYS", "k")], ""),
        (&[FILE], &[("QUORATE_BACKUP_KEYS", "")], "backup-url: /b"),
    ] {
        assert!(error(args, env, file).contains("is empty"), "{args:?} {env:?} {file}");
    }
    assert!(error(&["--backup-url=file://"], &[], "").contains("no path"));
}

#[test]
fn near_miss_of_a_variable_is_rejected_with_and_without_a_file() {
    for (name, meant) in [
        ("QUORATE_ROOT_PASWORD", "QUORATE_ROOT_PASSWORD?"),
        ("ETCD_ROOT_PASSWD", "QUORATE_ROOT_PASSWORD?"),
        ("ETCD_ROTO_PSASWORD", "QUORATE_ROOT_PASSWORD?"),
        ("ETCD_BAKCUP_URL", "QUORATE_BACKUP_URL?"),
        ("ETCD_ROOT_PWD", "QUORATE_ROOT_PASSWORD_FILE?"),
        ("QUORATE_AUTH_ROOT_PASSWORD", "QUORATE_ROOT_PASSWORD?"),
        ("QUORATE_ENCRYPTION_KEY", "QUORATE_BACKUP_KEYS?"),
        ("QUORATE_CONFIG_FILE", "ETCD_CONFIG_FILE?"),
        ("ETCD_ROOT_PASS", "QUORATE_ROOT_PASSWORD_FILE?"),
        ("quorate_root_password", "QUORATE_ROOT_PASSWORD?"),
        ("QUORAT_ROOT_PASSWORD", "QUORATE_ROOT_PASSWORD?"),
        ("\u{feff}ETCD_ROOT_PASSWORD", "QUORATE_ROOT_PASSWORD?"),
        ("QUORATE_BACKUP_KEYS ", "QUORATE_BACKUP_KEYS?"),
        ("QUORATE_BACKUP_KEY_FILE", "QUORATE_BACKUP_KEYS?"),
        ("QUORATE_BACKUP_ENCRYPTION_KEY", "QUORATE_BACKUP_KEYS?"),
        ("QUORATE_BACKUP_DIR", "QUORATE_BACKUP_URL?"),
        ("ETCD_BACKUP_URL", "QUORATE_BACKUP_URL?"),
        ("QUORATE_AUDIT_LOG", "QUORATE_AUDIT_LOG_PATH?"),
        ("QUORATE_MEMORY_LIMT", "QUORATE_MEMORY_LIMIT?"),
        ("QUORATE_CLIENT_CERT_AUTH", "ETCD_CLIENT_CERT_AUTH?"),
    ] {
        for args in [&[][..], &[FILE]] {
            let error = error(args, &[(name, "hunter2")], "");
            assert!(error.contains(meant), "{error}");
        }
    }
}

#[test]
fn near_miss_of_a_file_key_is_rejected() {
    for (file, meant) in [
        ("backup-key: k", "key backup-keys?"),
        ("backup_keys: k", "key backup-keys?"),
        ("backupKeys: k", "key backup-keys?"),
        ("backup-\u{200b}keys: k", "key backup-keys?"),
        ("backup\u{2011}url: /b", "key backup-url?"),
        ("QUORATE_BACKUP_URL: /b", "key backup-url?"),
        ("backup: {url: /b}", "key backup-url?"),
        ("backups:\n- keys: k", "key backup-keys?"),
        ("quorate: {audit-log-path: a}", "key audit-log-path?"),
        ("client-transport-security: {root-password-file: p}", "key root-password-file?"),
        ("root-password: hunter2", "key root-password-file?"),
        ("auth: {rootPassword: hunter2}", "key root-password-file?"),
        ("name: a\n---\nbackup-url: /b", "only the first YAML document"),
        ("etcd-program: /etcd", "variable QUORATE_ETCD_PROGRAM?"),
    ] {
        let error = error(&[FILE], &[], file);
        assert!(error.contains(meant), "{error}");
    }
}

#[test]
fn variables_of_services_and_other_programs_are_harmless() {
    let services = ["QUORATE", "QUORATE_BACKUP", "QUORATE_BACKUP_KEYS", "QUORATE_AUDIT_LOG", "ETCD", "ETCD_ROOT", "ETCD_PEER"];
    let suffixes = ["SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_CLIENT", "PORT", "PORT_2379_TCP", "PORT_2379_TCP_ADDR"];
    let of_services = services.iter().flat_map(|service| suffixes.map(|suffix| format!("{service}_{suffix}")));
    let others = "QUORATE_BIN QUORATE_CACHE QUORATE_IMAGE QUORATE_LEASE QUORATE_ACCEPT_DATA_LOSS QUORATE_RESTORE_PLAN QUORATE_SEEDS \
                  QUORATE_WRITE _QUORATE_SWITCH_VOTE ETCD_BIN ETCD_BACKUP_DIR \
                  ETCD_SNAPSHOTS_DIR ETCD_CONF_DIR ETCD_DAEMON_USER ETCD_ON_K8S ETCD_DISASTER_RECOVERY ETCD_START_FROM_SNAPSHOT \
                  ETCD_CLUSTER_DOMAIN ETCDCTL_PASSWORD MYSQL_ROOT_PASSWORD BACKUP_URL";
    for name in of_services.chain(others.split(' ').map(String::from)) {
        for args in [&[][..], &[FILE]] {
            let (_, warnings) = run(args, &[(&name, "value")], Some(""));
            assert!(warnings.iter().all(|warning| warning.level != Level::Unknown), "{warnings:?}");
        }
    }
    run(&[], &[("ETCD_SNAPSHOT_PATH", "/snapshots"), ("ETCD_BACKUP_KEEP", "7"), ("ETCD_CERT_STORE", "/certs")], None);
    run(&[FILE], &[("QUORATE_BACKUP_KEY", "")], Some("backup-key:\nname: a\n---\n[unclosed"));
}
