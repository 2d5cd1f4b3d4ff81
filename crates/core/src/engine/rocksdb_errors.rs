//! Errors of RocksDB and of its files, by what can be done about them.

use super::EngineError;
use std::io::{self, ErrorKind};
use std::path::Path;

pub(super) fn fail(e: rocksdb::Error) -> EngineError {
    let text = e.to_string();
    match e.kind() {
        rocksdb::ErrorKind::Corruption => EngineError::Corrupt(text),
        _ if text.contains("No space left on device") || text.contains("Disk quota exceeded") => EngineError::NoSpace(text),
        // RocksDB names the file that its own list says must be there.
        _ if text.contains("No such file or directory") => EngineError::Corrupt(text),
        _ if text.contains("lock") && text.contains("LOCK") && !text.contains("while open a file") => EngineError::Locked(text),
        _ => EngineError::Io(text),
    }
}

pub(super) fn fail_io(path: &Path) -> impl Fn(io::Error) -> EngineError {
    let path = path.display().to_string();
    move |e| match e.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => EngineError::NoSpace(format!("{path}: {e}")),
        _ => EngineError::Io(format!("{path}: {e}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A checkpoint waits for space when its own copy of a file meets a full disk, and for nothing else.
    #[test]
    fn a_full_disk_is_known() {
        let path = Path::new("/dev/full");
        let full = std::fs::write(path, b"rows").map_err(fail_io(path));
        assert!(matches!(full, Err(EngineError::NoSpace(_))), "{full:?}");
        assert!(matches!(fail_io(path)(ErrorKind::AlreadyExists.into()), EngineError::Io(_)));
    }
}
