//! A cluster on loopback, whose nodes get new ports at every start.

use crate::process::harness::{Server, comes, connect, run, value};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tempfile::TempDir;
use tokio_postgres::Client;

pub(super) const INSECURE: &[&str] = &["--insecure"];

pub(super) struct Nodes {
    /// Those that run, by id.
    pub(super) running: BTreeMap<u64, Server>,
    options: &'static [&'static str],
    dir: TempDir,
}

pub(super) fn rpc(server: &Server) -> String {
    server.status_block.lines().find_map(|line| line.split_once(", rpc ")).unwrap().1.to_owned()
}

pub(super) fn metric(server: &Server, name: &str) -> f64 {
    let page = server.page("/metrics");
    page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or(0.0)
}

impl Nodes {
    pub(super) fn new(options: &'static [&'static str]) -> Nodes {
        Nodes { running: BTreeMap::new(), options, dir: tempfile::tempdir().unwrap() }
    }

    /// Three voters.
    pub(super) async fn three(options: &'static [&'static str]) -> Nodes {
        let mut nodes = Nodes::new(options);
        (1..=3).for_each(|id| nodes.start(id));
        nodes.have_voters(&[1, 2, 3]).await;
        nodes
    }

    /// Runs a node without `--rpc-addr`, until it ends.
    pub(super) fn start_alone(&self, id: u64) -> Result<String, String> {
        let data_dir = format!("--data-dir={}", self.dir(id).display());
        run(&["start", "--insecure", "--sql-addr=127.0.0.1:0", "--http-addr=127.0.0.1:0", &data_dir])
    }

    pub(super) fn dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    /// The arguments that start a node and join it to the running ones.
    pub(super) fn words(&self) -> Vec<String> {
        let join = self.running.values().map(rpc).collect::<Vec<_>>().join(",");
        let words =
            ["--rpc-addr", "127.0.0.1:0", "--join", &join].into_iter().chain(self.options.iter().copied());
        words.map(str::to_owned).collect()
    }

    /// A new node must have the next id.
    pub(super) fn start(&mut self, id: u64) {
        self.start_with(id, &[]);
    }

    pub(super) fn start_with(&mut self, id: u64, own_options: &[&str]) {
        let words = self.words();
        let words = Vec::from_iter(words.iter().map(String::as_str).chain(own_options.iter().copied()));
        let server = Server::start(&self.dir(id), &words);
        assert!(
            server.status_block.contains(&format!("node        {id} of cluster")),
            "{}",
            server.status_block
        );
        self.running.insert(id, server);
    }

    pub(super) fn kill(&mut self, id: u64) {
        self.running.remove(&id).unwrap().kill();
    }

    pub(super) async fn leader(&self) -> u64 {
        let leads = async || {
            self.running.iter().find(|(_, node)| metric(node, "phantomdb_leader ") == 1.0).map(|(id, _)| *id)
        };
        comes("a leader", leads).await
    }

    /// The leader, and two others.
    pub(super) async fn parts(&self) -> [u64; 3] {
        let leader = self.leader().await;
        let mut others = self.running.keys().copied().filter(|id| *id != leader);
        [leader, others.next().unwrap(), others.next().unwrap()]
    }

    pub(super) async fn client(&self, id: u64) -> Client {
        comes("a session", async || connect(&self.running[&id].login()).await.ok()).await
    }

    pub(super) async fn value(&self, id: u64, query: &str) -> String {
        value(&self.client(id).await, query).await
    }

    /// `phantomdb node …` at a node.
    pub(super) fn admin(&self, at: u64, words: &[&str]) -> Result<String, String> {
        run(&[&["node"], words, &["--data-dir", self.dir(at).to_str().unwrap()]].concat())
    }

    /// Returns the option that names the SQL ports of these nodes.
    pub(super) fn url(&self, user: &str, ids: &[u64]) -> String {
        let hosts = Vec::from_iter(ids.iter().map(|id| self.running[id].sql.to_string()));
        format!("--url=postgresql://{user}@{}/postgres", hosts.join(","))
    }

    /// Waits until these vote, and every node that runs has caught up.
    pub(super) async fn have_voters(&self, wanted: &[u64]) {
        let has = async || {
            let status = self.admin(self.leader().await, &["status", "--json"]).ok()?;
            let all: Vec<serde_json::Value> = serde_json::from_str(&status).unwrap();
            let voters = all.iter().filter(|node| node["role"] != "learner" && node["role"] != "none");
            let is_there = |id: &u64| {
                all.iter().any(|node| node["id"] == *id && node["lag"] == 0 && node["caught_up"] == true)
            };
            (voters.map(|node| node["id"].as_u64().unwrap()).eq(wanted.iter().copied())
                && all.iter().all(|node| node["role"] != "changing")
                && self.running.keys().all(is_there))
            .then_some(())
        };
        comes("the voters", has).await;
    }
}
