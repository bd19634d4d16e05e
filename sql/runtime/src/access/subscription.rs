//! What the DDL and the workers of subscriptions share.
//!
//! - `progress`: how far each subscription and each of its tables has come. `shown`: the system views of that.
//! - `publisher`: the commands for the other server. `workers`: their sessions on this one.
//! - `origin`: how far other programs have come that apply changes. `functions`: the SQL functions for that.

mod functions;
pub(super) mod origin;
pub mod progress;
mod publisher;
mod shown;
pub mod workers;

pub use functions::call;
pub use publisher::{PublishedTable, Publisher, TableName};
pub(super) use shown::rows;
