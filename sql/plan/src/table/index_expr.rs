//! The expressions of indexes, their predicates and partition keys: how they are computed, and how a query's are recognized.

use sql_bind::bind::body::bind_stored_calling;
use sql_bind::bind::{bind_stored_expr, conjuncts_of, is_implied, is_text, same_over, with_times_read};
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, FromIndex, rewrite};
use sql_state::info::SessionInfo;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use crate::expr::{CallContext, Compiled, EvalContext, compile, fold};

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
        sql_catalog::ir::expand::expand_own_row(&mut bound, table, catalog)?;
        IndexExpr::of_bound(bound, table)
    }

    /// As `new`, for an existing index. A function body that no longer binds fails when it is called, so that the table stays
    /// readable.
    pub(super) fn of_index(
        text: &str,
        want: Option<TypeRef>,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<IndexExpr> {
        let mut bound = bind_stored_calling(catalog, text, table, want)?;
        sql_catalog::ir::expand::expand_own_row(&mut bound, table, catalog)?;
        let own = IndexExpr::of_bound(bound, table)?.with_folded_forms(catalog)?;
        if !rewrite::any(&own.computed, &names_configuration) {
            return Ok(own);
        }
        // The search path of a writer must not change what a name means.
        let resolved = rewritten(&own.computed, resolve_configuration, catalog)?;
        Ok(IndexExpr { compiled: IndexExpr::of_bound(resolved, table)?.compiled, ..own })
    }

    pub(super) fn of_bound(computed: Expr, table: &TableDescriptor) -> Result<IndexExpr> {
        let width = table.columns.len();
        let slot = |column: i16| usize::try_from(column).ok()?.checked_sub(1).filter(|slot| *slot < width);
        let compiled = compile(&computed, &|c| slot(c.column))?;
        let bound = with_times_read(computed.clone(), &Default::default())?;
        Ok(IndexExpr { bound, folded: vec![], computed, compiled })
    }

    pub(super) fn with_folded_forms(mut self, catalog: &CatalogSnapshot) -> Result<IndexExpr> {
        let rules: [Rule; 2] = [fold, |e, eval| resolve_configuration(e, eval).and_then(|()| fold(e, eval))];
        for rule in rules {
            let form = rewritten(&self.bound, rule, catalog)?;
            if !self.is(&form, FromIndex(0)) {
                self.folded.push(form);
            }
        }
        Ok(self)
    }

    /// Whether a reader may compute another value than the writer did, although it names no user-defined object.
    pub(super) fn may_vary(&self) -> bool {
        rewrite::any(&self.bound, &|e| match &e.kind {
            _ if names_configuration(e) => false,
            ExprKind::Const(_) => false,
            // A row may name a configuration that can be altered.
            _ if e.ty.oid == Oid::REGCONFIG => true,
            ExprKind::Cast { kind: CastKind::InOut, arg, .. } => !has_fixed_output(arg.ty.oid),
            _ => false,
        })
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

type Rule = fn(&mut Expr, &EvalContext<'_>) -> Result<()>;

fn rewritten(expr: &Expr, rule: Rule, catalog: &CatalogSnapshot) -> Result<Expr> {
    let (session, mut expr) = (SessionInfo::neutral(), expr.clone());
    let eval = EvalContext { call: CallContext::new(&session, catalog), params: &[] };
    rewrite::expr(&mut expr, 0, &mut |e, _| rule(e, &eval))?;
    Ok(expr)
}

/// Whether it is such as `'english'::regconfig`.
fn names_configuration(e: &Expr) -> bool {
    e.ty.oid == Oid::REGCONFIG
        && matches!(&e.kind, ExprKind::Cast { arg, .. } if matches!(arg.kind, ExprKind::Const(Datum::Text(_))))
}

/// Looks up a text search configuration by its name, as the batch executor does when it folds a query.
fn resolve_configuration(e: &mut Expr, eval: &EvalContext<'_>) -> Result<()> {
    if names_configuration(e)
        && let Ok(oid) = compile(e, &|_| None).and_then(|compiled| compiled.eval(eval, &[]))
    {
        e.kind = ExprKind::Const(oid);
    }
    Ok(())
}

/// Whether no setting changes the text of a type's values, as `extra_float_digits` and `bytea_output` do for others.
fn has_fixed_output(ty: Oid) -> bool {
    is_text(ty)
        || matches!(
            ty,
            Oid::UNKNOWN
                | Oid::INT2
                | Oid::INT4
                | Oid::INT8
                | Oid::NUMERIC
                | Oid::UUID
                | Oid::JSON
                | Oid::JSONB
        )
}
