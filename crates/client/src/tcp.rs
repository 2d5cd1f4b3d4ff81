//! Opens TCP connections and listeners by the rules of Go's `net` package, on which etcd's users rely.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// The time between connection attempts to the addresses of one name (RFC 8305, section 5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// The kernel lowers this to `net.core.somaxconn`.
const BACKLOG: i32 = 4096;

/// Connects to the first address of `host` that accepts, from the address `source` if there is one.
/// The caller must set a timeout.
pub async fn connect(host: &str, port: u16, source: Option<IpAddr>) -> io::Result<TcpStream> {
    let is_usable = |address: &SocketAddr| source.is_none_or(|source| source.is_ipv4() == address.is_ipv4());
    let addresses = interleave_families(tokio::net::lookup_host((host, port)).await?.filter(is_usable).collect());
    if let Some(source) = source.filter(|_| addresses.is_empty()) {
        return Err(io::Error::new(
            io::ErrorKind::AddrNotAvailable,
            format!("{host} has no address of the same family as {source}"),
        ));
    }
    race(addresses.into_iter().map(|address| connect_to(address, source)).collect(), ATTEMPT_DELAY).await
}

async fn connect_to(address: SocketAddr, source: Option<IpAddr>) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if let Some(source) = source {
        socket.bind((source, 0).into())?;
    }
    socket.set_nodelay(true)?;
    socket.connect(address).await
}

fn interleave_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let (first, other): (Vec<SocketAddr>, Vec<_>) =
        addresses.iter().partition(|address| address.is_ipv4() == addresses[0].is_ipv4());
    (0..addresses.len()).flat_map(|at| [first.get(at), other.get(at)]).flatten().copied().collect()
}

/// Starts each attempt `delay` after the previous one, or when one fails. Returns the first connection.
///
/// The error has the kind `ConnectionRefused` if any attempt was refused, because the host is then up.
pub(crate) async fn race<F>(attempts: Vec<F>, delay: Duration) -> io::Result<TcpStream>
where
    F: Future<Output = io::Result<TcpStream>> + Send + 'static,
{
    let (mut waiting, mut running, mut errors) = (attempts.into_iter(), JoinSet::new(), Vec::new());
    loop {
        running.extend(waiting.next());
        tokio::select! {
            ended = running.join_next() => match ended.transpose()? {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => errors.push(error),
                None => break,
            },
            () = tokio::time::sleep(delay), if waiting.len() > 0 => {}
        }
    }
    errors.sort_by_key(|error| error.kind() != io::ErrorKind::ConnectionRefused);
    errors.dedup_by_key(|error| error.to_string());
    let joined = errors.into_iter().reduce(|first, next| io::Error::new(first.kind(), format!("{first}; {next}")));
    Err(joined.unwrap_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the host name has no address")))
}

/// Opens a non-blocking listener. `0.0.0.0` and `::` both accept IPv4 and IPv6, as far as the host has them.
pub fn listen(address: SocketAddr, reuses_port: bool) -> io::Result<TcpListener> {
    if !address.ip().is_unspecified() {
        return bind(address, reuses_port);
    }
    match bind((Ipv6Addr::UNSPECIFIED, address.port()).into(), reuses_port) {
        // `0.0.0.0` may share its port with a listener on an IPv6 address.
        Err(error) if address.is_ipv4() || error.kind() != io::ErrorKind::AddrInUse => {
            bind((Ipv4Addr::UNSPECIFIED, address.port()).into(), reuses_port)
        }
        result => result,
    }
}

fn bind(address: SocketAddr, reuses_port: bool) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    // This lets a restart ignore connections in TIME_WAIT. A second listener is still rejected.
    socket.set_reuse_address(true)?;
    if reuses_port {
        socket.set_reuse_port(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_alternate_in_the_resolvers_order() {
        let [a, b, c, d] = ["[::1]:1", "[::2]:1", "[::3]:1", "127.0.0.1:1"].map(|address| address.parse().unwrap());
        assert_eq!(interleave_families(vec![a, b, c, d]), [a, d, b, c]);
    }
}
