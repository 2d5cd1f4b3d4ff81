//! CRC-32C, the checksum of the WAL, of snapshots and of etcd's formats.

use crc_fast::{CrcAlgorithm, Digest};

/// Returns the checksum of `bytes`.
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Returns the checksum of some data followed by `bytes`, given the checksum `crc` of that data.
#[must_use]
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stored checksums of earlier releases come from the crate `crc32c`.
    #[test]
    fn checksums_equal_those_of_another_implementation() {
        let data: Vec<u8> = (0..70_000_u32).map(|n| n.wrapping_mul(0x9e37_79b9).to_be_bytes()[0]).collect();
        for length in (0..1100).chain([4096, 8088, 65_537]) {
            let (start, bytes) = (&data[..length % 67], &data[length % 67..][..length]);
            assert_eq!(crc32c(bytes), crc32c::crc32c(bytes), "{length}");
            assert_eq!(crc32c_append(crc32c(start), bytes), crc32c::crc32c(&[start, bytes].concat()), "{length}");
        }
    }
}
