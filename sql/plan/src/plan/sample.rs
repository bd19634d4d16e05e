//! The rows of `TABLESAMPLE BERNOULLI` and `SYSTEM`. A hash of its key and the seed decides on each row, so every access path
//! gives the same sample.
//!
//! `SYSTEM` leaves the last bits of a key out of the hash if the key ends in an integer. Neighboring rows then form a block, and a
//! scan can seek from one sampled block to the next.

use crate::expr::{EvalContext, fold};
use crate::table::TableCodec;
use rustc_hash::FxHasher;
use sql_catalog::ir::{Expr, ExprKind, FromKind, Query, SampleMethod, rewrite};
use sql_types::Result;
use sql_types::types::Datum;
use std::hash::{Hash, Hasher};
use storage::key::prefix_end;

/// A block has this many consecutive integers, about the rows of a page in PostgreSQL.
const BLOCK_KEYS: u16 = 64;
/// With a larger percentage, the seeks cost more than a parallel scan.
const MAX_SEEKING_PERCENT: f32 = 10.0;

#[derive(Clone, Copy, Debug)]
pub struct BlockSample {
    pub percent: f32,
    /// `None`: each scan draws one.
    pub seed: Option<f64>,
    /// The number of keys in a block. With 1, each row is drawn by itself.
    pub block_keys: u16,
}

impl BlockSample {
    /// The sample of a query that reads one table, if its arguments are constants and a scan gains by seeking its blocks.
    pub(super) fn of(query: &Query, eval: &EvalContext<'_>) -> Result<Option<BlockSample>> {
        let ([sample], [entry], []) = (&query.samples[..], &query.ranges[..], &query.locking[..]) else {
            return Ok(None);
        };
        let FromKind::Table(table) = &entry.kind else { return Ok(None) };
        let Some(table) = eval.call.catalog.table(table.oid()) else { return Ok(None) };
        let folded = |e: &Expr| -> Result<ExprKind> {
            let mut e = e.clone();
            rewrite::expr(&mut e, 0, &mut |e, _| fold(e, eval))?;
            Ok(e.kind)
        };
        let ExprKind::Const(Datum::Float4(percent)) = folded(&sample.size)? else { return Ok(None) };
        let seed = match sample.seed.as_ref().map(folded).transpose()? {
            None => None,
            Some(ExprKind::Const(Datum::Float8(seed))) => Some(seed),
            Some(_) => return Ok(None),
        };
        let codec = TableCodec::of(eval.call.catalog, table.oid)?;
        let block_keys = BlockSample::block_keys_of(sample.method, &codec);
        Ok(Some(BlockSample { percent, seed, block_keys }).filter(BlockSample::is_worth_seeking))
    }

    /// Returns the `block_keys` of a table.
    pub fn block_keys_of(method: SampleMethod, codec: &TableCodec) -> u16 {
        if method == SampleMethod::System && codec.key_ends_in_integer() { BLOCK_KEYS } else { 1 }
    }

    pub(super) fn share(&self) -> f64 {
        f64::from(self.percent) / 100.0
    }

    /// Whether a scan gains by `next_block`. An invalid percentage is left to the first row, which raises the error.
    pub fn is_worth_seeking(&self) -> bool {
        self.block_keys > 1 && (0.0..=MAX_SEEKING_PERCENT).contains(&self.percent)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let (head, tail) = split(key);
        self.has_block(head, tail / self.block_keys)
    }

    /// Returns where a scan goes on after `key`: no sampled key lies between the two.
    pub fn next_block(&self, key: &[u8]) -> Vec<u8> {
        let (head, tail) = split(key);
        let next = tail.checked_add(1).and_then(|next| {
            let block = (next / self.block_keys..=u16::MAX / self.block_keys)
                .find(|block| self.has_block(head, *block))?;
            Some(next.max(block * self.block_keys))
        });
        next.map_or_else(|| prefix_end(head), |tail| [head, &tail.to_be_bytes()[..]].concat())
    }

    fn has_block(&self, head: &[u8], block: u16) -> bool {
        let mut hasher = FxHasher::default();
        (self.seed.map_or(0, f64::to_bits), head, block).hash(&mut hasher);
        // That hash is linear in the block. The finalizer of SplitMix64 makes neighbors independent.
        let mut hash = hasher.finish();
        hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((hash >> 32) as f64) < self.share() * (f64::from(u32::MAX) + 1.0)
    }
}

/// Splits off the last two bytes of a key, which every integer has.
fn split(key: &[u8]) -> (&[u8], u16) {
    key.split_last_chunk().map_or((key, 0), |(head, tail)| (head, u16::from_be_bytes(*tail)))
}
