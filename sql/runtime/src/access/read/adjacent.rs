//! Rows that a block of index entries points at, read by one scan if they are neighbors in the table. That is usual for an index
//! on a creation time beside an ascending key. A scanned row costs a fraction of a lookup, most of all if it is not in the row cache.

use super::FETCH_BYTES;
use super::fetch::missing_row;
use sql_catalog::txn_error;
use sql_plan::table::{IndexCodec, TableCodec};
use sql_types::Result;
use storage::engine::{Direction, Span};
use storage::key::prefix_end;
use txn::{KvBlock, ReadView};

/// Fewer rows do not pay for starting a scan.
const MIN_ROWS: usize = 32;

/// Keys that differ only in their last two bytes, and take up at least two thirds of the integers between the first and the last.
pub(super) struct AdjacentKeys {
    head: Vec<u8>,
    /// In the order of the entries.
    tails: Vec<u16>,
    min: u16,
    max: u16,
}

impl AdjacentKeys {
    /// `None`: the rows have to be looked up.
    pub(super) fn of(
        view: &ReadView,
        codec: &TableCodec,
        index: &IndexCodec,
        entries: &KvBlock,
    ) -> Result<Option<AdjacentKeys>> {
        // A SERIALIZABLE transaction would conflict with the writers of the rows in between.
        if entries.len() < MIN_ROWS
            || index.may_have_orphans
            || view.remembers_reads()
            || !codec.key_ends_in_integer()
        {
            return Ok(None);
        }
        let (mut shared, mut tails, mut min, mut max) = (None, vec![], u16::MAX, 0);
        for (entry, value) in entries.iter() {
            let Some((head, tail)) = index.row_suffix(entry, value)?.split_last_chunk() else {
                return Ok(None);
            };
            let tail = u16::from_be_bytes(*tail);
            (min, max) = (min.min(tail), max.max(tail));
            if *shared.get_or_insert(head) != head || usize::from(max - min) >= entries.len() * 3 / 2 {
                return Ok(None);
            }
            tails.push(tail);
        }
        Ok(shared.map(|head| AdjacentKeys { head: codec.key_from_suffix(head), tails, min, max }))
    }

    /// Appends their rows. `is_caching`: see `Scan::caching`.
    pub(super) async fn fetch(
        &self,
        view: &ReadView,
        index: &IndexCodec,
        is_caching: bool,
        out: &mut KvBlock,
    ) -> Result<()> {
        let key = |tail: u16| [&self.head[..], &tail.to_be_bytes()].concat();
        let scan = view.scan(Span { lo: key(self.min), hi: prefix_end(&key(self.max)) }, Direction::Forward);
        let mut scan = if is_caching { scan.caching() } else { scan };
        // For each integer, the block that has its row and the place there.
        let mut places = vec![None; usize::from(self.max - self.min) + 1];
        let (mut blocks, mut block) = (vec![], KvBlock::default());
        while !scan.is_at_end()
            && scan.next_block(places.len() + 1, FETCH_BYTES, &mut block).await.map_err(txn_error)?
        {
            for (at, (key, _)) in block.iter().enumerate() {
                if let Some(tail) = key.last_chunk() {
                    places[usize::from(u16::from_be_bytes(*tail) - self.min)] = Some((blocks.len(), at));
                }
            }
            blocks.push(std::mem::take(&mut block));
        }
        for tail in &self.tails {
            match places[usize::from(tail - self.min)] {
                Some((block, at)) => out.push(blocks[block].key(at), blocks[block].row(at)),
                None => missing_row(index)?,
            }
        }
        Ok(())
    }
}
