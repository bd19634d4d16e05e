//! Inlining of set-returning SQL functions in FROM: the body becomes a subquery, which the planner can merge into its query.
//!
//! This follows binding, so names, whole rows and `FOR UPDATE` have treated the item as a function.

use sql_catalog::catalog::FunctionDescriptor;
use sql_catalog::ir::{
    Bound, CteBody, Distinct, Expr, ExprKind, FromKind, Properties, Query, Rewrite, Subquery, SubqueryId,
    SubqueryKind, TableFunction, rewrite,
};
use sql_catalog::privilege::need;
use sql_syntax::Statement;
use sql_syntax::words::FunctionLanguage;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};

use super::super::{BindContext, Binder, ParamTypes};
use super::with_arguments;

/// Inlines the calls in the query of `statement`, and in all queries inside it.
pub fn inline_set_functions(cx: &BindContext<'_>, statement: &Statement, query: &mut Query) -> Result<()> {
    let (mut has_call, mut writes) = (false, false);
    query.for_each_query(0, &mut |query, _| {
        has_call |= query.ranges.iter().any(|entry| only_call(&entry.kind).is_some());
        writes |= query.ctes.iter().any(|cte| matches!(cte.body, CteBody::Modify(_)));
    });
    if !has_call || writes {
        return Ok(());
    }
    let mut params = ParamTypes::default();
    Binder::new(cx.catalog, cx.search_path, cx.session, &mut params, &statement.text).inline_all(query)
}

/// The call of an item that is one user-defined function without `WITH ORDINALITY`.
fn only_call(kind: &FromKind) -> Option<(&TableFunction, Oid, &[Expr])> {
    let FromKind::Functions { calls, ordinality: false } = kind else { return None };
    let [call @ TableFunction { domain: None, .. }] = &calls[..] else { return None };
    let ExprKind::SetCall { function, args } = &call.call.kind else { return None };
    (*function >= Oid::FIRST_USER).then_some((call, *function, args))
}

impl Binder<'_> {
    fn inline_all(&mut self, query: &mut Query) -> Result<()> {
        rewrite::queries(query, &mut |query| {
            for entry in &mut query.ranges {
                if let Some(subquery) = self.as_subquery(&entry.kind)? {
                    entry.kind = subquery;
                }
            }
            Ok(())
        })
    }

    /// `None`: the item is no such call, or it has to be called.
    fn as_subquery(&mut self, item: &FromKind) -> Result<Option<FromKind>> {
        let Some((call, oid, args)) = only_call(item) else { return Ok(None) };
        let Some(function) = self.catalog.function(oid) else { return Ok(None) };
        let have: Vec<_> = args.iter().map(|arg| arg.ty.oid).collect();
        let concrete = self.with_concrete_types(function, &have, None)?;
        let function = concrete.as_ref().unwrap_or(function);
        if !self.may_inline_set(function, args) {
            return Ok(None);
        }
        // The call reports a body's error, if it runs.
        let Ok(Some(body)) = self.bound_body(function, args, None) else { return Ok(None) };
        let reads_column = |levels: fn(u16) -> bool| {
            let is_column = |e: &Expr| matches!(e.kind, ExprKind::Column(column) if levels(column.levels_up));
            args.iter().any(|arg| rewrite::any(arg, &is_column))
        };
        let (mut has_grouping_sets, mut can_merge) = (false, true);
        body.for_each_query(0, &mut |query, _| {
            has_grouping_sets |= query.grouping_sets.is_some();
            can_merge &= is_select_from_where(query);
        });
        // Equal arguments could make two grouping keys the same. A subquery that runs for each row can cost far more than a call.
        if has_grouping_sets
            || !can_merge && reads_column(|_| true)
            || !body.properties(Some(self.catalog)).allows(Rewrite::Move)
            || !gives_columns(&body, call)
        {
            return Ok(None);
        }
        // A call needs the privileges of its body only if it runs.
        let body = Bound::Query(body);
        let (Ok(()), Bound::Query(mut body)) = (need::check(self.catalog, self.session.role, &body), body)
        else {
            return Ok(None);
        };
        self.bodies.around.push(oid);
        let inlined = self.inline_all(&mut body);
        self.bodies.around.pop();
        inlined?;
        body.of_function = true;
        let subquery = Subquery { id: SubqueryId::next(), kind: SubqueryKind::Exists, query: body };
        let subquery = Expr::new(ExprKind::Subquery(Box::new(subquery)), call.call.ty);
        let Some(ExprKind::Subquery(subquery)) = with_arguments(subquery, args, false)?.map(|e| e.kind)
        else {
            return Ok(None);
        };
        let lateral = reads_column(|levels_up| levels_up == 0);
        Ok(Some(FromKind::Subquery { query: Box::new(subquery.query), lateral }))
    }

    /// Whether the declaration and the arguments allow it. These are PostgreSQL's conditions, and that no domain has to be checked.
    fn may_inline_set(&self, function: &FunctionDescriptor, args: &[Expr]) -> bool {
        let catalog = Some(self.catalog);
        let is_domain = |ty: TypeRef| self.base_type(ty).oid != ty.oid;
        let has_domain = is_domain(function.returns)
            || function.columns.iter().any(|column| is_domain(column.ty))
            || (self.catalog.row_shape(function.returns.oid))
                .is_some_and(|row| row.fields.iter().any(|field| is_domain(field.ty)));
        function.language == FunctionLanguage::Sql
            && !function.strict
            && !function.has_own_session()
            && !has_domain
            && Properties::of_function(function.oid, catalog).allows(Rewrite::Move)
            && args.iter().all(|arg| arg.properties(catalog).allows(Rewrite::Move))
            && self.can_bind_body(function)
            && self.require_execute(function).is_ok()
    }
}

fn is_select_from_where(query: &Query) -> bool {
    query.ctes.is_empty()
        && query.set_op.is_none()
        && !query.is_grouped()
        && query.windows.is_empty()
        && query.order_by.is_empty()
        && matches!(query.distinct, Distinct::No)
        && query.limit.is_none()
        && query.offset.is_none()
}

/// Whether a body's outputs are the call's columns, without a conversion.
fn gives_columns(body: &Query, call: &TableFunction) -> bool {
    let outputs = || body.targets.iter().filter(|target| !target.junk).map(|target| target.expr.ty);
    let fits = |(output, (_, column)): (TypeRef, &(String, TypeRef))| {
        output == *column || output.with_typmod(-1) == *column
    };
    // The one output of a body may also be the whole row, or a record whose fields only the call checks.
    outputs().count() == call.columns.len()
        && outputs().zip(&call.columns).all(fits)
        && outputs().all(|output| output.oid != Oid::RECORD)
}
