//! Calls of user-defined and volatile functions. A compiled expression can neither wait for a function's statements nor promise
//! how often it runs. So such a call is a subplan, as a subquery is, and its result has a place in the row.
//!
//! A stable call may be wherever a subquery may, and in FROM if it returns a set. A volatile one may be in WHERE and the select
//! list of the outermost query, which are evaluated one row at a time, up to the limit.

use sql_catalog::catalog::{CatalogSnapshot, stored_functions};
use sql_catalog::ir::{CastKind, Distinct, Expr, ExprKind, FromKind, Properties, Query, Rewrite, rewrite};
use sql_types::Oid;
use sql_types::registry::Registry;

use super::has_subplan;

/// What a plan's calls mean for a restart in the batch executor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Calls {
    None,
    /// A rollback to a savepoint undoes all that they have done.
    Repeatable,
    /// The query cannot restart after the first one.
    WithSideEffects,
}

/// Whether a node is such a call.
pub(super) fn is_call(e: &Expr) -> bool {
    matches!(e.kind, ExprKind::Call { function, .. } if !Properties::of_function(function, None).allows(Rewrite::Repeat))
}

pub(in crate::plan) fn has_call(e: &Expr) -> bool {
    rewrite::any(e, &is_call)
}

/// Whether an expression has a call that must run exactly once for each row.
pub(super) fn is_pinned(e: &Expr, catalog: &CatalogSnapshot) -> bool {
    !e.own_properties(Some(catalog)).allows(Rewrite::Repeat)
}

/// Classifies the calls of a whole statement. `None`: one of them needs the batch executor.
pub(super) fn calls_of(query: &Query, catalog: &CatalogSnapshot) -> Option<Calls> {
    let (mut functions, mut fits, mut has_child_tables) = (vec![], true, false);
    let row_by_row = || query.filter.iter().chain(query.targets.iter().map(|target| &target.expr));
    query.for_each_query(0, &mut |inner, _| {
        has_child_tables |= inner.ranges.iter().any(|entry| matches!(entry.kind, FromKind::PartitionTree(_)));
        inner.for_each_expr(&mut |e| {
            let before = functions.len();
            e.walk(&mut |e| match e.kind {
                ExprKind::Call { function, .. } if is_call(e) => functions.push(function),
                ExprKind::SetCall { function, .. } if function >= Oid::FIRST_USER => functions.push(function),
                _ => {}
            });
            if functions.len() > before && is_pinned(e, catalog) {
                fits &= is_row_for_row(query) && row_by_row().any(|own| std::ptr::eq(own, e));
            }
        });
    });
    if functions.is_empty() {
        return Some(Calls::None);
    }
    if !fits || repeats_set_call(query) || !functions.iter().copied().all(is_supported) {
        return None;
    }
    let statement = query.properties(Some(catalog));
    if !statement.has_side_effects {
        return Some(Calls::Repeatable);
    }
    // The error of a stable call and the lock of a child table may both need a restart.
    let is_volatile = |function: &Oid| Properties::of_function(*function, Some(catalog)).is_volatile;
    let may_restart = has_child_tables || !functions.iter().all(is_volatile);
    let reads_settings = || statement.reads_settings || has_stable_value_before_call(query);
    let sees_effects = statement.locks_rows || (statement.changes_settings && reads_settings());
    (!may_restart && !sees_effects).then_some(Calls::WithSideEffects)
}

/// Whether the select list calls a user-defined function for a set with the same arguments in each row. As an item of FROM, it would
/// run only once.
fn repeats_set_call(query: &Query) -> bool {
    let is_repeated = |e: &Expr| {
        matches!(e.kind, ExprKind::SetCall { function, .. } if function >= Oid::FIRST_USER)
            && !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_)))
    };
    !query.from.is_empty() && query.targets.iter().any(|target| rewrite::any(&target.expr, &is_repeated))
}

/// The calls of a select list run before the rest of it. A value that is written earlier would see the time zone or the role that
/// one of them sets.
fn has_stable_value_before_call(query: &Query) -> bool {
    fn is_stable(e: &Expr) -> bool {
        if is_call(e) {
            return false;
        }
        let mut found = match &e.kind {
            ExprKind::Session(_) | ExprKind::Cast { kind: CastKind::InOut, .. } => true,
            ExprKind::Call { function, .. } | ExprKind::Cast { kind: CastKind::Function(function), .. } => {
                Properties::of_function(*function, None).is_stable
            }
            _ => false,
        };
        e.for_each_child(&mut |child| found |= is_stable(child));
        found
    }
    let last = query.targets.iter().rposition(|target| has_call(&target.expr));
    last.is_some_and(|last| query.targets[..=last].iter().any(|target| is_stable(&target.expr)))
}

/// The other built-in functions leave work to their statement, or read what it has changed in the session.
fn is_supported(function: Oid) -> bool {
    function >= Oid::FIRST_USER
        || !Properties::of_function(function, None).uses_session
        || Registry::get().proc(function).is_some_and(|row| row.name.starts_with("pg_try_advisory_"))
}

/// Whether each joined row that passes WHERE is one row of the result, and only that reads the select list.
fn is_row_for_row(query: &Query) -> bool {
    !query.is_grouped()
        && query.windows.is_empty()
        && query.set_op.is_none()
        && !query.with_ties
        && matches!(query.distinct, Distinct::No)
        && !query.targets.iter().any(|target| target.expr.returns_set())
        && !query.order_by.iter().any(|key| has_subplan(&key.expr))
}

/// Whether `rewrite::take_guarded` finds all conditions under which the calls of an expression run.
pub(super) fn has_known_guards(e: &Expr) -> bool {
    let hides_guard = |e: &Expr| match &e.kind {
        ExprKind::CaseOperand => true,
        ExprKind::Aggregate(call) => call.filter.is_some() && has_call(e),
        ExprKind::Window(call) => call.filter.is_some() && has_call(e),
        ExprKind::Subquery(_)
        | ExprKind::RowCompare { .. }
        | ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. } => has_call(e),
        _ => false,
    };
    !has_call(e) || !rewrite::any(e, &hides_guard)
}

/// Whether an index of a table calls all the functions of a predicate. These run inside an expression, as they do for the index,
/// so the predicate can go to the table's scan and bound it.
pub(super) fn is_indexed(predicate: &Expr, table: Oid, catalog: &CatalogSnapshot) -> bool {
    let is_stored = |function: Oid| {
        catalog.indexes_of(table).any(|index| {
            let texts = index.columns.iter().flat_map(|column| &column.expr).chain(&index.predicate);
            texts.flat_map(|text| stored_functions(text)).any(|stored| stored == function)
        })
    };
    let needs_subplan = |e: &Expr| match &e.kind {
        ExprKind::Call { function, .. } => is_call(e) && !is_stored(*function),
        kind => matches!(kind, ExprKind::Subquery(_)),
    };
    !rewrite::any(predicate, &needs_subplan) && !is_pinned(predicate, catalog)
}
