//! Constant expressions become their values, so that scans and joins can compare with them. One that ends in an error stays:
//! the error is due only when a row requests it.

use super::Lowerer;
use crate::Oid;
use crate::expr::compile;
use crate::ir::{Expr, ExprKind, Rewrite, SessionValue};

impl Lowerer {
    /// Replaces a call or cast of constants, and CURRENT_DATE and its like; operands come before what uses them.
    pub(super) fn fold(&self, e: &mut Expr) {
        let foldable = match &e.kind {
            ExprKind::Call { function, .. } => *function < Oid::FIRST_USER,
            ExprKind::Cast { .. } | ExprKind::Array { .. } => true,
            // An index may have been computed for another role, and has to be recognized by its expression.
            ExprKind::Session(value) => !matches!(value, SessionValue::CurrentUser),
            _ => false,
        };
        let mut constant = foldable;
        e.for_each_child(&mut |child| constant &= matches!(child.kind, ExprKind::Const(_)));
        if !constant || !self.properties(e).before(self.statement).allows(Rewrite::Move) {
            return;
        }
        let value = compile(e, &|_| None).and_then(|c| c.eval(&self.env.eval(&self.client), &[]));
        if let Ok(value) = value {
            e.kind = ExprKind::Const(value);
        }
    }
}
