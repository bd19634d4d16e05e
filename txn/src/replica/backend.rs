//! The read-only backend of a replica.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Node, Ranges, Route};
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use storage::Ts;
use storage::engine::{AnyEngine, WriteBatch};

use crate::backend::{Backend, Job, Proposed, Rejected};
use crate::{Error, Result};

pub(super) struct ReadOnly {
    engine: Arc<AnyEngine>,
    node: Option<Arc<Node>>,
    /// Without a node, none: only writers and remote reads ask where keys lie.
    ranges: Ranges,
}

impl ReadOnly {
    pub(super) fn new(engine: Arc<AnyEngine>, node: Option<Arc<Node>>) -> ReadOnly {
        ReadOnly { engine, node, ranges: Ranges::default() }
    }
}

impl Backend for ReadOnly {
    fn next_ts(&self) -> Result<Ts> {
        Err(Error::ReadOnly)
    }

    fn engine(&self) -> &AnyEngine {
        &self.engine
    }

    fn ranges(&self) -> &Ranges {
        self.node().map_or(&self.ranges, Node::ranges)
    }

    fn node(&self) -> Option<&Node> {
        self.node.as_deref()
    }

    fn propose(&self, _: Route, _: WriteBatch) -> Proposed {
        ready(Err(Rejected::Not(Error::ReadOnly))).boxed()
    }

    /// Such work ends what was proposed, and nothing was.
    fn spawn(&self, _: Job) {}

    /// Only a proposal is retried, and none is worth it.
    fn pause(&self, _: Duration) -> BoxFuture<'static, ()> {
        ready(()).boxed()
    }
}
