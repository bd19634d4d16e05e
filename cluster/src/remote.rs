//! Reads of placed ranges, wherever they are stored.
//!
//! 1. The layer above learns how far a range must be applied to show what it has to see, and says so by `Node::reach`. For a
//!    range that is not local this only raises a bound in `progress`.
//! 2. A `snapshot` of the node looks like one of an engine. It reads local ranges there, and for other keys asks the range's
//!    replicas in turn, the nearest first (`client`), and waits only briefly before it asks the next one too (`hedge`).
//! 3. A replica answers from its own engine if it has come far enough (`serve`). It need not lead.
//!
//! A remote read shows the range as it is at that time, and so perhaps more than the snapshot's local part. Readers of versions
//! do not notice that. A node that lacks one of its replicas gets a snapshot by the same requests (`fetch`).

mod client;
mod fetch;
mod hedge;
mod progress;
mod read_ahead;
mod serve;
mod snapshot;

pub(crate) use client::Reads;
pub use fetch::{Fetch, FetchStep};
pub use progress::Access;
pub(crate) use progress::{Gate, Progress};
pub(crate) use serve::Exports;
pub use serve::intents;
