//! Subqueries in expressions: evaluated per row, and memoized for equal rows.

use super::{Found, Row, Search};
use crate::functions::aggregate::nest;
use crate::plan::cost::ROW;
use crate::plan::{InnerQuery, NestedSubPlan, Question, hash_key};
use crate::types::{Datum, opaque};
use crate::{Oid, Result, SqlError, SqlState};
use rustc_hash::{FxHashMap, FxHashSet};
use std::sync::Arc;

/// What is known of the queries inside the statement, by their addresses.
#[derive(Default)]
pub(super) struct Memory {
    /// Also by what they read of the row around them.
    rows: FxHashMap<(usize, Vec<u8>), Arc<Vec<Row>>>,
    /// The values of those that read no row, for IN; a null has an empty key.
    sets: FxHashMap<usize, FxHashSet<Vec<u8>>>,
    streamed: FxHashSet<usize>,
}

fn address(inner: &InnerQuery) -> usize {
    std::ptr::from_ref(inner) as usize
}

impl Search<'_, '_> {
    /// Appends the results of subqueries to rows.
    pub(super) async fn eval_subplans(&mut self, subplans: &[NestedSubPlan], rows: &mut [Row]) -> Found<()> {
        for row in rows {
            for question in subplans {
                let result = self.subplan_result(question, row).await?;
                row.push(result);
            }
            self.spend(subplans.len() as f64 * ROW)?;
        }
        Ok(())
    }

    async fn subplan_result(&mut self, subplan: &NestedSubPlan, row: &Row) -> Found<Datum> {
        if let Some(guard) = &subplan.guard
            && !guard.passes(&self.over(row), &[])?
        {
            return Ok(Datum::Null);
        }
        let max = match subplan.question {
            Question::Exists => 1,
            Question::Scalar => 2,
            Question::Array { .. } | Question::Compared { .. } => u64::MAX,
        };
        let rows = self.remembered(&subplan.inner, row, max).await?;
        Ok(match &subplan.question {
            Question::Exists => Datum::Bool(!rows.is_empty()),
            Question::Scalar => match &rows[..] {
                [] => Datum::Null,
                [only] => only.first().cloned().unwrap_or(Datum::Null),
                _ => {
                    let message = "more than one row returned by a subquery used as an expression";
                    return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message).into());
                }
            },
            Question::Array { element, nested } => {
                let values: Vec<Datum> = rows.iter().filter_map(|row| row.first().cloned()).collect();
                if *nested && !values.is_empty() { nest(&values)? } else { Datum::array(*element, values) }
            }
            Question::Compared { negated, hashed, left, .. } => {
                let found = match hashed.filter(|_| !rows.is_empty() && self.is_constant(&subplan.inner)) {
                    Some(types) => {
                        self.contains(&subplan.inner, &rows, &left[0].eval(&self.over(row), &[])?, types)?
                    }
                    None => {
                        self.spend(rows.len() as f64)?;
                        self.compared(&subplan.question, row, &rows)?
                    }
                };
                found.map_or(Datum::Null, |found| Datum::Bool(found != *negated))
            }
        })
    }

    /// `left op ANY/ALL (rows)`; `None`: a null keeps it open.
    fn compared(&self, question: &Question, row: &Row, rows: &[Row]) -> Result<Option<bool>> {
        let Question::Compared { all, left, comparison, .. } = question else { return Ok(None) };
        let eval = self.over(row);
        let mut slots = left.iter().map(|value| value.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
        let mut unknown = false;
        for found in rows {
            slots.truncate(left.len());
            slots.extend(found.iter().cloned());
            match comparison.eval(&eval, &slots)? {
                Datum::Bool(verdict) if verdict != *all => return Ok(Some(verdict)),
                Datum::Bool(_) => {}
                _ => unknown = true,
            }
        }
        Ok((!unknown).then_some(*all))
    }

    /// `value IN (rows)` by a hash set, for rows that stay the same.
    fn contains(
        &mut self,
        inner: &InnerQuery,
        rows: &[Row],
        value: &Datum,
        types: (Oid, Oid),
    ) -> Result<Option<bool>> {
        let key = |value: &Datum, ty: Oid| {
            let mut key = vec![];
            if value.is_null() { Ok(key) } else { hash_key(value, ty, &mut key).map(|()| key) }
        };
        let set = self.memory.sets.entry(address(inner)).or_default();
        if set.is_empty() {
            *set = rows.iter().map(|row| key(&row[0], types.1)).collect::<Result<_>>()?;
        }
        let is_found = set.contains(&key(value, types.0)?);
        Ok((!value.is_null() && (is_found || !set.contains(&[][..]))).then_some(is_found))
    }

    fn is_constant(&self, inner: &InnerQuery) -> bool {
        inner.reads.as_ref().is_some_and(|reads| reads.iter().all(|place| *place < self.params))
    }

    /// Whether to read a query only as far as its rows are needed, without remembering them. The second time that the same rows
    /// are needed, they are remembered.
    pub(super) fn may_stream(&mut self, inner: &InnerQuery) -> bool {
        let query = &inner.query;
        query.can_stop_early()
            && query.limit.is_none()
            && query.steps.iter().all(|step| step.lock.is_none())
            && (!self.is_constant(inner) || self.memory.streamed.insert(address(inner)))
    }

    /// The rows of a query over a row: those found before, if what it reads was the same.
    pub(super) async fn remembered(
        &mut self,
        inner: &InnerQuery,
        row: &Row,
        max: u64,
    ) -> Found<Arc<Vec<Row>>> {
        let Some(reads) = &inner.reads else {
            return self.all_rows(&inner.query, row.clone(), max).await.map(Arc::new);
        };
        let mut key = vec![];
        for place in reads {
            let value = row.get(*place).ok_or_else(|| SqlError::internal("a row without its columns"))?;
            opaque::encode(value, &mut key);
        }
        let key = (address(inner), key);
        if let Some(rows) = self.memory.rows.get(&key) {
            return Ok(rows.clone());
        }
        self.bytes += key.1.len();
        let rows = Arc::new(self.all_rows(&inner.query, row.clone(), max).await?);
        self.memory.rows.insert(key, rows.clone());
        Ok(rows)
    }
}
