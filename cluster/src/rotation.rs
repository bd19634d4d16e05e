//! The state machine that replaces the certificate authority and the join token. `net::rotation` drives it.
//!
//! Its record in the meta group is the JSON of a [`Rotation`], and holds no secret. The record names a step only after every member
//! has durably done the one before. Members are therefore at most one step apart, and any two of them accept each other.

use serde::{Deserialize, Serialize};
use storage::engine::WriteBatch;

use crate::keys;

/// What each member does, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RotationStep {
    /// Accepts the new credentials beside the old ones.
    Trust,
    /// Signs its certificate with the new authority.
    Sign,
    /// Deletes the old credentials.
    Retire,
    /// Closes the earlier connections whose other end is not a member.
    Disconnect,
}

impl RotationStep {
    pub const ALL: [RotationStep; 4] = [Self::Trust, Self::Sign, Self::Retire, Self::Disconnect];

    pub fn name(self) -> &'static str {
        match self {
            Self::Trust => "trust",
            Self::Sign => "sign",
            Self::Retire => "retire",
            Self::Disconnect => "disconnect",
        }
    }

    /// Whether both the old and the new credentials work after this step.
    pub fn can_pause(self) -> bool {
        self < Self::Retire
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rotation {
    /// A recovery keeps the record, but makes a new cluster with credentials of its own.
    pub(crate) cluster: u64,
    /// Rises when a rotation begins.
    pub(crate) generation: u64,
    /// Numbers the sets of new credentials, including those that did not reach all members.
    pub(crate) serial: u64,
    pub(crate) progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Progress {
    Idle,
    Running { step: RotationStep, until: Option<RotationStep> },
    Paused { after: RotationStep },
}

impl Rotation {
    pub(crate) fn first(cluster: u64) -> Rotation {
        Rotation { cluster, generation: 1, serial: 0, progress: Progress::Idle }
    }

    pub(crate) fn step(self) -> Option<RotationStep> {
        match self.progress {
            Progress::Idle => None,
            Progress::Running { step, .. } | Progress::Paused { after: step } => Some(step),
        }
    }

    /// Every member has stored the credentials of `serial`.
    pub(crate) fn begin(self, until: Option<RotationStep>) -> Rotation {
        assert_eq!(self.progress, Progress::Idle, "members hold the credentials of one rotation at a time");
        let progress = Progress::Running { step: RotationStep::Trust, until };
        Rotation { generation: self.generation + 1, progress, ..self }
    }

    /// Repeats the last step, which changes nothing on a member that has done it.
    pub(crate) fn resume(self, until: Option<RotationStep>) -> Rotation {
        Rotation {
            progress: self.step().map_or(Progress::Idle, |step| Progress::Running { step, until }),
            ..self
        }
    }

    /// Every member has done the current step.
    pub(crate) fn complete_step(self) -> Rotation {
        let progress = match self.progress {
            Progress::Running { step, until: Some(until) } if until <= step && step.can_pause() => {
                Progress::Paused { after: step }
            }
            Progress::Running { step, until } => {
                let next = RotationStep::ALL.into_iter().find(|next| *next > step);
                next.map_or(Progress::Idle, |step| Progress::Running { step, until })
            }
            Progress::Idle | Progress::Paused { .. } => {
                unreachable!("only a step that is running is completed")
            }
        };
        Rotation { progress, ..self }
    }

    /// Adds the record to a batch for the meta group.
    pub(crate) fn put(self, batch: &mut WriteBatch) {
        keys::put(batch, keys::rotation(), &serde_json::to_vec(&self).expect("names and numbers are JSON"));
    }
}
