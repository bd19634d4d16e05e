//! Backups, continuous archiving and point-in-time restore. The crate knows keys and versions, and no SQL.
//!
//! Backup, on the leader (`service`):
//! 1. A backup reads the rows of one timestamp and writes them as sorted export files (`take`); an incremental one only
//!    what differs from its parent. Its `manifest` comes last, and makes it count.
//! 2. The `archive` has every version that was committed, in segments of about a second, which are merged later.
//! 3. Each file gets a checksum, and perhaps encryption (`envelope`), and goes to a `repository`: a directory or a part of an
//!    object store (`store`). What the cluster has sent where, it remembers in its own `state`. A repository has
//!    one `owner`: the cluster that may write to it.
//!
//! Restore, on any machine:
//! 1. `contents` lists what a repository has, and `plan` chooses the files for one point in time.
//! 2. A `snapshot` merges them into the rows of that point in time.
//! 3. A `restore` does both, and retries with an older backup if one turns out to be damaged.
//! 4. It may leave the rows of the tables `pending`, for the nodes of a new cluster.
//!
//! `verify` reads and merges everything; `prune` removes what no point in time of the last days needs.
//!
//! All modules except `service` block, and run on blocking threads (`work`).

mod archive;
mod contents;
mod envelope;
mod error;
mod manifest;
mod owner;
mod pending;
mod plan;
mod prune;
mod repository;
mod restore;
mod service;
mod snapshot;
mod state;
mod store;
mod take;
mod verify;
mod work;

pub use archive::compact::compact;
pub use contents::Contents;
pub use error::{Error, Result};
pub use manifest::{BackupId, Manifest, time};
pub use owner::{ClusterId, OwnershipPolicy};
pub use pending::{PendingRestore, Sample, Source};
pub use plan::{Plan, RestoreTarget};
pub use prune::{Pruned, prune};
pub use repository::{Repository, RepositoryConfig};
pub use restore::Restore;
pub use service::{Database, Running, ScheduleStatus, Service, ShareWriter, TakeRequest};
pub use snapshot::{DroppedSpans, RestoreSnapshot, Rows};
pub use state::Schedule;
pub use verify::{Verified, verify};
pub use work::Work;
