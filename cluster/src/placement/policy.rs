//! What the owner of a table asks of the nodes that store it.

use std::fmt;

use crate::members::Locality;

pub const DEFAULT_REPLICAS: u8 = 3;
/// More would slow every commit, for failures that no cluster has at once.
pub const MAX_VOTERS: u8 = 9;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Policy {
    pub replicas: Replicas,
    /// The regions that may store the rows; empty: all. Leaders are in the first.
    pub regions: Vec<String>,
    pub survive: Survive,
    /// No replica is added outside the regions, not even in place of a dead one.
    pub is_strict: bool,
}

impl Policy {
    /// Whether a node is in its regions.
    pub fn covers(&self, node: &Locality) -> bool {
        self.regions.is_empty() || self.regions.contains(&node.region)
    }

    pub(super) fn may_add(&self, node: &Locality) -> bool {
        !self.is_strict || self.covers(node)
    }

    /// How many voters it asks for.
    pub fn voters(&self) -> u8 {
        match self.replicas {
            Replicas::Count(count) => count,
            Replicas::All => DEFAULT_REPLICAS,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Replicas {
    /// So many voters: an odd number up to [`MAX_VOTERS`].
    Count(u8),
    /// The default number of voters, and a learner on every other node of the regions.
    All,
}

impl Default for Replicas {
    fn default() -> Replicas {
        Replicas::Count(DEFAULT_REPLICAS)
    }
}

/// The largest failure that must leave a majority of the voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Survive {
    /// With `regions`, all voters are in the first one, and each further region has a learner.
    #[default]
    Zone,
    /// No region has a majority of the voters.
    Region,
}

/// As the options of a tablespace.
impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.replicas {
            Replicas::Count(count) => write!(f, "replicas={count}")?,
            Replicas::All => f.write_str("replicas=all")?,
        }
        if !self.regions.is_empty() {
            write!(f, " regions={}", self.regions.join(","))?;
        }
        f.write_str(if self.survive == Survive::Region { " survive=region" } else { "" })?;
        f.write_str(if self.is_strict { " strict=on" } else { "" })
    }
}
