//! Fetches a snapshot of one placed range from any of its replicas, beside the loop.
//!
//! The node has no replica with any of the range's keys meanwhile, so nothing reads them and the chunks go straight into the
//! engine. The apply state follows them, and then a checkpoint: only a durable replica may acknowledge entries. A broken
//! connection resumes at its chunk. A restart removes what has arrived, unless it finds the apply state.

use std::sync::Arc;

use storage::engine::{ApplyState, Engine as _, RangeId, WriteBatch};

use super::Reads;
use crate::proto::placement::Request;
use crate::proto::placement::request::{Chunk, Export, Kind};
use crate::removal::removal;
use crate::transport::Trouble;
use crate::{Descriptor, Node, NodeId, Result};

/// Requests for one chunk that may go unanswered, before another replica is tried from the beginning.
const MAX_ATTEMPTS: u32 = 10;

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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchStep {
    /// So many bytes. The caller limits their rate.
    Received(usize),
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

    /// One request. Blocks.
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
        let is_wanted = reads.shared.ranges.get(range).is_some_and(|now| now.has_replica(reads.node));
        if !is_wanted || reads.shared.liveness.trouble(reads.node).is_some_and(Trouble::is_disk_space) {
            return Ok(None);
        }
        let Some(source) = &mut self.source else { return self.begin(reads) };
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
        let bytes = response.batch.len();
        reads.engine.apply(&[(
            range,
            &WriteBatch::from_bytes(response.batch.into())?,
            ApplyState::ABSENT,
        )])?;
        (source.next.number, source.attempts) = (source.next.number + 1, 0);
        Ok(Some(FetchStep::Received(bytes)))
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
        self.source = Some(Source { node, state, next, attempts: 0 });
        Ok(Some(FetchStep::Received(0)))
    }
}
