//! Subqueries and calls in expressions are evaluated per row. Subqueries are memoized for equal rows.

use super::{Found, MAX_BYTES, Row, Search, Stage, Stop};
use rustc_hash::{FxHashMap, FxHashSet};
use sql_functions::aggregate::nest;
use sql_functions::set;
use sql_plan::expr::scalar_result;
use sql_plan::plan::cost::{CALL, ROW};
use sql_plan::plan::{
    CallPlan, Calls, InnerQuery, NestedQuery, NestedSubPlan, Question, SubPlanKind, hash_key,
};
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// What is known of the queries inside the statement, by their addresses.
#[derive(Default)]
pub(super) struct Memory {
    /// In these keys, the address is followed by what the query reads of the row around it.
    rows: FxHashMap<Vec<u8>, Arc<Vec<Row>>>,
    /// The key that was looked up last, for its memory.
    key: Vec<u8>,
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
        let before = self.allocated();
        for row in rows {
            for question in subplans {
                let result = self.subplan_result(question, row).await?;
                row.push(result);
            }
            self.spend(subplans.len() as f64 * ROW)?;
            if self.calls != Calls::None {
                self.check_growth(before)?;
            }
        }
        Ok(())
    }

    /// Appends the results that the select list needs for a row of the result. Every plan makes the calls for the statement's
    /// first row, so their errors are final. A restart would run them again, twice as often for each function around them.
    pub(super) async fn eval_output_subplans(&mut self, query: &NestedQuery, row: &mut Row) -> Found<()> {
        let is_first = self.without_row.take_if(|outermost| std::ptr::eq(*outermost, query)).is_some();
        let has_only_calls = || !query.inner.iter().any(|it| matches!(it.kind, SubPlanKind::Query(..)));
        match self.eval_subplans(&query.inner, std::slice::from_mut(row)).await {
            Err(Stop::Failed(error)) if is_first && has_only_calls() => Err(Stop::Fatal(error)),
            result => result,
        }
    }

    async fn subplan_result(&mut self, subplan: &NestedSubPlan, row: &Row) -> Found<Datum> {
        sql_types::stack::check()?;
        if let Some(guard) = &subplan.guard
            && !guard.passes(&self.over(row), &[])?
        {
            return Ok(Datum::Null);
        }
        let (question, inner) = match &subplan.kind {
            SubPlanKind::Query(question, inner) => (question, inner),
            SubPlanKind::Function { call, .. } => return self.call_function(call, row).await,
            SubPlanKind::Volatile(call) => {
                self.can_restart = self.calls != Calls::WithSideEffects;
                let result = call.eval(&self.over(row), &[])?;
                Box::pin(self.cx.info.settle()).await?;
                return Ok(result);
            }
        };
        let max = match question {
            Question::Exists => 1,
            Question::Scalar => 2,
            Question::Array { .. } | Question::Compared { .. } => u64::MAX,
        };
        let rows = self.remembered(inner, row, max).await?;
        Ok(match question {
            Question::Exists => Datum::Bool(!rows.is_empty()),
            Question::Scalar => {
                scalar_result(rows.iter().map(|row| row.first().cloned().unwrap_or(Datum::Null)))?
            }
            Question::Array { element, nested } => {
                let values: Vec<Datum> = rows.iter().filter_map(|row| row.first().cloned()).collect();
                if *nested && !values.is_empty() { nest(&values)? } else { Datum::array(*element, values) }
            }
            Question::Compared { negated, hashed, left, .. } => {
                let found = match hashed.filter(|_| !rows.is_empty() && self.is_constant(inner)) {
                    Some(types) => {
                        self.contains(inner, &rows, &left[0].eval(&self.over(row), &[])?, types)?
                    }
                    None => {
                        self.spend(rows.len() as f64)?;
                        self.compared(question, row, &rows)?
                    }
                };
                found.map_or(Datum::Null, |found| Datum::Bool(found != *negated))
            }
        })
    }

    async fn call_function(&mut self, call: &CallPlan, row: &Row) -> Found<Datum> {
        self.spend(CALL)?;
        let args = call.args.iter().map(|arg| arg.eval(&self.over(row), &[])).collect::<Result<Vec<_>>>()?;
        self.can_restart = self.calls != Calls::WithSideEffects;
        let result = self.results_of(call.function, &call.types, args).await?.next();
        Ok(result.transpose()?.unwrap_or(Datum::Null))
    }

    /// Calls a user-defined function. Whatever it is declared as, it may have an effect that a restart would repeat.
    pub(super) async fn results_of(
        &mut self,
        function: Oid,
        types: &[Oid],
        args: Vec<Datum>,
    ) -> Result<set::Rows> {
        let (runner, before) = (self.cx.runner, self.cx.info.lasting_effects());
        let results = runner.call_function(function, types, args, self.cx).await;
        self.has_lasting_effect |= self.cx.info.lasting_effects() != before;
        results
    }

    /// Whether a row passes the volatile predicates of its query.
    pub(super) async fn passes_pinned(&mut self, query: &NestedQuery, row: &mut Row) -> Found<bool> {
        let Some(pinned) = &query.pinned else { return Ok(true) };
        let (width, since) = (row.len(), self.measurements.now());
        self.eval_subplans(&pinned.subplans, std::slice::from_mut(row)).await?;
        let passes = self.passes(Some(&pinned.predicate), row)?;
        row.truncate(width);
        self.measurements.add(query, Stage::Pinned, since, usize::from(passes));
        Ok(passes)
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
        let key = &mut self.memory.key;
        key.clear();
        key.extend(address(inner).to_ne_bytes());
        for place in reads.iter().filter(|place| **place >= self.params) {
            let value = row.get(*place).ok_or_else(|| SqlError::internal("a row without its columns"))?;
            opaque::try_encode(value, key)?;
        }
        if let Some(rows) = self.memory.rows.get(key) {
            return Ok(rows.clone());
        }
        let key = key.clone();
        self.bytes += key.len();
        let rows = Arc::new(self.all_rows(&inner.query, row.clone(), max).await?);
        if self.bytes <= MAX_BYTES || self.is_constant(inner) {
            self.memory.rows.insert(key, rows.clone());
        }
        Ok(rows)
    }
}
