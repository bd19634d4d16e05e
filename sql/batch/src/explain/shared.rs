//! Results that are computed once. The plan of a WITH query is shown once, above the plan of its readers.

use super::Printer;
use super::names::Names;
use crate::distribute::Coordinator;
use crate::shared::{Label, Shared};
use crate::wrap::WrapExec;
use sql_plan::plan::explain::Node;
use sql_types::Result;
use std::cell::RefCell;
use std::sync::Arc;

/// The WITH queries that have been met.
pub(super) type Ctes = RefCell<Vec<(Label, Arc<Shared>)>>;

impl Printer<'_> {
    /// Puts the plan of a subquery below its reader. That of a WITH query is left to `cte_plans`.
    pub(super) fn with_shared(&self, reader: Node, shared: &Arc<Shared>) -> Result<Node> {
        let Some(label) = &shared.label else { return Ok(reader.over(self.shared_plan(shared)?)) };
        let mut ctes = self.ctes.borrow_mut();
        if !ctes.iter().any(|(_, known)| Arc::ptr_eq(known, shared)) {
            ctes.push((label.clone(), shared.clone()));
        }
        Ok(reader)
    }

    /// The plans of the WITH queries that have been met and of those that these read, each after its inputs.
    pub(super) fn cte_plans(&self) -> Result<Vec<Node>> {
        let (mut plans, at) = (vec![], |position: usize| self.ctes.borrow().get(position).cloned());
        while let Some((Label { name, depth }, shared)) = at(plans.len()) {
            let node = self.shared_plan(&shared)?;
            plans.push((depth, Node { role: "InitPlan", name: Some(format!("CTE {name}")), ..node }));
        }
        plans.sort_by_key(|(depth, _)| *depth);
        Ok(plans.into_iter().map(|(_, node)| node).collect())
    }

    fn shared_plan(&self, shared: &Shared) -> Result<Node> {
        let names = Names::new(&shared.plan, self.env, self.options.verbose);
        let coordinator = shared.plan.downcast_ref::<WrapExec<Coordinator>>().map(|root| &root.wrapping);
        // A distributed plan runs once, and not as a copy.
        Printer { names, coordinator, is_subplan: coordinator.is_none(), ..*self }.node(&shared.plan)
    }
}
