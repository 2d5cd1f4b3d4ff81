//! Configures a single member with fail points, small sizes or a simulated power loss.

use harness::{Member, Signal};
pub use harness::{TIMEOUT as PATIENCE, quorate as program};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

/// How a server is to be started.
#[derive(Clone, Debug, Default)]
pub struct Start {
    pub data_dir: PathBuf,
    /// Fail points, as `QUORATE_FAILPOINT` takes them.
    pub failpoint: Option<String>,
    /// Small deltas and segments.
    pub small: bool,
    /// Library to preload and the journal it writes, with the folder it watches.
    pub power: Option<(PathBuf, PathBuf, PathBuf)>,
    /// The sync at whose beginning that library ends the process, as `power.c` takes it.
    pub fatal_sync: Option<String>,
    /// The sync that it has fail.
    pub failing_sync: Option<String>,
    pub arguments: Vec<String>,
    /// A program and its arguments that run the server as theirs, such as `ip netns exec`.
    pub wrapper: Vec<String>,
}

impl Start {
    #[must_use]
    pub fn at(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_path_buf(), ..Self::default() }
    }

    #[must_use]
    pub fn small(mut self) -> Self {
        self.small = true;
        self
    }

    #[must_use]
    pub fn with(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }

    /// Starts the server without waiting for it.
    #[must_use]
    pub fn spawn(&self) -> Member {
        let mut member = Member::new(program(), "one");
        member.dir = self.data_dir.clone();
        // The member ID depends on the advertised peer URL, so that URL is the same at every start.
        member.peer_advertised = Some("http://127.0.0.1:2380".into());
        member.initial_cluster = Some(harness::initial_cluster([&member]));
        member.inherits_environment = true;
        member.wrapper = self.wrapper.clone();
        member.args(["--log-format", "console"]).args(&self.arguments);
        if self.small {
            member.env("QUORATE_TEST_SIZES", "delta=49152,segment=32768").args(["--snapshot-catchup-entries", "20"]);
        }
        if let Some((library, root, journal)) = &self.power {
            let paths = [("LD_PRELOAD", library), ("POWER_ROOT", root), ("POWER_JOURNAL", journal)];
            member.environment.extend(paths.map(|(name, path)| (name, path.display().to_string())));
        }
        let faults = [("QUORATE_FAILPOINT", &self.failpoint), ("POWER_DIE", &self.fatal_sync), ("POWER_FAIL", &self.failing_sync)];
        member.environment.extend(faults.into_iter().filter_map(|(name, value)| Some((name, value.clone()?))));
        member.start();
        member
    }

    /// Starts the server and waits until it serves.
    #[must_use]
    pub fn serve(&self) -> Member {
        let mut member = self.spawn();
        member.assert_ready();
        member
    }
}

/// Whether the process was ended by SIGKILL.
#[must_use]
pub fn was_killed(status: ExitStatus) -> bool {
    status.signal() == Some(Signal::KILL.as_raw())
}
