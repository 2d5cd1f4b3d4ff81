//! Serves one request of `kubectl quorate restore-object` on loopback.
//!
//! Manifests and notes go only to the connection, never to the pod's log or termination message.

use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use quorate_backup::objects::{Reply, Request, proof};
use quorate_backup::store::Store;
use quorate_backup::{Error, Source, StoreFlags};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::object_search;
use crate::tools::objects::{Emit, Selection};

/// How long the pod waits for an authorized caller, and for that caller to close the connection.
const CALLER_TIMEOUT: Duration = Duration::from_secs(300);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REQUEST_BYTES: u64 = 16 << 10;

/// Answers the first caller that proves access to the key in `key_file`. Without a key file, any caller qualifies.
pub(super) async fn serve(flags: &StoreFlags, directory: &str, port: u16, key_file: Option<&Path>) -> Result<(), Error> {
    let failed = quorate_backup::io;
    let key = key_file.map(std::fs::read).transpose().map_err(failed("the client key"))?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(failed("the port"))?;
    let accepted = timeout(CALLER_TIMEOUT, accept(&listener, key.as_deref())).await;
    let accepted = accepted.map_err(|_| Error::Refused("no authorized caller has connected".into()))?;
    let (request, stream) = accepted.map_err(failed("the port"))?;
    drop(listener);
    let emit = |reply: Reply| send(&stream, &reply);
    let result = answer(flags, directory, request, &emit).await;
    emit(result.map_or_else(|error| Reply::Failed(error.to_string()), |()| Reply::Done)).map_err(failed("the connection"))?;
    // The forwarding ends with the pod, so the caller must close first.
    let _ = io::copy(&mut io::Read::take(&stream, MAX_REQUEST_BYTES), &mut io::sink());
    Ok(())
}

async fn accept(listener: &TcpListener, key: Option<&[u8]>) -> io::Result<(Request, std::net::TcpStream)> {
    loop {
        let Ok(Ok((request, stream))) = timeout(REQUEST_TIMEOUT, read_request(listener.accept().await?.0)).await else { continue };
        // Comparing hashes keeps the time of the comparison from revealing the proof.
        if key.is_none_or(|key| proof(request.proof.as_bytes()) == proof(proof(key).as_bytes())) {
            return Ok((request, stream));
        }
        let _ = send(&stream, &Reply::Failed("the request lacks the key of the cluster's current client Secret".into()));
    }
}

/// Returns the request, and the stream in blocking mode.
async fn read_request(mut stream: TcpStream) -> io::Result<(Request, std::net::TcpStream)> {
    let mut line = String::new();
    BufReader::new((&mut stream).take(MAX_REQUEST_BYTES)).read_line(&mut line).await?;
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(CALLER_TIMEOUT))?;
    Ok((serde_json::from_str(&line)?, stream))
}

fn send(mut stream: &std::net::TcpStream, reply: &Reply) -> io::Result<()> {
    stream.write_all(format!("{}\n", serde_json::to_string(reply)?).as_bytes())
}

async fn answer(flags: &StoreFlags, directory: &str, request: Request, emit: Emit<'_>) -> Result<(), Error> {
    let selection = Selection::new(Bytes::new(), request.selector).map_err(Error::Refused)?;
    let time = request.time.as_deref().map(quorate_cli::point_in_time::parse).transpose().map_err(Error::Refused)?;
    let source = Source { object: directory.into(), time, accept_data_loss: request.accepts_loss, ..Source::default() };
    object_search::run(&Store::open(flags)?, &source, selection, emit).await
}
