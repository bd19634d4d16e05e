//! Asks the nodes one after the other, a page at a time, so that a long history takes little memory. A node that does not answer
//! is named in a warning.

use crate::info::SessionInfo;
use crate::info::effects::{Effect, Effects};
use crate::shared::Cluster;
use crate::shared::peers::block_on;
use crate::{Result, SqlError, SqlState};
use cluster::proto::history::{Page, Read, Record, Request, request::Kind};
use std::sync::Arc;

struct Nodes {
    cluster: Arc<dyn Cluster>,
    effects: Arc<Effects>,
    /// Those that seem to be alive, the next one last.
    left: Vec<u64>,
}

impl Nodes {
    fn of(session: &SessionInfo) -> Result<Nodes> {
        let node = session.node.as_ref().ok_or_else(|| SqlError::internal("history without a session"))?;
        let mut nodes =
            Nodes { cluster: node.cluster.clone(), effects: session.effects.clone(), left: vec![] };
        for member in node.cluster.nodes().into_iter().rev().filter(|member| member.state != "removed") {
            match member.live || node.cluster.node_id() == Some(member.id) {
                true => nodes.left.push(member.id),
                false => nodes.warn(member.id, "it is not live"),
            }
        }
        Ok(nodes)
    }

    fn ask(&self, node: u64, kind: Kind) -> Option<Page> {
        let page = block_on(self.cluster.history(node, Request { kind: Some(kind) }));
        page.inspect_err(|error| self.warn(node, error.message())).ok()
    }

    fn warn(&self, node: u64, reason: &str) {
        let message = format!("the history of node {node} is not available: {reason}");
        self.effects.request(Effect::Warning(SqlError::new(SqlState::WARNING, message)));
    }
}

/// The records of all nodes, each with its node. Nothing is hidden here.
pub fn records(session: &SessionInfo, mut read: Read) -> Result<impl Iterator<Item = (u64, Record)> + use<>> {
    let mut nodes = Nodes::of(session)?;
    let pages = std::iter::from_fn(move || {
        let node = *nodes.left.last()?;
        let page = nodes.ask(node, Kind::Read(read)).unwrap_or_default();
        page.error.iter().for_each(|error| nodes.warn(node, error));
        read.from = page.next.unwrap_or(0);
        nodes.left.pop_if(|_| page.next.is_none());
        Some(page.records.into_iter().map(move |record| (node, record)))
    });
    Ok(pages.flatten())
}

/// Fails if a node refuses.
pub(super) fn tell_all(session: &SessionInfo, request: &Kind) -> Result<()> {
    let nodes = Nodes::of(session)?;
    let refusal = nodes.left.iter().find_map(|node| nodes.ask(*node, *request)?.error);
    refusal.map_or(Ok(()), |refusal| Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, refusal)))
}
