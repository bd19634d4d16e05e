//! The result of a decision, and its wording in conditions and events.

use crate::{ClusterId, NodeId, Ordinal, Uid};
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The action is harmless even if the observation is stale.
    Act(Action),
    /// The action needs [`Confirmation`](crate::Confirmation).
    Confirm(Action),
    Wait(Obstacle),
    /// The cluster matches the resource.
    Done,
}

/// Each can be repeated. One with a [`Uid`] must fail on any other object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    RecordCluster(ClusterId),
    /// Makes the resource's template the stable one.
    RecordTemplate,
    /// Deletes the StatefulSet, but not its pods.
    OrphanPods,
    CreateClaim {
        ordinal: Ordinal,
        predecessor: Option<NodeId>,
    },
    GrowClaim(Ordinal),
    DeleteClaim(Ordinal, Uid),
    CreatePod(Ordinal, Template),
    /// For a pod that serves nothing. It must fail if the pod has changed in any way.
    DeletePod(Ordinal, Uid),
    /// Obeys the PodDisruptionBudget, so it cannot coincide with an eviction by `kubectl drain`.
    EvictPod(Ordinal, Uid),
    Decommission(NodeId),
    Recommission(NodeId),
    /// Stores a new join token beside the current one, so that no crash can lose it.
    StageToken,
    RotateCredentials,
    /// Makes the staged join token the current one.
    PromoteToken,
    ScheduleBackups,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Template {
    Desired,
    Stable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    Paused,
    InvalidSpec,
    NoLeader,
    VolumesLost,
    OtherCluster(ClusterId),
    TooFewReplicas,
    PodNotReady(Ordinal),
    PodTerminating(Ordinal),
    CannotStop(Ordinal, String),
    Decommissioning(NodeId),
    Rotating,
    RotationUnsupported,
    SchedulesUnknown,
}

impl Obstacle {
    /// The `reason` of a condition.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Paused => "Paused",
            Self::InvalidSpec => "InvalidSpec",
            Self::NoLeader => "NoLeader",
            Self::VolumesLost => "VolumesLost",
            Self::OtherCluster(_) => "OtherCluster",
            Self::TooFewReplicas => "TooFewReplicas",
            Self::PodNotReady(_) => "PodNotReady",
            Self::PodTerminating(_) => "PodTerminating",
            Self::CannotStop(..) => "CannotStop",
            Self::Decommissioning(_) => "Decommissioning",
            Self::Rotating => "Rotating",
            Self::RotationUnsupported => "RotationUnsupported",
            Self::SchedulesUnknown => "SchedulesUnknown",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paused => write!(f, "spec.paused is set"),
            Self::InvalidSpec => write!(f, "see the condition Valid"),
            Self::NoLeader => write!(f, "no leader responds"),
            Self::VolumesLost => {
                write!(f, "volumes are missing, and there is no leader for empty nodes to join")
            }
            Self::OtherCluster(id) => write!(f, "the pods run cluster {:016x}, not the recorded one", id.0),
            Self::TooFewReplicas => write!(f, "a cluster cannot shrink to fewer than 3 nodes"),
            Self::PodNotReady(ordinal) => write!(f, "pod {ordinal} is not ready"),
            Self::PodTerminating(ordinal) => write!(f, "pod {ordinal} is terminating"),
            Self::CannotStop(ordinal, why) => write!(f, "pod {ordinal} cannot stop: {why}"),
            Self::Decommissioning(node) => write!(f, "the replicas of node {} are moving", node.0),
            Self::Rotating => write!(f, "the cluster is rotating its credentials"),
            Self::RotationUnsupported => write!(f, "this version of the server cannot rotate credentials"),
            Self::SchedulesUnknown => write!(f, "see the condition BackupsWorking"),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RecordCluster(id) => write!(f, "record cluster {:016x}", id.0),
            Self::RecordTemplate => write!(f, "record the pod template as stable"),
            Self::OrphanPods => write!(f, "take the pods over from the StatefulSet"),
            Self::CreateClaim { ordinal, .. } => write!(f, "create claim {ordinal}"),
            Self::GrowClaim(ordinal) => write!(f, "grow claim {ordinal}"),
            Self::DeleteClaim(ordinal, _) => write!(f, "delete claim {ordinal}, whose node is removed"),
            Self::CreatePod(ordinal, Template::Desired) => write!(f, "create pod {ordinal}"),
            Self::CreatePod(ordinal, Template::Stable) => {
                write!(f, "create pod {ordinal} from the stable template")
            }
            Self::DeletePod(ordinal, _) => write!(f, "delete pod {ordinal}"),
            Self::EvictPod(ordinal, _) => write!(f, "evict pod {ordinal}"),
            Self::Decommission(node) => write!(f, "decommission node {}", node.0),
            Self::Recommission(node) => write!(f, "recommission node {}", node.0),
            Self::StageToken => write!(f, "generate a join token"),
            Self::RotateCredentials => write!(f, "rotate the credentials"),
            Self::PromoteToken => write!(f, "switch to the new join token"),
            Self::ScheduleBackups => write!(f, "update the backup schedule"),
        }
    }
}
