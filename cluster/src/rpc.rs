//! Calls between the meta leader and one other node, or between two gateways, in both directions, over one ordered connection.
//!
//! A [`Channel`] has no socket: it hands envelopes to a [`Wire`] and is fed those that arrive. `net` has the real wire, and the
//! tests another. Nothing is lost, repeated or reordered: when the connection fails, the channel closes for good.
//!
//! Order: a request's handler is polled once before the next envelope is looked at, and a cancelled one is dropped before it.
//! So what handlers do before their first wait, and what their guards undo, happens in the order in which the caller sent it.
//! A cancel therefore waits for a poll that is under way; a handler whose polls may take long goes through [`Channel::offload`].
//!
//! A call has no timeout, since it may wait for a user's lock. It ends with its channel, which the layers above close when the other
//! node is silent or cannot apply. A statement that is cancelled drops its call, or stops `blocking` on it.
//!
//! One lock, never held while a handler runs or is dropped.

mod blocking;
mod running;

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::NodeId;
use crate::proto::rpc::Kind;
pub use crate::proto::rpc::{Envelope, Service};
pub use blocking::{Interrupted, block_in_place, block_on, interrupt_waits_when};
pub(crate) use blocking::{is_interrupted, wait_for_node, wait_within};
use running::Running;

/// The call number of a request that wants no response.
const ONE_WAY: u64 = 0;

/// Handles the requests of one service.
pub trait Handler: Send + Sync + 'static {
    /// The future is first polled on the connection's thread, where it must not block or compute for long. It is dropped when
    /// the caller cancels or the channel closes.
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes>;

    /// Whether the later polls of a request's future are as short as its first. It then stays on the connection's thread, which saves
    /// two wakeups.
    fn is_short(&self, _body: Bytes) -> bool {
        false
    }
}

/// What a channel needs from outside. No method waits.
pub trait Wire: Send + Sync + 'static {
    fn send(&self, envelope: Envelope);
    fn spawn(&self, work: BoxFuture<'static, ()>);

    /// As `spawn`, on the connection's thread.
    fn spawn_short(&self, work: BoxFuture<'static, ()>) {
        self.spawn(work);
    }
}

/// The channel has closed. A request may or may not have been handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection to the other node has closed")]
pub struct Closed;

/// See the module documentation.
pub struct Channel {
    peer: NodeId,
    wire: Arc<dyn Wire>,
    /// `None` once it is closed.
    open: Mutex<Option<OpenChannel>>,
    /// Set when it is closed and all handlers are dropped.
    closed: watch::Sender<bool>,
    /// Has a receiver for each offloaded handler.
    offloaded: watch::Sender<()>,
}

#[derive(Default)]
struct OpenChannel {
    last_call: u64,
    calls: BTreeMap<u64, oneshot::Sender<Bytes>>,
    /// The handlers that wait, by the peer's call number; those of one-way requests count down from the top.
    running: BTreeMap<u64, Arc<Running>>,
    one_way_requests: u64,
    handlers: BTreeMap<Service, Arc<dyn Handler>>,
    /// Requests for services that have no handler yet.
    queued: BTreeMap<Service, VecDeque<Envelope>>,
}

impl Channel {
    pub fn new(peer: NodeId, wire: Arc<dyn Wire>) -> Arc<Channel> {
        let open = Mutex::new(Some(OpenChannel::default()));
        Arc::new(Channel {
            peer,
            wire,
            open,
            closed: watch::Sender::new(false),
            offloaded: watch::Sender::new(()),
        })
    }

    /// The node at the other end.
    pub fn peer(&self) -> NodeId {
        self.peer
    }

    /// Gives a service its handler, which first gets the requests that have waited for it.
    pub fn serve(self: &Arc<Self>, service: Service, handler: Arc<dyn Handler>) {
        loop {
            let request = {
                let mut open = self.open.lock();
                let Some(open) = open.as_mut() else { return };
                match open.queued.get_mut(&service).and_then(VecDeque::pop_front) {
                    Some(request) => request,
                    None => return drop(open.handlers.insert(service, handler)),
                }
            };
            self.start(&*handler, request);
        }
    }

    /// Sends a request at once. Dropping the call cancels it.
    pub fn call(self: &Arc<Self>, service: Service, request: &impl prost::Message) -> Call {
        let (body, (sender, response)) = (request.encode_to_vec().into(), oneshot::channel());
        let mut number = None;
        if let Some(open) = self.open.lock().as_mut() {
            open.last_call += 1;
            open.calls.insert(open.last_call, sender);
            self.send(Kind::Request, open.last_call, service, body);
            number = Some(open.last_call);
        }
        Call { channel: self.clone(), number, response }
    }

    /// Sends a request whose response nobody waits for, in order with the calls.
    pub fn notify(&self, service: Service, request: &impl prost::Message) {
        self.send_if_open(Kind::Request, ONE_WAY, service, request.encode_to_vec().into());
    }

    /// Runs work beside the handlers.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.wire.spawn(work.boxed());
    }

    /// Wraps a handler that may block or compute for long after its first wait. It is polled once now, in order. A cancel does
    /// not wait for it: it is dropped at its next wait, possibly after later requests, but before the channel counts as closed.
    pub fn offload<T: Send + 'static>(&self, mut work: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
        if let Some(output) = (&mut work).now_or_never() {
            return std::future::ready(output).boxed();
        }
        let ((mut sender, output), running) = (oneshot::channel(), self.offloaded.subscribe());
        self.spawn(async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                output = work => drop(sender.send(output)),
            }
            drop(running);
        });
        async move {
            // Its task has panicked, or its runtime has ended.
            let Ok(output) = output.await else { return std::future::pending().await };
            output
        }
        .boxed()
    }

    /// Takes what the other end has sent, in its order, from one caller at a time.
    pub fn receive(self: &Arc<Self>, envelope: Envelope) {
        let mut guard = self.open.lock();
        let Some(open) = guard.as_mut() else { return };
        match (Kind::try_from(envelope.kind), Service::try_from(envelope.service)) {
            (Ok(Kind::Response), _) => {
                // The caller may have cancelled.
                let _ = open.calls.remove(&envelope.call).map(|caller| caller.send(envelope.body));
            }
            (Ok(Kind::Cancel), _) => {
                let running = open.running.remove(&envelope.call);
                open.queued
                    .values_mut()
                    .for_each(|queued| queued.retain(|other| other.call != envelope.call));
                drop(guard);
                running.inspect(|running| running.cancel());
            }
            (Ok(Kind::Request), Ok(service)) => match open.handlers.get(&service).cloned() {
                Some(handler) => {
                    drop(guard);
                    self.start(&*handler, envelope);
                }
                None => open.queued.entry(service).or_default().push_back(envelope),
            },
            _ => {
                drop(guard);
                tracing::warn!(node = self.peer.0, "a node has sent an envelope of an unknown kind");
                self.close();
            }
        }
    }

    /// Fails all calls, drops all handlers, and sends nothing further. Idempotent; a handler may call it to withhold its response.
    pub fn close(&self) {
        let Some(OpenChannel { running, handlers, .. }) = self.open.lock().take() else { return };
        let (closed, offloaded) = (self.closed.clone(), self.offloaded.clone());
        self.spawn(async move {
            running.values().for_each(|running| running.cancel());
            offloaded.closed().await;
            drop(handlers);
            closed.send_replace(true);
        });
    }

    pub fn is_closed(&self) -> bool {
        self.open.lock().is_none()
    }

    /// Waits until it is closed and no handler waits any more.
    pub async fn closed(&self) {
        drop(self.closed.subscribe().wait_for(|closed| *closed).await);
    }

    fn send(&self, kind: Kind, call: u64, service: Service, body: Bytes) {
        self.wire.send(Envelope { call, kind: kind.into(), service: service.into(), body });
    }

    /// The wire may still carry what it gets after the close.
    fn send_if_open(&self, kind: Kind, call: u64, service: Service, body: Bytes) {
        if let Some(_open) = &*self.open.lock() {
            self.send(kind, call, service, body);
        }
    }

    /// Most requests are answered at their first poll, and never become a task.
    fn start(self: &Arc<Self>, handler: &dyn Handler, request: Envelope) {
        let (call, service) = (request.call, request.service());
        let mut work = handler.handle(self, request.body.clone());
        if let Some(body) = (&mut work).now_or_never() {
            return self.respond(call, service, body);
        }
        let running = Running::new(work);
        let Some(number) = self.register(call, &running) else { return };
        let channel = self.clone();
        let finish = Box::pin(async move {
            let Some(body) = running.finish().await else { return };
            let _done = channel.open.lock().as_mut().map(|open| open.running.remove(&number));
            channel.respond(call, service, body);
        });
        if handler.is_short(request.body) { self.wire.spawn_short(finish) } else { self.wire.spawn(finish) }
    }

    fn register(&self, call: u64, running: &Arc<Running>) -> Option<u64> {
        let mut open = self.open.lock();
        let open = open.as_mut()?;
        open.one_way_requests += u64::from(call == ONE_WAY);
        let number = if call == ONE_WAY { u64::MAX - open.one_way_requests } else { call };
        open.running.insert(number, running.clone());
        Some(number)
    }

    fn respond(&self, call: u64, service: Service, body: Bytes) {
        if call != ONE_WAY {
            self.send_if_open(Kind::Response, call, service, body);
        }
    }
}

impl std::fmt::Debug for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "channel to node {}", self.peer.0)
    }
}

/// A request in flight.
#[must_use = "dropping a call cancels it"]
pub struct Call {
    channel: Arc<Channel>,
    /// `None` when there is nothing to cancel.
    number: Option<u64>,
    response: oneshot::Receiver<Bytes>,
}

impl Future for Call {
    type Output = Result<Bytes, Closed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let response = futures::ready!(self.response.poll_unpin(context));
        self.number = None;
        Poll::Ready(response.map_err(|_| Closed))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let Some(number) = self.number else { return };
        if self.channel.open.lock().as_mut().is_some_and(|open| open.calls.remove(&number).is_some()) {
            self.channel.send(Kind::Cancel, number, Service::default(), Bytes::new());
        }
    }
}

#[cfg(test)]
mod tests;
