//! The other end of a channel, and typed calls to it.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Address, Request, Response};
use cluster::rpc::{Call, Channel, Service};
use futures::FutureExt;
use prost::Message;

use super::wire::decode;
use crate::{Error, Result};

/// A gateway in one epoch, or the meta leader, whose epoch is zero.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(super) epoch: u32,
    pub(super) channel: Arc<Channel>,
}

impl Peer {
    pub(super) fn address(&self) -> Address {
        Address { node: self.channel.peer().0, epoch: self.epoch }
    }

    /// Sends the request at once. A channel that closes answers `Error::Disconnected`.
    pub(super) fn call<R>(&self, kind: Kind) -> Reply<R> {
        Reply(self.channel.call(Service::Txn, &Request { kind: Some(kind) }), PhantomData)
    }

    pub(super) fn notify(&self, kind: Kind) {
        self.channel.notify(Service::Txn, &Request { kind: Some(kind) });
    }
}

/// The response to a call. Dropping it cancels the call.
#[must_use = "dropping a call cancels it"]
pub(crate) struct Reply<R>(Call, PhantomData<fn() -> R>);

impl<R: Message + Default> Future for Reply<R> {
    type Output = Result<R>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<R>> {
        self.0.poll_unpin(context).map(|body| match decode(body.map_err(|_| Error::Disconnected)?)? {
            Response { error: Some(error), .. } => Err(Error::from_proto(error)),
            Response { body, .. } => decode(body),
        })
    }
}
