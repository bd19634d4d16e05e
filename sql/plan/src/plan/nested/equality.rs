//! Equalities that can be hashed, and the equivalence classes that they form: from `a = b AND b = 5` follows `a = 5`.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::TypeRef;

use crate::plan::order::is_sortable;
use crate::plan::table_read::{comparable, has_volatile};

/// Members of a class whose pairs are all derived; a larger class keeps the equalities that were written.
const MAX_MEMBERS: usize = 8;

/// The operands of an equality that holds exactly for values with the same key.
pub(in crate::plan) fn sides<'e>(e: &'e Expr, catalog: &CatalogSnapshot) -> Option<(&'e Expr, &'e Expr)> {
    let ExprKind::Call { operator, args, .. } = &e.kind else { return None };
    let [left, right] = &args[..] else { return None };
    let is_equality = Registry::get().operator(*operator)?.name == "=";
    let has_key = comparable(left.ty.oid, right.ty.oid)
        && left.ty.oid != Oid::RECORD
        && is_sortable(left.ty.oid, catalog);
    (is_equality && has_key && !has_volatile(e)).then_some((left, right))
}

/// The place in the row that an expression is, also as another type of text.
pub(super) fn slot(e: &Expr) -> Option<usize> {
    match &e.kind {
        ExprKind::Param(number) => Some(usize::from(*number) - 1),
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } if comparable(arg.ty.oid, e.ty.oid) => slot(arg),
        _ => None,
    }
}

/// The equalities that follow from some that hold together. `item_of` tells whose column a place in the row is.
pub(super) fn derived(
    predicates: &[&Expr],
    item_of: &dyn Fn(usize) -> Option<usize>,
    catalog: &CatalogSnapshot,
) -> Vec<Expr> {
    let is_member = |e: &Expr| slot(e).is_some() || matches!(e.kind, ExprKind::Const(_));
    let written = predicates.iter().filter_map(|e| sides(e, catalog));
    let written: Vec<(&Expr, &Expr)> = written.filter(|(a, b)| is_member(a) && is_member(b)).collect();
    let is_same = |a: &Expr, b: &Expr| std::ptr::eq(a, b) || (slot(a).is_some() && slot(a) == slot(b));
    let mut classes: Vec<Vec<&Expr>> = vec![];
    for (a, b) in written.iter().copied() {
        let mut class = vec![a, b];
        for joined in classes.extract_if(.., |class| class.iter().any(|e| is_same(e, a) || is_same(e, b))) {
            class.extend(joined.into_iter().filter(|e| !is_same(e, a) && !is_same(e, b)));
        }
        classes.push(class);
    }
    let is_written = |a: &Expr, b: &Expr| {
        written.iter().any(|(c, d)| (is_same(a, c) && is_same(b, d)) || (is_same(a, d) && is_same(b, c)))
    };
    let item = |e: &Expr| slot(e).and_then(item_of);
    let mut found = vec![];
    for class in classes.iter().filter(|class| class.len() <= MAX_MEMBERS) {
        for (at, a) in class.iter().enumerate() {
            let others = class[..at].iter().filter(|b| item(a) != item(b) && !is_written(a, b));
            found.extend(others.filter_map(|b| equal(a, b)));
        }
    }
    found
}

fn equal(a: &Expr, b: &Expr) -> Option<Expr> {
    let mut operators = Registry::get().operators_named("=").iter();
    let row = operators.find(|row| (row.left, row.right) == (a.ty.oid, b.ty.oid))?;
    let call = ExprKind::Call { function: row.function, operator: row.oid, args: vec![a.clone(), b.clone()] };
    Some(Expr::new(call, TypeRef::of(Oid::BOOL)))
}
