//! Fetches a snapshot of one placed range from any of its replicas, beside the loop.
//!
//! The node has no replica with any of the range's keys meanwhile, so nothing reads them and the chunks go straight into the
//! engine. The apply state follows them, and then a checkpoint: only a durable replica may acknowledge entries. A broken
//! connection resumes at its chunk. A restart removes what has arrived, unless it finds the apply state.
//!
//! Commits wait while the engine applies a chunk. So a fetch that yields to clients applies it in slices, with pauses.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use storage::engine::{ApplyState, Engine as _, Op, RangeId, WriteBatch};

use super::Reads;
use crate::metrics::Counters;
use crate::proto::placement::Request;
use crate::proto::placement::request::{Chunk, Export, Kind};
use crate::removal::removal;
use crate::transport::Trouble;
use crate::{Descriptor, Node, NodeId, Result};

/// Requests for one chunk that may go unanswered, before another replica is tried from the beginning.
const MAX_ATTEMPTS: u32 = 10;
/// What a fetch that yields to clients writes between two pauses.
const SLICE_BYTES: usize = 32 << 10;

pub struct Fetch {
    range: Arc<Descriptor>,
    /// The node's log has lost the range's entries up to here.
    truncated: ApplyState,
    source: Option<Source>,
}

struct Source {
    node: NodeId,
    state: ApplyState,
    next: Chunk,
    attempts: u32,
    /// What remains to be applied of the last chunk.
    slices: VecDeque<WriteBatch>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchStep {
    /// So many bytes. The caller limits their rate.
    Received(usize),
    /// So many bytes, beside clients. The caller also limits the share of the time that such steps take.
    Yielding(usize),
    /// The source has not answered. The next step should come after a pause.
    Interrupted,
    /// The loop has been notified.
    Ended,
}

impl Fetch {
    pub(crate) fn new(range: Arc<Descriptor>, truncated: ApplyState) -> Fetch {
        Fetch { range, truncated, source: None }
    }

    pub fn range(&self) -> RangeId {
        self.range.range
    }

    /// One request, or one slice. Blocks.
    pub fn step(&mut self, node: &Node) -> FetchStep {
        let reads = node.reads();
        let is_installed = match self.advance(reads) {
            Ok(Some(FetchStep::Ended)) => true,
            Ok(Some(step)) => return step,
            Ok(None) => false,
            Err(error) => {
                tracing::warn!(range = self.range().0, %error, "a snapshot of a range was not installed");
                false
            }
        };
        node.fetched(self.range(), is_installed);
        FetchStep::Ended
    }

    /// `None`: it has failed.
    fn advance(&mut self, reads: &Reads) -> Result<Option<FetchStep>> {
        let range = self.range();
        let Some(now) = reads.shared.ranges.get(range).filter(|now| now.has_replica(reads.node)) else {
            return Ok(None);
        };
        if reads.shared.liveness.trouble(reads.node).is_some_and(Trouble::is_disk_space) {
            return Ok(None);
        }
        let Some(source) = &mut self.source else { return self.begin(reads) };
        // A range that waits for a voter is in danger.
        let yields = reads.shared.yields_to_clients.load(Relaxed) && !now.voters().contains(&reads.node);
        if let Some(slice) = source.slices.pop_front() {
            reads.engine.apply(&[(range, &slice, ApplyState::ABSENT)])?;
            Counters::add(&reads.shared.counters.fetch_yields, u64::from(yields));
            let step = if yields { FetchStep::Yielding } else { FetchStep::Received };
            return Ok(Some(step(slice.as_bytes().len())));
        }
        let request = Request { kind: Some(Kind::Chunk(source.next)), ..Request::default() };
        let Some(response) = reads.ask(source.node, &request)? else {
            source.attempts += 1;
            return Ok((source.attempts < MAX_ATTEMPTS).then_some(FetchStep::Interrupted));
        };
        if !response.is_served {
            return Ok(None);
        }
        if !response.has_more {
            reads.engine.apply(&[(range, &WriteBatch::new(), source.state)])?;
            reads.engine.checkpoint()?;
            return Ok(Some(FetchStep::Ended));
        }
        let chunk = WriteBatch::from_bytes(response.batch.into())?;
        (source.next.number, source.attempts) = (source.next.number + 1, 0);
        if yields {
            source.slices = slices(&chunk)?;
            return Ok(Some(FetchStep::Received(0)));
        }
        reads.engine.apply(&[(range, &chunk, ApplyState::ABSENT)])?;
        Ok(Some(FetchStep::Received(chunk.as_bytes().len())))
    }

    fn begin(&mut self, reads: &Reads) -> Result<Option<FetchStep>> {
        let export = Export { node: reads.node.0, min: Some(self.truncated.into()) };
        let Some((node, response)) = reads.ask_replicas(&self.range, Kind::Export(export))? else {
            return Ok(None);
        };
        let leftovers = removal(&reads.engine, Some(self.range()), &self.range.engine_spans())?;
        reads.engine.apply(&[(self.range(), &leftovers, ApplyState::ABSENT)])?;
        let (state, next) =
            (response.applied.unwrap_or_default().into(), Chunk { export: response.number, number: 0 });
        self.source = Some(Source { node, state, next, attempts: 0, slices: VecDeque::new() });
        Ok(Some(FetchStep::Received(0)))
    }
}

fn slices(chunk: &WriteBatch) -> storage::Result<VecDeque<WriteBatch>> {
    let (mut slices, mut slice) = (VecDeque::new(), WriteBatch::new());
    for op in chunk.iter() {
        let Op::Put { space, key, value } = op else {
            return Err(storage::Error::Malformed { what: "snapshot chunk" });
        };
        if slice.as_bytes().len() >= SLICE_BYTES {
            slices.push_back(std::mem::take(&mut slice));
        }
        slice.put(space, key, value);
    }
    slices.push_back(slice);
    Ok(slices)
}
