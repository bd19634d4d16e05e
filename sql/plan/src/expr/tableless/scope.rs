//! Maps the columns and WITH queries that a tableless query can name to slots and compiled queries.

use super::{Row, TablelessQuery};
use crate::expr::compile::compile_in;
use crate::expr::{CallOrder, Compiled, EvalContext};
use sql_catalog::ir::{ColumnRef, Expr, SortKey};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

#[derive(Clone, Default)]
pub(in crate::expr) struct Scope {
    /// The innermost query is last.
    pub(super) levels: Vec<Level>,
    /// The innermost query's row has this many slots.
    pub(super) width: usize,
}

#[derive(Clone, Default)]
pub(super) struct Level {
    /// Each range begins at one of these slots.
    pub(super) ranges: Vec<usize>,
    /// From this slot on, each WITH query has one for its working table.
    pub(super) work_tables: usize,
    pub(super) ctes: Vec<Arc<TablelessQuery>>,
}

/// A list of expressions, with their types.
#[derive(Debug, Default)]
pub(super) struct Exprs {
    compiled: Vec<Compiled>,
    pub(super) types: Vec<Oid>,
}

impl Exprs {
    pub(super) fn eval(&self, cx: &EvalContext<'_>, row: &[Datum]) -> Result<Row> {
        self.compiled.iter().map(|expr| expr.eval(cx, row)).collect()
    }
}

impl Scope {
    /// Adds slots to the row, and returns the first.
    pub(super) fn allocate(&mut self, slots: usize) -> usize {
        self.width += slots;
        self.width - slots
    }

    pub(super) fn level(&self, up: u16) -> Result<&Level> {
        self.levels.iter().rev().nth(up.into()).ok_or_else(|| SqlError::internal("a query out of reach"))
    }

    pub(in crate::expr) fn slot(&self, column: ColumnRef) -> Option<usize> {
        let first = self.level(column.levels_up).ok()?.ranges.get(column.range.0 as usize)?;
        Some(first + usize::try_from(column.column - 1).ok()?)
    }

    pub(super) fn optional(&self, expr: Option<&Expr>) -> Result<Option<Compiled>> {
        expr.map(|expr| compile_in(expr, self)).transpose()
    }

    pub(super) fn exprs<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Result<Exprs> {
        let mut all = Exprs::default();
        for expr in exprs {
            all.compiled.push(compile_in(expr, self)?);
            all.types.push(expr.ty.oid);
        }
        Ok(all)
    }

    pub(super) fn sort_keys(&self, keys: &[SortKey]) -> Result<(Exprs, Vec<CallOrder>)> {
        Ok((self.exprs(keys.iter().map(|key| &key.expr))?, keys.iter().map(CallOrder::of).collect()))
    }
}

pub(super) fn passes(condition: Option<&Compiled>, cx: &EvalContext<'_>, row: &[Datum]) -> Result<bool> {
    condition.map_or(Ok(true), |condition| condition.passes(cx, row))
}

pub(super) fn unsupported(what: &str) -> SqlError {
    SqlError::not_built(format!("{what} in a function of a stored expression"))
}
