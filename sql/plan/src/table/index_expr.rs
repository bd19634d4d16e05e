//! The expressions of indexes, their predicates and partition keys: how they are computed, and how a query's are recognized.

use super::stale_index::WRITER_TIME_LITERALS;
use crate::bind::body::bind_stored_calling;
use crate::bind::{bind_stored_expr, conjuncts_of, is_implied, same_over, with_times_read};
use crate::catalog::{CatalogSnapshot, IndexDescriptor, TableDescriptor};
use crate::expr::{CallContext, Compiled, EvalContext, compile, fold};
use crate::info::SessionInfo;
use crate::ir::{CastKind, Expr, ExprKind, FromIndex, rewrite};
use crate::types::TypeRef;
use crate::{Oid, Result};

/// An expression over the table's row (range 0), to match with a query's and to run.
#[derive(Clone, Debug)]
pub struct IndexExpr {
    /// The time literals of its functions have their values under the default settings.
    pub bound: Expr,
    /// What constant folding makes of `bound`, where that differs. Some plans match a query before it is folded, others after.
    folded: Vec<Expr>,
    /// This is what `compiled` computes: it reads those literals under the settings of the writer.
    pub(super) computed: Expr,
    pub compiled: Compiled,
}

impl IndexExpr {
    pub(super) fn into_compiled(self) -> Compiled {
        self.compiled
    }

    pub(super) fn new(
        text: &str,
        want: Option<TypeRef>,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<IndexExpr> {
        let mut bound = bind_stored_expr(catalog, text, Some(table), want)?;
        crate::ir::expand::expand_own_row(&mut bound, table, catalog)?;
        IndexExpr::of_bound(bound, table)
    }

    /// As `new`, for an existing index. A function body that no longer binds fails when it is called, so that the table stays
    /// readable.
    pub(super) fn of_index(
        text: &str,
        want: Option<TypeRef>,
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<IndexExpr> {
        let mut bound = bind_stored_calling(catalog, text, table, want)?;
        crate::ir::expand::expand_own_row(&mut bound, table, catalog)?;
        IndexExpr::of_bound(bound, table)?.in_version_of(index, table)?.with_folded_forms(catalog)
    }

    /// An older index goes on reading time literals under the default settings, or it would miss duplicates of its rows.
    pub(super) fn in_version_of(self, index: &IndexDescriptor, table: &TableDescriptor) -> Result<IndexExpr> {
        match index.expression_version < WRITER_TIME_LITERALS {
            true => IndexExpr::of_bound(self.bound, table),
            false => Ok(self),
        }
    }

    pub(super) fn of_bound(computed: Expr, table: &TableDescriptor) -> Result<IndexExpr> {
        let width = table.columns.len();
        let slot = |column: i16| usize::try_from(column).ok()?.checked_sub(1).filter(|slot| *slot < width);
        let compiled = compile(&computed, &|c| slot(c.column))?;
        let bound = with_times_read(computed.clone(), &Default::default())?;
        Ok(IndexExpr { bound, folded: vec![], computed, compiled })
    }

    pub(super) fn with_folded_forms(mut self, catalog: &CatalogSnapshot) -> Result<IndexExpr> {
        let session = SessionInfo::neutral();
        let eval = EvalContext { call: CallContext::new(&session, catalog), params: &[] };
        for fold in [fold, fold_with_names] {
            let mut form = self.bound.clone();
            rewrite::expr(&mut form, 0, &mut |e, _| fold(e, &eval))?;
            if !self.is(&form, FromIndex(0)) {
                self.folded.push(form);
            }
        }
        Ok(self)
    }

    /// The ways in which a query may hold it, over range 0.
    pub(crate) fn forms(&self) -> impl Iterator<Item = &Expr> {
        std::iter::once(&self.bound).chain(&self.folded)
    }

    /// Whether it is an expression over `range` of a query. The operators of a `varchar` take it as a `text`.
    pub(crate) fn is(&self, expr: &Expr, range: FromIndex) -> bool {
        let operand = match &expr.kind {
            ExprKind::Cast { kind: CastKind::Relabel, arg, .. }
                if expr.ty.oid == Oid::TEXT && self.bound.ty.oid == Oid::VARCHAR =>
            {
                arg
            }
            _ => expr,
        };
        self.forms().any(|form| same_over(operand, form, range))
    }

    /// Whether a predicate holds for all rows of `range` that pass some filters.
    pub(crate) fn is_implied_by(&self, filters: &[&Expr], range: FromIndex) -> bool {
        self.forms().any(|form| is_implied(form, filters, range))
    }

    /// Whether a filter over range 0 passes all rows that a predicate holds for.
    pub(crate) fn implies(&self, filter: &Expr) -> bool {
        self.forms().any(|form| is_implied(filter, &conjuncts_of(form), FromIndex(0)))
    }
}

/// As `fold`. A text search configuration is also looked up by its name, as the batch executor does.
fn fold_with_names(e: &mut Expr, eval: &EvalContext<'_>) -> Result<()> {
    if matches!(e.ty.oid, Oid::REGCONFIG | Oid::REGDICTIONARY)
        && matches!(&e.kind, ExprKind::Cast { arg, .. } if matches!(arg.kind, ExprKind::Const(_)))
        && let Ok(value) = compile(e, &|_| None).and_then(|compiled| compiled.eval(eval, &[]))
    {
        e.kind = ExprKind::Const(value);
    }
    fold(e, eval)
}
