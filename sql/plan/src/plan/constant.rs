//! Constant parts of a query that cannot be computed. PostgreSQL computes them while it plans, so that the client receives the
//! error before any rows; here they are computed when a row needs them.

use super::PlanContext;
use crate::bind::{self, ParamTypes};
use crate::expr::CallContext;
use crate::expr::{EvalContext, compile};
use crate::ir::{Bound, Expr, ExprKind, rewrite};
use crate::registry::{Registry, Volatility};
use crate::syntax::Statement;

/// Whether a query has a constant that ends in an error. Must be called when it has failed: it is planned for that.
pub fn has_failing_constant(cx: &PlanContext, statement: &Statement) -> bool {
    let mut types = ParamTypes::default();
    let Ok(Bound::Query(mut query)) = bind::bind(&mut cx.bind_context(&mut types), statement) else {
        return false;
    };
    let eval = EvalContext { call: CallContext::new(&cx.info, &cx.catalog), params: &[] };
    let mut fails = false;
    let walked = rewrite::query(&mut query, 0, &mut |e, _| {
        if is_constant(e) {
            match compile(e, &|_| None).and_then(|constant| constant.eval(&eval, &[])) {
                Ok(value) => e.kind = ExprKind::Const(value),
                Err(_) => fails = true,
            }
        }
        Ok(())
    });
    walked.is_ok() && fails
}

/// A call or cast of constants that always gives the same.
fn is_constant(e: &Expr) -> bool {
    let mut constant = match &e.kind {
        ExprKind::Call { function, .. } => {
            Registry::get().proc(*function).is_some_and(|row| row.volatility == Volatility::Immutable)
        }
        ExprKind::Cast { .. } => true,
        _ => false,
    };
    e.for_each_child(&mut |child| constant &= matches!(child.kind, ExprKind::Const(_)));
    constant
}
