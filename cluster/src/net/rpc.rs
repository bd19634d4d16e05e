//! The connection under an `rpc::Channel`. Envelopes that are queued together share a packet.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message as _;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::link::{HANDSHAKE_TIMEOUT, Purpose, within};
use super::{Link, Net, NetError, wire};
use crate::limits::CLIENT_LINK_TIMEOUT;
use crate::proto::rpc::{Open, Packet};
use crate::rpc::{Channel, Envelope, Wire};
use crate::{NodeId, Term};

/// A packet takes no further envelope once it has so many bytes.
const PACKET_BYTES: usize = 256 << 10;
const READ_BYTES: usize = 64 << 10;

/// The queue has no limit of its own: each session has few calls in flight.
struct Socket {
    outgoing: mpsc::UnboundedSender<Envelope>,
    runtime: Handle,
    connection_thread: Handle,
}

impl Wire for Socket {
    fn send(&self, envelope: Envelope) {
        // It fails only after the channel has closed.
        let _ = self.outgoing.send(envelope);
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.runtime.spawn(work);
    }

    fn spawn_short(&self, work: BoxFuture<'static, ()>) {
        self.connection_thread.spawn(work);
    }
}

impl Net {
    /// Opens a channel to the meta leader of `term`, or to one of its gateways. Handlers that wait run on `runtime`.
    pub async fn rpc_channel(
        &self,
        node: NodeId,
        term: Term,
        runtime: Handle,
    ) -> Result<Arc<Channel>, NetError> {
        let mut link = self.dial(node, Purpose::Rpc).await?;
        wire::write_message(&mut link, &Open { term: term.0 }.encode_to_vec()).await?;
        Ok(self.open_channel(link, node, runtime))
    }

    /// Runs a channel over a connection, until either of them closes.
    pub fn open_channel(&self, link: Link, peer: NodeId, runtime: Handle) -> Arc<Channel> {
        self.carry_channel(&self.rpc, link, peer, runtime)
    }

    /// Both ends of a channel from this node to itself, which needs no connection.
    pub fn local_channel(&self, node: NodeId, runtime: &Handle) -> [Arc<Channel>; 2] {
        let [(first, from_first), (second, from_second)] = [(); 2].map(|()| {
            let (outgoing, queue) = mpsc::unbounded_channel();
            let socket = Socket { outgoing, runtime: runtime.clone(), connection_thread: self.rpc.clone() };
            (Channel::new(node, Arc::new(socket)), queue)
        });
        let ends = [&first, &second].map(|channel| ClosesOnDrop(channel.clone()));
        self.rpc.spawn(async move {
            let [ClosesOnDrop(first), ClosesOnDrop(second)] = &ends;
            tokio::select! {
                () = pass_on(from_first, second) => {}
                () = pass_on(from_second, first) => {}
                () = first.closed() => {}
                () = second.closed() => {}
            }
        });
        [first, second]
    }

    /// Opens a channel for distributed queries. The caller's runtime needs no I/O driver.
    pub async fn task_channel(self: &Arc<Net>, node: NodeId) -> Result<Arc<Channel>, NetError> {
        let net = self.clone();
        let dial = async move { net.dial(node, Purpose::Tasks).await };
        let link = self.tasks.spawn(dial).await.map_err(io::Error::from)??;
        Ok(self.open_task_channel(link, node))
    }

    pub(super) fn open_task_channel(&self, link: Link, peer: NodeId) -> Arc<Channel> {
        self.carry_channel(&self.tasks, link, peer, self.tasks.clone())
    }

    fn carry_channel(&self, thread: &Handle, mut link: Link, peer: NodeId, runtime: Handle) -> Arc<Channel> {
        let (outgoing, queue) = mpsc::unbounded_channel();
        let channel =
            Channel::new(peer, Arc::new(Socket { outgoing, runtime, connection_thread: thread.clone() }));
        let (closes, net) = (ClosesOnDrop(channel.clone()), self.own.upgrade());
        thread.spawn(async move {
            let (ClosesOnDrop(channel), Some(net)) = (&closes, net) else { return };
            let carry = async {
                link.move_here()?;
                link.give_up_after(CLIENT_LINK_TIMEOUT)?;
                let (from, to) = tokio::io::split(link);
                tokio::try_join!(read(from, channel), net.write(to, queue)).map(drop)
            };
            tokio::select! {
                Err(error) = carry => tracing::debug!(%error, node = peer.0, "an rpc connection has ended"),
                () = channel.closed() => {}
            }
        });
        channel
    }

    /// Hands a connection that another node has dialed to the layer above.
    pub(super) async fn accept_rpc(&self, mut link: Link, from: NodeId) -> Result<(), NetError> {
        let open = within(HANDSHAKE_TIMEOUT, wire::read_message(&mut link, wire::MAX_SMALL_LENGTH)).await?;
        let open = Open::decode(&open[..]).map_err(io::Error::from)?;
        self.host.get().inspect(|host| host.rpc(link, from, Term(open.term)));
        Ok(())
    }

    async fn write(
        &self,
        mut to: impl AsyncWrite + Unpin,
        mut queue: mpsc::UnboundedReceiver<Envelope>,
    ) -> io::Result<()> {
        while let Some(first) = queue.recv().await {
            let (mut bytes, mut packet) = (first.body.len(), Packet { envelopes: vec![first] });
            while bytes < PACKET_BYTES
                && let Ok(next) = queue.try_recv()
            {
                bytes += next.body.len();
                packet.envelopes.push(next);
            }
            let mut out = Vec::with_capacity(wire::HEADER + packet.encoded_len());
            wire::put_message(&mut out, |out| packet.encode(out).expect("a vector grows"));
            to.write_all(&out).await?;
            to.flush().await?;
            self.sent_bytes.fetch_add(out.len() as u64, Relaxed);
        }
        Ok(())
    }
}

/// Also when the network's thread stops.
struct ClosesOnDrop(Arc<Channel>);

impl Drop for ClosesOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

async fn pass_on(mut queue: mpsc::UnboundedReceiver<Envelope>, to: &Arc<Channel>) {
    while let Some(envelope) = queue.recv().await {
        to.receive(envelope);
    }
}

async fn read(from: impl AsyncRead + Unpin, channel: &Arc<Channel>) -> io::Result<()> {
    let mut from = BufReader::with_capacity(READ_BYTES, from);
    loop {
        let packet = Packet::decode(Bytes::from(wire::read_message(&mut from, wire::MAX_LENGTH).await?))?;
        packet.envelopes.into_iter().for_each(|envelope| channel.receive(envelope));
    }
}
