//! Separates a snapshot stream's contents from the SHA-256 digest that ends it.

use crate::Error;
use aws_lc_rs::digest;

/// Bytes of the digest that ends a snapshot.
pub(crate) const DIGEST: usize = 32;

/// Checks a stream whose last bytes are the digest of those before.
pub(crate) struct DigestTrailer {
    /// Faster than the `sha2` crate on CPUs without SHA instructions.
    digest: digest::Context,
    held: Vec<u8>,
}

impl Default for DigestTrailer {
    fn default() -> Self {
        Self { digest: digest::Context::new(&digest::SHA256), held: Vec::new() }
    }
}

impl DigestTrailer {
    pub fn take(&mut self, bytes: &[u8]) {
        self.held.extend_from_slice(bytes);
        let sure = self.held.len().saturating_sub(DIGEST);
        self.digest.update(&self.held[..sure]);
        self.held.drain(..sure);
    }

    pub fn verify(self) -> Result<String, Error> {
        if self.held.len() != DIGEST {
            return Err(Error::Damaged("it ended early".into()));
        }
        if self.digest.finish().as_ref() != self.held {
            return Err(Error::Damaged("its content does not match its digest".into()));
        }
        Ok(self.held.iter().map(|byte| format!("{byte:02x}")).collect())
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    fn snapshot(content: &[u8]) -> Vec<u8> {
        [content, &Sha256::digest(content)[..]].concat()
    }

    /// The digest is checked however the stream is cut, and damage anywhere is found.
    #[test]
    fn digests() {
        let whole = snapshot(b"content of a store");
        for cut in 1..whole.len() {
            let mut tail = DigestTrailer::default();
            whole.chunks(cut).for_each(|piece| tail.take(piece));
            assert_eq!(tail.verify().unwrap().len(), 64);
        }
        for at in 0..whole.len() {
            let mut bad = whole.clone();
            bad[at] ^= 1;
            let mut tail = DigestTrailer::default();
            tail.take(&bad);
            assert!(tail.verify().is_err());
        }
        let mut short = DigestTrailer::default();
        short.take(&whole[..DIGEST - 1]);
        assert!(matches!(short.verify(), Err(Error::Damaged(_))));
    }
}
