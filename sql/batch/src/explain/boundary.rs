//! A network boundary of a distributed plan: the stage below it, its nodes, and what they have sent.

use super::Printer;
use crate::wrap::Plan;
use datafusion_distributed::{NetworkBroadcastExec, NetworkShuffleExec, Stage};
use sql_plan::plan::explain::{Detail, Node};
use sql_types::Result;

impl Printer<'_> {
    pub(super) fn boundary(&self, plan: &Plan, stage: &Stage) -> Result<Node> {
        let mut node = Node::new(match plan {
            _ if plan.is::<NetworkShuffleExec>() => "Shuffle",
            _ if plan.is::<NetworkBroadcastExec>() => "Broadcast",
            _ => "Gather",
        });
        node.details.push(("Stage".into(), Detail::Count(stage.num() as u64)));
        if let Some(coordinator) = self.coordinator {
            let nodes = coordinator.nodes(stage.task_count());
            node.details.push(("Nodes".into(), Detail::List(nodes.iter().map(u64::to_string).collect())));
            if let Some((rows, bytes)) = coordinator.sent(stage.num()).filter(|_| !self.hides_rows) {
                node.details.push(("Rows Sent".into(), Detail::Count(rows)));
                node.details.push(("Bytes Sent".into(), Detail::Count(bytes)));
            }
        }
        stage.local_plan().into_iter().try_fold(node, |node, input| Ok(node.over(self.node(input)?)))
    }
}
