//! The counters of a table and its indexes. A codec keeps them, so that its readers and writers need not look for them.

use super::TableCodec;
use sql_state::info::SessionInfo;
use sql_state::shared::stats::{RelationCount, RelationCounters, RelationKind};
use sql_types::Oid;
use std::sync::Arc;

#[derive(Debug)]
pub struct TableCounters {
    pub table: Arc<RelationCounters>,
    primary_key: Option<Arc<RelationCounters>>,
    /// In the order of the codec's, with its vector indexes last.
    indexes: Vec<Arc<RelationCounters>>,
}

/// What a read counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Through {
    Table,
    PrimaryKey,
    /// By position among the table's indexes.
    Index(usize),
}

impl TableCounters {
    fn find(codec: &TableCodec, session: &SessionInfo) -> Option<TableCounters> {
        let index = |oid| session.relation_counters(oid, RelationKind::Index);
        let vector_indexes = codec.vector_indexes.iter().map(|own| own.oid);
        Some(TableCounters {
            table: session.relation_counters(codec.table.oid, RelationKind::Table)?,
            primary_key: Some(codec.table.primary_key).filter(|key| *key != Oid::NONE).and_then(index),
            indexes: codec
                .indexes
                .iter()
                .map(|own| own.oid)
                .chain(vector_indexes)
                .map(index)
                .collect::<Option<_>>()?,
        })
    }

    fn count(&self, through: Through, count: RelationCount, amount: usize) {
        let index = match through {
            Through::Table => None,
            Through::PrimaryKey => self.primary_key.as_ref(),
            Through::Index(at) => self.indexes.get(at),
        };
        index.unwrap_or(&self.table).add(count, amount as u64);
    }
}

impl TableCodec {
    /// `None`: the session counts nothing.
    pub fn stats(&self, session: &SessionInfo) -> Option<&TableCounters> {
        if !session.tracking.counts {
            return None;
        }
        self.stats.get().or_else(|| {
            let found = TableCounters::find(self, session)?;
            Some(self.stats.get_or_init(|| found))
        })
    }

    /// Counts the begin of a read. `None`: its rows are not to be counted.
    pub fn count_scan(&self, session: &SessionInfo, through: Through) -> Option<Through> {
        self.stats(session)?.count(through, RelationCount::Scans, 1);
        Some(through)
    }

    /// As `count_scan`, for a vector index.
    pub fn count_vector_search(&self, session: &SessionInfo, index: Oid) -> Option<Through> {
        let at = self.vector_indexes.iter().position(|own| own.oid == index)?;
        self.count_scan(session, Through::Index(self.indexes.len() + at))
    }

    /// Counts rows of a read that `count_scan` has counted.
    pub fn count_rows(&self, through: Option<Through>, rows: usize) {
        if let Some((stats, through)) = self.stats.get().zip(through) {
            stats.count(through, RelationCount::RowsRead, rows);
        }
    }

    /// Counts a whole read by one key.
    pub fn count_lookup(&self, session: &SessionInfo, is_found: bool) {
        self.count_rows(self.count_scan(session, Through::PrimaryKey), usize::from(is_found));
    }
}
