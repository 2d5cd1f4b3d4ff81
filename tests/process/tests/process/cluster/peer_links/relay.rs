//! A TCP relay in front of a member's peer port, which delays or blocks the incoming connections.

use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Blocked {
    Nothing,
    /// The member receives heartbeats but no entries.
    Entries,
    Everything,
}

pub struct Relay {
    pub url: String,
    blocked: watch::Sender<Blocked>,
    _runtime: Runtime,
}

impl Relay {
    pub fn start(target_url: &str, round_trip: Duration) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (blocked, changes) = watch::channel(Blocked::Nothing);
        let target = target_url.trim_start_matches("http://").to_owned();
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, target.clone(), round_trip, changes.clone()));
            }
        });
        Self { url, blocked, _runtime: runtime }
    }

    pub fn block(&self, blocked: Blocked) {
        self.blocked.send_replace(blocked);
    }
}

async fn serve(
    mut peer: TcpStream,
    target: String,
    round_trip: Duration,
    mut blocked: watch::Receiver<Blocked>,
) -> std::io::Result<()> {
    // The TCP handshake takes one round trip.
    sleep(round_trip).await;
    let mut head = [0; 32];
    peer.peek(&mut head).await?;
    let has_entries = head.starts_with(b"GET /quorate/line/append");
    let mut member = TcpStream::connect(target).await?;
    let ((from_peer, to_peer), (from_member, to_member)) = (peer.split(), member.split());
    tokio::select! {
        biased;
        _ = blocked.wait_for(|blocked| *blocked == Blocked::Everything || (*blocked == Blocked::Entries && has_entries)) => {}
        () = copy(from_peer, to_member, round_trip / 2) => {}
        () = copy(from_member, to_peer, round_trip / 2) => {}
    }
    Ok(())
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, delay: Duration) {
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if sender.send((Instant::now() + delay, buffer[..length].to_vec())).is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((due, bytes)) = in_flight.recv().await {
            sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read, write);
}
