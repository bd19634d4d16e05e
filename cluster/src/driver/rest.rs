//! Quiescence: the timers of a quiesced node check no group, so that idle ranges cost nothing however many they are.
//!
//! A node quiesces when two consecutive checks of all groups have found nothing to do, and nothing has happened to any of them
//! in between. It wakes when something does, or when its leader's view of another node changes.

use super::{Driver, Office};
use crate::NodeId;
use crate::group::{Group, Lead};
use crate::transport::Trouble;

#[derive(Default)]
pub(super) struct Rest {
    /// Looks that have found nothing since a group was last touched.
    quiet_looks: u8,
    /// At the last of them.
    company: Vec<Company>,
}

/// All that a look goes by and that changes without a group being touched.
#[derive(PartialEq, Eq)]
pub(super) struct Company {
    node: NodeId,
    is_live: bool,
    is_dead: bool,
    is_blank: bool,
    trouble: Option<Trouble>,
}

/// The first look may be the one that has touched a group.
const QUIET_LOOKS: u8 = 2;

impl Rest {
    pub(super) fn stir(&mut self) {
        self.quiet_looks = 0;
    }
}

impl<W> Driver<W> {
    /// Whether a tick passes over the groups.
    pub fn rests(&self) -> bool {
        let is_settled =
            matches!(self.office, Office::Following) || self.lease().is_some_and(|l| l.is_valid());
        self.rest.quiet_looks >= QUIET_LOOKS && is_settled && self.rest.company == self.company()
    }

    pub(super) fn company(&self) -> Vec<Company> {
        if matches!(self.office, Office::Following) {
            return vec![];
        }
        let (members, liveness) = (self.shared.members.all(), &self.shared.liveness);
        let company = |node: NodeId| Company {
            node,
            is_live: self.is_live(node),
            is_dead: self.is_dead(node),
            is_blank: liveness.heard(node).is_some_and(|heard| heard.is_blank),
            trouble: liveness.trouble(node),
        };
        members.keys().copied().filter(|node| *node != self.node).map(company).collect()
    }

    /// At the end of a look, which has begun in this `company`.
    pub(super) fn rest_if_quiet(&mut self, company: Vec<Company>) {
        let has_its_part = |group: &Group<W>| match self.office {
            Office::Following => !group.leads(),
            _ => group.leads() && group.lead == Lead::Served,
        };
        let is_quiet = self.transfers.is_empty()
            && self.rest.company == company
            && self.groups.values().all(has_its_part);
        let quiet_looks = if is_quiet { self.rest.quiet_looks.saturating_add(1) } else { 0 };
        self.rest = Rest { quiet_looks, company };
    }
}
