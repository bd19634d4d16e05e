//! A node before it has threads, and what a caller needs to run its loop instead of them.

use std::sync::Arc;

use arc_swap::ArcSwap;
use storage::engine::AnyEngine;
use storage::log::RaftLog;

use super::{Mailbox, Node, NodeOptions, Switch, Ticket};
use crate::driver::{Driver, Event, InjectedBug, Parts};
use crate::remote::Reads;
use crate::{Applied, ClusterClock, Env, Error, NoHandler, ProposeError, Result, Tso};

impl Node {
    /// Opens what the disk holds and replays the log. Nothing else happens until the caller steps the driver with
    /// [`Node::take_events`].
    pub fn open<W>(
        options: NodeOptions,
        engine: Arc<AnyEngine>,
        log: RaftLog,
        env: Arc<dyn Env>,
        injected: Option<InjectedBug>,
    ) -> Result<(Arc<Node>, Driver<W>)> {
        let NodeOptions { node_id: id, network, reserve, .. } = options;
        let (mailbox, has_network) = (Arc::new(Mailbox::default()), network.is_some());
        let transport = network.as_ref().map(|network| network.transport.clone());
        let bell = Arc::clone(&mailbox);
        let tso = Arc::new(Tso::new(Arc::clone(&env), Box::new(move || bell.post(Event::RaiseTsoLimit))));
        let handler = Arc::new(Switch([(); 3].map(|()| ArcSwap::from_pointee(Arc::new(NoHandler) as _))));
        let driver = Driver::open(Parts {
            node: id,
            engine: Arc::clone(&engine),
            log,
            handler: handler.clone(),
            env: Arc::clone(&env),
            tso: Arc::clone(&tso),
            network,
            reserve,
            injected,
        })?;
        let shared = driver.shared().clone();
        if !has_network && shared.members.present().iter().any(|member| member.id != id) {
            return Err(Error::NotAlone);
        }
        let (ids, threads) = Default::default();
        let reads = Reads::new(id, engine.clone(), shared.clone(), env.clone(), transport);
        let node = Node { id, has_network, engine, env, tso, mailbox, shared, handler, reads, ids, threads };
        Ok((Arc::new(node), driver))
    }

    /// What has been posted for the loop of a node that was only opened.
    pub fn take_events(&self) -> Vec<Event<Ticket>> {
        self.mailbox.take_now()
    }

    /// Passes on the driver's reply to one of those events.
    pub fn reply(&self, ticket: Ticket, result: Result<Applied, ProposeError>) {
        self.mailbox.reply(ticket, result);
    }

    /// The timestamp oracle, whichever lease it serves.
    pub fn tso(&self) -> &Tso {
        &self.tso
    }

    pub fn cluster_clock(&self) -> &Arc<ClusterClock> {
        self.tso.cluster_clock()
    }
}
