//! UNION, INTERSECT, EXCEPT, and WITH RECURSIVE.
//!
//! INTERSECT and EXCEPT are one grouping over both sides: rows count how often they came from the
//! left and from the right, and the counts decide.

use super::effects::is_lazy;
use super::{Cte, Lowered, Lowerer, Rel, Scope, column};
use crate::leaf::PlanColumn;
use crate::recursive::{RecursiveNode, Step};
use crate::shared::WorkTable;
use crate::unary::Work;
use datafusion::common::Column;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::{Expr as DfExpr, Extension, LogicalPlan, LogicalPlanBuilder, Union, lit};
use sql_catalog::ir::{ColumnRef, ExprKind, FromIndex, Query, SetOp, SetOpKind, Target};
use sql_runtime::resources::error::from_df;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

impl Lowerer {
    /// The rows of a set operation; its columns are those of range 0.
    pub(super) fn set_operation(&mut self, set_op: SetOp) -> Result<Rel> {
        let (kind, all) = (set_op.kind, set_op.all);
        let columns: Vec<PlanColumn> =
            set_op.types.iter().map(|ty| PlanColumn { name: self.name("u"), ty: *ty }).collect();
        let sides = sides(set_op).into_iter().map(|(below, side)| self.side(below, &side));
        let sides: Vec<Lowered> = sides.collect::<Result<_>>()?;
        let is_ordered = (kind, all) == (SetOpKind::Union, true) && sides.iter().any(|side| side.is_ordered);
        if is_ordered {
            self.cost_class.stay_single();
        }
        let builder = match (kind, all) {
            (SetOpKind::Union, true) => union(sides, &columns, None)?,
            (SetOpKind::Union, false) => self.distinct(union(sides, &columns, None)?, &columns)?,
            _ => self.counted(kind, all, sides, &columns)?,
        };
        let mut scope = Scope { is_ordered, ..Scope::default() };
        for (i, c) in columns.iter().enumerate() {
            scope.add(FromIndex(0), i as i16 + 1, &c.name, c.ty);
        }
        let rel = Rel { plan: builder.build().map_err(from_df)?, scope };
        // Below EXCEPT a predicate could fail for a row that is taken away. Those that cannot have been pushed down already.
        let rel = if kind == SetOpKind::Except { self.with_barrier(rel)? } else { rel };
        if is_ordered || is_lazy(&rel.plan) { self.in_one_partition(rel) } else { Ok(rel) }
    }

    /// A side that stood some levels further below.
    fn side(&mut self, below: usize, side: &Query) -> Result<Lowered> {
        let frames = self.frames.len();
        self.frames.resize(frames + below, vec![]);
        let lowered = self.query(side);
        self.frames.truncate(frames);
        lowered
    }

    fn counted(
        &self,
        kind: SetOpKind,
        all: bool,
        sides: Vec<Lowered>,
        columns: &[PlanColumn],
    ) -> Result<LogicalPlanBuilder> {
        let (in_left, in_right) = (self.name("n"), self.name("n"));
        let (lefts, rights) = (self.name("s"), self.name("s"));
        let both = union(sides, columns, Some([&in_left, &in_right]))?;
        let sums = vec![
            sum_udaf().call(vec![column(&in_left)]).alias(&lefts),
            sum_udaf().call(vec![column(&in_right)]).alias(&rights),
        ];
        let grouped = self.distinct_with(both, columns, sums)?;
        let (lefts, rights) = (column(&lefts), column(&rights));
        if !all {
            let test = match kind {
                SetOpKind::Intersect => rights.gt(lit(0i64)),
                _ => rights.eq(lit(0i64)),
            };
            return grouped.filter(lefts.gt(lit(0i64)).and(test)).map_err(from_df);
        }
        let times = match kind {
            SetOpKind::Intersect => datafusion::logical_expr::when(lefts.clone().lt(rights.clone()), lefts)
                .otherwise(rights)
                .map_err(from_df)?,
            _ => lefts - rights,
        };
        let name = self.name("n");
        let mut exprs: Vec<DfExpr> = columns.iter().map(|c| column(&c.name)).collect();
        exprs.push(times.alias(&name));
        let repeated = grouped.project(exprs).map_err(from_df)?;
        self.unary(repeated, Work::Repeat, vec![(Column::from_name(&name), Oid::INT8)], vec![])
    }

    /// The CTE of that index, which reads itself: the left side, then the right side over the rows of the round before,
    /// until a round gives none.
    pub(super) fn recursive(&mut self, body: &Query, index: usize) -> Result<Lowered> {
        let Some(set_op) = &body.set_op else {
            return Err(SqlError::not_built("this form of a recursive query"));
        };
        if set_op.kind != SetOpKind::Union || !body.order_by.is_empty() || body.limit.is_some() {
            return Err(SqlError::not_built("this form of a recursive query"));
        }
        let types: Vec<TypeRef> = set_op.types.clone();
        let columns: Vec<PlanColumn> =
            types.iter().map(|ty| PlanColumn { name: self.name("w"), ty: *ty }).collect();
        let table = Arc::new(WorkTable::default());
        // The body's own level, then the reference's: the CTE is in the frame around the body.
        let frame = self.frames.len() - 1;
        self.frames.push(vec![]);
        self.ctes(body)?;
        let first = self.query(&set_op.left);
        // In its own right side the name represents the work table.
        let names = self.frames[frame].clone();
        self.frames[frame].truncate(index);
        self.frames[frame].push(Some(Cte::Work(table.clone(), columns.clone())));
        let next = self.query(&set_op.right);
        self.frames[frame] = names;
        self.frames.pop();
        let (first, next) = (self.named_as(first?, &columns)?, self.named_as(next?, &columns)?);
        let step =
            Step { next, table, env: self.env.clone(), columns: columns.clone(), distinct: !set_op.all };
        let node = RecursiveNode::new(first, Arc::new(step)).map_err(from_df)?;
        Ok(Lowered {
            plan: LogicalPlan::Extension(Extension { node: Arc::new(node) }),
            columns,
            is_ordered: false,
        })
    }

    fn named_as(&self, lowered: Lowered, columns: &[PlanColumn]) -> Result<LogicalPlan> {
        let exprs = lowered.columns.iter().zip(columns).map(|(c, to)| column(&c.name).alias(&to.name));
        LogicalPlanBuilder::from(lowered.plan)
            .project(exprs.collect::<Vec<_>>())
            .and_then(LogicalPlanBuilder::build)
            .map_err(from_df)
    }
}

/// The queries of a set operation. `a UNION b UNION c …` is one, however long: each comes with the levels that it stood
/// below the first.
fn sides(set_op: SetOp) -> Vec<(usize, Query)> {
    let mut sides = vec![(0, set_op.right)];
    let mut left = set_op.left;
    for below in 0.. {
        let goes_on = |inner: &mut Box<SetOp>| {
            let is_union = set_op.kind == SetOpKind::Union && inner.kind == SetOpKind::Union;
            is_union && (inner.all || !set_op.all) && inner.types == set_op.types
        };
        match if adds_nothing(&left) { left.set_op.take_if(goes_on) } else { None } {
            Some(inner) => {
                sides.push((below + 1, inner.right));
                left = inner.left;
            }
            None => {
                sides.push((below, left));
                break;
            }
        }
    }
    sides.reverse();
    sides
}

/// Whether a query is what its set operation gives, row by row.
fn adds_nothing(query: &Query) -> bool {
    let is_output = |(i, target): (usize, &Target)| {
        let column = ColumnRef { levels_up: 0, range: FromIndex(0), column: i as i16 + 1 };
        let is_same = matches!(&target.expr.kind, ExprKind::Column(own) if *own == column);
        is_same && !target.junk && query.set_op.as_ref().is_some_and(|op| op.types[i] == target.expr.ty)
    };
    query.targets.iter().enumerate().all(is_output)
        && query.order_by.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.ctes.is_empty()
        && query.locking.is_empty()
}

/// All sides one after the other; `counts` names two columns that distinguish the first side from the second.
fn union(
    sides: Vec<Lowered>,
    columns: &[PlanColumn],
    counts: Option<[&str; 2]>,
) -> Result<LogicalPlanBuilder> {
    let side = |(at, side): (usize, Lowered)| {
        let mut exprs: Vec<DfExpr> =
            side.columns.iter().zip(columns).map(|(c, to)| column(&c.name).alias(&to.name)).collect();
        if let Some(names) = counts {
            exprs.extend(names.iter().enumerate().map(|(i, name)| lit(i64::from(i == at)).alias(*name)));
        }
        LogicalPlanBuilder::from(side.plan).project(exprs)?.build().map(Arc::new)
    };
    let inputs = sides.into_iter().enumerate().map(side).collect::<datafusion::common::Result<_>>();
    let all = inputs.and_then(Union::try_new_with_loose_types).map_err(from_df)?;
    Ok(LogicalPlanBuilder::new(LogicalPlan::Union(all)))
}
