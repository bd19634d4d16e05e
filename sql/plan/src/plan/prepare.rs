//! From a parsed statement to a plan.

use super::call::{lone_call, plan_procedure};
use super::choose::{Reader, executor, plan_query};
use super::modify::{Around, plan_modify};
use super::modifying_cte::plan_parts;
use super::{CatalogWrite, CostClass, FollowerSafe, Locks, Plan, PlanKind, RewrittenPlan, locks_of};
use sql_bind::bind::{self, BindContext, ParamTypes};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Bound, OutputColumn, Target};
use sql_catalog::privilege::need;
use sql_state::info::SessionInfo;
use sql_syntax::{Body, Statement};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, interrupt};
use sqlparser::ast::Statement as Tree;
use std::sync::Arc;

/// What planning depends on besides the statement.
#[derive(Clone)]
pub struct PlanContext {
    pub catalog: Arc<CatalogSnapshot>,
    pub info: Arc<SessionInfo>,
}

impl PlanContext {
    /// What binding sees, with the parameter types that it fills in.
    pub fn bind_context<'a>(&'a self, params: &'a mut ParamTypes) -> BindContext<'a> {
        BindContext {
            catalog: &self.catalog,
            search_path: &self.info.search_path,
            session: &self.info,
            params,
        }
    }
}

/// Binds and plans one statement. `params` are the types that the client declared; the plan shows all of them, inferred ones
/// included.
pub fn prepare(cx: &PlanContext, statement: &Statement, params: &[Oid]) -> Result<Arc<Plan>> {
    prepare_with(cx, statement, ParamTypes::declared(params))
}

/// As `prepare`, with parameters that may have names.
pub(crate) fn prepare_with(cx: &PlanContext, statement: &Statement, types: ParamTypes) -> Result<Arc<Plan>> {
    interrupt::abortable(|| bind_and_plan(cx, statement, types))
}

fn bind_and_plan(cx: &PlanContext, statement: &Statement, mut types: ParamTypes) -> Result<Arc<Plan>> {
    if let Body::Explain(explain) = &statement.body {
        return super::explain::prepare(cx, explain, types);
    }
    let (mut locks, mut cost_class, mut follower_safe) = (Locks::default(), CostClass::default(), None);
    let (mut shows_snapshot, mut only_reads) = (false, false);
    let (kind, columns) = match &statement.body {
        Body::Bindable(_) if let Some(write) = CatalogWrite::of(cx, statement, &types) => {
            types = ParamTypes::declared(&write.param_types(cx)?);
            let plan = super::DdlPlan {
                statement: statement.clone(),
                params: types.clone(),
                catalog_write: Some(write),
            };
            (PlanKind::Ddl(Box::new(plan)), None)
        }
        Body::Bindable(tree) if matches!(**tree, Tree::Call(_)) => {
            let Tree::Call(call) = &**tree else { return Err(SqlError::internal("not a CALL")) };
            plan_procedure(cx, &statement.text, call, &mut types)?
        }
        Body::Bindable(_) => {
            let mut bound = bind::bind(&mut cx.bind_context(&mut types), statement)?;
            if let Bound::Query(query) = &mut bound {
                bind::inline_set_functions(&cx.bind_context(&mut types), statement, query)?;
            }
            locks = locks_of(&bound);
            cost_class = CostClass::of(&bound);
            shows_snapshot = super::footprint::shows_snapshot(&bound);
            if let Bound::Query(query) = &bound {
                let properties = query.properties(Some(&*cx.catalog));
                only_reads = !properties.has_side_effects && !properties.locks_rows;
            }
            match need::check(&cx.catalog, cx.info.role, &bound) {
                // A statement that cannot be planned may also lack privileges: the role gets that error.
                Err(denied) => (PlanKind::Denied(denied), columns_of(&bound)),
                Ok(()) => {
                    follower_safe = FollowerSafe::of(cx, &bound);
                    bind::virtuals::expand(&mut bound, &cx.catalog)?;
                    let (kind, columns) = plan_bound(cx, bound, types.types())?;
                    locks = locks.with_references(&kind);
                    (kind, columns)
                }
            }
        }
        Body::Ddl(_) | Body::OwnDdl(_) | Body::Access(_) | Body::Session(_) => {
            if let Body::OwnDdl(definition) = &statement.body
                && let sql_syntax::DdlStatement::CreateTableAs(create) = &**definition
                && matches!(create.query.body, Body::Bindable(_))
                && create.query.has_params()
            {
                // The client needs the types of the parameters before it runs the statement.
                bind::bind_unread(&mut cx.bind_context(&mut types), &create.query)?;
            }
            (
                PlanKind::Ddl(Box::new(super::DdlPlan {
                    statement: statement.clone(),
                    params: types.clone(),
                    catalog_write: None,
                })),
                None,
            )
        }
        Body::Explain(_) | Body::Copy(_) => {
            return Err(SqlError::internal("COPY is not planned here"));
        }
    };
    let (params, catalog) = (types.types().to_vec(), cx.catalog.clone());
    Ok(Arc::new(Plan {
        params,
        columns,
        kind,
        catalog,
        role: cx.info.role,
        locks,
        cost_class,
        follower_safe,
        shows_snapshot,
        only_reads,
    }))
}

/// The columns that a statement gives, if it gives rows.
fn columns_of(bound: &Bound) -> Option<Vec<OutputColumn>> {
    match bound {
        Bound::Query(query) => Some(output_columns(&query.targets)),
        Bound::Modify(modify) => (!modify.returning.is_empty()).then(|| output_columns(&modify.returning)),
        Bound::Rewritten(rewritten) => columns_of(rewritten.written.first()?),
    }
}

pub(super) fn plan_bound(
    cx: &PlanContext,
    mut bound: Bound,
    params: &[Oid],
) -> Result<(PlanKind, Option<Vec<OutputColumn>>)> {
    if let Some((parts, columns)) = plan_parts(cx, &mut bound)? {
        return Ok((PlanKind::Parts(Box::new(parts)), columns));
    }
    match bound {
        Bound::Query(query) => {
            let columns = output_columns(&query.targets);
            let call = if executor(&cx.info) == "batch" { None } else { lone_call(&query)? };
            let kind = match call {
                Some(call) => PlanKind::Call(Box::new(call)),
                None => plan_query(cx, query, Reader::Client)?,
            };
            Ok((kind, Some(columns)))
        }
        Bound::Modify(modify) => {
            let (plan, columns) = plan_modify(cx, &modify, Around::default())?;
            Ok((PlanKind::Modify(Box::new(plan)), columns))
        }
        Bound::Rewritten(rewritten) => {
            let columns = rewritten.written.first().and_then(columns_of);
            Ok((PlanKind::Rewritten(Box::new(RewrittenPlan::new(cx, rewritten, params)?)), columns))
        }
    }
}

/// The visible columns of a target list.
pub(super) fn output_columns(targets: &[Target]) -> Vec<OutputColumn> {
    let visible = targets.iter().filter(|t| !t.junk);
    visible
        .map(|t| OutputColumn {
            name: t.name.clone(),
            ty: sql_bind::bind::output_type(&t.expr),
            origin: t.origin,
        })
        .collect()
}

/// The type behind a type name, for PREPARE's parameter list.
pub fn resolve_type(
    catalog: &CatalogSnapshot,
    info: &Arc<SessionInfo>,
    ty: &sqlparser::ast::DataType,
) -> Result<TypeRef> {
    let mut params = ParamTypes::default();
    let search_path = &info.search_path;
    bind::resolve_type(&mut BindContext { catalog, search_path, session: info, params: &mut params }, ty)
}
