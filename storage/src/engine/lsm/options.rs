//! How the database is sized and tuned.

use std::sync::Arc;

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, Options, SliceTransform,
    WriteBufferManager,
};

use super::gc::{Garbage, VersionFilterFactory};
use super::warm::BlockCache;
use crate::mvcc::SUFFIX;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
/// Bits a key in the filters: about 1 % false positives.
const FILTER_BITS: f64 = 10.0;

/// Budgets of the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LsmOptions {
    /// Block cache, with the indexes and filters of all files.
    pub cache_bytes: usize,
    /// All memtables together; a quarter of it is one memtable of the data space.
    pub write_buffer_bytes: usize,
    /// Threads for flushes and compactions.
    pub background_jobs: usize,
    /// Files that stay open.
    pub open_files: usize,
}

impl LsmOptions {
    /// An engine that keeps within `bytes`: a third of them for memtables, the rest for the cache.
    pub fn within(bytes: usize) -> LsmOptions {
        let cores = std::thread::available_parallelism().map_or(2, usize::from);
        let write_buffer_bytes = (bytes / 3).clamp(4 * MIB, 512 * MIB);
        LsmOptions {
            cache_bytes: bytes.saturating_sub(write_buffer_bytes).max(8 * MIB),
            write_buffer_bytes,
            background_jobs: (cores / 2).clamp(2, 8),
            open_files: usize::MAX,
        }
    }

    /// Options of the database and of its column families.
    pub(super) fn build(&self, garbage: &Arc<Garbage>) -> ColumnFamilyOptions {
        // Spill areas are large and read once or twice. In the same cache they would push the rows out.
        let capacity = self.cache_bytes - (self.cache_bytes / 16).min(32 * MIB);
        // An estimated charge of 0 lets the cache find out the size of its entries by itself.
        let cache = Cache::new_hyper_clock_cache(capacity, 0);
        let of_intents = Cache::new_hyper_clock_cache(self.cache_bytes - capacity, 0);
        ColumnFamilyOptions {
            db: self.database(),
            data: self.data(&cache, garbage),
            intent: self.intent(&of_intents),
            staged_intent: staged_intent(&of_intents),
            meta: meta(&cache),
            delta: meta(&cache),
            cache: BlockCache { cache, capacity },
        }
    }

    fn database(&self) -> Options {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_atomic_flush(true);
        options.set_max_background_jobs(i32::try_from(self.background_jobs).unwrap_or(i32::MAX).max(2));
        options.set_max_subcompactions(2);
        options.set_bytes_per_sync(MIB as u64);
        // -1: any number.
        options.set_max_open_files(i32::try_from(self.open_files).unwrap_or(-1));
        options.set_skip_stats_update_on_db_open(true);
        options.set_avoid_unnecessary_blocking_io(true);
        options.set_keep_log_file_num(4);
        options.set_max_log_file_size(4 * MIB);
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        // No stall: proposals are slowed before the log, never the apply loop.
        options.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager(
            self.write_buffer_bytes,
            false,
        ));
        options
    }

    fn data(&self, cache: &Cache, garbage: &Arc<Garbage>) -> Options {
        let memtable = (self.write_buffer_bytes / 4).clamp(64 * KIB, 128 * MIB);
        // A point read that misses the cache decompresses a whole block.
        let mut blocks = blocks(cache, 8 * KIB);
        // A ribbon filter would be a third smaller and take several times the CPU in each load and compaction.
        blocks.set_bloom_filter(FILTER_BITS, false);
        // One entry a user key instead of one a version.
        blocks.set_whole_key_filtering(false);
        let mut options = Options::default();
        options.set_block_based_table_factory(&blocks);
        options.set_prefix_extractor(SliceTransform::create(
            "phantomdb.user_key",
            |key| &key[..key.len() - SUFFIX],
            Some(|key| key.len() >= SUFFIX),
        ));
        // None on the last level: most reads are of rows that exist, and nine tenths of the filters' memory
        // would lie there.
        options.set_optimize_filters_for_hits(true);
        options.set_memtable_prefix_bloom_ratio(0.05);
        options.set_write_buffer_size(memtable);
        options.set_max_write_buffer_number(4);
        // Loads and checkpoints leave small files; a compaction for each few of them would rewrite the table.
        options.set_level_zero_file_num_compaction_trigger(8);
        options.set_level_zero_slowdown_writes_trigger(20);
        options.set_level_zero_stop_writes_trigger(36);
        options.set_max_bytes_for_level_base((4 * memtable as u64).clamp(MIB as u64, 512 * MIB as u64));
        options.set_target_file_size_base((memtable as u64).clamp(MIB as u64, 64 * MIB as u64));
        options.set_level_compaction_dynamic_level_bytes(true);
        // LZ4 on the last level too: with ZSTD there, reads beside compactions cost 1.5 times as much.
        options.set_compression_type(DBCompressionType::Lz4);
        options.set_periodic_compaction_seconds(7 * 24 * 3600);
        options.set_compaction_filter_factory(VersionFilterFactory { garbage: garbage.clone() });
        options
    }

    fn intent(&self, cache: &Cache) -> Options {
        let mut blocks = blocks(cache, 16 * KIB);
        blocks.set_bloom_filter(FILTER_BITS, false);
        let mut options = Options::default();
        options.set_block_based_table_factory(&blocks);
        options.set_write_buffer_size((self.write_buffer_bytes / 8).clamp(64 * KIB, 32 * MIB));
        options.set_max_write_buffer_number(4);
        options.set_level_zero_file_num_compaction_trigger(2);
        options.set_level_compaction_dynamic_level_bytes(true);
        options.set_compression_type(DBCompressionType::None);
        options
    }
}

/// Options of the database and its column families.
pub(super) struct ColumnFamilyOptions {
    pub(super) db: Options,
    pub(super) data: Options,
    pub(super) intent: Options,
    pub(super) staged_intent: Options,
    pub(super) meta: Options,
    pub(super) delta: Options,
    pub(super) cache: BlockCache,
}

/// Settings that the library has no setters for; the column families take them once they are open.
///
/// Files at the last level are rewritten when their entries can lose their sequence numbers. Some snapshot
/// is always held here, so every loaded or compacted file would soon be written twice, for nothing: a file
/// has to last a day first.
pub(super) const LASTING_FILES: (&str, &str) = ("bottommost_file_compaction_delay", "86400");
/// Blocks enter the cache as a flush or a compaction writes them: rows stay in memory when their file is
/// replaced.
pub(super) const WARM_WRITES: (&str, &str) =
    ("block_based_table_factory", "{prepopulate_block_cache=kFlushAndCompaction;}");

/// The blocks of a deleted file leave the cache at once. The value is the one that RocksDB recommends.
pub(super) const UNCACHE: (&str, &str) = ("uncache_aggressiveness", "300");

/// These files hold spill areas. They are read by cursors, so a filter would not pay. Compression does, although they are
/// short-lived: each byte takes new room in the page cache, and is synced.
fn staged_intent(cache: &Cache) -> Options {
    let mut options = Options::default();
    options.set_block_based_table_factory(&blocks(cache, 16 * KIB));
    options.set_compression_type(DBCompressionType::Lz4);
    options
}

/// For column families of small entries. After a full disk RocksDB goes on writing when there is room for the largest memtable
/// of any column family, so theirs are small.
fn meta(cache: &Cache) -> Options {
    let mut options = Options::default();
    options.set_block_based_table_factory(&blocks(cache, 4 * KIB));
    options.set_write_buffer_size(4 * MIB);
    options.set_compression_type(DBCompressionType::None);
    options
}

fn blocks(cache: &Cache, block_size: usize) -> BlockBasedOptions {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_block_size(block_size);
    blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    blocks.set_partition_filters(true);
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    blocks.set_pin_top_level_index_and_filter(true);
    blocks
}
