//! Reads the properties of an SST file directly.
//!
//! RocksDB's C API offers them only as `rocksdb.aggregated-table-properties`, which opens the files while
//! it holds the database's mutex. The format is that of `table/format.cc` and `table/meta_blocks.cc`.

use prost::encoding::decode_varint;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const FOOTER_BYTES: u64 = 53;
/// The compression type and the checksum after each block.
const TRAILER_BYTES: u64 = 5;
/// From this `format_version` on, the metaindex block ends at the footer, which holds only its size.
const ADJACENT_METAINDEX_VERSION: u32 = 6;
/// The two blocks take a few KiB.
const MAX_BLOCK_BYTES: u64 = 1 << 20;
/// The sequence number and type that RocksDB appends to each key.
const INTERNAL_KEY_BYTES: u64 = 8;

/// Returns the uncompressed size of the keys and values in the file at `path`.
pub(super) fn raw_bytes(path: &Path) -> io::Result<u64> {
    let file = File::open(path)?;
    let read = |(offset, size): (u64, u64)| {
        let mut block = vec![0; size.min(MAX_BLOCK_BYTES) as usize];
        file.read_exact_at(&mut block, offset).map(|()| block)
    };
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, "cannot parse the table properties");
    let footer_offset = file.metadata()?.len().saturating_sub(FOOTER_BYTES);
    let metaindex = read(find_metaindex(&read((footer_offset, FOOTER_BYTES))?, footer_offset).ok_or_else(invalid)?)?;
    let properties = read(find(&metaindex, "rocksdb.properties").and_then(block_handle).ok_or_else(invalid)?)?;
    let number = |name| decode_varint(&mut find(&properties, name)?).ok();
    let total = || {
        let bytes = number("rocksdb.raw.key.size")?.checked_add(number("rocksdb.raw.value.size")?)?;
        bytes.checked_sub(number("rocksdb.num.entries")?.checked_mul(INTERNAL_KEY_BYTES)?)
    };
    total().ok_or_else(invalid)
}

/// Returns the offset and the size of the metaindex block.
fn find_metaindex(footer: &[u8], footer_offset: u64) -> Option<(u64, u64)> {
    let word = |at: usize| footer.get(at..)?.first_chunk().map(|bytes| u32::from_le_bytes(*bytes));
    if word(41)? < ADJACENT_METAINDEX_VERSION {
        return block_handle(footer.get(1..)?);
    }
    let size = u64::from(word(13)?);
    Some((footer_offset.checked_sub(size + TRAILER_BYTES)?, size))
}

fn block_handle(mut bytes: &[u8]) -> Option<(u64, u64)> {
    Some((decode_varint(&mut bytes).ok()?, decode_varint(&mut bytes).ok()?))
}

/// Returns the value of `name` in a block, whose keys omit the prefix that they share with the previous key.
fn find<'a>(mut block: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let mut key = Vec::new();
    loop {
        let mut length = || usize::try_from(decode_varint(&mut block).ok()?).ok();
        let (shared, key_bytes, value_bytes) = (length()?, length()?, length()?);
        key.truncate(shared);
        key.extend_from_slice(block.split_off(..key_bytes)?);
        let value = block.split_off(..value_bytes)?;
        if key == name.as_bytes() {
            return Some(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rocksdb::{BlockBasedOptions, Options, SstFileWriter};

    fn write_table(path: &Path, format_version: Option<i32>) {
        let (mut options, mut table) = (Options::default(), BlockBasedOptions::default());
        format_version.inspect(|version| table.set_format_version(*version));
        options.set_block_based_table_factory(&table);
        let mut writer = SstFileWriter::create(&options);
        writer.open(path).unwrap();
        (0..1000_u32).for_each(|key| writer.put(key.to_be_bytes(), [7; 100]).unwrap());
        writer.delete([255; 9]).unwrap();
        writer.finish().unwrap();
    }

    #[test]
    fn raw_size_counts_values_and_tombstones_in_each_footer_format() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for format_version in [None, Some(5), Some(6)] {
            write_table(file.path(), format_version);
            assert_eq!(raw_bytes(file.path()).unwrap(), 1000 * 104 + 9, "{format_version:?}");
        }
    }

    #[test]
    fn truncated_file_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        write_table(file.path(), None);
        for length in (0..file.path().metadata().unwrap().len()).rev().step_by(13).skip(1) {
            file.as_file().set_len(length).unwrap();
            assert!(raw_bytes(file.path()).is_err(), "{length} bytes");
        }
    }
}
