//! Results that are computed once. The plan of a WITH query is shown once, above the plan of its readers.

use super::Printer;
use super::names::Names;
use crate::Result;
use crate::distribute::Coordinator;
use crate::plan::explain::Node;
use crate::shared::Shared;
use crate::wrap::WrapExec;
use std::cell::RefCell;
use std::sync::Arc;

/// The WITH queries that have been met, each after those that it reads.
pub(super) type Ctes = RefCell<Vec<(Arc<Shared>, Node)>>;

impl Printer<'_> {
    /// Adds the plan of a result that `reader` reads.
    pub(super) fn with_shared(&self, reader: Node, shared: &Arc<Shared>) -> Result<Node> {
        if self.ctes.borrow().iter().any(|(known, _)| Arc::ptr_eq(known, shared)) {
            return Ok(reader);
        }
        let names = Names::new(&shared.plan, self.env, self.options.verbose);
        let coordinator = shared.plan.downcast_ref::<WrapExec<Coordinator>>().map(|root| &root.wrapping);
        // A distributed plan runs once, and not as a copy.
        let printer = Printer { names, coordinator, is_subplan: coordinator.is_none(), ..*self };
        let node = printer.node(&shared.plan)?;
        let Some(name) = &shared.name else { return Ok(reader.over(node)) };
        let node = Node { role: "InitPlan", name: Some(format!("CTE {name}")), ..node };
        self.ctes.borrow_mut().push((shared.clone(), node));
        Ok(reader)
    }
}
