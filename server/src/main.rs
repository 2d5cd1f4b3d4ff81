//! The server program.

use quorate::config::{self, Config, Parsed};
use quorate::env::{abort, failpoint, host, scheduling};
use quorate::exit::ExitError;
use quorate::startup::{self, Extensions};
use quorate::switch;
use quorate_cli::exit_code;
use std::panic::AssertUnwindSafe;
use std::process::ExitCode;

/// With threads of its own it gives memory back also while nobody asks for any: an idle member keeps what it needs.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// `cargo install` builds jemalloc without `scripts/jemalloc.sh`, which sets the same number of arenas.
/// `thp:never` covers the allocations before `main`.
#[expect(unsafe_code, reason = "jemalloc reads this symbol as a C string")]
#[unsafe(export_name = "malloc_conf")]
#[used]
static ALLOCATOR_OPTIONS: &[u8; 20] = b"narenas:4,thp:never\0";

/// Transparent huge pages would make 2 MiB resident for each page in use.
#[expect(unsafe_code, reason = "libc has no safe wrapper for prctl")]
fn disable_huge_pages() {
    let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
    // SAFETY: this option takes only integers.
    unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused) };
}

/// Writes to standard output. Whoever reads it may have enough and close it, as `head` does; that is no failure.
fn print(text: &str) -> ExitCode {
    use std::io::Write;
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.write_all(b"\n")).and_then(|()| out.flush()) {
        Err(e) if e.kind() != std::io::ErrorKind::BrokenPipe => {
            eprintln!("quorate: standard output: {e}");
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}

fn main() -> ExitCode {
    disable_huge_pages();
    if let Some(code) = quorate::backups::agent::run_if_requested() {
        return code;
    }
    if let Err(e) = failpoint::arm_from_env() {
        eprintln!("quorate: {e}");
        return ExitCode::FAILURE;
    }
    if let Some(done) = quorate::tools::etcdutl::run(std::env::args_os()) {
        return match done {
            Ok(text) if text.is_empty() => ExitCode::SUCCESS,
            Ok(text) => print(text.trim_end()),
            Err(failure) => {
                eprintln!("Error: {}", failure.text.trim_end());
                ExitCode::from(failure.code as u8)
            }
        };
    }
    let words = || std::env::args_os().skip(1).collect();
    if let Some(code) = quorate::tools::run_pod(words()) {
        return code;
    }
    if let Some(done) = quorate::tools::run(words()).or_else(|| quorate::proxy::run(words())) {
        return match done {
            Ok(text) if text.is_empty() => ExitCode::SUCCESS,
            Ok(text) => print(text.trim_end()),
            Err(failure) => {
                eprintln!("quorate: {}", failure.text);
                ExitCode::from(failure.code as u8)
            }
        };
    }
    startup::connection_limits::raise_limit();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().thread_name("main").build() {
        Ok(runtime) => runtime,
        Err(e) => return report(&ExitError { text: format!("cannot start: {e}"), code: exit_code::FAILED }).into(),
    };
    let args = std::env::args_os().skip(1);
    let parsed = Config::from_env_and_args(args, std::env::vars_os(), |path| std::fs::read(path), host::default_address);
    let (config, warnings) = match parsed {
        Ok(Parsed::Run(config, warnings)) => (config, warnings),
        Ok(Parsed::Check(config, warnings)) => {
            let code = runtime.block_on(check(&config, &warnings));
            // A name lookup may still be running.
            runtime.shutdown_background();
            return code;
        }
        Ok(Parsed::ShowVersion) => {
            return print(&config::version_text());
        }
        Ok(Parsed::ShowHelp) => {
            return print(&config::help_text());
        }
        Err(e) => return report(&ExitError { text: e.to_string(), code: e.exit_code() }).into(),
    };
    if let Err(text) = install_logs(&config.log) {
        return report(&ExitError { text, code: exit_code::FAILED }).into();
    }
    let ended = std::panic::catch_unwind(AssertUnwindSafe(|| runtime.block_on(supervise(&config, &warnings))));
    // Rust's own exit code for a panic.
    let ended = ended.unwrap_or_else(|_| Err(ExitError { text: "the main thread panicked".into(), code: exit_code::PANIC }));
    let code = ended.map_or_else(|failure| report_at(&failure, is_fatal(&failure, &config)).into(), |()| 0);
    // Whoever still reads may be closing RocksDB on a thread of its own, and the end of main takes RocksDB's statics away under it.
    abort::exit(code)
}

/// Adds the file keys or variables of the flags in `message`, if the user configures the server with those.
fn adapt(message: &str) -> String {
    config::Origin::detect(std::env::args_os().skip(1), std::env::vars_os()).adapt(message)
}

/// Returns true if `failure` may be logged as `fatal`, as etcd logs every failed start.
///
/// Bitnami's start script deletes the data directory after such a line, so intact data never causes one.
fn is_fatal(failure: &ExitError, config: &Config) -> bool {
    let is_empty = |dir| std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none());
    failure.needs_new_data_dir() || is_empty(&config.data_dir)
}

/// Logs and prints why the server ends. Returns the exit code.
fn report(failure: &ExitError) -> u8 {
    report_at(failure, false)
}

fn report_at(failure: &ExitError, is_fatal: bool) -> u8 {
    let text = adapt(&failure.text);
    if is_fatal {
        tracing::error!(target: abort::FATAL, "{text}");
    } else {
        tracing::error!("{text}");
    }
    eprintln!("quorate: {text}");
    failure.code as u8
}

/// Runs `--check-config`. Returns the exit code of a start that would fail, or 1 if a setting is unknown.
async fn check(config: &Config, warnings: &[config::Warning]) -> ExitCode {
    for warning in warnings {
        eprintln!("quorate: {}: {}", warning.setting, adapt(&warning.message));
    }
    let warn = |warning: String| eprintln!("quorate: {}", adapt(&warning));
    let print_summary = |summary: &str| _ = print(summary.trim_end());
    if let Err(failure) = startup::check(config, switch::check_etcd_data, &warn, print_summary).await {
        return report(&failure).into();
    }
    let unknown = warnings.iter().filter(|w| w.level == config::Level::Unknown).count();
    if unknown > 0 {
        eprintln!("quorate: unknown settings: {unknown}; a server would start and ignore them");
        return ExitCode::FAILURE;
    }
    print("the configuration is valid")
}

fn install_logs(settings: &config::LogSettings) -> Result<(), String> {
    use quorate::telemetry::log::{Format, Output, install};
    use quorate::telemetry::rotate::Rotation;
    let level = match settings.level {
        config::LogLevel::Debug => tracing::Level::DEBUG,
        config::LogLevel::Info => tracing::Level::INFO,
        config::LogLevel::Warn => tracing::Level::WARN,
        config::LogLevel::Error | config::LogLevel::Panic | config::LogLevel::Fatal => tracing::Level::ERROR,
    };
    let format = match settings.format {
        config::LogFormat::Json => Format::Json,
        config::LogFormat::Console => Format::Console,
    };
    let output = |o: &config::LogOutput| match o {
        config::LogOutput::Stderr => Output::Stderr,
        config::LogOutput::Journal => Output::Journal,
        config::LogOutput::Stdout => Output::Stdout,
        config::LogOutput::File(path) => match &settings.rotation {
            None => Output::File(path.clone()),
            Some(r) => {
                let config::LogRotation { max_bytes, max_age, max_backups, local_time, compress } = r.clone();
                Output::Rotated(path.clone(), Rotation { max_bytes, max_age, max_backups, local_time, compress })
            }
        },
    };
    install(level, format, &settings.outputs.iter().map(output).collect::<Vec<_>>())
}

/// Runs etcd first, if `QUORATE_ETCD_PROGRAM` asks for that, and then the member.
async fn supervise(config: &Config, warnings: &[config::Warning]) -> Result<(), ExitError> {
    let Some(program) = config::etcd_program() else { return run(config, warnings, Extensions::default()).await };
    let (extensions, watch) = switch::supervise(config, &program).await?;
    tokio::select! {
        result = run(config, warnings, extensions) => result,
        failure = watch => Err(failure),
    }
}

/// Runs a member until it fails or a signal stops it.
async fn run(config: &Config, warnings: &[config::Warning], extensions: Extensions) -> Result<(), ExitError> {
    use tokio::signal::unix::{SignalKind, signal};
    for warning in warnings {
        match warning.level {
            config::Level::Note => tracing::info!(setting = warning.setting, "{}", warning.message),
            config::Level::Warn | config::Level::Unknown => {
                tracing::warn!(setting = warning.setting, "{}", adapt(&warning.message))
            }
        }
    }
    let listen = |kind| {
        signal(kind).map_err(|e| ExitError { text: format!("cannot install signal handlers: {e}"), code: exit_code::FAILED })
    };
    let mut hangup = listen(SignalKind::hangup())?;
    quorate::tools::convert_etcd_data(config)?;
    scheduling::run_promptly();
    let (mut term, mut int) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    let server = tokio::select! {
        started = startup::start(config, extensions) => started?,
        // A member that waits for its peers has nothing to hand over.
        _ = term.recv() => return Ok(()),
        _ = int.recv() => return Ok(()),
    };
    let reopen_logs = async {
        while hangup.recv().await.is_some() {
            // Each write reopens a file that was moved.
            tracing::info!("received SIGHUP; reopening the log files");
            server.reopen_audit_log();
        }
        std::future::pending().await
    };
    let ended = tokio::select! {
        _ = term.recv() => Ok("terminated"),
        _ = int.recv() => Ok("interrupt"),
        failure = server.ended() => Err(failure),
        never = reopen_logs => never,
    };
    let ended = ended.map(|name| tracing::info!(signal = name, "received signal; shutting down"));
    server.stop().await;
    ended
}
