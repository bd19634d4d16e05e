//! The leader's report, and the commands that change members and credentials.

use super::command;
use crate::error::{Error, Result, invalid};
use crate::manifests::RPC_PORT;
use crate::objects::Objects;
use crate::resource::Resource;
use decision::{Cluster, ClusterId, Credentials, Member, MemberState, NodeId};
use serde::Deserialize;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);
/// `cluster rotate` tries for 10 s before it names the node that prevents it.
const ROTATE_TIMEOUT: Duration = Duration::from_secs(15);
/// A round asks at most so many pods for a leader.
const MAX_ATTEMPTS: usize = 5;

/// A node that knows a leader, and a join token that it accepts.
pub(crate) struct Endpoint {
    pub(crate) address: IpAddr,
    token: String,
}

/// `phantomdb cluster status --json`
#[derive(Deserialize)]
struct Report {
    cluster: u64,
    leader: u64,
    nodes: Vec<Node>,
    credentials: Option<Rotation>,
}

#[derive(Deserialize)]
struct Node {
    id: u64,
    address: String,
    state: String,
    live: Option<bool>,
    can_stop: Option<bool>,
    reason: Option<String>,
}

#[derive(Deserialize)]
struct Rotation {
    generation: u64,
    step: Option<String>,
}

pub(crate) fn contact(resource: &Resource, objects: &Objects) -> Result<(Endpoint, Cluster)> {
    let (current, staged) = (objects.join_token.require("token")?, objects.join_token.get("next"));
    let mut failure = Error::Command("no server is running".to_owned());
    for address in objects.addresses().take(MAX_ATTEMPTS) {
        for token in staged.iter().chain([&current]) {
            let endpoint = Endpoint { address, token: token.clone() };
            match endpoint.run(&["cluster", "status", "--json"], "", TIMEOUT) {
                Ok(output) => {
                    let report: Report = serde_json::from_str(&output)?;
                    return Ok((endpoint, report.into_cluster(resource, staged.as_ref() == Some(token))?));
                }
                Err(error) => failure = error,
            }
        }
    }
    Err(failure)
}

impl Endpoint {
    /// `verb` is a command of `phantomdb node`. The cluster continues without it, and the next report shows whether it has begun.
    pub(crate) fn request(&self, verb: &str, node: NodeId) -> Result<()> {
        match self.run(&["node", verb, &node.0.to_string()], "", TIMEOUT) {
            Ok(_) | Err(Error::Timeout) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// It does nothing if the cluster has this token already.
    pub(crate) fn rotate(&self, new_token: &str) -> Result<()> {
        self.run(
            &["cluster", "rotate", "--no-wait", "--new-token-file=/dev/stdin"],
            new_token,
            ROTATE_TIMEOUT,
        )
        .map(drop)
    }

    fn run(&self, arguments: &[&str], input: &str, timeout: Duration) -> Result<String> {
        let host = format!("--host={}", SocketAddr::new(self.address, RPC_PORT));
        command::run(&[arguments, &[&host]].concat(), ("PHANTOMDB_JOIN_TOKEN", &self.token), input, timeout)
    }
}

impl Report {
    fn into_cluster(self, resource: &Resource, used_staged_token: bool) -> Result<Cluster> {
        let suffix = format!(".{}:{RPC_PORT}", resource.domain());
        let mut members = vec![];
        for node in &self.nodes {
            let state = match node.state.as_str() {
                "removed" => MemberState::Removed,
                "decommissioning" => MemberState::Decommissioning,
                _ => MemberState::Active,
            };
            match node.address.strip_suffix(&suffix).and_then(|pod| resource.ordinal_of(pod)) {
                Some(ordinal) => members.push(Member {
                    id: NodeId(node.id),
                    ordinal,
                    state,
                    is_live: node.live != Some(false),
                    can_stop: node.can_stop(),
                }),
                None if state == MemberState::Removed => {}
                // Its pod would pass for one that has not joined, and could be stopped at any time.
                None => {
                    return invalid(format!("the address of node {} does not end with {suffix}", node.id));
                }
            }
        }
        let credentials = self.credentials.map(|Rotation { generation, step }| Credentials {
            generation,
            is_rotating: step.is_some(),
            // During the first step only some members know the token.
            accepts_staged_token: used_staged_token && step.is_none_or(|step| step != "trust"),
        });
        Ok(Cluster {
            id: ClusterId(self.cluster),
            leader: NodeId(self.leader),
            members,
            credentials,
            schedules: None,
        })
    }
}

impl Node {
    /// The error says why it cannot. A leader that is changing gives no answer.
    fn can_stop(&self) -> std::result::Result<(), String> {
        match self.can_stop {
            Some(true) => Ok(()),
            _ => Err(self.reason.clone().unwrap_or_else(|| "the leader has not said so".to_owned())),
        }
    }
}
