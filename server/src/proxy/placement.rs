//! Chooses the node for a session: the one that leads its data, or else the one that its client is connected to.
//!
//! The two thresholds are far apart, so that a session with a mixed history stays where it is. A commit across nodes counts
//! for none of them: otherwise all sessions would move to the leader of an index that they all write.

use cluster::NodeId;
use std::collections::VecDeque;
use txn::CommitLeader;

/// The commits that count.
const WINDOW: usize = 20;
/// A session migrates to a node that led this percentage of them, and at least so many. A new session does not wait for a
/// full window: far from its data, each statement costs round trips.
const MIGRATE_PERCENT: usize = 70;
const MIN_COMMITS: usize = 4;
/// It returns to its client's node when its own led fewer than this.
const RETURN_BELOW: usize = 6;

/// The nodes that led the last commits of a session, oldest first.
#[derive(Default)]
pub(super) struct CommitLeaders(VecDeque<CommitLeader>);

impl CommitLeaders {
    /// Of a session that has come to `node` for its data.
    pub(super) fn all_at(node: NodeId) -> CommitLeaders {
        CommitLeaders([CommitLeader::One(node); WINDOW].into())
    }

    pub(super) fn push(&mut self, leader: CommitLeader) {
        if self.0.len() == WINDOW {
            self.0.pop_front();
        }
        self.0.push_back(leader);
    }

    /// Where the session belongs, if not `here`. `home` is its client's node.
    pub(super) fn destination(&self, here: NodeId, home: Option<NodeId>) -> Option<NodeId> {
        let count = |node: NodeId| self.0.iter().filter(|leader| **leader == CommitLeader::One(node)).count();
        let needed = (self.0.len() * MIGRATE_PERCENT).div_ceil(100).max(MIN_COMMITS);
        // Only a new commit can make a majority.
        let majority = match self.0.back() {
            Some(&CommitLeader::One(node)) if count(node) >= needed => Some(node),
            _ => None,
        };
        majority.or_else(|| home.filter(|_| count(here) < RETURN_BELOW)).filter(|node| *node != here)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOME: NodeId = NodeId(1);
    const SEVERAL: u64 = 0;

    /// The migrations of a session that begins at home, as (commit, node).
    fn migrations(leaders: impl IntoIterator<Item = u64>) -> Vec<(usize, u64)> {
        let (mut here, mut history, mut migrations) = (HOME, CommitLeaders::default(), vec![]);
        for (commit, leader) in (1..).zip(leaders) {
            history.push(if leader == SEVERAL {
                CommitLeader::Several
            } else {
                CommitLeader::One(NodeId(leader))
            });
            if let Some(node) = history.destination(here, Some(HOME)) {
                (here, history) = (node, CommitLeaders::all_at(node));
                migrations.push((commit, node.0));
            }
        }
        migrations
    }

    #[test]
    fn a_session_follows_its_data_and_returns_when_it_has_none() {
        assert_eq!(migrations([2; 100]), [(4, 2)]);
        assert_eq!(migrations([1, 3].into_iter().chain([2; 100])), [(7, 2)]);
        assert_eq!(migrations([2; 20].into_iter().chain([3; 20])), [(4, 2), (34, 3)]);
        assert_eq!(migrations([2; 14].into_iter().chain([3, 4].repeat(50))), [(4, 2), (29, 1)]);
    }

    #[test]
    fn a_mixed_history_moves_nothing() {
        assert_eq!(migrations([1, 2, 3].repeat(100)), []);
        assert_eq!(migrations([2, 3].repeat(100)), []);
        assert_eq!(migrations([2; 14].into_iter().chain([2, 3].repeat(100))), [(4, 2)]);
    }

    #[test]
    fn commits_across_nodes_keep_a_session_with_its_client() {
        assert_eq!(migrations([2, SEVERAL].repeat(100)), []);
        assert_eq!(migrations([2; 4].into_iter().chain([SEVERAL; 20])), [(4, 2), (19, 1)]);
    }

    #[test]
    fn a_session_without_commits_belongs_to_its_client() {
        assert_eq!(CommitLeaders::default().destination(NodeId(2), Some(HOME)), Some(HOME));
        assert_eq!(CommitLeaders::default().destination(NodeId(2), None), None);
    }
}
