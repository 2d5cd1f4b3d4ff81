//! The configuration as an operator meets it: a command line, an environment or a file goes in; a configuration, a
//! warning or an error with its exit code comes out. All cases go through `check`.

mod file;
mod first_members;
mod own_settings;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use quorate::config::{
    AllowList, AuthToken, AutoCompaction, BootstrapSource, Config, ConfigError, Discovery, Effect, JwtMethod, Kind, Level,
    LogLevel, LogOutput, Parsed, TlsVersion, Warning, flags, help_text, version_text,
};

/// Where this host is reached, by its default route.
const HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);

type Env<'a> = &'a [(&'a str, &'a str)];

fn parse(args: &[&str], env: Env<'_>, file: Option<&str>) -> Result<Parsed, ConfigError> {
    parse_saved(args, env, file.map(str::as_bytes))
}

/// The same with a file as somebody saved it.
fn parse_saved(args: &[&str], env: Env<'_>, file: Option<&[u8]>) -> Result<Parsed, ConfigError> {
    Config::from_env_and_args(
        args.iter().map(OsString::from),
        env.iter().map(|(key, value)| (OsString::from(key), OsString::from(value))),
        |_| file.map(<[u8]>::to_vec).ok_or_else(|| io::Error::from(io::ErrorKind::NotFound)),
        || Some(HOST.into()),
    )
}

fn run(args: &[&str], env: Env<'_>, file: Option<&str>) -> (Config, Vec<Warning>) {
    match parse(args, env, file) {
        Ok(Parsed::Run(config, warnings)) => (*config, warnings),
        other => panic!("{args:?} {env:?}: {other:?}"),
    }
}

/// What a case expects.
enum Expect<'a> {
    /// The configuration satisfies this.
    Holds(fn(&Config) -> bool),
    /// A warning about this setting holds this text.
    Warns(&'a str, &'a str),
    /// Exit code, and a text in the error.
    Fails(i32, &'a str),
}

use Expect::{Fails, Holds, Warns};

/// The only caller of the parser: runs one case against what it expects.
fn check(args: &[&str], env: Env<'_>, expect: Expect<'_>) {
    let outcome = parse(args, env, None);
    match (expect, outcome) {
        (Holds(holds), Ok(Parsed::Run(config, _))) => assert!(holds(&config), "{args:?} {env:?}: {config:#?}"),
        (Warns(setting, text), Ok(Parsed::Run(_, warnings))) => {
            let found = warnings.iter().any(|w| w.setting == setting && w.message.contains(text));
            assert!(found, "{args:?} {env:?}: no warning {setting:?} {text:?} in {warnings:#?}");
        }
        (Fails(code, text), Err(error)) => {
            assert_eq!(error.exit_code(), code, "{args:?}: {error}");
            assert!(error.to_string().contains(text), "{args:?}: {error} lacks {text:?}");
        }
        (_, other) => panic!("{args:?} {env:?}: {other:?}"),
    }
}

fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

#[test]
fn no_flags_give_etcd_s_defaults() {
    let (c, warnings) = run(&[], &[], None);
    assert_eq!(c.name, "default");
    assert_eq!(c.data_dir.to_str(), Some("default.etcd"));
    assert_eq!(c.initial_cluster, "default=http://localhost:2380");
    assert_eq!(c.initial_cluster_token, "etcd-cluster");
    assert_eq!((c.heartbeat_interval, c.election_timeout), (Duration::from_millis(100), secs(1)));
    assert_eq!((c.election_ticks(), c.request_timeout()), (10, secs(7)));
    assert_eq!((c.snapshot_count, c.snapshot_catchup_entries), (10_000, 5_000));
    assert_eq!((c.max_txn_ops, c.max_request_bytes, c.quota_bytes), (128, 1_572_864, Some(2 << 30)));
    assert_eq!((c.max_concurrent_streams, c.max_learners, c.bcrypt_cost), (None, 1, 10));
    assert_eq!(c.keepalive_min_time, Some(secs(5)));
    assert_eq!(c.keepalive.map(|k| (k.interval, k.timeout)), Some((secs(7200), secs(20))));
    assert_eq!(c.listen_client_urls.iter().map(ToString::to_string).collect::<Vec<_>>(), ["http://localhost:2379"]);
    assert_eq!(c.listen_peer_urls.iter().map(ToString::to_string).collect::<Vec<_>>(), ["http://localhost:2380"]);
    assert!(c.listen_client_http_urls.is_empty() && c.listen_metrics_urls.is_empty());
    assert!(c.pre_vote && c.strict_reconfig_check && c.initial_election_tick_advance && c.grpc_gateway);
    assert!(!c.extensive_metrics && !c.force_new_cluster && !c.unsafe_no_fsync);
    assert!(!c.client_tls.is_on() && !c.peer_tls.is_on());
    assert_eq!((c.tls.min, c.tls.max, c.tls.cipher_suites.len()), (TlsVersion::Tls12, TlsVersion::Tls13, 0));
    assert_eq!((&c.cors, &c.host_whitelist), (&AllowList::All, &AllowList::All));
    assert_eq!(c.auth_token, AuthToken::Simple { ttl: secs(300) });
    assert_eq!(c.auto_compaction, AutoCompaction::Off);
    assert_eq!((c.compaction_batch_limit, c.compaction_sleep_interval), (1000, Duration::from_millis(10)));
    assert_eq!(c.watch_progress_notify_interval, secs(600));
    assert_eq!((c.corrupt_check_interval, c.compact_hash_check_interval), (None, secs(60)));
    assert_eq!((c.downgrade_check_interval, c.warning_unary_request_duration), (Some(secs(5)), Duration::from_millis(300)));
    assert_eq!((c.log.level, c.log.outputs), (LogLevel::Info, vec![LogOutput::Stderr]));
    assert!(!c.features.compact_hash_check && !c.features.initial_corrupt_check);
    assert_eq!((c.memory_limit_bytes, c.snapshot_rate_bytes_per_second), (None, None));
    assert!(warnings.iter().all(|w| w.level == Level::Note), "{warnings:?}");
}

#[test]
fn kubeadm_s_command_line_means_what_it_says() {
    let args = [
        "--advertise-client-urls=https://10.0.0.7:2379",
        "--cert-file=/etc/kubernetes/pki/etcd/server.crt",
        "--client-cert-auth=true",
        "--data-dir=/var/lib/etcd",
        "--feature-gates=InitialCorruptCheck=true",
        "--initial-advertise-peer-urls=https://10.0.0.7:2380",
        "--initial-cluster=cp-1=https://10.0.0.7:2380",
        "--key-file=/etc/kubernetes/pki/etcd/server.key",
        "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.7:2379",
        "--listen-metrics-urls=http://127.0.0.1:2381",
        "--listen-peer-urls=https://10.0.0.7:2380",
        "--name=cp-1",
        "--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt",
        "--peer-client-cert-auth=true",
        "--peer-key-file=/etc/kubernetes/pki/etcd/peer.key",
        "--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
        "--snapshot-count=10000",
        "--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
        "--watch-progress-notify-interval=5s",
    ];
    let (c, warnings) = run(&args, &[], None);
    // The one flag of it that is not needed here says so.
    assert_eq!(warnings.iter().map(|w| (w.level, w.setting.as_str())).collect::<Vec<_>>(), [(Level::Note, "snapshot-count")]);
    assert_eq!((c.name.as_str(), c.data_dir.to_str()), ("cp-1", Some("/var/lib/etcd")));
    assert_eq!(c.watch_progress_notify_interval, secs(5));
    assert!(c.features.initial_corrupt_check);
    assert_eq!(c.listen_client_urls.len(), 2);
    assert_eq!(c.listen_metrics_urls[0].to_string(), "http://127.0.0.1:2381");
    for tls in [&c.client_tls, &c.peer_tls] {
        assert!(tls.is_on() && tls.cert_auth && tls.require_client_cert && !tls.auto);
        assert_eq!(tls.trusted_ca.as_ref().and_then(|p| p.to_str()), Some("/etc/kubernetes/pki/etcd/ca.crt"));
    }
    let BootstrapSource::Form(boot) = c.first_start().expect("bootstrap") else { panic!("expected a new cluster") };
    assert_eq!((boot.members.len(), boot.members[0].id), (1, boot.local_id));

    let mut joining = args.to_vec();
    joining[6] = "--initial-cluster=cp-0=https://10.0.0.6:2380,cp-1=https://10.0.0.7:2380";
    joining.push("--initial-cluster-state=existing");
    let BootstrapSource::Join(members) = run(&joining, &[], None).0.first_start().expect("join") else {
        panic!("expected to join")
    };
    assert_eq!(members.keys().collect::<Vec<_>>(), ["cp-0", "cp-1"]);
}

#[test]
fn flags_are_written_as_go_reads_them() {
    for args in [&["--name=a"][..], &["--name", "a"], &["-name=a"], &["-name", "a"], &["--name=b", "--name", "a"]] {
        check(args, &[], Holds(|c| c.name == "a"));
    }
    check(&["--pre-vote=f"], &[], Holds(|c| !c.pre_vote));
    check(&["--force-new-cluster"], &[], Holds(|c| c.force_new_cluster));
    check(&["-force-new-cluster=T", "--"], &[], Holds(|c| c.force_new_cluster));
    check(&["--name", "--odd"], &[], Holds(|c| c.name == "--odd"));
    check(&["--name="], &[], Holds(|c| c.name.is_empty() && c.data_dir.to_str() == Some(".etcd")));
    check(&["--heartbeat-interval=0x32"], &[], Holds(|c| c.heartbeat_interval == Duration::from_millis(50)));
    check(&["--listen-peer-urls="], &[], Holds(|c| c.listen_peer_urls[0].to_string() == "http://localhost:2380"));
    check(
        &["--feature-gates=AllAlpha=true,CompactHashCheck=true", "--feature-gates=SetMemberLocalAddr=0"],
        &[],
        Holds(|c| c.features.initial_corrupt_check && !c.features.set_member_local_addr),
    );
    for (args, code, text) in [
        (&["--nmae=a"][..], 2, "did you mean --name?"),
        (&["--frobnicate"], 2, "unknown flag --frobnicate"),
        (&["--name"], 2, "--name needs a value"),
        (&["---name=a"], 2, "bad flag syntax"),
        (&["--=a"], 2, "bad flag syntax"),
        (&["--pre-vote=maybe"], 2, "invalid value \"maybe\" for --pre-vote"),
        (&["--pre-vote", "false"], 1, "\"false\" is not a valid flag"),
        (&["-"], 1, "not a valid flag"),
        (&["--", "x"], 1, "\"x\" is not a valid flag"),
        (&["--name=a", "gateway"], 1, "\"gateway\" is not a valid flag: a proxy is started with its name first"),
        (&["--max-txn-ops=-1"], 2, "whole number"),
        (&["--max-concurrent-streams=4294967296"], 2, "above 4294967295"),
        (&["--grpc-keepalive-timeout=20"], 2, "unit is missing"),
        (&["--corrupt-check-time=-1"], 2, "unit"),
        (&["--initial-cluster-state=old"], 2, "new, existing"),
        (&["--feature-gates=Nope=true"], 2, "unrecognized feature gate: Nope"),
        (&["--feature-gates=PriorityRequest"], 2, "missing bool value for PriorityRequest"),
        (&["--listen-peer-urls=localhost:2380"], 2, "scheme must be http"),
        (&["--memory-limit=lots"], 2, "MiB"),
    ] {
        check(args, &[], Fails(code, text));
    }
}

#[test]
fn every_flag_of_the_catalogue_takes_its_own_default() {
    for flag in flags().iter().filter(|f| f.name != "version" && f.name != "config-file") {
        if matches!(flag.kind, Kind::Choices(_)) || ["listen-client-urls", "root-password-file"].contains(&flag.name) {
            continue;
        }
        let arg = format!("--{}={}", flag.name, flag.default);
        let (_, warnings) = run(&[&arg], &[], None);
        let noted = warnings.iter().any(|w| w.setting == flag.name && w.message.starts_with("has no effect"));
        assert_eq!(noted, matches!(flag.effect, Effect::None(_)), "{arg}: {warnings:?}");
    }
    check(&["--v2-deprecation=write-only,gone"], &[], Warns("v2-deprecation", "no v2 store"));
}

#[test]
fn experimental_settings_of_etcd_3_5_are_aliases() {
    let kubeadm = ["--experimental-initial-corrupt-check", "--experimental-watch-progress-notify-interval", "5s"];
    let kubespray =
        [("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "true"), ("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s")];
    let file = "experimental-initial-corrupt-check: yes\nexperimental-watch-progress-notify-interval: 5000000000\n";
    for (config, warnings) in [run(&kubeadm, &[], None), run(&[], &kubespray, None), run(&["--config-file=f"], &[], Some(file))] {
        assert!(config.features.initial_corrupt_check && config.watch_progress_notify_interval == secs(5));
        assert_eq!(warnings.iter().filter(|warning| warning.message.starts_with("deprecated: use --")).count(), 2);
    }
    check(&["--max-learners=2", "--experimental-max-learners=3"], &[], Holds(|c| c.max_learners == 2));
    check(&["--experimental-max-learners=2", "--experimental-max-learners=3"], &[], Holds(|c| c.max_learners == 3));
    let variables = [("ETCD_MAX_LEARNERS", "4"), ("ETCD_EXPERIMENTAL_MAX_LEARNERS", "5")];
    check(&["--experimental-max-learners=3"], &variables, Holds(|c| c.max_learners == 3));
    check(&[], &variables, Holds(|c| c.max_learners == 4));
    check(&["--feature-gates=InitialCorruptCheck=false", kubeadm[0]], &[], Holds(|c| !c.features.initial_corrupt_check));
    check(&["--experimental-max-learners=x"], &[], Fails(2, "--experimental-max-learners"));
    for flag in [
        "bootstrap-defrag-threshold-megabytes=1",
        "compact-hash-check-enabled",
        "compact-hash-check-time=1m",
        "compaction-batch-limit=10",
        "compaction-sleep-interval=1ms",
        "corrupt-check-time=1m",
        "distributed-tracing-address=localhost:1",
        "distributed-tracing-instance-id=a",
        "distributed-tracing-sampling-rate=1",
        "distributed-tracing-service-name=a",
        "downgrade-check-time=1s",
        "enable-distributed-tracing",
        "enable-lease-checkpoint",
        "enable-lease-checkpoint-persist=false",
        "memory-mlock",
        "peer-skip-client-san-verification",
        "snapshot-catchup-entries=10",
        "stop-grpc-service-on-defrag",
        "txn-mode-write-with-shared-buffer",
        "warning-apply-duration=1s",
    ] {
        let name = format!("--experimental-{}", flag.split('=').next().unwrap_or_default());
        check(&[&format!("--experimental-{flag}")], &[], Warns(&name, "deprecated"));
    }
}

#[test]
fn removed_setting_that_determines_the_cluster_stops_a_first_start() {
    let discovery = [("ETCD_DISCOVERY", "https://discovery.example/token")];
    let starts = |args: &[&str], env: Env<'_>, file| run(args, env, file).0.first_start().is_ok();
    assert!(!starts(&[], &discovery, None) && !starts(&[], &[("ETCD_PROXY", "on")], None));
    assert!(!starts(&["--config-file=f"], &[], Some("discovery: https://discovery.example/token")));
    assert!(starts(&["--initial-cluster=default=http://localhost:2380"], &discovery, None));
    assert!(starts(&[], &[("ETCD_PROXY", "off"), ("ETCD_DISCOVERY", "")], None));
    assert!(starts(&["--config-file=f"], &[], Some("discovery:\nproxy: 'off'")));
}

#[test]
fn errors_say_what_is_expected() {
    check(&["--auto-compaction-mode=hourly"], &[], Fails(1, "periodic or revision"));
    for (file, text) in [
        ("# Member\nETCD_NAME=\"node1\"\nETCD_DATA_DIR=/data\n", "looks like environment variables"),
        ("ETCD_NAME=a\n# Clustering\nETCD_INITIAL_CLUSTER=a=http://a:1\n", "looks like environment variables"),
        ("```yaml\nname: a\n```\n", "line 1"),
    ] {
        let error = parse(&["--config-file=f"], &[], Some(file)).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn removed_flags_name_their_successor() {
    for (flag, text) in [
        ("--experimental-memory-limit=1GiB", "no successor"),
        ("--experimental-made-up", "no successor"),
        ("--experimental-enable-v2v3=/v2", "use --enable-v2"),
        ("--discovery=http://a", "--initial-cluster"),
        ("--log-output=stdout", "use --log-outputs"),
    ] {
        check(&[flag], &[], Fails(2, text));
    }
    check(&["--discovery-fallback=proxy"], &[], Fails(1, "v2 proxy was removed"));
    check(&["--discovery-fallback=exit"], &[], Warns("discovery-fallback", "no v2 proxy"));
}

#[test]
fn the_environment_fills_in_what_the_command_line_leaves_open() {
    check(&[], &[("ETCD_NAME", "e"), ("ETCD_PRE_VOTE", "false")], Holds(|c| c.name == "e" && !c.pre_vote));
    check(&["--name=f"], &[("ETCD_NAME", "e")], Holds(|c| c.name == "f"));
    check(&["--name=f"], &[("ETCD_NAME", "e")], Warns("ETCD_NAME", "shadowed by --name"));
    check(&[], &[("ETCD_NAME", "")], Holds(|c| c.name == "default"));
    check(&[], &[("ETCD_PORT", "tcp://10.0.0.1:2379")], Warns("ETCD_PORT", "unrecognized environment variable"));
    check(&[], &[("ETCD_VERSION", "3.7.3")], Warns("ETCD_VERSION", "command line only"));
    check(&[], &[("ETCD_EXPERIMENTAL_MAX_LEARNERS", "2")], Warns("ETCD_EXPERIMENTAL_MAX_LEARNERS", "use --max-learners"));
    check(&[], &[("ETCD_HEARTBEAT_INTERVAL", "x")], Fails(1, "invalid value \"x\" for ETCD_HEARTBEAT_INTERVAL (environment)"));
    check(&[], &[("QUORATE_MEMORY_LIMIT", "1GiB")], Holds(|c| c.memory_limit_bytes == Some(1 << 30)));
    check(&[], &[("ETCD_LISTEN_CLIENT_URLS", "http://127.0.0.1:1")], Fails(1, "listen-client-urls is set explicitly"));
    check(&[], &[("PATH", "/bin"), ("ETCDCTL_API", "3")], Holds(|_| true));
}

/// Traces go where etcd's flags say, and nowhere without the first of them.
#[test]
fn tracing_follows_etcd_s_flags() {
    let on = "--enable-distributed-tracing";
    let of =
        |args: &[&str]| run(args, &[], None).0.tracing.map(|t| (t.address, t.service_name, t.instance_id, t.samples_per_million));
    assert_eq!(of(&[on]), Some(("localhost:4317".into(), "etcd".into(), None, 0)));
    let (address, name) = ("--distributed-tracing-address=http://[::1]:4317", "--distributed-tracing-service-name=s");
    let (id, rate) = ("--distributed-tracing-instance-id=m-0", "--distributed-tracing-sampling-rate=1000000");
    assert_eq!(of(&[on, address, name, id, rate]), Some(("[::1]:4317".into(), "s".into(), Some("m-0".into()), 1_000_000)));
    assert_eq!(of(&[address, rate]), None);
    for (arg, text) in [
        ("--distributed-tracing-sampling-rate=1000001", "must be within 0 to 1000000"),
        ("--distributed-tracing-sampling-rate=-1", "must be within 0 to 1000000"),
        ("--distributed-tracing-address=collector", "expected host:port"),
        ("--distributed-tracing-address=https://collector:4317", "expected host:port"),
        ("--distributed-tracing-address=:4317", "names no host"),
    ] {
        check(&[on, arg], &[], Fails(1, text));
        check(&[arg], &[], Holds(|c| c.tracing.is_none()));
    }
}

#[test]
fn timing_and_limits_are_bounded() {
    check(&["--heartbeat-interval=0"], &[], Fails(1, "must be >0"));
    check(&["--election-timeout=0"], &[], Fails(1, "must be >0"));
    check(&["--heartbeat-interval=201"], &[], Fails(1, "at least 5 times"));
    check(&["--heartbeat-interval=18446744073709551615"], &[], Fails(1, "at least 5 times"));
    check(&["--heartbeat-interval=200"], &[], Holds(|c| c.election_ticks() == 5));
    check(&["--election-timeout=50000"], &[], Holds(|c| c.election_timeout == secs(50)));
    check(&["--election-timeout=50001"], &[], Fails(1, "too long"));
    check(&["--quota-backend-bytes=-1"], &[], Holds(|c| c.quota_bytes.is_none()));
    check(&["--quota-backend-bytes=8589934592"], &[], Holds(|c| c.quota_bytes == Some(8 << 30)));
    check(&["--quota-backend-bytes=107374182400"], &[], Warns("quota-backend-bytes", "fine for this store"));
    check(&["--max-txn-ops=0"], &[], Holds(|c| c.max_txn_ops == 0));
    check(&["--max-txn-ops=0"], &[], Warns("max-txn-ops", "is rejected"));
    check(&["--max-txn-ops=4294967296"], &[], Fails(1, "must be within 1"));
    check(&["--max-request-bytes=10485761"], &[], Warns("max-request-bytes", "10 MiB"));
    check(&["--max-request-bytes=4294967296"], &[], Holds(|c| c.max_request_bytes == (1 << 31) - 1 - (512 << 10)));
    check(&["--max-request-bytes=4294967296"], &[], Warns("max-request-bytes", "lowered to"));
    check(&["--max-request-bytes=0"], &[], Fails(1, "must be within 1"));
    check(&["--max-learners=-1"], &[], Fails(1, "max-learners"));
    check(&["--max-concurrent-streams=0x10"], &[], Holds(|c| c.max_concurrent_streams == Some(16)));
    check(&["--grpc-keepalive-interval=0"], &[], Holds(|c| c.keepalive.is_none()));
    check(&["--grpc-keepalive-min-time=0s"], &[], Holds(|c| c.keepalive_min_time.is_none()));
    check(
        &["--watch-progress-notify-interval=10ms"],
        &[],
        Holds(|c| c.watch_progress_notify_interval == Duration::from_millis(100)),
    );
    check(
        &["--watch-progress-notify-interval=10ms"],
        &[],
        Warns("watch-progress-notify-interval", "10ms is too small: using 100ms"),
    );
    check(&["--watch-progress-notify-interval=0"], &[], Holds(|c| c.watch_progress_notify_interval == secs(600)));
    check(&["--raft-read-timeout=1s"], &[], Holds(|c| c.peer_read_timeout == secs(5)));
    check(&["--compact-hash-check-time=0s"], &[], Fails(1, "must be >0"));
    check(&["--compaction-batch-limit=-5"], &[], Fails(1, "must not be negative"));
    check(&["--memory-limit=1MiB"], &[], Fails(1, "64MiB"));
    let reads: fn(&Config) -> bool = |c| c.bootstrap_config.as_deref() == Some(Path::new("/t"));
    check(&["--bootstrap-config=/t"], &[], Holds(reads));
    check(&[], &[("QUORATE_BOOTSTRAP_CONFIG", "/t")], Holds(reads));
    check(&["--boot-ticket=/t"], &[], Fails(2, "use --bootstrap-config"));
    check(&[], &[("QUORATE_BOOT_TICKET", "/t")], Fails(1, "QUORATE_BOOTSTRAP_CONFIG"));
    check(&["--snapshot-rate=100MiB"], &[], Holds(|c| c.snapshot_rate_bytes_per_second == Some(100 << 20)));
    check(&["--bcrypt-cost=3"], &[], Warns("bcrypt-cost", "using 10"));
    check(&["--feature-gates=LeaseCheckpointPersist=true"], &[], Fails(1, "requires the gate LeaseCheckpoint"));
}

#[test]
fn durations_below_zero_mean_what_etcd_makes_of_them() {
    check(&["--grpc-keepalive-interval=-1s"], &[], Holds(|c| c.keepalive.is_none()));
    check(&["--grpc-keepalive-interval", "-1s"], &[], Warns("grpc-keepalive-interval", "negative: using 0"));
    check(&["--grpc-keepalive-min-time=-1s"], &[], Holds(|c| c.keepalive_min_time.is_none()));
    check(&["--warning-unary-request-duration=-5s"], &[], Holds(|c| c.warning_unary_request_duration.is_zero()));
    check(&["--warning-unary-request-duration=0"], &[], Holds(|c| c.warning_unary_request_duration == Duration::from_millis(300)));
    check(&["--downgrade-check-time=-1s"], &[], Holds(|c| c.downgrade_check_interval == Some(secs(5))));
    check(&["--corrupt-check-time=-1s"], &[], Holds(|c| c.corrupt_check_interval.is_none()));
    check(
        &["--watch-progress-notify-interval=-1s"],
        &[],
        Holds(|c| c.watch_progress_notify_interval == Duration::from_millis(100)),
    );
    check(&["--compact-hash-check-time=-1s"], &[], Fails(1, "must be >0"));
    check(&["--corrupt-check-time=--1s"], &[], Fails(2, "duration"));
}

#[test]
fn auto_compaction_reads_hours_durations_and_revisions() {
    let with = |mode: &str, retention: &str| {
        let args = [format!("--auto-compaction-mode={mode}"), format!("--auto-compaction-retention={retention}")];
        match parse(&[&args[0], &args[1]], &[], None) {
            Ok(Parsed::Run(c, _)) => Ok(c.auto_compaction),
            Err(e) => Err(e.to_string()),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(with("periodic", "5"), Ok(AutoCompaction::Periodic(secs(5 * 3600))));
    assert_eq!(with("periodic", "5m"), Ok(AutoCompaction::Periodic(secs(300))));
    assert_eq!(with("periodic", "0"), Ok(AutoCompaction::Off));
    assert_eq!(with("periodic", "0s"), Ok(AutoCompaction::Off));
    assert_eq!(with("revision", "1000"), Ok(AutoCompaction::Revision(1000)));
    assert_eq!(with("revision", "0"), Ok(AutoCompaction::Off));
    assert_eq!(with("revision", ""), Ok(AutoCompaction::Off));
    assert_eq!(with("revision", "1h"), Ok(AutoCompaction::Revision(3_600_000_000_000)));
    for (mode, retention, text) in [
        ("revision", "many", "unit"),
        ("revision", "18446744073709551615", "number of revisions"),
        ("periodic", "soon", "unknown unit"),
        ("periodic", "9999999999999", "too many hours"),
        ("periodic", "-1", "unit"),
        ("", "1", "undefined"),
        ("weekly", "1", "unknown auto-compaction-mode \"weekly\""),
    ] {
        let reason = with(mode, retention).expect_err(retention);
        assert!(reason.contains(text), "{mode} {retention}: {reason}");
    }
}

#[test]
fn urls_follow_etcd_s_rules() {
    check(&["--listen-peer-urls=http://example.com:2380"], &[], Fails(1, "expected IP in URL for binding"));
    check(&["--listen-metrics-urls=http://metrics:2381"], &[], Fails(1, "expected IP"));
    check(&["--initial-advertise-peer-urls=http://:2380"], &[], Fails(1, "unexpected empty host"));
    check(
        &["--initial-advertise-peer-urls=https://a.example.com:2380"],
        &[],
        Holds(|c| c.initial_cluster == "default=https://a.example.com:2380"),
    );
    check(&["--listen-client-urls=http://0.0.0.0:2379"], &[], Fails(1, "listen-client-urls is set explicitly"));
    check(&["--listen-client-http-urls=http://localhost:2379"], &[], Fails(1, "cannot bind both"));
    check(&["--listen-client-http-urls=http://localhost:2381"], &[], Holds(|c| c.listen_client_http_urls.len() == 1));
    check(&["--cors=http://a:1,http://b:2"], &[], Holds(|c| c.cors.allows("http://b:2") && !c.cors.allows("http://c:3")));
    check(&["--host-whitelist=a,b"], &[], Holds(|c| c.host_whitelist == AllowList::Only(BTreeSet::from(["a".into(), "b".into()]))));
}

const HTTPS: [&str; 3] =
    ["--listen-client-urls=https://127.0.0.1:2379", "--advertise-client-urls=https://127.0.0.1:2379", "--name=a"];
const PAIR: [&str; 2] = ["--cert-file=c", "--key-file=k"];

#[test]
fn tls_settings_must_fit_together() {
    let check = |parts: &[&[&str]], expect: Expect<'_>| check(&parts.concat(), &[], expect);
    check(&[&HTTPS], Fails(1, "TLS key and cert (--cert-file, --key-file) must be provided"));
    check(&[&HTTPS, &PAIR], Holds(|c| c.client_tls.is_on() && !c.client_tls.require_client_cert));
    check(&[&HTTPS, &PAIR, &["--trusted-ca-file=ca"]], Holds(|c| c.client_tls.require_client_cert && !c.client_tls.cert_auth));
    check(&[&HTTPS, &PAIR, &["--client-cert-auth"]], Warns("client-cert-auth", "--trusted-ca-file is not set"));
    check(
        &[&HTTPS, &PAIR, &["--client-cert-auth"]],
        Holds(|c| c.client_tls.require_client_cert && c.client_tls.trusted_ca.is_none()),
    );
    check(&[&HTTPS, &["--auto-tls", "--client-cert-auth"]], Holds(|c| c.client_tls.auto && c.client_tls.require_client_cert));
    const PEERS: &[&str] = &["--listen-peer-urls=https://127.0.0.1:2380", "--peer-auto-tls", "--peer-client-cert-auth"];
    check(&[PEERS, &["--peer-trusted-ca-file=ca"]], Holds(|c| c.peer_tls.auto && !c.peer_tls.require_client_cert));
    check(&[PEERS, &["--peer-trusted-ca-file=ca"]], Holds(|c| c.peer_tls.trusted_ca.is_none() && !c.peer_tls.cert_auth));
    check(&[PEERS], Warns("peer-client-cert-auth", "ignored with --peer-auto-tls"));
    check(&[&HTTPS, &["--cert-file=c"]], Fails(1, "needs --key-file"));
    check(&[&["--cert-file=c"]], Holds(|c| !c.client_tls.is_on()));
    check(&[&["--cert-file=c"]], Warns("cert-file", "it also needs --key-file"));
    check(&[&["--peer-key-file=k"]], Warns("peer-key-file", "it also needs --peer-cert-file"));
    check(&[&PAIR], Warns("cert-file", "http://localhost:2379 does not use TLS"));
    check(&[&["--client-cert-auth"]], Warns("client-cert-auth", "no client certificate is requested"));
    check(&[&["--peer-client-cert-auth"]], Warns("peer-client-cert-auth", "http://localhost:2380"));
    check(&[&HTTPS, &["--auto-tls"]], Holds(|c| c.client_tls.auto && c.client_tls.is_on()));
    check(&[&HTTPS, &PAIR, &["--auto-tls"]], Warns("auto-tls", "ignored"));
    check(&[&HTTPS, &PAIR, &["--auto-tls"]], Holds(|c| !c.client_tls.auto));
    check(&[&HTTPS, &["--auto-tls", "--self-signed-cert-validity=0"]], Fails(1, "greater than 0"));
    check(&[&["--listen-peer-urls=https://127.0.0.1:2380"]], Fails(1, "--peer-cert-file"));
    check(&[&["--listen-metrics-urls=https://127.0.0.1:2381"]], Fails(1, "--cert-file"));
    let both: &[&str] = &["--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"];
    check(
        &[both, &["--listen-peer-urls=https://127.0.0.1:2380", "--peer-cert-file=c", "--peer-key-file=k"]],
        Fails(1, "cannot be used together"),
    );
    check(&[both], Warns("peer-cert-allowed-cn", "both are ignored"));
    check(&[both], Holds(|c| c.peer_tls.allowed_cns.is_empty() && c.peer_tls.allowed_hostnames.is_empty()));
    check(&[&["--peer-cert-allowed-cn=a"]], Warns("peer-cert-allowed-cn", "no certificate is requested"));
    check(&[&["--tls-min-version=TLS1.1"]], Fails(1, "unexpected TLS version \"TLS1.1\""));
    check(&[&["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"]], Fails(1, "greater than max"));
    let suites =
        "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_RSA_WITH_AES_128_CBC_SHA";
    check(&[&[suites]], Holds(|c| c.tls.cipher_suites.iter().map(|s| s.code).eq([0xc02f, 0xcca8])));
    check(&[&[suites]], Warns("cipher-suites", "TLS_RSA_WITH_AES_128_CBC_SHA is insecure"));
    check(&[&[suites, "--tls-min-version=TLS1.3"]], Fails(1, "only TLS1.3 is enabled"));
    check(&[&["--cipher-suites=TLS_ROT13"]], Fails(1, "unexpected TLS cipher suite \"TLS_ROT13\""));
    check(&[&HTTPS, &PAIR, &["--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"]], Fails(1, "none of these cipher suites"));
    check(
        &[&HTTPS, &PAIR, &["--cipher-suites=TLS_AES_128_GCM_SHA256", "--tls-max-version=TLS1.2"]],
        Fails(1, "none of these cipher suites"),
    );
    check(&[&["--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"]], Warns("cipher-suites", "no listener uses TLS"));
    check(&[&["--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"]], Holds(|c| c.tls.cipher_suites.is_empty()));
}

#[test]
fn auth_tokens_and_logs_are_checked() {
    check(
        &["--auth-token=jwt,pub-key=p,priv-key=q,sign-method=ES256,ttl=10m"],
        &[],
        Holds(
            |c| matches!(&c.auth_token, AuthToken::Jwt { method: JwtMethod::Es256, public_key: Some(_), private_key: Some(_), ttl } if *ttl == secs(600)),
        ),
    );
    check(&["--auth-token-ttl=0"], &[], Holds(|c| c.auth_token == AuthToken::Simple { ttl: secs(300) }));
    check(&["--auth-token="], &[], Holds(|c| c.auth_token == AuthToken::None));
    for (value, text) in [
        ("jwt,pub-key=p", "needs sign-method"),
        ("jwt,sign-method=RS256", "pub-key or priv-key"),
        ("jwt,pub-key=p,sign-method=HS256", "HS method"),
        ("jwt,pub-key=p,sign-method=XX", "invalid auth method"),
        ("jwt,pub-key=p,pub-key=q,sign-method=RS256", "duplicate"),
        ("jwt,pub-key", "not key=value"),
        ("paper", "unknown token type"),
    ] {
        check(&[&format!("--auth-token={value}")], &[], Fails(1, text));
    }
    check(&["--log-level=loud"], &[], Fails(1, "unrecognized level"));
    check(&["--log-format=xml"], &[], Fails(1, "unknown log format"));
    check(&["--logger=capnslog"], &[], Fails(1, "removed"));
    check(&["--log-outputs=default,stdout"], &[], Fails(1, "cannot be combined"));
    check(&["--log-outputs=stdout,/tmp/l"], &[], Holds(|c| c.log.outputs == [LogOutput::File("/tmp/l".into()), LogOutput::Stdout]));
    check(&["--log-outputs="], &[], Fails(1, "an output is empty"));
    check(&["--log-outputs=stdout,"], &[], Fails(1, "an output is empty"));
    check(&[], &[("ETCD_LOG_OUTPUTS", "")], Holds(|c| c.log.outputs == [LogOutput::Stderr]));
    check(&["--metrics=extensive"], &[], Holds(|c| c.extensive_metrics));
}

#[test]
fn log_rotation_needs_one_file_and_good_json() {
    let rotate = |outputs: &str, json: &str, expect: Expect<'_>| {
        let args = [format!("--log-outputs={outputs}"), format!("--log-rotation-config-json={json}")];
        check(&["--enable-log-rotation", &args[0], &args[1]], &[], expect);
    };
    let whole = |c: &Config| c.log.rotation.clone().map(|r| (r.max_bytes, r.max_age, r.max_backups, r.local_time, r.compress));
    let (c, _) = run(&["--enable-log-rotation", "--log-outputs=/l"], &[], None);
    assert_eq!(whole(&c), Some((100 << 20, None, 0, false, false)));
    let json = r#"{"MaxSize":1,"maxage":2,"maxbackups":3,"localtime":true,"compress":true,"colour":"red","filename":"x"}"#;
    let (c, _) = run(&["--enable-log-rotation", "--log-outputs=stderr,/l", "--log-rotation-config-json", json], &[], None);
    assert_eq!(whole(&c), Some((1 << 20, Some(secs(2 * 86_400)), 3, true, true)));
    assert_eq!(run(&["--log-outputs=/l"], &[], None).0.log.rotation, None);
    rotate("stderr", "{}", Fails(1, "requires a single file path"));
    rotate("/a,/b", "{}", Fails(1, "requires a single file path"));
    rotate("/a", "{bad", Fails(1, "improperly formatted"));
    rotate("/a", "[]", Fails(1, "expected a JSON object"));
    rotate("/a", r#"{"maxsize":"1"}"#, Fails(1, "maxsize must be a whole number"));
    rotate("/a", r#"{"maxsize":1.5}"#, Fails(1, "maxsize must be a whole number"));
    rotate("/a", r#"{"maxsize":18446744073709551615}"#, Fails(1, "maxsize is too large"));
    rotate("/a", r#"{"compress":1}"#, Fails(1, "compress must be true or false"));
    check(&["--log-rotation-config-json={bad"], &[], Holds(|c| c.log.rotation.is_none()));
}

#[test]
fn what_has_no_effect_is_warned_of_when_it_is_not_the_default() {
    for (arg, level) in [
        ("--snapshot-count=10000", Level::Note),
        ("--snapshot-count=0x2710", Level::Note),
        ("--snapshot-count=5000", Level::Warn),
        ("--enable-pprof", Level::Warn),
        ("--enable-pprof=false", Level::Note),
        ("--backend-batch-interval=0", Level::Note),
        ("--backend-batch-interval=10ms", Level::Warn),
        ("--distributed-tracing-address=collector:4317", Level::Warn),
        ("--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true", Level::Warn),
        ("--feature-gates=LeaseCheckpointPersist=false", Level::Note),
        ("--cluster-active-size", Level::Note),
    ] {
        let (_, warnings) = run(&["--name=a", arg], &[], None);
        let said: Vec<Level> = warnings.iter().filter(|w| w.message.contains("has no effect")).map(|w| w.level).collect();
        assert_eq!(said, [level], "{arg}: {warnings:#?}");
    }
}

#[test]
fn help_and_version_come_from_the_catalogue() {
    assert_eq!(parse(&["--version"], &[], None), Ok(Parsed::ShowVersion));
    assert_eq!(parse(&["-h"], &[], None), Ok(Parsed::ShowHelp));
    assert_eq!(parse(&["--name=a", "--help"], &[], None), Ok(Parsed::ShowHelp));
    let version = version_text();
    let labels: Vec<&str> = version.lines().filter_map(|line| line.split(": ").next()).collect();
    assert_eq!(labels, ["etcd Version", "Git SHA", "Rust Version", "Rust OS/Arch", "Quorate Version"]);
    assert!(version.starts_with("etcd Version: 3.7.3\n"));
    let help = help_text();
    for flag in flags().iter().filter(|f| f.kind != Kind::Ignored) {
        assert!(help.contains(&format!("  --{}", flag.name)), "{}", flag.name);
    }
}

/// A listener that has all addresses and nothing said of where to reach it: the host's own is advertised, with the port listened on.
#[test]
fn advertised_host() {
    let urls = |urls: &[quorate::config::Url]| urls.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let (config, warnings) = run(&["--name=n1", "--listen-peer-urls=http://0.0.0.0:42380"], &[], None);
    assert_eq!(urls(&config.advertise_peer_urls), "http://192.0.2.7:42380");
    assert_eq!(config.initial_cluster, "n1=http://192.0.2.7:42380");
    assert_eq!(urls(&config.advertise_client_urls), "http://localhost:2379");
    assert!(warnings.iter().any(|w| w.setting == "initial-advertise-peer-urls" && w.message.contains("192.0.2.7")));
    for args in [&["--listen-peer-urls=http://127.0.0.1:42380"][..], &["--listen-peer-urls=http://[::]:42380"], &[]] {
        assert_eq!(urls(&run(args, &[], None).0.advertise_peer_urls), "http://localhost:2380");
    }
    let said = ["--listen-peer-urls=http://0.0.0.0:42380", "--initial-advertise-peer-urls=http://localhost:42380"];
    assert_eq!(urls(&run(&said, &[], None).0.advertise_peer_urls), "http://localhost:42380");
    let file = "listen-client-urls: http://0.0.0.0:42379\n";
    let (config, _) = run(&["--config-file=f"], &[], Some(file));
    assert_eq!(urls(&config.advertise_client_urls), "http://192.0.2.7:42379");
}

#[test]
fn backup_flags_need_a_valid_url_and_plausible_periods() {
    let url = "--backup-url=s3://bucket/prefix";
    check(&[], &[], Holds(|c| c.backup.is_none()));
    let has_defaults =
        |c: &Config| c.backup.as_ref().is_some_and(|b| (b.retention, b.full_interval) == (secs(604_800), secs(86_400)));
    check(&[url], &[], Holds(has_defaults));
    check(&[], &[("QUORATE_BACKUP_URL", "/backups")], Holds(has_defaults));
    for flag in ["--backup-keys=k", "--backup-retention=1h", "--backup-full-interval=1h"] {
        check(&[flag], &[], Fails(1, "requires --backup-url"));
    }
    for flag in ["--backup-url=s3://", "--backup-url=ftp://a/b", "--backup-url=s3:/bucket"] {
        check(&[flag], &[], Fails(1, "backup-url"));
    }
    for url in ["bucket/prefix", "./backups", "~/backups", " /backups", "a/b://c"] {
        check(&["--backup-url", url], &[], Fails(1, "not an absolute path"));
    }
    check(&["--backup-url=file:///backups"], &[], Holds(has_defaults));
    let with_secret = parse(&["--backup-url=s3://bucket?key=hunter2"], &[], None);
    assert!(!with_secret.unwrap_err().to_string().contains("hunter2"));
    check(&[url, "--backup-full-interval=0s"], &[], Fails(1, "at least 1s"));
    let in_nanoseconds = parse(&["--config-file=f"], &[], Some("backup-url: /backups\nbackup-retention: 7"));
    assert!(in_nanoseconds.unwrap_err().to_string().contains("give a unit"));
    let (_, warnings) = run(&[url, "--name=a"], &[("QUORATE_STORE_CA", "pem")], None);
    assert_eq!(warnings, []);
}
