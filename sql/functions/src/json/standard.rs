//! SQL/JSON: runs the operations of `sql_types::types::sql_json`.
//!
//! They are no kernels: an operation is prepared once, and evaluates an operand only when it needs the value.
//! `construct`: IS JSON and the constructors. `query`: JSON_EXISTS, JSON_VALUE and JSON_QUERY. `table`: JSON_TABLE.

mod construct;
mod query;
mod table;

pub(crate) use construct::{array_aggregate, object_aggregate};

use super::path::ProjectedPath;
use super::{build, tree};
use crate::KernelContext;
use query::Evaluation;
use sql_types::types::Datum;
use sql_types::types::sql_json::Operation;
use sql_types::{Oid, Result, SqlError};
use std::cell::Cell;
use table::RowPattern;

/// Evaluates the operand at a position. `KernelContext::args` has the types of all.
pub type Operands<'o> = &'o dyn Fn(usize) -> Result<Datum>;

/// An operation with its constant paths parsed.
#[derive(Debug)]
pub struct Program {
    operation: Operation,
    path: Option<ProjectedPath>,
    pattern: Option<RowPattern>,
}

impl Program {
    /// `second` is the second operand, if it is a constant.
    pub fn new(operation: Operation, second: Option<&Datum>) -> Result<Program> {
        let (path, pattern) = match (&operation, second) {
            (Operation::Query { .. } | Operation::NeedsOperand(..), Some(Datum::Text(path))) => {
                (Some(ProjectedPath::parse(path)?), None)
            }
            (Operation::Table { root, .. }, _) => (None, Some(RowPattern::new(root)?)),
            _ => (None, None),
        };
        Ok(Program { operation, path, pattern })
    }

    /// The result of any operation but JSON_TABLE.
    pub fn value(&self, cx: &KernelContext<'_>, operands: Operands<'_>) -> Result<Datum> {
        self.run(&self.operation, cx, operands)
    }

    fn run(&self, operation: &Operation, cx: &KernelContext<'_>, operands: Operands<'_>) -> Result<Datum> {
        let all = || (0..cx.args.len()).map(operands).collect::<Result<Vec<_>>>();
        let strict = |run: &dyn Fn(Datum) -> Result<Datum>| match operands(0)? {
            Datum::Null => Ok(Datum::Null),
            value => run(value),
        };
        match operation {
            Operation::Output(_) | Operation::Serialize => operands(0),
            Operation::Input(_) => strict(&|value| construct::input(cx, &value)),
            Operation::Predicate(item, keys) => strict(&|value| construct::is_json(cx, &value, *item, *keys)),
            Operation::Parse(keys) => strict(&|value| construct::parse(value, *keys)),
            Operation::Scalar => strict(&|value| build::to_json(cx, &[value])),
            Operation::Object(nulls, keys) => construct::object(cx, &all()?, *nulls, *keys),
            Operation::Array(nulls) => construct::array(cx, &all()?, *nulls),
            Operation::Query { variables, extraction } => {
                let context = operands(0)?;
                let path = if context.is_null() { Datum::Null } else { operands(1)? };
                if path.is_null() {
                    return Evaluation::new(cx, operands, &[], 0)?.of_null(extraction);
                }
                let parsed = self.path.is_none().then(|| ProjectedPath::of(&path)).transpose()?;
                let path = self.path.as_ref().or(parsed.as_deref()).ok_or_else(misplaced)?;
                Evaluation::new(cx, operands, variables, 2)?.extract(
                    extraction,
                    &path.path,
                    &path.root(&context)?,
                    None,
                )
            }
            Operation::NeedsOperand(wanted, query) => {
                let is_needed = Cell::new(false);
                let watched = |at: usize| {
                    is_needed.set(is_needed.get() || at == *wanted);
                    operands(at)
                };
                // The query itself follows, and raises any error.
                let _ = self.run(query, cx, &watched);
                Ok(Datum::Bool(is_needed.get()))
            }
            Operation::Table { .. } => Err(misplaced()),
        }
    }

    /// The rows of JSON_TABLE, each a record.
    pub fn rows(&self, cx: &KernelContext<'_>, operands: Operands<'_>) -> Result<Vec<Datum>> {
        let (Operation::Table { variables, root, on_error }, Some(pattern)) =
            (&self.operation, &self.pattern)
        else {
            return Err(misplaced());
        };
        let context = operands(0)?;
        if context.is_null() {
            return Ok(vec![]);
        }
        let rows =
            pattern.rows(&Evaluation::new(cx, operands, variables, 1)?, &tree(&context)?, *on_error)?;
        let types: Vec<Oid> = root.all_columns().iter().map(|it| cx.io().base_of(it.ty().oid)).collect();
        Ok(rows.into_iter().map(|row| Datum::record(types.iter().copied().zip(row).collect())).collect())
    }
}

fn misplaced() -> SqlError {
    SqlError::internal("an SQL/JSON operation of another kind")
}
