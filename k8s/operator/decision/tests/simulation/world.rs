//! The true state, and what Kubernetes does by itself. There is no PodDisruptionBudget, so the operator has to be safe alone.

use crate::Tick;
use crate::database::Database;
use decision::*;
use fastrand::Rng;
use std::collections::BTreeMap;

/// A template whose server never runs.
pub(crate) const BAD_IMAGE: Revision = Revision(u64::MAX);
/// A template whose server runs, but reaches no other.
pub(crate) const BAD_NETWORK: Revision = Revision(u64::MAX - 1);

pub(crate) struct World {
    pub(crate) rng: Rng,
    pub(crate) now: Tick,
    /// All but `cluster` and `has_staged_token`, which `observe` fills in.
    pub(crate) objects: Observation,
    pub(crate) database: Database,
    pub(crate) token: u64,
    pub(crate) staged_token: Option<u64>,
    /// When each pod starts its server, or ends its termination.
    due_at: BTreeMap<Ordinal, Tick>,
    /// When something other than the operator last made each node necessary.
    pub(crate) needed_at: BTreeMap<usize, Tick>,
    /// All volumes have been lost.
    pub(crate) is_lost: bool,
}

impl World {
    /// An empty namespace, or a Helm release.
    pub(crate) fn new(seed: u64) -> World {
        let mut rng = Rng::with_seed(seed);
        let spec = Spec {
            replicas: rng.u32(3..=5),
            revision: Revision(0),
            storage_bytes: 1,
            credentials_generation: 1,
            backup: None,
            is_paused: false,
            is_valid: true,
        };
        let objects = Observation {
            spec,
            stable_revision: None,
            record: Record::Absent,
            has_statefulset: rng.u8(..4) == 0,
            pods: BTreeMap::new(),
            claims: BTreeMap::new(),
            has_staged_token: false,
            cluster: None,
        };
        World {
            rng,
            now: 0,
            objects,
            database: Database::default(),
            token: 0,
            staged_token: None,
            due_at: BTreeMap::new(),
            needed_at: BTreeMap::new(),
            is_lost: false,
        }
    }

    pub(crate) fn observe(&self) -> Observation {
        let cluster = self.database.report(self.staged_token, self.now);
        Observation { cluster, has_staged_token: self.staged_token.is_some(), ..self.objects.clone() }
    }

    pub(crate) fn node_at(&self, ordinal: Ordinal) -> Option<usize> {
        self.database.node_on(&self.objects.claims.get(&ordinal)?.uid)
    }

    pub(crate) fn needed_nodes(&self) -> Vec<usize> {
        let terminating = self.objects.pods.iter().filter(|(_, pod)| pod.state == PodState::Terminating);
        let stopping = Vec::from_iter(terminating.filter_map(|(&ordinal, _)| self.node_at(ordinal)));
        (0..self.database.nodes.len()).filter(|&id| self.database.needs(id, &stopping, self.now)).collect()
    }

    /// Makes a change that no operator can foresee, and notes the nodes that it makes necessary.
    pub(crate) fn disturb(&mut self, change: impl FnOnce(&mut World)) {
        let before = self.needed_nodes();
        change(self);
        for id in self.needed_nodes().into_iter().filter(|id| !before.contains(id)) {
            self.needed_at.insert(id, self.now);
        }
    }

    pub(crate) fn create_claim(&mut self, ordinal: Ordinal, bytes: u64, predecessor: Option<NodeId>) {
        let uid = Uid(self.rng.u64(..).to_string());
        self.objects.claims.entry(ordinal).or_insert(Claim {
            uid,
            bytes,
            state: ClaimState::Unbound,
            predecessor,
        });
    }

    pub(crate) fn create_pod(&mut self, ordinal: Ordinal, revision: Option<Revision>) {
        if !self.objects.pods.contains_key(&ordinal) {
            let uid = Uid(self.rng.u64(..).to_string());
            self.objects.pods.insert(ordinal, Pod { uid, revision, state: PodState::Down });
            self.set_state(ordinal, PodState::Down);
        }
    }

    /// The server of a terminating pod runs until the pod is gone.
    pub(crate) fn set_state(&mut self, ordinal: Ordinal, state: PodState) {
        if let Some(pod) =
            self.objects.pods.get_mut(&ordinal).filter(|pod| pod.state != PodState::Terminating)
        {
            pod.state = state;
            self.due_at.insert(ordinal, self.now + self.rng.u64(1..12));
        }
        if state != PodState::Terminating {
            self.stop_server(ordinal);
        }
    }

    fn stop_server(&mut self, ordinal: Ordinal) {
        self.database
            .nodes
            .iter_mut()
            .filter(|node| node.ordinal == ordinal)
            .for_each(|node| node.is_live = false);
    }

    pub(crate) fn tick(&mut self) {
        self.now += 1;
        if self.objects.has_statefulset {
            for ordinal in 0..self.objects.spec.replicas {
                self.create_claim(ordinal, 1, None);
                self.create_pod(ordinal, None);
            }
        }
        for ordinal in Vec::from_iter(self.objects.pods.keys().copied()) {
            if self.due_at[&ordinal] <= self.now {
                self.run_pod(ordinal);
            }
        }
        let Observation { pods, claims, .. } = &mut self.objects;
        claims.retain(|ordinal, claim| claim.state != ClaimState::Terminating || pods.contains_key(ordinal));
        self.disturb(|world| world.database.tick(world.now, &mut world.rng));
    }

    fn run_pod(&mut self, ordinal: Ordinal) {
        let Pod { state, revision, .. } = self.objects.pods[&ordinal];
        let state = match state {
            PodState::Terminating => {
                self.objects.pods.remove(&ordinal);
                return self.stop_server(ordinal);
            }
            PodState::Finished => return,
            _ if revision == Some(BAD_IMAGE) || !self.objects.claims.contains_key(&ordinal) => return,
            PodState::Down => PodState::Starting,
            _ if revision == Some(BAD_NETWORK) => PodState::Unready,
            _ => self.run_server(ordinal),
        };
        self.objects.pods.get_mut(&ordinal).unwrap().state = state;
    }

    fn run_server(&mut self, ordinal: Ordinal) -> PodState {
        let claim = self.objects.claims.get_mut(&ordinal).unwrap();
        if claim.state == ClaimState::Unbound {
            claim.state = ClaimState::Bound;
        }
        let Some(id) = self.database.node_on(&claim.uid) else {
            let bootstraps =
                ordinal == 0 && self.database.nodes.is_empty() && self.objects.record == Record::Absent;
            if bootstraps || self.database.leader.is_some() && self.token == self.database.token {
                self.database.join(ordinal, claim.uid.clone(), self.now);
            }
            return PodState::Unready;
        };
        let node = &mut self.database.nodes[id];
        if !node.is_live {
            node.caught_up_at.fill_with(|| self.now + self.rng.u64(..20));
        }
        node.is_live = node.state != MemberState::Removed;
        if self.database.is_ready(id, self.now) { PodState::Ready } else { PodState::Unready }
    }

    pub(crate) fn check_converged(&self) -> Result<(), String> {
        let Observation { spec, pods, claims, .. } = &self.objects;
        let active = self.database.nodes.iter().filter(|node| node.state == MemberState::Active);
        let checks = [
            ("ordinals", pods.keys().copied().eq(0..spec.replicas) && !self.objects.has_statefulset),
            (
                "pods",
                pods.values().all(|pod| pod.state == PodState::Ready && pod.revision == Some(spec.revision)),
            ),
            ("members", active.count() == pods.len()),
            (
                "claims",
                claims
                    .range(..spec.replicas)
                    .all(|(_, it)| it.state == ClaimState::Bound && it.bytes == spec.storage_bytes),
            ),
            (
                "unused claims",
                claims.range(spec.replicas..).all(|(&ordinal, _)| self.node_at(ordinal).is_none()),
            ),
            (
                "credentials",
                self.token == self.database.token && self.token + 1 == spec.credentials_generation,
            ),
            ("backups", self.database.schedule == spec.backup),
        ];
        match checks.iter().find(|(_, holds)| !holds) {
            Some((what, _)) if !self.is_lost => {
                Err(format!("the operator is done, but the {what} are wrong"))
            }
            _ => Ok(()),
        }
    }
}
