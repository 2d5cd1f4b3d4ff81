//! Measures the longest time without an acknowledged write while a command runs.

use crate::Failure;
use crate::link::Link;
use clap::Args;
use quorate_proto::etcdserverpb::{PutRequest, kv_client::KvClient};
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// The measurement continues for this long after the command exits, to include a late election.
const TAIL: Duration = Duration::from_secs(3);

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    link: Link,
    /// The command. Its output goes to stderr
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// Prints the pause in seconds. Fails if the command fails or writes do not resume.
pub fn run(options: &Options) -> Result<(), Failure> {
    let pause = crate::runtime()?.block_on(measure(options))?;
    println!("{:.1}", pause.as_secs_f64());
    Ok(())
}

async fn measure(options: &Options) -> Result<Duration, Failure> {
    let (sender, mut acknowledgments) = unbounded_channel();
    for endpoint in 0..options.link.endpoints.len() {
        tokio::spawn(write(options.link.connect(endpoint).await?, sender.clone()));
    }
    let mut next = async || timeout(MAX_PAUSE, acknowledgments.recv()).await.ok().flatten().ok_or("no write was acknowledged");
    let mut last = next().await?;
    let mut child = Command::new(&options.command[0]).args(&options.command[1..]).stdout(std::io::stderr()).spawn()?;
    let (mut longest, mut end) = (Duration::ZERO, None);
    while end.is_none_or(|end| last < end) {
        let now = next().await.inspect_err(|_| drop(child.kill()))?;
        longest = longest.max(now - last);
        last = now;
        match child.try_wait()? {
            Some(status) if !status.success() => return Err(format!("{} failed: {status}", options.command[0]).into()),
            Some(_) => end = end.or(Some(now + TAIL)),
            None => {}
        }
    }
    Ok(longest)
}

/// Writes to one member and sends the time of each acknowledgment. The channel reconnects by itself.
async fn write(channel: Channel, acknowledgments: UnboundedSender<Instant>) {
    let mut kv = KvClient::new(channel);
    while !acknowledgments.is_closed() {
        let put = PutRequest { key: "/pause".into(), ..Default::default() };
        if let Ok(Ok(_)) = timeout(WRITE_TIMEOUT, kv.put(put)).await {
            let _ = acknowledgments.send(Instant::now());
        }
        sleep(WRITE_INTERVAL).await;
    }
}
