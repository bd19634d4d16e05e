//! Expressions for the parameter values of one execution, as in PostgreSQL's custom plans: `$1 IS NULL OR a = $1` becomes
//! `a = 7`, and `doc ->> $1` matches an index on `doc ->> 'kind'`.

use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{CastKind, Expr, ExprKind, Query, rewrite};
use sql_functions::document;
use sql_types::{Oid, Result};

use super::pull_up::{factor, factor_disjunctions};
use super::table_read::depends_on_rows;
use crate::expr::{EvalContext, compile, fold};

/// Fewer arms of an OR are not worth a custom plan.
const MIN_FACTORED_ARMS: usize = 8;

/// As `fold`, for a plan that serves one execution only. A filter or sort of documents is also computed if it is only stable,
/// as with `jsonb_build_object`.
fn fold_once(e: &mut Expr, eval: &EvalContext<'_>) -> Result<()> {
    let is_open = |part: &Expr| match &part.kind {
        ExprKind::Call { function, .. } => *function >= Oid::FIRST_USER,
        kind => matches!(kind, ExprKind::Param(_)),
    };
    if let ExprKind::Call { function: document::MATCH | document::SORT_KEY, args, .. } = &mut e.kind
        && let [_, operand] = &mut args[..]
        && !matches!(operand.kind, ExprKind::Const(_))
        && !depends_on_rows(operand)
        && !rewrite::any(operand, &is_open)
        && let Ok(value) = compile(operand, &|_| None).and_then(|compiled| compiled.eval(eval, &[]))
    {
        operand.kind = ExprKind::Const(value);
    }
    fold(e, eval)
}

/// Whether it is a `doc_match` whose filter is not a constant.
pub(super) fn is_open_document_filter(e: &Expr) -> bool {
    let ExprKind::Call { function: document::MATCH, args, .. } = &e.kind else { return false };
    args.last().is_some_and(|filter| !matches!(filter.kind, ExprKind::Const(_)) && !depends_on_rows(filter))
}

pub(super) fn has_open_document_filter(filter: &Expr) -> bool {
    rewrite::any(filter, &is_open_document_filter)
}

/// A filter for the values of one execution. Only they show what the arms of `(a = $1 AND b = $2) OR (a = $3 AND b = $4)` share.
pub(super) fn custom_filter(filter: Option<&Expr>, eval: &EvalContext<'_>) -> Result<Option<Expr>> {
    let mut filter = filter.cloned();
    filter.iter_mut().try_for_each(|filter| rewrite::expr(filter, 0, &mut |e, _| fold_once(e, eval)))?;
    factor(&mut filter);
    Ok(filter)
}

/// The same for a whole query.
pub(super) fn custom_query(query: &Query, eval: &EvalContext<'_>) -> Result<Query> {
    let mut query = query.clone();
    rewrite::query(&mut query, 0, &mut |e, _| fold_once(e, eval))?;
    rewrite::queries(&mut query, &mut |query| {
        factor_disjunctions(query);
        Ok(())
    })?;
    Ok(query)
}

/// The conjuncts of a `custom_filter`.
pub fn with_values(filter: Option<&Expr>, eval: &EvalContext<'_>) -> Result<Vec<Expr>> {
    Ok(custom_filter(filter, eval)?.iter().flat_map(conjuncts_of).cloned().collect())
}

/// Whether a conjunct is an OR of many arms that each have several predicates and a parameter, as ORMs write a list of composite keys.
pub(super) fn has_long_disjunction(filter: &Expr) -> bool {
    let is_composite = |arm: &&Expr| matches!(arm.kind, ExprKind::And(_)) && has_parameter(arm);
    conjuncts_of(filter).iter().any(|conjunct| {
        matches!(&conjunct.kind, ExprKind::Or(arms) if arms.iter().filter(is_composite).count() >= MIN_FACTORED_ARMS)
    })
}

/// Whether it builds a text, a search or a document of nothing but parameters and constants, as `upper($1)` does. A generic plan
/// does so for each row. Arithmetic is too cheap to be worth a plan.
pub(super) fn has_foldable_call(filter: &Expr) -> bool {
    rewrite::any(filter, &|e| {
        matches!(e.kind, ExprKind::Call { function, .. } if function < Oid::FIRST_USER)
            && matches!(e.ty.oid, Oid::TEXT | Oid::TSQUERY | Oid::JSONB)
            && has_parameter(e)
            && !depends_on_rows(e)
            && !e.properties(None).is_stable
    })
}

/// Whether it converts a constant, as `amount > 100` does for a `numeric`. Only its value can imply the predicate of an index.
pub(super) fn has_converted_constant(filter: &Expr) -> bool {
    rewrite::any(filter, &|e| match &e.kind {
        ExprKind::Cast { kind: CastKind::Function(_), arg, .. } => matches!(arg.kind, ExprKind::Const(_)),
        _ => false,
    })
}

/// Whether an arm of an OR, a part of one, or the choice of a CASE or COALESCE is the same for all rows.
pub(super) fn has_optional_predicate(filter: &Expr) -> bool {
    let reads_no_row = |e: &Expr| !rewrite::any(e, &|e| matches!(e.kind, ExprKind::Column(_)));
    rewrite::any(filter, &|e| match &e.kind {
        ExprKind::Or(arms) => arms.iter().flat_map(conjuncts_of).any(reads_no_row),
        ExprKind::Case { operand: None, arms, .. } => {
            !reads_no_row(e) && arms.iter().any(|(when, _)| reads_no_row(when))
        }
        ExprKind::Coalesce(items) => !reads_no_row(e) && items.first().is_some_and(reads_no_row),
        _ => false,
    })
}

pub(super) fn has_parameter(e: &Expr) -> bool {
    rewrite::any(e, &|e| matches!(e.kind, ExprKind::Param(_)))
}
