//! RocksDB's options, by column family.

use super::block_cache::BlockCaches;
use crate::engine::{BATCH, ColumnFamilyId};
use crate::env::{failpoint, scheduling};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, CompactionDecision, DBCompressionType, Options,
};
use std::sync::Once;

/// Budgets, in bytes, all scaled by the caller from the memory limit.
#[derive(Clone, Copy, Debug)]
pub struct RocksOptions {
    /// Blocks, indexes and filters kept in memory, once the store is large.
    pub block_cache: usize,
    /// RocksDB's memtables of all families, for rows that do not come as a file. As much again may be flushing.
    pub write_buffer: usize,
    /// Flushes and compactions at a time. RocksDB keeps a place for a flush; of the others a reclaim holds one for as long as it takes,
    /// and files of checkpoints that nobody joins meanwhile hold up the next checkpoint: three, not two. (Measured while 1.2 GB were
    /// reclaimed: the longest flush took 3.3 s with two, 0.3 s with three.)
    pub background_jobs: i32,
    /// The descriptors that RocksDB may use. With more files than that, reads reopen them.
    pub max_open_files: i32,
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self { block_cache: 64 << 20, write_buffer: 128 << 20, background_jobs: 3, max_open_files: 512 }
    }
}

/// Files that nobody joined yet, of families whose rows come in any order. With four, as RocksDB has it, a put of many clients takes a
/// fourteenth more, since older rows are written anew with each four.
pub(super) const UNJOINED_FILES: i32 = 8;

/// How soon LZ4 gives up on bytes that do not compress: four times as soon as usual. It then takes a third of the time, for two hundredths more bytes.
pub(super) const LZ4_LEVEL: i32 = -4;

/// Row bytes from which sorted rows become a file. It shrinks with the deltas of crash tests, which then meet files too.
pub(super) fn least_file() -> usize {
    failpoint::delta_bytes().map_or(BATCH, |delta| BATCH.min(delta as usize / 64))
}

/// Whose file it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    /// RocksDB writes it, up to a size at which indexes and filters must be read in parts.
    Database,
    /// A checkpoint does. It is small, and until others join it every write of a new key looks at its filter.
    Checkpoint,
}

pub(super) fn family_options(family: ColumnFamilyId, o: &RocksOptions, cache: &Cache, writer: Writer) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_cache_index_and_filter_blocks(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    table.set_format_version(5);
    if family != ColumnFamilyId::Latest || writer == Writer::Database {
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        table.set_partition_filters(true);
    }
    let mut opts = Options::default();
    opts.set_write_buffer_size(o.write_buffer);
    opts.set_arena_block_size(256 << 10);
    opts.set_max_write_buffer_number(2);
    opts.set_level_compaction_dynamic_level_bytes(true);
    opts.set_paranoid_checks(true);
    opts.set_compression_options(WINDOW_BITS, LZ4_LEVEL, 0, 0);
    // Every few checkpoints rewrite the base level, so it shrinks with them.
    let base_bytes = (2 * o.write_buffer as u64).clamp(4 << 20, 64 << 20);
    opts.set_max_bytes_for_level_base(base_bytes);
    opts.set_target_file_size_base(base_bytes / 2);
    // This and the base level's size bound the extra disk space of a compaction.
    opts.set_max_compaction_bytes(128 << 20);
    match family {
        ColumnFamilyId::Log => {
            // A read decompresses a whole block for one value. Smaller blocks compress less.
            table.set_block_size(8 << 10);
            opts.set_compression_type(DBCompressionType::Lz4);
            opts.set_bottommost_compression_type(DBCompressionType::Lz4);
            // A tombstone file then covers about one file of values. `reclaim` adapts the sizes to
            // the store.
            let file_bytes = crate::engine::reclaim_plan::target_file_bytes(0);
            opts.set_target_file_size_base(file_bytes);
            opts.set_max_compaction_bytes(file_bytes);
            opts.set_max_bytes_for_level_base(file_bytes);
            // This turns off RocksDB's search for trivial moves out of level 0 (11.8.1, `TryPickL0TrivialMove`).
            // If such a move is impossible after all, RocksDB writes one tombstone file that spans all files below.
            opts.set_compression_per_level(&[DBCompressionType::Lz4; 7]);
        }
        ColumnFamilyId::Latest => {
            table.set_block_size(8 << 10);
            table.set_bloom_filter(10.0, false);
            table.set_whole_key_filtering(true);
            opts.set_level_zero_file_num_compaction_trigger(UNJOINED_FILES);
            opts.set_compression_type(DBCompressionType::Lz4);
        }
        ColumnFamilyId::Hist => {
            table.set_block_size(8 << 10);
            opts.set_level_zero_file_num_compaction_trigger(UNJOINED_FILES);
            opts.set_compression_type(DBCompressionType::Lz4);
            opts.add_compact_on_deletion_collector_factory(4096, 2048, 0.5);
        }
        ColumnFamilyId::Sys => {
            table.set_block_size(4 << 10);
        }
    }
    if writer == Writer::Database {
        // The one place where RocksDB's threads call us. With a filter it would rewrite every file once a month.
        opts.set_compaction_filter("give_way", |_: u32, _: &[u8], _: &[u8]| {
            scheduling::give_way_between_rows();
            CompactionDecision::Keep
        });
        opts.set_periodic_compaction_seconds(0);
    }
    opts.set_block_based_table_factory(&table);
    opts
}

/// Returns the options of an `SstFileWriter`, which uses no block cache.
pub(super) fn file_options(family: ColumnFamilyId, o: &RocksOptions, writer: Writer) -> Options {
    family_options(family, o, &Cache::new_lru_cache(0), writer)
}

/// Returns the column families with their block caches. `is_log_paused` disables the automatic compactions of `log`.
pub(super) fn families(
    o: &RocksOptions,
    caches: &BlockCaches,
    is_log_paused: bool,
) -> impl Iterator<Item = ColumnFamilyDescriptor> {
    let describe = |family: ColumnFamilyId| {
        let mut options = family_options(family, o, caches.of(family), Writer::Database);
        options.set_disable_auto_compactions(is_log_paused && family == ColumnFamilyId::Log);
        ColumnFamilyDescriptor::new(family.name(), options)
    };
    ColumnFamilyId::ALL.map(describe).into_iter()
}

/// RocksDB's own value; LZ4 has none.
pub(super) const WINDOW_BITS: i32 = -14;

/// Starts RocksDB's threads, which all databases of a process share, as batch threads: they inherit that from who starts them. Where this
/// fails, RocksDB starts them itself.
pub(super) fn start_threads(o: &RocksOptions) {
    static STARTED: Once = Once::new();
    let compactions = (o.background_jobs - 1).max(1);
    let start = move || {
        scheduling::run_as_batch();
        if let Ok(mut env) = rocksdb::Env::new() {
            env.set_low_priority_background_threads(compactions);
            env.set_high_priority_background_threads(1);
        }
    };
    STARTED.call_once(|| drop(std::thread::Builder::new().spawn(start).map(std::thread::JoinHandle::join)));
}

pub(super) fn limit_open_files(options: &mut Options, o: &RocksOptions) {
    options.set_max_open_files(o.max_open_files);
    // Each shard evicts by itself, so the default of 64 closes files long before the limit is reached.
    options.set_table_cache_num_shard_bits(2);
    // With a limit on open files, RocksDB opens only a few at startup. By default it starts 15 threads per column family for that.
    options.set_max_file_opening_threads(1);
}
