//! Ranges, their raft groups, and the node that runs them. No SQL, no transactions.
//!
//! The path of one batch through the cluster:
//! 1. `Leader::propose` (`node::leader`) puts it into the mailbox (`node::mailbox`) and returns a future; the
//!    caller never waits for a disk.
//! 2. The loop thread (`node::threads`) takes everything that has come since its last iteration and feeds
//!    it to the [`driver::Driver`], the machine that the simulator drives as well.
//! 3. The range's raft group (`group`) gives the batch its place in the log; one append and one sync
//!    make this iteration's entries of all groups durable (`driver::append`). Meanwhile they travel (`transport`, `net`) to the
//!    other nodes, whose loops do the same and acknowledge after their sync.
//! 4. What a majority holds is applied to the engine as one batch, together with the applied index
//!    (`driver::apply`); then the [`RangeHandler`] is notified of it; then the proposer wakes.
//! 5. The checkpoint thread (`node::checkpoint`) makes the engine durable periodically; only up to
//!    there is the log truncated. A node that lacks what was cut gets a `snapshot`. A `reserve` keeps room for all that.
//!
//! Every node holds every *global* range. The leader of the meta group wins them all under one `lease`, which depends on the
//! acknowledgements of the others (`liveness`). A *placed* range has replicas of its own. One of them leads it (`driver::placed`),
//! for the meta leader or as a gateway (`node::gateway`), and nodes without one read it `remote`ly.
//! `members` are the nodes, `placement` says which of them store a range and vote, and `health` which of them may stop.
//! A `rotation` replaces their credentials.
//!
//! Range 1 is the meta group: members, id allocators (`node::ids`) and the limit of the timestamp oracle (`tso`). Range 2 is
//! the first range of tables. What belongs to a range itself is replicated under `keys`; its `descriptor` holds its `spans` and
//! replicas. `ranges` finds the range of a key; ranges of tables split (`driver::split`, at a key that `split` chooses). `env`
//! has the machine's clocks, `clock` the time on which the nodes agree, and `timeline` the times of timestamps. `limits` has every
//! bound. `metrics` and `latency` count what has happened.
//! A range also has what large transactions `spill` of its keys. `removal` deletes the keys of a replica that leaves.
//! `version` identifies the build, and `format` what it can read.
//! `os` has the calls that differ between operating systems.
//!
//! Locks, in order: the liveness, the clock, the log (loop thread only), mailbox and queues of `net`. None is held across a wait.

pub mod clock;
pub mod descriptor;
pub mod driver;
pub mod env;
pub mod error;
pub mod format;
pub mod handler;
pub mod health;
pub mod keys;
pub mod latency;
pub mod lease;
pub mod limits;
pub mod liveness;
pub mod members;
pub mod metrics;
pub mod net;
pub mod node;
pub mod os;
pub mod placement;
pub mod proto;
pub mod ranges;
pub mod remote;
pub mod rotation;
pub mod rpc;
pub mod snapshot;
pub mod spill;
pub mod split;
pub mod timeline;
pub mod transport;
pub mod tso;
pub mod version;

mod command;
mod group;
mod removal;
mod reserve;
mod spans;

use storage::engine::RangeId;

pub use clock::ClusterClock;
pub use descriptor::{Descriptor, SplitAt};
pub use env::{Env, Moment, SystemEnv};
pub use error::{Error, ProposeError, Result};
pub use format::Format;
pub use handler::{NoHandler, RangeHandler};
pub use lease::{Lease, Leaseholder, Term};
pub use liveness::Liveness;
pub use members::Members;
pub use metrics::NodeMetrics;
pub use node::{Gateway, Leader, Node, NodeOptions, NodeStatus, Proposal};
pub use ranges::{Ranges, Route, Spread};
pub use remote::Access;
pub use reserve::ReserveOptions;
pub use spans::SpanSet;
pub use timeline::Timeline;
pub use tso::Tso;

/// A node of the cluster; never zero, and never given twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct NodeId(pub u64);

impl NodeId {
    /// The node that a cluster begins with.
    pub const FIRST_NODE: NodeId = NodeId(1);
}

/// The position of a batch in the log of its range. The engine holds the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Applied {
    pub range: RangeId,
    pub index: u64,
}
