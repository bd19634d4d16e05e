//! Aggregates and sets of distinct rows. Groups keep the order of their first rows, as in the row executor.

use super::scope::{Exprs, passes, unsupported};
use super::{Row, Scope};
use crate::expr::{CallOrder, Compiled, EvalContext, compare_keys};
use rustc_hash::FxHashMap;
use sql_catalog::ir::Aggregate;
use sql_functions::fold_citext;
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result};

/// Numbers distinct rows from 0. Nulls are equal.
#[derive(Default)]
pub(super) struct RowSet {
    by_hash: FxHashMap<u64, Vec<(Row, usize)>>,
    count: usize,
}

impl RowSet {
    pub(super) fn number(&mut self, cx: &EvalContext<'_>, columns: &[Oid], row: &[Datum]) -> Result<usize> {
        let ctype = || cx.call.catalog.locale().collation().ctype;
        let folded =
            columns.iter().zip(row).map(|(ty, value)| Ok(fold_citext(*ty, value, ctype)?.into_owned()));
        let row: Row = folded.collect::<Result<_>>()?;
        let values = || columns.iter().copied().zip(&row);
        let hash = values().fold(0_u64, |hash, (ty, value)| hash.rotate_left(5) ^ types::hash(ty, value));
        let bucket = self.by_hash.entry(hash).or_default();
        let is_equal = |known: &Row| values().zip(known).all(|((ty, a), b)| types::equal(ty, a, b));
        if let Some((_, number)) = bucket.iter().find(|(known, _)| is_equal(known)) {
            return Ok(*number);
        }
        bucket.push((row, self.count));
        self.count += 1;
        Ok(self.count - 1)
    }

    /// Returns whether the row is new.
    pub(super) fn insert(&mut self, cx: &EvalContext<'_>, columns: &[Oid], row: &[Datum]) -> Result<bool> {
        let next = self.count;
        Ok(self.number(cx, columns, row)? == next)
    }
}

#[derive(Debug)]
pub(super) struct AggregateCall {
    function: Oid,
    returns: Oid,
    args: Exprs,
    distinct: bool,
    filter: Option<Compiled>,
    keys: Exprs,
    order: Vec<CallOrder>,
}

impl AggregateCall {
    pub(super) fn new(call: &Aggregate, returns: Oid, scope: &Scope) -> Result<AggregateCall> {
        if !call.direct.is_empty() {
            return Err(unsupported("WITHIN GROUP"));
        }
        if sql_functions::aggregate(call.function).is_none() {
            return Err(unsupported("this aggregate"));
        }
        let (args, filter) = (scope.exprs(&call.args)?, scope.optional(call.filter.as_ref())?);
        let (keys, order) = scope.sort_keys(&call.order_by)?;
        Ok(AggregateCall {
            function: call.function,
            returns,
            args,
            distinct: call.distinct,
            filter,
            keys,
            order,
        })
    }

    pub(super) fn eval(&self, cx: &EvalContext<'_>, group: &[Row]) -> Result<Datum> {
        let (mut inputs, mut seen) = (vec![], RowSet::default());
        for row in group {
            sql_types::memory::check()?;
            if passes(self.filter.as_ref(), cx, row)? {
                let args = self.args.eval(cx, row)?;
                if !self.distinct || seen.insert(cx, &self.args.types, &args)? {
                    inputs.push((self.keys.eval(cx, row)?, args));
                }
            }
        }
        inputs.sort_by(|(a, _), (b, _)| compare_keys(&self.order, a, b));
        let mut state =
            sql_functions::aggregate(self.function).ok_or_else(|| unsupported("this aggregate"))?.start();
        let kernel = cx.call.kernel(&self.args.types, self.returns);
        inputs.iter().try_for_each(|(_, args)| state.accumulate(&kernel, args))?;
        state.finish(&kernel)
    }
}
