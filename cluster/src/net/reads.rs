//! Remote reads on the wire: one request at a time on a connection, which is kept for the next one. They have a thread of their
//! own, so that a caller may block on any other.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message as _;

use super::link::{Link, Purpose, within};
use super::{Net, NetError, wire};
use crate::NodeId;
use crate::limits::LINK_TIMEOUT;
use crate::proto::placement::{Request, Response};
use crate::remote::{Fetch, FetchStep};

/// Idle connections to one node that are kept.
const MAX_IDLE: usize = 16;
/// A replica that takes longer counts as unreachable. Its reader has turned to the others long before.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// Before a fetch asks for its chunk again.
const RESUME_PAUSE: Duration = Duration::from_millis(500);
/// A fetch that yields pauses so many times as long as it has worked. So it slows down further on a busy machine.
const YIELD_FACTOR: u32 = 15;
/// Bytes a second that it still fetches, so that the log that the new replica has to catch up with stays bounded.
const MIN_YIELDING_RATE: u64 = 2 << 20;

/// The time from the beginning of a step that took `work` to the next one. `None`: the fetch has ended.
fn interval(step: FetchStep, work: Duration, rate: u64) -> Option<Duration> {
    let at = |bytes: usize, rate: u64| Duration::from_secs_f64(bytes as f64 / rate as f64);
    Some(match step {
        FetchStep::Received(bytes) => at(bytes, rate),
        FetchStep::Yielding(bytes) => {
            (work * (1 + YIELD_FACTOR)).min(at(bytes, MIN_YIELDING_RATE)).max(at(bytes, rate))
        }
        FetchStep::Interrupted => RESUME_PAUSE,
        FetchStep::Ended => return None,
    })
}

#[derive(Default)]
pub(super) struct IdleLinks(Mutex<BTreeMap<NodeId, Vec<Link>>>);

impl Net {
    /// The exchange goes on if the future is dropped, so that its connection can serve the next one.
    pub(super) fn read_from(&self, node: NodeId, request: &Request) -> BoxFuture<'static, Option<Response>> {
        let Some(net) = self.own.upgrade() else { return Box::pin(async { None }) };
        let request = request.encode_to_vec();
        let exchange = self.reads.spawn(async move {
            let idle = net.idle_links.0.lock().get_mut(&node).and_then(Vec::pop);
            let was_idle = idle.is_some();
            match within(READ_TIMEOUT, net.exchange(node, idle, &request)).await {
                // The node may have restarted since.
                Err(NetError::Io(error)) if was_idle && error.kind() != io::ErrorKind::TimedOut => {
                    net.idle_links.0.lock().remove(&node);
                    within(READ_TIMEOUT, net.exchange(node, None, &request)).await
                }
                result => result,
            }
        });
        Box::pin(async move {
            let result = exchange.await.ok()?;
            result
                .inspect_err(|error| tracing::debug!(node = node.0, %error, "a remote read has failed"))
                .ok()
        })
    }

    async fn exchange(&self, node: NodeId, idle: Option<Link>, request: &[u8]) -> Result<Response, NetError> {
        let mut link = match idle {
            Some(link) => link,
            None => self
                .dial(node, Purpose::Reads)
                .await
                .and_then(|link| Ok(link.give_up_after(LINK_TIMEOUT).map(|()| link)?))?,
        };
        wire::write_message(&mut link, request).await?;
        let response = Bytes::from(wire::read_message(&mut link, wire::MAX_LENGTH).await?);
        let mut idle_links = self.idle_links.0.lock();
        let idle = idle_links.entry(node).or_default();
        idle.extend((idle.len() < MAX_IDLE).then_some(link));
        Ok(Response::decode(response).map_err(io::Error::from)?)
    }

    pub(super) async fn serve_reads(self: Arc<Net>, mut link: Link) -> Result<(), NetError> {
        link.move_here()?;
        loop {
            let request = Bytes::from(wire::read_message(&mut link, wire::MAX_LENGTH).await?);
            let (request, node) = (Request::decode(request).map_err(io::Error::from)?, self.node()?);
            let response = match node.try_serve_read(&request) {
                Some(response) => response.encode_to_vec(),
                None => {
                    let serve = move || node.serve_read(&request).encode_to_vec();
                    tokio::task::spawn_blocking(serve).await.map_err(io::Error::other)?
                }
            };
            wire::write_message(&mut link, &response).await?;
            self.sent_bytes.fetch_add(response.len() as u64, Relaxed);
        }
    }

    #[tracing::instrument(target = "span", level = "debug", name = "fetch_snapshot", skip_all, fields(range = fetch.range().0))]
    pub(super) async fn run_fetch(self: Arc<Net>, mut fetch: Fetch) {
        loop {
            let (node, began) = (self.node(), tokio::time::Instant::now());
            let step = move || (node.map_or(FetchStep::Interrupted, |node| fetch.step(&node)), fetch);
            let Ok((step, stepped)) = tokio::task::spawn_blocking(step).await else { return };
            let Some(interval) = interval(step, began.elapsed(), self.snapshot_rate.load(Relaxed)) else {
                return;
            };
            fetch = stepped;
            tokio::time::sleep_until(began + interval).await;
        }
    }

    /// Bytes a second at which this node fetches the snapshots of placed ranges.
    pub fn set_snapshot_rate(&self, bytes: u64) {
        self.snapshot_rate.store(bytes.max(1), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_that_yields_slows_with_its_work_between_the_two_rates() {
        let millis = |step: fn(usize) -> FetchStep, work, rate: u64| {
            interval(step(1 << 20), Duration::from_millis(work), rate << 20).unwrap().as_millis()
        };
        assert_eq!(millis(FetchStep::Received, 10, 50), 20);
        assert_eq!([0, 10, 1000].map(|work| millis(FetchStep::Yielding, work, 50)), [20, 160, 500]);
        assert_eq!(millis(FetchStep::Yielding, 10, 1), 1000);
    }
}
