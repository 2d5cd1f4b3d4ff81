//! A small tmpfs in a mount namespace of its own.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A child process holds the namespace. It exits when its standard input closes.
pub struct SmallDisk {
    holder: Child,
    mount: tempfile::TempDir,
}

impl SmallDisk {
    /// Panics if the caller may not create a mount namespace.
    pub fn new(size: &str) -> Self {
        let mount = tempfile::tempdir().expect("a temporary folder");
        let script = format!("mount -t tmpfs -o size={size} none {} && echo mounted && exec cat", mount.path().display());
        let mut holder = Command::new("unshare")
            .args(["--mount", "--propagation", "private", "sh", "-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare runs");
        let mut line = String::new();
        let _ = BufReader::new(holder.stdout.as_mut().expect("a pipe")).read_line(&mut line);
        let small = Self { holder, mount };
        assert_eq!(line.trim(), "mounted", "this test needs root with CAP_SYS_ADMIN to mount a tmpfs");
        small
    }

    pub fn path(&self) -> &Path {
        self.mount.path()
    }

    /// Returns the path of `name` for processes outside the namespace.
    pub fn outside(&self, name: &str) -> PathBuf {
        let inside = self.path().strip_prefix("/").expect("an absolute path").join(name);
        Path::new("/proc").join(self.holder.id().to_string()).join("root").join(inside)
    }

    /// Returns the [`harness::Member::wrapper`] that runs a server in the namespace.
    pub fn wrapper(&self) -> Vec<String> {
        ["nsenter", "--target", &self.holder.id().to_string(), "--mount", "--"].map(str::to_owned).to_vec()
    }

    /// Takes all space that is left.
    pub fn fill(&self) {
        let mut filler = std::fs::File::create(self.outside("filler")).expect("a file");
        let block = vec![1; 64 << 10];
        while filler.write_all(&block).is_ok() {}
        // The last page as well.
        while filler.write_all(&block[..512]).is_ok() {}
    }

    /// Takes all free space except for `bytes`.
    pub fn fill_leaving(&self, bytes: u64) {
        self.fill();
        let filler = std::fs::File::options().write(true).open(self.outside("filler")).expect("the filler exists");
        filler.set_len(filler.metadata().expect("the filler's size").len() - bytes).expect("the filler shrinks");
    }

    pub fn free(&self) {
        std::fs::remove_file(self.outside("filler")).expect("the filler is there");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
        if let Some(mut out) = self.holder.stdout.take() {
            let _ = out.read_to_end(&mut Vec::new());
        }
    }
}
