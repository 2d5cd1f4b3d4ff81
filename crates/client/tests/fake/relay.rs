//! A wire between client and server that reads HTTP/2 frames as they pass.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

const PREFACE: usize = 24;
const FRAME_HEADER: usize = 9;
const HEADERS: u8 = 1;
const PING: u8 = 6;
const ACK: u8 = 1;

/// What the client asked for on the wire.
#[derive(Default)]
pub struct Wire {
    pub pings: AtomicUsize,
    /// Wakes whoever waits for a ping.
    pub pinged: Notify,
    /// Breaks the connection in place of the next request.
    pub cut: AtomicBool,
}

/// Passes connections on to the server at `url`; gives the address to use in its place.
pub async fn relay(url: &str) -> (String, Arc<Wire>) {
    let server = url.trim_start_matches("http://").to_string();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let wire = Arc::new(Wire::default());
    let watched = wire.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (from_client, mut to_client) = client.into_split();
            let (mut from_server, to_server) = TcpStream::connect(&server).await.unwrap().into_split();
            let watched = watched.clone();
            tokio::spawn(async move {
                tokio::select! {
                    _ = pass(from_client, to_server, &watched) => {}
                    _ = copy(&mut from_server, &mut to_client) => {}
                }
            });
        }
    });
    (url, wire)
}

/// Passes frames on until the connection ends, or is to be cut.
async fn pass(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, wire: &Wire) -> io::Result<()> {
    let mut preface = [0; PREFACE];
    from.read_exact(&mut preface).await?;
    to.write_all(&preface).await?;
    loop {
        let mut header = [0; FRAME_HEADER];
        from.read_exact(&mut header).await?;
        let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
        let mut payload = vec![0; length as usize];
        from.read_exact(&mut payload).await?;
        if header[3] == HEADERS && wire.cut.swap(false, Ordering::SeqCst) {
            return Ok(());
        }
        if header[3] == PING && header[4] & ACK == 0 {
            wire.pings.fetch_add(1, Ordering::SeqCst);
            wire.pinged.notify_one();
        }
        to.write_all(&header).await?;
        to.write_all(&payload).await?;
    }
}
