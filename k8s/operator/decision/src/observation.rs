//! What the controller has read: the resource, its Kubernetes objects, and the leader's report.

use std::collections::BTreeMap;

/// The number that ends the names of a pod and its claim.
pub type Ordinal = u32;

/// A smaller cluster has a single voter.
pub(crate) const MIN_FAULT_TOLERANT_NODES: u32 = 3;

/// Nodes get ascending ids as they join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeId(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterId(pub u64);

/// A digest of a part of the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revision(pub u64);

/// Distinguishes a Kubernetes object from a later one of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uid(pub String);

#[derive(Clone, Debug)]
pub struct Observation {
    pub spec: Spec,
    /// The last template with which a pod has become ready.
    pub stable_revision: Option<Revision>,
    pub record: Record,
    /// A Helm release's StatefulSet still owns the pods.
    pub has_statefulset: bool,
    pub pods: BTreeMap<Ordinal, Pod>,
    pub claims: BTreeMap<Ordinal, Claim>,
    /// The Secret holds a second join token, for a rotation.
    pub has_staged_token: bool,
    /// `None`: no leader has responded.
    pub cluster: Option<Cluster>,
}

#[derive(Clone, Copy, Debug)]
pub struct Spec {
    pub replicas: u32,
    /// Of the pod template.
    pub revision: Revision,
    pub storage_bytes: u64,
    pub credentials_generation: u64,
    pub backup: Option<Revision>,
    pub is_paused: bool,
    /// If not, the operator only keeps the existing members running.
    pub is_valid: bool,
}

/// What the Secret `NAME-initialized` says. While it exists, no pod bootstraps a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record {
    Absent,
    /// As the chart writes it.
    WithoutId,
    Cluster(ClusterId),
}

#[derive(Clone, Debug)]
pub struct Pod {
    pub uid: Uid,
    /// `None`: a StatefulSet has created it.
    pub revision: Option<Revision>,
    pub state: PodState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodState {
    /// The server does not run: the pod is pending, or waits for a restart.
    Down,
    /// The server has not passed its startup probe.
    Starting,
    Unready,
    Ready,
    Terminating,
    /// The kubelet will not start it again.
    Finished,
}

#[derive(Clone, Debug)]
pub struct Claim {
    pub uid: Uid,
    pub bytes: u64,
    pub state: ClaimState,
    /// The newest node that had this ordinal when the claim was created. Only a later node can be on the volume.
    pub predecessor: Option<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimState {
    Unbound,
    Bound,
    /// Somebody has deleted it. Its data lasts as long as its pod.
    Terminating,
}

#[derive(Clone, Debug)]
pub struct Cluster {
    pub id: ClusterId,
    pub leader: NodeId,
    /// Every node that a pod has ever had. A pod that has lost its volume has had several.
    pub members: Vec<Member>,
    /// `None`: the server's version cannot rotate them.
    pub credentials: Option<Credentials>,
    /// The operator's backup schedules. `None`: they could not be read.
    pub schedules: Option<Vec<Revision>>,
}

#[derive(Clone, Debug)]
pub struct Member {
    pub id: NodeId,
    pub ordinal: Ordinal,
    pub state: MemberState,
    pub is_live: bool,
    /// The server's answer, with the reason for a no.
    pub can_stop: Result<(), String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    Active,
    Decommissioning,
    Removed,
}

#[derive(Clone, Copy, Debug)]
pub struct Credentials {
    pub generation: u64,
    pub is_rotating: bool,
    /// All members accept the staged join token.
    pub accepts_staged_token: bool,
}

impl Cluster {
    pub(crate) fn newest_at(&self, ordinal: Ordinal) -> Option<&Member> {
        self.members.iter().filter(|member| member.ordinal == ordinal).max_by_key(|member| member.id)
    }

    /// The members that are not removed.
    pub(crate) fn present(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.state != MemberState::Removed)
    }

    pub(crate) fn has_member_at(&self, ordinal: Ordinal) -> bool {
        self.present().any(|member| member.ordinal == ordinal)
    }

    /// Whether the claim has held a node, and that node is removed. Nothing else permits deleting it.
    pub(crate) fn has_released(&self, ordinal: Ordinal, claim: &Claim) -> bool {
        !self.has_member_at(ordinal) && self.newest_at(ordinal).map(|member| member.id) > claim.predecessor
    }
}

impl Observation {
    /// The pods that should be ready and are not.
    pub(crate) fn unready(&self) -> impl Iterator<Item = Ordinal> {
        (0..self.spec.replicas)
            .filter(|ordinal| self.pods.get(ordinal).is_none_or(|pod| pod.state != PodState::Ready))
    }

    /// Whether the resource's template has not worked yet, and a pod is still trying it. Then no other pod gets it.
    pub(crate) fn is_template_on_trial(&self) -> bool {
        let works = |ordinal, pod: &Pod| match (pod.state, &self.cluster) {
            // Without a leader no pod is ready, and the template may be what the others need to elect one.
            (PodState::Ready, _) | (PodState::Unready, None) => true,
            (PodState::Unready, Some(cluster)) => cluster.newest_at(ordinal).is_some_and(|it| it.is_live),
            _ => false,
        };
        let desired = Some(self.spec.revision);
        self.stable_revision != desired
            && self.pods.iter().any(|(&ordinal, pod)| pod.revision == desired && !works(ordinal, pod))
    }
}
