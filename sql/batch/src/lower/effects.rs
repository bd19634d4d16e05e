//! Which expressions are pinned: evaluated by a row program where the query has them, out of DataFusion's reach.

use super::from::{FromCx, reads_system_column};
use super::row_program::may_wait;
use super::{Lowerer, Rel};
use crate::key::key_expr;
use crate::unary::{UnaryNode, Work};
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlan, LogicalPlanBuilder, SortExpr, lit};
use sql_bind::bind::json_operation;
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{Aggregate, Distinct, Expr, ExprKind, Properties, Query, Rewrite};
use sql_plan::plan::{choose, conjunction, has_subquery, has_volatile, ranges_read};
use sql_plan::table::TableCodec;
use sql_runtime::resources::error::from_df;
use sql_types::types::TypeRef;
use sql_types::types::sql_json::Operation;
use sql_types::{Oid, Result, SqlError};

impl Lowerer {
    pub(super) fn properties(&self, e: &Expr) -> Properties {
        e.properties(Some(&self.env.catalog))
    }

    pub(super) fn query_properties(&self, query: &Query) -> Properties {
        query.properties(Some(&self.env.catalog))
    }

    pub(super) fn is_pinned(&self, e: &Expr) -> bool {
        !self.statement.allows(Rewrite::Move)
            && !self.properties(e).within(self.statement).allows(Rewrite::Move)
    }

    /// A predicate that only reads a setting remains a join condition or a one-time filter, as in PostgreSQL.
    pub(super) fn is_pinned_predicate(&self, e: &Expr) -> bool {
        self.is_pinned(e)
            && (!self.properties(e).allows(Rewrite::Move) || (ranges_read(e).len() == 1 && !has_subquery(e)))
    }

    /// Adds the values of the pinned ones of `exprs` to the rows; columns replace them.
    pub(super) fn pinned_values(&self, rel: Rel, exprs: &mut [Expr]) -> Result<Rel> {
        // Beside a change of settings, all that depends on one keeps its evaluation order.
        let change = exprs
            .iter()
            .filter(|e| self.is_pinned(e))
            .map(|e| self.properties(e))
            .find(|e| e.changes_settings);
        let depends =
            |e: &Expr| change.is_some_and(|change| !self.properties(e).before(change).allows(Rewrite::Move));
        let pinned: Vec<&mut Expr> = exprs.iter_mut().filter(|e| self.is_pinned(e) || depends(e)).collect();
        if pinned.is_empty() { Ok(rel) } else { self.row_program(rel, vec![], pinned) }
    }

    /// The same rows, one at a time if the operator that will read them has side effects.
    pub(super) fn input_for(&self, rel: Rel, operator: Properties) -> Result<Rel> {
        if operator.allows(Rewrite::Prefetch) { Ok(rel) } else { self.row_program(rel, vec![], vec![]) }
    }

    /// As `subqueries`, for calls that an operator makes itself: set-returning functions and those in FROM.
    pub(super) fn call_arguments(&mut self, rel: Rel, calls: &mut [Expr]) -> Result<Rel> {
        let rel = self.movable_subqueries(rel, calls)?;
        if !calls.iter().any(|call| self.is_pinned(call)) {
            return Ok(rel);
        }
        let mut values = vec![];
        for call in calls.iter_mut().filter(|call| self.is_pinned(call)) {
            let stays_in_place = match call.kind {
                ExprKind::Call { function, .. } => function.runs_statements() || call.ty.oid == Oid::RECORD,
                ref kind => matches!(kind, ExprKind::SetCall { .. }),
            };
            let eager = eager_arguments(call)?;
            if !stays_in_place {
                values.push(call);
            } else if let ExprKind::Call { args, .. } | ExprKind::SetCall { args, .. } = &mut call.kind {
                let args = args.iter_mut().take(eager);
                values.extend(args.filter(|arg| has_subquery(arg) || self.is_pinned(arg)));
            }
        }
        self.row_program(rel, vec![], values)
    }

    /// Evaluates FILTER and the arguments of volatile aggregates once for each row. Two calls that read alike stay two.
    pub(super) fn pinned_aggregates(&self, mut rel: Rel, query: &mut Query) -> Result<Rel> {
        if self.statement.allows(Rewrite::Move) {
            return Ok(rel);
        }
        rel = self.pinned_keys(rel, query)?;
        // ORDER BY repeats what the select list has.
        let sorted = query.order_by.iter().map(|key| fingerprint(key.value())).collect::<Result<Vec<_>>>()?;
        let mut known: Vec<(String, Expr)> = vec![];
        query.for_each_output(&mut |output| {
            let is_key = sorted.contains(&fingerprint(output)?);
            rewrite::replace(output, &mut |e| {
                let ExprKind::Aggregate(call) = &e.kind else { return Ok(None) };
                if !self.is_pinned(e) {
                    return Ok(None);
                }
                let print = fingerprint(e)?;
                if let Some((_, same)) =
                    known.iter().find(|(of, same)| *of == print && (is_key || same.at == e.at))
                {
                    return Ok(Some(same.clone()));
                }
                let mut call = call.clone();
                rel = self.aggregate_arguments(rel.clone(), &mut call)?;
                let call = Expr::new(ExprKind::Aggregate(call), e.ty).with_at(e.at);
                known.push((print, call.clone()));
                Ok(Some(call))
            })
        })?;
        Ok(rel)
    }

    /// A row's grouping keys are evaluated before the arguments of its aggregates.
    fn pinned_keys(&self, rel: Rel, query: &mut Query) -> Result<Rel> {
        if query.group_by.iter().any(Expr::returns_set)
            || !query.group_by.iter().any(|key| self.is_pinned(key))
        {
            return Ok(rel);
        }
        let prints = query.group_by.iter().map(fingerprint).collect::<Result<Vec<_>>>()?;
        let rel = self.pinned_values(rel, &mut query.group_by)?;
        let keys = query.group_by.clone();
        query.for_each_output(&mut |output| {
            rewrite::replace(output, &mut |e| {
                if matches!(e.kind, ExprKind::Aggregate(_)) {
                    return Ok(Some(e.clone()));
                }
                let print = fingerprint(e)?;
                Ok(prints.iter().position(|known| *known == print).map(|at| keys[at].clone()))
            })
        })?;
        Ok(rel)
    }

    /// Rows of which no column is pruned, and below which no predicate is pushed.
    pub(super) fn with_barrier(&self, rel: Rel) -> Result<Rel> {
        let reads = rel.plan.schema().columns().into_iter().map(|column| (column, Oid::UNKNOWN)).collect();
        let rows = self.unary(rel.plan.into(), Work::Barrier, reads, vec![])?;
        Ok(Rel { plan: rows.build().map_err(from_df)?, scope: rel.scope })
    }

    /// Sorts the rows before predicates or lateral items with side effects see them, if an index has the order of a query with a LIMIT. PostgreSQL
    /// and the row executor read that index no further than they have to: `WHERE pg_try_advisory_lock(id) ORDER BY id LIMIT 1`
    /// takes one lock.
    pub(super) fn in_index_order(&self, mut rel: Rel, query: &Query, cx: &mut FromCx) -> Result<Rel> {
        let Some(bounds) = &cx.bounds else { return Ok(rel) };
        let first = query.order_by.first().filter(|_| query.limit.is_some() && !cx.is_sorted);
        let Some(&[range]) = first.map(|key| ranges_read(&key.expr)).as_deref() else { return Ok(rel) };
        let Some(table) = query.ranges[range.0 as usize].kind.table().filter(|_| rel.scope.has(range)) else {
            return Ok(rel);
        };
        if query.with_ties
            || query.is_grouped()
            || !query.windows.is_empty()
            || !matches!(query.distinct, Distinct::No)
        {
            return Ok(rel);
        }
        let is_plain = |e: &Expr| {
            ranges_read(e).iter().all(|read| *read == range)
                && !(has_subquery(e) || reads_system_column(e) || has_volatile(e) || e.returns_set())
        };
        let bounds = conjunction(bounds.iter().filter(|e| is_plain(e)).cloned().collect());
        let codec = TableCodec::of(&self.env.catalog, table.oid())?;
        if !query.order_by.iter().all(|key| is_plain(&key.expr))
            || !choose(&codec, range, Some(&bounds), &query.order_by, true, vec![])?.ordered
        {
            return Ok(rel);
        }
        let keys = query.order_by.iter().map(|key| {
            let by = key_expr(self.expr(&key.expr, &rel.scope)?, key.expr.ty.oid, &self.env)?;
            Ok(SortExpr::new(by, !key.descending, key.nulls_first))
        });
        let keys = keys.collect::<Result<_>>()?;
        rel.plan = self.required_sort(rel.plan.into(), keys)?.build().map_err(from_df)?;
        (rel.scope.is_ordered, cx.is_sorted) = (true, true);
        Ok(rel)
    }

    fn aggregate_arguments(&self, rel: Rel, call: &mut Aggregate) -> Result<Rel> {
        let rel = self.pinned_values(rel, call.filter.as_mut_slice())?;
        let prints = call.args.iter().map(fingerprint).collect::<Result<Vec<_>>>()?;
        for arg in call.args.iter_mut().filter(|arg| self.is_pinned(arg)) {
            if let Some(filter) = &call.filter {
                *arg = arg.clone().only_if(filter);
            }
        }
        let rel = self.pinned_values(rel, &mut call.args)?;
        for key in &mut call.order_by {
            let print = fingerprint(key.value())?;
            if let Some(at) = prints.iter().position(|known| *known == print) {
                *key.value_mut() = call.args[at].clone();
            }
        }
        Ok(rel)
    }

    /// Makes the volatile predicates of an outer join read a column of each side, so that they are evaluated for pairs of rows.
    pub(super) fn pin_to_join(&self, sides: [&mut Rel; 2], predicates: &mut Vec<Expr>) -> Result<()> {
        let pinned: Vec<Expr> = predicates
            .extract_if(.., |e| self.is_pinned(e) && !self.properties(e).allows(Rewrite::Move))
            .collect();
        if pinned.is_empty() {
            return Ok(());
        }
        let (boolean, mut guards) = (TypeRef::of(Oid::BOOL), predicates.clone());
        for side in sides {
            let name = self.name("j");
            let columns =
                side.plan.schema().columns().into_iter().map(DfExpr::Column).chain([lit(true).alias(&name)]);
            side.plan = LogicalPlanBuilder::from(side.plan.clone())
                .project(columns)
                .and_then(LogicalPlanBuilder::build)
                .map_err(from_df)?;
            guards.push(self.made(&name, boolean, &mut side.scope));
        }
        predicates.push(conjunction(pinned).only_if(&Expr::new(ExprKind::And(guards), boolean)));
        Ok(())
    }
}

/// What a node does, if it is one of our operators over one input.
pub(super) fn work_of(plan: &LogicalPlan) -> Option<&Work> {
    let LogicalPlan::Extension(extension) = plan else { return None };
    extension.node.as_any().downcast_ref::<UnaryNode>().map(|node| &*node.work)
}

/// Whether reading ahead in a plan could have side effects.
pub(super) fn is_lazy(plan: &LogicalPlan) -> bool {
    work_of(plan).is_some_and(Work::is_lazy) || plan.inputs().into_iter().any(is_lazy)
}

/// Whether a plan is one row that is there for its side effects, such as `(SELECT set_config(…))`. A join reads it first.
pub(super) fn is_prelude(plan: &LogicalPlan) -> bool {
    fn is_one_row(plan: &LogicalPlan) -> bool {
        !matches!(plan, LogicalPlan::TableScan(_) | LogicalPlan::Union(_))
            && !matches!(work_of(plan), Some(Work::ProjectSet(_)))
            && plan.inputs().into_iter().all(is_one_row)
    }
    is_one_row(plan) && is_lazy(plan)
}

/// How many arguments of a call are evaluated before it. JSON_TABLE evaluates a DEFAULT for each value that needs it, where
/// nothing can wait.
fn eager_arguments(call: &Expr) -> Result<usize> {
    let Some((Operation::Table { variables, .. }, operands)) = json_operation(call) else {
        return Ok(usize::MAX);
    };
    let defaults = &operands[1 + variables.len()..];
    if defaults.iter().any(may_wait) {
        return Err(SqlError::not_built("a DEFAULT of JSON_TABLE that changes a sequence or waits"));
    }
    // The operation and the context item come first.
    Ok(2 + variables.len())
}
