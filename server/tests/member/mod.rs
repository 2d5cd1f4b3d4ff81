//! Members as processes, for tests that ask them from outside.

use std::process::{Child, Command, Stdio};

use harness::Port;
use tempfile::TempDir;

/// A member; it is killed when this is dropped, and its data go with it.
pub struct Member {
    pub child: Child,
    pub port: Port,
    _peers: Port,
    _dir: TempDir,
}

impl Member {
    /// Starts so many members of one cluster, each with these flags.
    pub fn start(count: usize, flags: &[&str]) -> Vec<Self> {
        let peers: Vec<Port> = (0..count).map(|_| Port::free()).collect();
        let list: Vec<String> = peers.iter().enumerate().map(|(n, peer)| format!("m{n}={}", peer.url())).collect();
        let run = |(n, peers): (usize, Port)| {
            let (port, dir) = (Port::free(), TempDir::new().expect("a folder"));
            let mut program = Command::new(env!("CARGO_BIN_EXE_quorate"));
            program.env_clear().stdin(Stdio::null()).stderr(Stdio::null()).args(flags);
            program.arg(format!("--name=m{n}")).arg(format!("--data-dir={}", dir.path().join("data").display()));
            program.arg(format!("--listen-client-urls={}", port.url())).arg(format!("--advertise-client-urls={}", port.url()));
            program.arg(format!("--listen-peer-urls={}", peers.url())).arg(format!("--initial-cluster={}", list.join(",")));
            program.arg(format!("--initial-advertise-peer-urls={}", peers.url()));
            Self { child: program.spawn().expect("it starts"), port, _peers: peers, _dir: dir }
        };
        peers.into_iter().enumerate().map(run).collect()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
