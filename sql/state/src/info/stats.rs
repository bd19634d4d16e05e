//! A session's access to the statistics counters.

use super::SessionInfo;
use crate::shared::stats::{RelationCounters, RelationKind, StatementCounters, StatementKey, StatsCounters};
use sql_syntax::normal::{Normal, Parameters};
use sql_types::Oid;
use std::sync::Arc;

impl SessionInfo {
    /// The counters of a relation in the session's database. `None` in the internal session.
    pub fn relation_counters(&self, relation: Oid, kind: RelationKind) -> Option<Arc<RelationCounters>> {
        self.relation_counters_in(&self.node.as_ref()?.stats, relation, kind)
    }

    pub fn relation_counters_in(
        &self,
        stats: &StatsCounters,
        relation: Oid,
        kind: RelationKind,
    ) -> Option<Arc<RelationCounters>> {
        let node = self.node.as_ref()?;
        // The session's own catalog may be older than a relation.
        let newest = node.catalog.snapshot(self.database)?;
        let database = stats.database(self.database, &node.catalog);
        Some(database.relation(relation, kind, |oid| newest.get(oid).is_some()))
    }

    /// Counts a statement of a function.
    pub fn count_inner(&self, text: &str, micros: u64, rows: u64) {
        let normal = Normal::of(text.trim_end().trim_end_matches(';'), Parameters::OfClient);
        if (self.tracking.utility || !normal.is_utility())
            && let Some(stats) = self.statement_counters(&normal, normal.id([].into_iter()), false)
        {
            stats.ran(micros, rows);
        }
    }

    /// The counters of a statement that the session's role runs. `None` in the internal session.
    pub fn statement_counters(
        &self,
        normal: &Normal<'_>,
        id: i64,
        is_top_level: bool,
    ) -> Option<Arc<StatementCounters>> {
        let key = StatementKey { role: self.role, database: self.database, id, is_top_level };
        Some(self.node.as_ref()?.stats.statements.of(key, self.tracking.max, || normal.text()))
    }
}
