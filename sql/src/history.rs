//! Makes the records of the node's history that come from sessions; the server stores them.
//!
//! `sampler` looks at all sessions once a second. `conflict` describes what a transaction has waited for or failed over.

pub(crate) mod conflict;
pub(crate) mod sampler;

pub use sampler::Sampler;

use cluster::proto::history::{Record, record::Body};
use sql_runtime::node::SqlNode;
use sql_state::shared::activity::Activity;
use sql_syntax::secrets::{shown_text, without_literals};

/// A session's statement as the files of this node may hold it.
fn query_of(activity: &Activity, node: &SqlNode) -> String {
    let is_regional = node.catalog.snapshot(activity.database).is_some_and(|it| it.has_strict_tablespace());
    let shown = if is_regional { without_literals } else { shown_text };
    shown(&activity.query).into_owned()
}

pub(crate) fn record(time: i64, of: &Activity, body: Body) -> Record {
    Record { time, role: of.role.0, database: of.database.0, query_id: of.query_id, body: Some(body) }
}
