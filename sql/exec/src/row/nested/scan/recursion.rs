//! WITH RECURSIVE: a round is computed when the rows of the one before have been read, so a LIMIT ends an endless query.

use crate::row::nested::{Found, Row, Search};
use rustc_hash::FxHashSet;
use sql_plan::plan::cost::ROW;
use sql_plan::plan::{NestedQuery, group_key};
use std::sync::Arc;

pub(super) struct Recursion<'p> {
    /// The query of the first round, until it has run, and that of the others.
    first: Option<&'p NestedQuery>,
    next: &'p NestedQuery,
    /// Of UNION: the keys of all rows so far.
    seen: Option<FxHashSet<Vec<u8>>>,
    round: Arc<Vec<Row>>,
    /// The position of the next row in it.
    at: usize,
}

impl<'p> Recursion<'p> {
    pub(super) fn new(first: &'p NestedQuery, next: &'p NestedQuery, distinct: bool) -> Recursion<'p> {
        Recursion {
            first: Some(first),
            next,
            seen: distinct.then(FxHashSet::default),
            round: Arc::default(),
            at: 0,
        }
    }
}

impl Search<'_, '_> {
    pub(super) async fn next_recursive<'r>(
        &mut self,
        recursion: &'r mut Recursion<'_>,
        row: &Row,
    ) -> Found<Option<&'r Row>> {
        if recursion.at == recursion.round.len() && (recursion.first.is_some() || recursion.at > 0) {
            (recursion.round, recursion.at) = (Arc::new(Box::pin(self.round(recursion, row)).await?), 0);
        }
        let found = recursion.round.get(recursion.at);
        recursion.at += usize::from(found.is_some());
        self.spend(ROW).map(|()| found)
    }

    async fn round(&mut self, recursion: &mut Recursion<'_>, row: &Row) -> Found<Vec<Row>> {
        let query = recursion.first.take().unwrap_or(recursion.next);
        let around = std::mem::replace(&mut self.work_table, recursion.round.clone());
        let rows = self.all_rows(query, row.clone(), u64::MAX).await?;
        self.work_table = around;
        let Some(seen) = &mut recursion.seen else { return Ok(rows) };
        let mut new = vec![];
        for found in rows {
            let mut key = vec![];
            let typed = Vec::from_iter(query.targets.iter().map(|(_, ty)| *ty).zip(&found));
            group_key(&typed, self.call.catalog, &mut key)?;
            if seen.insert(key) {
                new.push(found);
            }
        }
        Ok(new)
    }
}
