//! One query on all nodes. `datafusion-distributed` schedules its stages and shuffles their rows.
//!
//! On the coordinator, which is the node that runs the statement:
//! 1. `scope` says whether other nodes see what the statement sees, and closes its snapshot.
//! 2. `stages` cuts the planned operators: `shares` divides the keys of each large scan among the nodes, and `place` moves operators
//!    into tasks, with a network boundary wherever rows have to change nodes. A `broadcast` is bounded.
//! 3. The `coordinator` opens the query on all nodes, watches them, and runs what is left of the plan. `deferred` stages wait
//!    for the keys of a join there.
//!
//! On every node:
//! 4. The `service` takes the calls of `tasks.proto`. A `worker` decodes its plans (`codec`) and runs each `task`.
//! 5. Consumers pull batches through the `exchange`. `measure` collects the counts for EXPLAIN ANALYZE.
//!
//! A stage has one task on each node, or a single one on the coordinator, which needs no encoding and so may hold any operator.
//! Shares follow the replicas only for speed: any node can read any key at the snapshot.
//!
//! The row executor uses the same service for a `vector_search` in placed ranges.

mod broadcast;
mod codec;
mod coordinator;
mod deferred;
mod exchange;
mod measure;
mod place;
mod scope;
mod service;
mod shares;
mod stages;
mod task;
mod vector_search;
mod worker;

pub(super) use coordinator::Coordinator;
pub(super) use deferred::Deferred;
pub(super) use scope::{Attempt, Scope};
pub use service::{TaskMetrics, TaskService};
pub(super) use stages::with_stages;
pub use vector_search::{RemoteCandidates, RemoteSearch};
