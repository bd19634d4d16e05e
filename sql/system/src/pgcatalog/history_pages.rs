//! Asks the nodes one after the other, a page at a time, so that a long history takes little memory. A node that does not answer
//! is named in a warning.

use cluster::proto::history::{Page, Read, Record, Request, record::Body, request::Kind};
use sql_catalog::privilege::disclosure::{Source, Viewer};
use sql_state::info::SessionInfo;
use sql_state::info::effects::{Effect, Effects};
use sql_state::shared::Cluster;
use sql_state::shared::peers::block_on;
use sql_types::{Oid, Result, SqlError, SqlState};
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

/// Returns the records of all nodes that the session may see, each with its node.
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
    let (catalog, role, session_role) = (session.catalog.clone(), session.role, Some(session.session_role));
    Ok(pages.flatten().filter_map(move |(node, record)| {
        Some((node, redacted(record, Viewer { catalog: &catalog, role, session_role })?))
    }))
}

/// Returns as much of a record as the viewer may see.
fn redacted(mut record: Record, viewer: Viewer<'_>) -> Option<Record> {
    let role = Oid(record.role);
    let source = match record.body.as_mut()? {
        Body::Metrics(_) | Body::EncryptionKey(_) => return Some(record),
        Body::LogLine(_) => Source::Unknown,
        Body::Plan(_) | Body::Statement(_) | Body::Activity(_) => Source::Statements(role),
        Body::Capture(capture) => Source::Execution { role, session_role: capture.session_role.map(Oid) },
        Body::Conflict(conflict) => {
            // A key without a table is that of an advisory lock, which `pg_locks` shows to all.
            if let Some(table) = conflict.table {
                let table = viewer
                    .catalog
                    .table(Oid(table))
                    .filter(|_| Oid(record.database) == viewer.catalog.database);
                conflict.key.take_if(|_| !viewer.may_see(table.map_or(Source::Unknown, Source::Table)));
            }
            if !viewer.may_see(Source::Statements(Oid(conflict.blocker_role))) {
                conflict.blocker_query = None;
            }
            Source::Statements(role)
        }
    };
    viewer.may_see(source).then_some(record)
}

/// Fails if a node refuses.
pub(crate) fn tell_all(session: &SessionInfo, request: &Kind) -> Result<()> {
    let nodes = Nodes::of(session)?;
    let refusal = nodes.left.iter().find_map(|node| nodes.ask(*node, *request)?.error);
    refusal.map_or(Ok(()), |refusal| Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, refusal)))
}
