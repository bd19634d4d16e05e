//! The addresses of a cluster, and the order in which to try them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How long a node goes last after a failed connection attempt.
const SKIP_TIME: Duration = Duration::from_secs(5);

/// A node's health. Each connection holds its node.
pub(crate) struct Node {
    pub(crate) address: String,
    pub(crate) is_silent: watch::Sender<bool>,
    skipped_until: watch::Sender<Instant>,
}

impl Node {
    pub(crate) fn new(address: String) -> Arc<Node> {
        let skipped_until = watch::Sender::new(Instant::now());
        Arc::new(Node { address, is_silent: watch::Sender::new(false), skipped_until })
    }

    pub(crate) fn set_failed(&self) {
        self.skipped_until.send_replace(Instant::now() + SKIP_TIME);
    }

    /// Ends at the next probe that times out.
    pub(crate) async fn falls_silent(&self) {
        let mut is_silent = self.is_silent.subscribe();
        while is_silent.changed().await.is_ok() && !*is_silent.borrow() {}
    }
}

/// The seeds, which the application gave and which always stay, and the discovered nodes.
pub(crate) struct Nodes {
    seeds: Vec<String>,
    discovered: Vec<String>,
    /// Also has former nodes, for as long as they have connections.
    health: BTreeMap<String, Arc<Node>>,
    turn: usize,
}

impl Nodes {
    pub(crate) fn new(seeds: Vec<String>) -> Nodes {
        // Processes that open one connection each must not all choose the same node.
        let turn = usize::from(rand::random::<u16>());
        let mut nodes = Nodes { seeds, discovered: vec![], health: BTreeMap::new(), turn };
        nodes.set_discovered(vec![]);
        nodes
    }

    pub(crate) fn contains(&self, address: &String) -> bool {
        self.seeds.contains(address) || self.discovered.contains(address)
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.health.keys().filter(|address| self.contains(address)).cloned().collect()
    }

    pub(crate) fn to_probe(&self) -> Vec<Arc<Node>> {
        self.health.values().cloned().collect()
    }

    /// The healthy nodes in round-robin order, then those that have failed, then the silent ones.
    pub(crate) fn candidates(&mut self) -> Vec<Arc<Node>> {
        let now = Instant::now();
        let rank = |node: &Arc<Node>| (*node.is_silent.borrow(), *node.skipped_until.borrow() > now);
        let known = self.health.values().filter(|node| self.contains(&node.address));
        let mut ranked: Vec<_> = known.map(|node| (rank(node), node.clone())).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        let healthy = ranked.partition_point(|(rank, _)| *rank == (false, false));
        self.turn = self.turn.wrapping_add(1);
        ranked[..healthy].rotate_left(self.turn % healthy.max(1));
        ranked.into_iter().map(|(_, node)| node).collect()
    }

    pub(crate) fn set_discovered(&mut self, discovered: Vec<String>) {
        self.discovered = discovered;
        let known = || self.seeds.iter().chain(&self.discovered);
        self.health
            .retain(|address, node| Arc::strong_count(node) > 1 || known().any(|other| other == address));
        for address in known() {
            self.health.entry(address.clone()).or_insert_with(|| Node::new(address.clone()));
        }
    }
}
