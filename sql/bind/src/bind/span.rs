//! Where an expression begins and ends in its text. `Spanned::span` visits the whole tree, so asking it at each level of a chain of
//! operators would take quadratic time.

use sql_catalog::ir::Offset;
use sql_syntax::lexer::{end_of, offset_of};
use sqlparser::ast::{Expr, Spanned};

pub(super) fn start_of_expr(tree: &Expr) -> Offset {
    let mut first = tree;
    while let Expr::BinaryOp { left: inner, .. }
    | Expr::AtTimeZone { timestamp: inner, .. }
    | Expr::Cast { expr: inner, .. } = first
    {
        first = inner;
    }
    offset_of(first.span()).or_else(|| offset_of(tree.span()))
}

pub(super) fn end_of_expr(tree: &Expr) -> Offset {
    let mut last = tree;
    while let Expr::BinaryOp { right: inner, .. }
    | Expr::AtTimeZone { time_zone: inner, .. }
    | Expr::Cast { expr: inner, .. } = last
    {
        last = inner;
    }
    let own = match last {
        Expr::Collate { collation, .. } => collation.span(),
        other => other.span(),
    };
    end_of(own).or_else(|| end_of(tree.span()))
}
