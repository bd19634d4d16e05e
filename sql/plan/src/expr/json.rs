//! Calls that are forms of SQL/JSON.

use sql_bind::bind::json_operation;
use sql_catalog::ir::{Expr, ExprKind};
use sql_functions::json::standard::{Operands, Program};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CallContext;

/// A prepared operation with the types of its operands and of its result.
#[derive(Debug)]
pub(super) struct JsonCall {
    program: Program,
    types: Vec<Oid>,
    result: Oid,
}

impl JsonCall {
    /// With its operands; `None` for any other expression.
    pub(super) fn of(call: &Expr) -> Result<Option<(JsonCall, &[Expr])>> {
        let Some((operation, operands)) = json_operation(call) else { return Ok(None) };
        let second = match operands.get(1) {
            Some(Expr { kind: ExprKind::Const(value), .. }) => Some(value),
            _ => None,
        };
        let (program, types) =
            (Program::new(operation, second)?, operands.iter().map(|it| it.ty.oid).collect());
        Ok(Some((JsonCall { program, types, result: call.ty.oid }, operands)))
    }

    pub(super) fn value(&self, cx: &CallContext<'_>, operands: Operands<'_>) -> Result<Datum> {
        cx.with_current(|cx| self.program.value(&cx.kernel(&self.types, self.result), operands))
    }

    pub(super) fn rows(&self, cx: &CallContext<'_>, operands: Operands<'_>) -> Result<Vec<Datum>> {
        cx.with_current(|cx| self.program.rows(&cx.kernel(&self.types, self.result), operands))
    }
}
