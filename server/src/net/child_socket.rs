//! A socket that only one child process of this member can use.
//!
//! The socket has a random name in Linux's abstract namespace, so it needs no file. Any process in
//! the network namespace can connect to it. The acceptor closes a connection unless `SO_PEERCRED`
//! shows the admitted PID and this process's user.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use rustix::process::{Pid, geteuid};
use tokio::net::UnixStream;

/// The name of the socket, and the process that may use it.
#[derive(Clone, Debug)]
pub struct ChildSocket {
    pub(super) name: String,
    /// 0 admits no process.
    pid: Arc<AtomicI32>,
}

impl ChildSocket {
    pub(super) fn bind() -> io::Result<(Self, UnixListener)> {
        let name = format!("quorate-{:032x}", rand::random::<u128>());
        let listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
        listener.set_nonblocking(true)?;
        Ok((Self { name, pid: Arc::default() }, listener))
    }

    /// Returns the endpoint for `quorate_client`.
    pub fn endpoint(&self) -> String {
        format!("unix-abstract:{}", self.name)
    }

    /// Admits new connections from `child` alone. Pass `None` when it has exited, because its PID can be reused.
    pub fn admit(&self, child: Option<Pid>) {
        self.pid.store(child.map_or(0, Pid::as_raw_pid), Ordering::SeqCst);
    }

    pub(super) fn is_admitted(&self, stream: &UnixStream) -> bool {
        let admitted = self.pid.load(Ordering::SeqCst);
        // The kernel reports PID 0 for a process outside this PID namespace.
        admitted != 0 && stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(admitted) && peer.uid() == geteuid().as_raw())
    }
}
