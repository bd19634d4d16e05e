//! Subqueries in expressions: evaluated per row, and memoized for equal rows.

use super::{Finding, Found, Row, Search, Stop};
use crate::functions::aggregate::nest;
use crate::plan::{NestedQuery, NestedSubPlan, Question};
use crate::types::{Datum, opaque};
use crate::{Result, SqlError, SqlState};
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// Rows of queries inside the statement, by the query and what it read of the row around it.
#[derive(Default)]
pub(super) struct Memory(FxHashMap<(usize, Vec<u8>), Arc<Vec<Row>>>);

impl Search<'_, '_> {
    /// Appends the results of subqueries to rows.
    pub(super) async fn eval_subplans(&mut self, subplans: &[NestedSubPlan], rows: &mut [Row]) -> Found<()> {
        for row in rows {
            for question in subplans {
                let result = self.subplan_result(question, row).await?;
                row.push(result);
            }
            self.check()?;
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
        let rows = self.remembered(&subplan.query, &subplan.reads, row, max).await?;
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
            Question::Compared { negated, .. } => {
                self.looks += rows.len();
                let found = self.compared(&subplan.question, row, &rows)?;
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

    /// The rows of a query over a row: those found before, if what it reads was the same.
    pub(super) fn remembered<'f>(
        &'f mut self,
        query: &'f NestedQuery,
        reads: &'f [usize],
        row: &'f Row,
        max: u64,
    ) -> Finding<'f, Arc<Vec<Row>>> {
        Box::pin(async move {
            let mut key = vec![];
            for place in reads {
                let value = row.get(*place).ok_or_else(|| SqlError::internal("a row without its columns"))?;
                opaque::encode(value, &mut key);
            }
            let key = (std::ptr::from_ref(query) as usize, key);
            if let Some(rows) = self.memory.0.get(&key) {
                return Ok::<_, Stop>(rows.clone());
            }
            let rows = Arc::new(self.run_query(query, row.clone(), max).await?);
            self.memory.0.insert(key, rows.clone());
            Ok(rows)
        })
    }
}
