//! What a statement reads at its snapshot. A node whose snapshot is fresh only for the ranges that it leads can run a statement
//! without asking another node, if all the rows that it may find lie there.
//!
//! A `Compiled` expression cannot wait, so it reads no table: the shape of a plan shows every read. Constraint checks, ON CONFLICT
//! and the actions of foreign keys do not count, since they read the newest rows.

use super::{
    ColumnSource, ConflictUpdate, InsertRows, ModifyAction, ModifyPlan, NestedSource, Plan, PlanKind,
    RowExprs, TableRead, TargetRows,
};
use crate::expr::{CallContext, EvalContext};
use smallvec::SmallVec;
use sql_catalog::ir::{Bound, Expr, ExprKind};
use sql_state::info::SessionInfo;
use sql_types::registry::Registry;
use sql_types::{Oid, Result};

/// `prosrc` of the functions that describe or export the statement's snapshot, or must agree with it.
const OF_SNAPSHOT: [&str; 4] = ["pg_current_snapshot", "pg_export_snapshot", "pg_xact_status", "xid_age"];

/// All reads of a plan.
#[derive(Default)]
pub struct Footprint<'p> {
    pub reads: SmallVec<&'p TableRead, 2>,
    /// Later parameters are columns of rows that the statement finds. `None`: there are none.
    pub given: Option<usize>,
}

pub(super) fn shows_snapshot(bound: &Bound) -> bool {
    bound.any_expr(&|expr: &Expr| {
        let ExprKind::Call { function, .. } = &expr.kind else { return false };
        Registry::get().proc(*function).is_some_and(|row| OF_SNAPSHOT.contains(&row.src))
    })
}

impl Plan {
    /// A large query puts off what `footprint` and `finds_its_rows` need. This makes it now.
    pub fn plan_shape(&self, session: &SessionInfo) -> Result<()> {
        let eval = EvalContext { call: CallContext::new(session, &self.catalog), params: &[] };
        self.query().map_or(Ok(()), |query| query.plan_shape(&eval))
    }

    /// `None`: it may read anything.
    pub fn footprint(&self) -> Option<Footprint<'_>> {
        let of = |reads| Some(Footprint { reads, given: None });
        match &self.kind {
            _ if self.shows_snapshot => None,
            PlanKind::Select(select) => of(select.read.iter().collect()),
            PlanKind::Modify(modify) if is_plain(modify) => of(modify.action.read().into_iter().collect()),
            PlanKind::Call(call) if call.function == Oid::PG_COMMIT_MARK => of(SmallVec::new()),
            PlanKind::Query(query) => {
                let (shape, mut reads, mut is_known) = (query.shape()?, SmallVec::new(), true);
                shape.for_each_query(&mut |query| {
                    for step in &query.steps {
                        match &step.planned().source {
                            NestedSource::Stored(read) => reads.push(read),
                            NestedSource::PartitionTree(_) | NestedSource::Catalog(_) => is_known = false,
                            _ => {}
                        }
                        is_known &= step.lock.is_none();
                    }
                });
                is_known.then_some(Footprint { reads, given: Some(shape.given) })
            }
            _ => None,
        }
    }
}

impl TableRead {
    /// All its access paths. Each finds all its rows.
    pub fn paths(&self) -> impl Iterator<Item = &TableRead> {
        std::iter::once(self).chain(&self.rivals)
    }
}

/// Whether it reads nothing at its snapshot but the rows that it changes.
fn is_plain(modify: &ModifyPlan) -> bool {
    let conditions = modify.row_checks.iter().map(|check| &check.condition);
    modify.first.is_none()
        && modify.partition_tree.is_none()
        && !modify.takes_rows_singly()
        && modify.filter.iter().chain(&modify.returning).chain(conditions).all(is_compiled)
        && is_plain_action(&modify.action)
}

fn is_plain_action(action: &ModifyAction) -> bool {
    match action {
        ModifyAction::Insert {
            rows: InsertRows::Values { rows, computed: None },
            stages,
            columns,
            on_conflict,
        } => {
            let mut sources = rows.iter().flatten().chain(columns.iter().map(|(_, source)| source));
            stages.is_empty()
                && !sources.any(|source| matches!(source, ColumnSource::Steps(_)))
                && on_conflict.iter().all(|conflict| match &conflict.action {
                    ConflictUpdate::Nothing => true,
                    ConflictUpdate::Update { values, filter, .. } => {
                        is_compiled(values) && filter.iter().all(is_compiled)
                    }
                })
        }
        ModifyAction::Update { rows: TargetRows::Table(_), values, .. } => is_compiled(values),
        ModifyAction::Delete { rows: TargetRows::Table(_) } => true,
        _ => false,
    }
}

fn is_compiled(exprs: &RowExprs) -> bool {
    matches!(exprs, RowExprs::Compiled(_))
}
