//! The program: reads the command line, waits for its turn, works until it is told to stop.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Parser;
use kube::Client;
use kube::runtime::events::{Recorder, Reporter};
use quorate_operator::args::{Arguments, Command, Run};
use quorate_operator::context::ReconcileContext;
use quorate_operator::fleet::Fleet;
use quorate_operator::leader_election::Election;
use quorate_operator::metrics::Metrics;
use quorate_operator::{controller, crd, http};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

fn main() -> ExitCode {
    #[expect(unsafe_code, reason = "changes an environment variable")]
    // SAFETY: no other thread has started.
    unsafe {
        quorate_operator::api_server_proxy::clean_environment();
    }
    // A pod's proxy variables are meant for the backup store. The members are in the same network.
    quorate_client::proxy::disable();
    match Arguments::parse().command {
        Command::Crd => {
            print!("{}", crd::stream());
            ExitCode::SUCCESS
        }
        Command::Agent { work } => quorate_backup::pod::run(quorate_operator::agent::work(&work)),
        Command::PrepareMember(settings) => quorate_operator::prepare_member::run(&settings),
        Command::Backups { arguments } => {
            eprintln!("error: {}", quorate_operator::server_program::exec("backups", &arguments));
            ExitCode::FAILURE
        }
        Command::Run(settings) => {
            let filter = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "info".into());
            tracing_subscriber::fmt().json().with_env_filter(filter).init();
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
            match runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(run(settings))) {
                Ok(code) => code,
                Err(error) => {
                    tracing::error!(%error, "cannot work");
                    ExitCode::FAILURE
                }
            }
        }
    }
}

/// How long the API server may be silent on a request that is no watch.
const ANSWER: Duration = Duration::from_secs(30);

async fn run(settings: Run) -> Result<ExitCode, Box<dyn std::error::Error>> {
    let metrics = Arc::new(Metrics::default());
    let ready = Arc::new(AtomicBool::new(false));
    http::open(settings.metrics_address, metrics.clone(), ready.clone()).await?;
    let mut config = kube::Config::infer().await?;
    if let Ok(kubeconfig) = kube::config::Kubeconfig::read() {
        quorate_operator::api_server_proxy::select(&mut config, &kubeconfig, &kube::config::KubeConfigOptions::default())?;
    }
    // Watches are silent for long. All else is answered soon or asked again by who knows what has become of it meanwhile.
    let watching = Client::try_from(config.clone())?;
    config.default_retry = false;
    config.read_timeout = Some(ANSWER);
    config.reset_reader_on_write = true;
    let client = Client::try_from(config)?;
    client.apiserver_version().await?;
    ready.store(true, Ordering::Relaxed);

    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let told_to_stop = async move {
        tokio::select! { _ = terminate.recv() => (), _ = interrupt.recv() => () }
    };
    tokio::pin!(told_to_stop);

    let identity = settings.pod_name.clone().unwrap_or_else(|| format!("operator-{:08x}", rand::random::<u32>()));
    // Two lives of one pod are two candidates: the later one must not take the earlier one's hold for its own.
    let identity = format!("{identity}_{:08x}", rand::random::<u32>());
    let election = Election::new(client.clone(), &settings.pod_namespace, &settings.lease, &identity);
    if settings.leader_election {
        tokio::select! {
            () = election.win() => (),
            () = &mut told_to_stop => return Ok(ExitCode::SUCCESS),
        }
    }
    tracing::info!(identity, "working");
    metrics.leading(true);

    let recorder = Recorder::new(client.clone(), Reporter { controller: "quorate-operator".into(), instance: Some(identity) });
    let mut context = ReconcileContext::new(client, settings.image, recorder, metrics.clone());
    context.volume_node_labels = settings.volume_node_labels;
    context.fleet = Fleet::new(settings.max_rollouts);
    context.operator_namespace = settings.pod_namespace;
    let (stop, stopped) = watch::channel(false);
    let work = controller::run(watching, context, &settings.namespaces, stopped);
    tokio::pin!(work);
    tokio::select! {
        () = &mut work => (),
        () = &mut told_to_stop => {
            // Reconciles that run are finished, so that a decision that was written down is also carried out.
            let _ = stop.send(true);
            let ended = tokio::time::timeout(Duration::from_secs(20), &mut work);
            // Held until then: nobody else may begin while these still act.
            tokio::select! {
                _ = ended => (),
                () = election.hold(), if settings.leader_election => return Ok(ExitCode::FAILURE),
            }
            if settings.leader_election {
                election.release().await;
            }
            return Ok(ExitCode::SUCCESS);
        }
        // Whoever lost the hold must not finish anything.
        () = election.hold(), if settings.leader_election => {
            tracing::error!("the lease is lost");
            metrics.leading(false);
        }
    }
    Ok(ExitCode::FAILURE)
}
