//! How many rows a transaction has changed, by table. The tables' counters are updated when the transaction ends.

use rustc_hash::FxHashMap;
use sql_plan::table::TableCodec;
use sql_state::info::SessionInfo;
use sql_state::shared::stats::{RelationCount, RelationCounters};
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
pub enum RowChange {
    Insert,
    Update,
    Delete,
}

/// See the module. Dropped without `commit`, it counts as rolled back.
#[derive(Default)]
pub struct TxnCounters {
    tables: Vec<OfTable>,
    /// The places of those behind the first `FEW`, by the address of their counters.
    places: FxHashMap<usize, usize>,
}

/// Tables that are found faster by looking at each; a statement may fill a thousand partitions.
const FEW: usize = 8;

struct OfTable {
    stats: Arc<RelationCounters>,
    /// By `RowChange`, with what was undone.
    made: [u64; 3],
    lasting: Lasting,
}

/// What a commit would leave of the changes of one table.
#[derive(Clone, Copy, Default)]
pub(super) struct Lasting {
    is_truncated: bool,
    /// By `RowChange`, since the table was truncated.
    rows: [u64; 3],
}

impl Lasting {
    fn growth(&self) -> i64 {
        let [inserted, _, deleted] = self.rows;
        inserted.wrapping_sub(deleted).cast_signed()
    }
}

impl TxnCounters {
    fn of(&mut self, codec: &TableCodec, session: &SessionInfo) -> Option<&mut OfTable> {
        let stats = &codec.stats(session)?.table;
        let address = Arc::as_ptr(stats).addr();
        let early = self.tables.iter().take(FEW).position(|table| Arc::ptr_eq(&table.stats, stats));
        let at = early.or_else(|| self.places.get(&address).copied()).unwrap_or(self.tables.len());
        if at == self.tables.len() {
            self.tables.push(OfTable { stats: stats.clone(), made: [0; 3], lasting: Lasting::default() });
            if at >= FEW {
                self.places.insert(address, at);
            }
        }
        self.tables.get_mut(at)
    }

    pub fn add(&mut self, codec: &TableCodec, session: &SessionInfo, change: RowChange) {
        if let Some(table) = self.of(codec, session) {
            table.made[change as usize] += 1;
            table.lasting.rows[change as usize] += 1;
        }
    }

    pub fn truncate(&mut self, codec: &TableCodec, session: &SessionInfo) {
        if let Some(table) = self.of(codec, session) {
            table.lasting = Lasting { is_truncated: true, rows: [0; 3] };
        }
    }

    /// The rows that a commit would add to a table.
    pub fn growth(&self, stats: &Arc<RelationCounters>) -> i64 {
        let found = self.tables.iter().find(|table| Arc::ptr_eq(&table.stats, stats));
        found.map_or(0, |table| table.lasting.growth())
    }

    pub(super) fn mark(&self) -> Vec<Lasting> {
        self.tables.iter().map(|table| table.lasting).collect()
    }

    pub(super) fn rollback_to(&mut self, mark: &[Lasting]) {
        for (at, table) in self.tables.iter_mut().enumerate() {
            table.lasting = mark.get(at).copied().unwrap_or_default();
        }
    }

    pub(super) fn commit(&mut self) {
        for OfTable { stats, lasting, .. } in &self.tables {
            if lasting.is_truncated {
                stats.truncated();
            }
            stats.add(RelationCount::Growth, lasting.growth().cast_unsigned());
            stats.add(RelationCount::ModifiedSinceAnalyze, lasting.rows.iter().sum());
        }
    }
}

impl Drop for OfTable {
    fn drop(&mut self) {
        let counts = [RelationCount::Inserted, RelationCount::Updated, RelationCount::Deleted];
        counts.into_iter().zip(self.made).for_each(|(count, rows)| self.stats.add(count, rows));
        self.stats.add(RelationCount::InsertedSinceVacuum, self.made[RowChange::Insert as usize]);
    }
}
