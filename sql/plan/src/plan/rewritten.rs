//! The statements that rules have made of one.

use super::prepare::{PlanContext, plan_bound};
use super::{CostClass, Plan, PlanKind, locks_of};
use sql_catalog::ir::{Bound, OutputColumn, Rewritten};
use sql_syntax::words::TriggerEvent;
use sql_types::{Oid, Result};
use std::sync::Arc;

#[derive(Debug)]
pub struct RewrittenPlan {
    /// They run in this order, with one snapshot. Each sees the changes of those before it.
    pub steps: Vec<Arc<Plan>>,
    /// The step whose rows the client gets.
    pub returning: Option<usize>,
    /// Without that one, the last SELECT action. Only the simple protocol has its rows.
    pub selecting: Option<usize>,
    /// The step whose command tag it gets.
    pub counted: Option<usize>,
    pub event: TriggerEvent,
}

impl RewrittenPlan {
    pub(super) fn new(cx: &PlanContext, rewritten: Rewritten, params: &[Oid]) -> Result<RewrittenPlan> {
        let Rewritten { steps, counted, event, .. } = rewritten;
        let returning =
            steps.iter().position(|step| matches!(step, Bound::Modify(it) if !it.returning.is_empty()));
        // The query that stands for NOTIFY has no named column.
        let is_select = |step: &Bound| matches!(step, Bound::Query(it) if it.targets.iter().any(|it| !it.name.is_empty()));
        let selecting = steps.iter().rposition(is_select).filter(|_| returning.is_none());
        let plan = |step| {
            let (locks, cost_class) = (locks_of(&step), CostClass::of(&step));
            let (kind, columns) = plan_bound(cx, step, params)?;
            let (params, catalog, role) = (params.to_vec(), cx.catalog.clone(), cx.info.role);
            Ok(Arc::new(Plan {
                params,
                columns,
                kind,
                catalog,
                role,
                locks,
                cost_class,
                follower_safe: None,
                shows_snapshot: false,
                only_reads: false,
            }))
        };
        Ok(RewrittenPlan {
            steps: steps.into_iter().map(plan).collect::<Result<_>>()?,
            returning,
            selecting,
            counted,
            event,
        })
    }

    /// The columns of `selecting`.
    pub fn selected_columns(&self) -> Option<&[OutputColumn]> {
        self.steps[self.selecting?].columns.as_deref()
    }

    /// The command tag if no step is counted.
    pub fn empty_tag(&self) -> String {
        match self.event {
            TriggerEvent::Insert => "INSERT 0 0".to_owned(),
            other => format!("{} 0", other.command()),
        }
    }
}

impl PlanKind {
    /// Whether it inserts, updates or deletes rows itself.
    pub fn modifies(&self) -> bool {
        matches!(self, PlanKind::Modify(_) | PlanKind::Parts(_) | PlanKind::Rewritten(_))
    }
}
