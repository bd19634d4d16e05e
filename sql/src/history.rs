//! Makes the records of the node's history that come from sessions; the server stores them.
//!
//! `sampler` looks at all sessions once a second. `conflict` describes what a transaction has waited for or failed over.

pub(crate) mod conflict;
pub(crate) mod sampler;

pub use sampler::Sampler;

use cluster::proto::history::{Record, record::Body};
use sql_state::shared::activity::Activity;

pub(crate) fn record(time: i64, of: &Activity, body: Body) -> Record {
    Record { time, role: of.role.0, database: of.database.0, query_id: of.query_id, body: Some(body) }
}
