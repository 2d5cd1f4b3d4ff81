//! Accepting: one task per listener, on the last net thread or, with TLS, beside the handshakes; it only accepts and hands on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, UnixListener};

use super::address::{Socket, keep_alive};
use super::connection::{self, AcceptedConnection, RawStream};
use super::{ChildSocket, Listener, ListenerConfig, ListenerSet};

/// Pause after an accept that failed for want of files or memory, so that the loop does not spin.
const PAUSE: Duration = Duration::from_millis(100);

/// A listener's socket, registered with a runtime. The [`Listener`] stays alive beside it for what its drop does.
enum Source {
    Tcp(TcpListener),
    Unix(UnixListener),
    Child(UnixListener, ChildSocket),
}

pub(super) fn spawn(set: &ListenerSet, listener: Listener, settings: Arc<ListenerConfig>) -> io::Result<()> {
    let handshakes = listener.address().tls.then(|| set.handshakes()).transpose()?;
    let home = handshakes.as_ref().map_or_else(|| set.net.last(), |handshakes| handshakes.thread().clone());
    let source = {
        let _registered_here = home.enter();
        match &listener.socket {
            Socket::Tcp(l) => Source::Tcp(TcpListener::from_std(l.try_clone()?)?),
            Socket::Unix(l) => Source::Unix(UnixListener::from_std(l.try_clone()?)?),
            Socket::Child(l, child) => Source::Child(UnixListener::from_std(l.try_clone()?)?, child.clone()),
        }
    };
    let net = Arc::downgrade(&set.net);
    let (tasks, closing, cut) = (set.tasks.clone(), set.closing.clone(), set.cut.clone());
    let mixed = listener.mixed;
    let accepting = async move {
        loop {
            // Accepts first, so that a connection is evicted only for one that really waits.
            let next = async { io::Result::Ok((source.accept().await?, settings.limit.place(settings.name).await)) };
            let accepted = tokio::select! {
                () = closing.cancelled() => break,
                next = next => next,
            };
            match accepted {
                Ok((raw, place)) => {
                    let Some(net) = net.upgrade() else { break };
                    let arrival = AcceptedConnection {
                        raw,
                        settings: settings.clone(),
                        mixed,
                        place,
                        handshakes: handshakes.clone(),
                        closing: closing.clone(),
                        cut: cut.clone(),
                    };
                    net.run(|guard| tasks.track_future(connection::serve(arrival, guard)));
                }
                Err(e) if is_of_one_connection(&e) => {}
                Err(e) => {
                    tracing::warn!(listener = settings.name, error = %e, "cannot accept a connection");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
        drop(listener);
    };
    home.spawn(set.tasks.track_future(accepting));
    Ok(())
}

impl Source {
    /// The next connection, off this runtime again, so that its net thread can take it over.
    async fn accept(&self) -> io::Result<RawStream> {
        match self {
            Self::Tcp(l) => {
                let (stream, remote) = l.accept().await?;
                stream.set_nodelay(true)?;
                keep_alive(&stream)?;
                Ok(RawStream::Tcp(stream.into_std()?, (remote.ip().to_canonical(), remote.port()).into()))
            }
            Self::Unix(l) => Ok(RawStream::Unix(l.accept().await?.0.into_std()?)),
            Self::Child(l, child) => match l.accept().await?.0 {
                stream if child.is_admitted(&stream) => Ok(RawStream::Child(stream.into_std()?)),
                _ => Err(io::ErrorKind::ConnectionRefused.into()),
            },
        }
    }
}

/// Returns true if the client left early or was not admitted. The listener itself is intact.
fn is_of_one_connection(e: &io::Error) -> bool {
    use io::ErrorKind::*;
    matches!(e.kind(), ConnectionAborted | ConnectionReset | ConnectionRefused | InvalidInput | NotConnected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A client that is gone without a word, its machine off, is noticed: the kernel asks for it.
    #[tokio::test]
    async fn clients_are_asked_for() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let address = listener.local_addr().expect("address");
        let source = Source::Tcp(listener);
        let (client, accepted) = tokio::join!(tokio::net::TcpStream::connect(address), source.accept());
        let Ok(RawStream::Tcp(stream, _)) = accepted else { panic!("no connection") };
        let socket = socket2::SockRef::from(&stream);
        assert!(client.is_ok() && socket.keepalive().expect("option"));
        let idle = socket.tcp_keepalive_time().expect("time");
        assert_eq!((idle, socket.tcp_keepalive_interval().expect("interval")), (Duration::from_secs(30), Duration::from_secs(30)));
    }
}
