//! What user-defined functions get from the query that calls them: rows at its snapshot, on the thread that computes, and for
//! all else the session.

use super::env::QueryEnv;
use super::requests::Request;
use futures::FutureExt;
use sql_catalog::cancel::CancelToken;
use sql_catalog::txn_error;
use sql_functions::set::Rows as Values;
use sql_plan::expr::routine::{BoundSql, Rows};
use sql_plan::expr::{Compiled, EvalContext, UserFunctions};
use sql_plan::plan::{Access, Plan, PlanKind, SelectPlan, TableRead};
use sql_runtime::access::out_of_line::ValueSource;
use sql_runtime::access::read::{Cursor, whole_key};
use sql_syntax::Fragment;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::task;

impl UserFunctions for QueryEnv {
    fn call(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Values> {
        if self.session.is_driver() {
            return Err(SqlError::not_built("calling a user-defined function in this context"));
        }
        let request = |reply| Request::Call { function, types: types.to_vec(), args: args.to_vec(), reply };
        self.wait(self.session.send_request(request))?
    }

    fn read(
        &self,
        function: Oid,
        text: &Fragment,
        bound: &BoundSql,
        params: &[Datum],
        max: usize,
    ) -> Result<Option<Rows>> {
        let bodies = &self.session.node.functions;
        let planned = bodies.of_fragment(Some(function), (text, bound), &self.catalog, &self.info)?;
        let (PlanKind::Select(select), Some(shape)) = (&planned.plan.kind, &planned.shape) else {
            return Ok(None);
        };
        let (Some(read), None, None, false) =
            (&select.read, &select.lock, &select.offset, self.session.is_driver())
        else {
            return Ok(None);
        };
        let eval = self.eval(params);
        let max = match select.limit.as_ref().map(|limit| limit.eval(&eval, &[])).transpose()? {
            None => max,
            Some(Datum::Int8(limit @ 1..)) => max.min(usize::try_from(limit).unwrap_or(max)),
            Some(_) => return Ok(None),
        };
        self.lock_tables(&planned.plan)?;
        let rows = self.wait(self.rows(select, read, &eval, max))??;
        Ok(Some(Rows { shape: shape.clone(), rows }))
    }

    fn cancel(&self) -> &CancelToken {
        &self.cancel
    }
}

impl QueryEnv {
    /// Expressions are evaluated without a pause: if the thread has to wait, another one takes over its other work.
    fn wait<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let mut work = std::pin::pin!(work);
        if let Some(done) = work.as_mut().now_or_never() {
            return Ok(done);
        }
        let _waiting = self.session.node.engine.waiting_call()?;
        #[expect(clippy::disallowed_methods, reason = "a thread of queries, not of the network")]
        let done = task::block_in_place(|| Handle::current().block_on(work));
        Ok(done)
    }

    /// Once a query and plan: the transaction keeps its locks.
    fn lock_tables(&self, plan: &Arc<Plan>) -> Result<()> {
        let tables = || plan.locks.tables.iter().map(|table| table.table);
        if tables().all(|table| self.session.locked.read().contains(&table)) {
            return Ok(());
        }
        self.wait(self.session.send_request(|reply| Request::Tables { plan: plan.clone(), reply }))??;
        self.session.locked.write().extend(tables());
        Ok(())
    }

    /// The first rows of a query over one table.
    async fn rows(
        &self,
        select: &SelectPlan,
        read: &TableRead,
        eval: &EvalContext<'_>,
        max: usize,
    ) -> Result<Vec<Vec<Datum>>> {
        let (mut rows, mut values) = (Vec::new(), vec![Datum::Null; read.codec.width()]);
        // Whether that was the last one.
        let mut take = |key: &[u8], row: &[u8]| -> Result<bool> {
            read.codec.decode(key, row, &read.wanted, &mut values)?;
            if read.filter.as_ref().map_or(Ok(true), |filter| filter.passes(eval, &values))? {
                let value = |target: &Compiled| target.eval(eval, &values);
                rows.push(select.targets.iter().map(value).collect::<Result<Vec<_>>>()?);
            }
            Ok(rows.len() == max)
        };
        let source = ValueSource::View(&self.view);
        if let Access::Key(bounds) = &read.access {
            let Some(key) = whole_key(&read.codec, bounds, eval)? else { return Ok(vec![]) };
            let found = self.view.get(&key).await.map_err(txn_error)?;
            read.codec.count_lookup(&self.info, found.is_some());
            if let Some(row) = found {
                take(&key, &source.inline(&read.codec, (&key, &row), &read.wanted).await?)?;
            }
            return Ok(rows);
        }
        let mut cursor = Box::pin(Cursor::open(read, self.view.clone(), eval)).await?;
        cursor.expect_rows(max as u64);
        loop {
            while let Some((key, row)) = cursor.next_in_block() {
                if take(key, &source.inline(&read.codec, (key, row), &read.wanted).await?)? {
                    return Ok(rows);
                }
            }
            self.cancel.check()?;
            if !Box::pin(cursor.refill(&read.codec)).await? {
                return Ok(rows);
            }
        }
    }
}
