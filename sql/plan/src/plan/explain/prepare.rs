//! Plans the statement of an EXPLAIN, and binds it again for what the plan does not keep.

use super::follow::{self, FollowStep};
use super::{ExplainPlan, Options};
use crate::plan::prepare::{PlanContext, prepare_with};
use crate::plan::{CostClass, Plan, PlanKind, QueryPlan, plan_select, pull_up};
use sql_bind::bind::{self, ParamTypes};
use sql_catalog::ir::{Bound, InsertSource, ModifyKind, OutputColumn};
use sql_catalog::privilege::disclosure::Source;
use sql_syntax::{Body, DdlStatement, Explain, ExplainFormat, Statement};
use sql_types::memory::count_allocated;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(in crate::plan) fn prepare(cx: &PlanContext, explain: &Explain, types: ParamTypes) -> Result<Arc<Plan>> {
    let explained = ExplainPlan::new(cx, explain, types)?;
    let (plan, options) = (explained.plan.clone(), explain.options);
    let ty = match options.format {
        ExplainFormat::Json => Oid::JSON,
        ExplainFormat::Xml => Oid::XML,
        ExplainFormat::Text | ExplainFormat::Yaml => Oid::TEXT,
    };
    let does_more = explained.creation.is_some() || explain.follow.is_some();
    Ok(Arc::new(Plan {
        params: if options.generic { vec![] } else { plan.params.clone() },
        columns: Some(vec![OutputColumn { name: "QUERY PLAN".into(), ty: TypeRef::of(ty), origin: None }]),
        kind: match &plan.kind {
            PlanKind::Denied(error) => PlanKind::Denied(error.clone()),
            _ => PlanKind::Explain(Box::new(explained)),
        },
        catalog: cx.catalog.clone(),
        role: cx.info.role,
        locks: plan.locks.clone(),
        cost_class: if does_more { CostClass::Any } else { plan.cost_class },
        follower_safe: None,
        shows_snapshot: plan.shows_snapshot,
        only_reads: false,
    }))
}

impl ExplainPlan {
    pub fn new(cx: &PlanContext, explain: &Explain, types: ParamTypes) -> Result<ExplainPlan> {
        let (begun, options) = (Instant::now(), explain.options);
        let (statement, creation) = match &explain.statement.body {
            Body::Session(_) | Body::Copy(_) => {
                return Err(SqlError::not_built("EXPLAIN of EXECUTE and of DECLARE"));
            }
            Body::OwnDdl(definition) if let DdlStatement::CreateTableAs(create) = &**definition => {
                (&*create.query, Some(prepare_with(cx, &explain.statement, types.clone())?))
            }
            _ => (&explain.statement, None),
        };
        let (plan, planning_bytes) = count_allocated(|| prepare_with(cx, statement, types.clone()));
        let mut plan = plan?;
        // A new table is filled by an INSERT, which streams whatever it can.
        if let Some(source) = plan.query().filter(|_| creation.is_some())
            && let Some(select) = plan_select(&source.query, &cx.catalog)?
        {
            plan = plan.with_kind(PlanKind::Select(select));
        }
        let mut follow: Vec<FollowStep> = vec![];
        if !matches!(plan.kind, PlanKind::Denied(_)) {
            if options.sample.is_some() || options.generic {
                plan = for_row_executor(cx, (statement, &types), plan, options)?;
            }
            if let Some(predicate) = &explain.follow {
                follow = follow::steps(cx, (statement, &types), &plan, predicate)?;
            }
        }
        let explained = ExplainPlan::of_plan(cx, (statement, &types), plan, options)?;
        if options.sample.is_some()
            && !explained.shows_steps
            && !matches!(explained.plan.kind, PlanKind::Denied(_))
        {
            let message = "permission denied to sample the steps below a view or a row security policy";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        let origin = Some(Arc::new((explain.clone(), types)));
        Ok(ExplainPlan { creation, follow, origin, planning: begun.elapsed(), planning_bytes, ..explained })
    }

    /// For a plan that has been made of `statement` already.
    pub fn of_plan(
        cx: &PlanContext,
        (statement, types): (&Statement, &ParamTypes),
        plan: Arc<Plan>,
        options: Options,
    ) -> Result<ExplainPlan> {
        let needs_tree = plan.kind.modifies()
            || matches!(plan.kind, PlanKind::Select(_) | PlanKind::PartitionTree(_))
            || (options.analyze && plan.query().is_some());
        let bound = needs_tree.then(|| bind::bind(&mut cx.bind_context(&mut types.clone()), statement));
        let mut bound = bound.transpose()?;
        let shows_steps =
            cx.info.viewer(&cx.catalog).may_see(bound.as_ref().map_or(Source::Unknown, Source::Steps));
        bound.iter_mut().try_for_each(|bound| bind::virtuals::expand(bound, &cx.catalog))?;
        ExplainPlan::of_bound(cx, (bound, shows_steps), plan, options)
    }

    fn of_bound(
        cx: &PlanContext,
        (bound, shows_steps): (Option<Bound>, bool),
        plan: Arc<Plan>,
        options: Options,
    ) -> Result<ExplainPlan> {
        let (mut query, mut source, mut steps) = (None, None, vec![]);
        match (bound, &plan.kind) {
            (Some(Bound::Query(bound)), PlanKind::Parts(_)) => query = Some(bound),
            (Some(Bound::Modify(modify)), PlanKind::Parts(_)) => query = Some(modify.query),
            (Some(Bound::Query(bound)), PlanKind::Select(_) | PlanKind::PartitionTree(_)) => {
                pull_up(query.insert(bound), &cx.catalog, &cx.info)?;
            }
            (Some(Bound::Modify(modify)), _) => {
                if let ModifyKind::Insert { source: InsertSource::Query(rows), .. } = modify.kind {
                    pull_up(source.insert(*rows), &cx.catalog, &cx.info)?;
                }
                query = Some(modify.query);
            }
            (Some(Bound::Rewritten(bound)), PlanKind::Rewritten(planned)) => {
                for (bound, step) in bound.steps.into_iter().zip(&planned.steps) {
                    steps.push(ExplainPlan::of_bound(cx, (Some(bound), shows_steps), step.clone(), options)?);
                }
            }
            _ => {}
        }
        let (creation, follow, origin, planning) = (None, vec![], None, Duration::ZERO);
        Ok(ExplainPlan {
            options,
            plan,
            shows_steps,
            query,
            source,
            steps,
            creation,
            follow,
            origin,
            planning,
            planning_bytes: 0,
        })
    }
}

/// A SELECT as a `QueryPlan`: only its nested loop keeps samples, and can be planned without values.
fn for_row_executor(
    cx: &PlanContext,
    (statement, types): (&Statement, &ParamTypes),
    plan: Arc<Plan>,
    options: Options,
) -> Result<Arc<Plan>> {
    if !plan.is_select() {
        return match options.sample {
            Some(_) if matches!(plan.kind, PlanKind::Call(_)) => {
                Err(SqlError::not_built("EXPLAIN (SAMPLE) of a query that calls a user-defined function"))
            }
            Some(_) => Err(SqlError::not_built("EXPLAIN (SAMPLE) of anything but a SELECT")),
            None => Ok(plan),
        };
    }
    let Bound::Query(mut query) = bind::bind(&mut cx.bind_context(&mut types.clone()), statement)? else {
        return Ok(plan);
    };
    bind::virtuals::expand_query(&mut query, &cx.catalog)?;
    pull_up(&mut query, &cx.catalog, &cx.info)?;
    Ok(plan.with_kind(PlanKind::Query(Box::new(QueryPlan::new(query)))))
}
