//! The rules in their order. Each returns `None` if it has nothing to do. Repairs come first and never wait.

use crate::Step::{Act, Confirm, Wait};
use crate::observation::MIN_FAULT_TOLERANT_NODES;
use crate::{
    Action, ClaimState, Cluster, MemberState, Observation, Obstacle, Ordinal, PodState, Record, Step,
    Template, restart,
};

pub fn next(observed: &Observation) -> Step {
    if observed.spec.is_paused {
        return Wait(Obstacle::Paused);
    }
    let repairs = [
        record_cluster,
        adopt,
        record_template,
        promote_token,
        grow_claim,
        restart::delete_stopped,
        create_pod,
        create_claim,
    ];
    if let Some(step) = repairs.iter().find_map(|rule| rule(observed)) {
        return step;
    }
    if !observed.spec.is_valid {
        return Wait(Obstacle::InvalidSpec);
    }
    let Some(cluster) = &observed.cluster else {
        let lacks_claim = (0..observed.spec.replicas).any(|ordinal| !observed.claims.contains_key(&ordinal));
        return Wait(if lacks_claim { Obstacle::VolumesLost } else { Obstacle::NoLeader });
    };
    let changes = [
        recommission,
        decommission_replaced,
        delete_unused,
        restart::replace_unready,
        await_pods,
        decommission,
        restart::evict_ready,
        schedule_backups,
        rotate_credentials,
    ];
    changes.iter().find_map(|rule| rule(observed, cluster)).unwrap_or(Step::Done)
}

fn record_cluster(observed: &Observation) -> Option<Step> {
    let id = observed.cluster.as_ref()?.id;
    match observed.record {
        Record::Cluster(recorded) => (recorded != id).then_some(Wait(Obstacle::OtherCluster(id))),
        Record::Absent | Record::WithoutId => {
            observed.spec.is_valid.then_some(Act(Action::RecordCluster(id)))
        }
    }
}

fn adopt(observed: &Observation) -> Option<Step> {
    observed.has_statefulset.then_some(match observed.cluster {
        _ if !observed.spec.is_valid => Wait(Obstacle::InvalidSpec),
        None => Wait(Obstacle::NoLeader),
        Some(_) => Act(Action::OrphanPods),
    })
}

fn record_template(observed: &Observation) -> Option<Step> {
    let desired = Some(observed.spec.revision);
    let works = observed.pods.values().any(|pod| pod.revision == desired && pod.state == PodState::Ready);
    (works && observed.stable_revision != desired).then_some(Act(Action::RecordTemplate))
}

/// This cannot wait for the rotation to end: that may need an empty pod to join, after the old token has been retired.
fn promote_token(observed: &Observation) -> Option<Step> {
    let credentials = observed.cluster.as_ref()?.credentials?;
    (observed.has_staged_token && credentials.accepts_staged_token).then_some(Act(Action::PromoteToken))
}

/// This needs no leader, since full volumes may be why there is none.
fn grow_claim(observed: &Observation) -> Option<Step> {
    let mut bound = observed.claims.iter().filter(|(_, claim)| claim.state == ClaimState::Bound);
    let (&ordinal, _) = bound.find(|(_, claim)| claim.bytes < observed.spec.storage_bytes)?;
    observed.spec.is_valid.then_some(Act(Action::GrowClaim(ordinal)))
}

fn create_pod(observed: &Observation) -> Option<Step> {
    let template = match observed.stable_revision {
        Some(_) if !observed.spec.is_valid || observed.is_template_on_trial() => Template::Stable,
        None if !observed.spec.is_valid => return None,
        _ => Template::Desired,
    };
    let usable = observed.claims.iter().filter(|(_, claim)| claim.state != ClaimState::Terminating);
    usable.filter(|(ordinal, _)| !observed.pods.contains_key(ordinal)).find_map(|(&ordinal, claim)| {
        let (create, stays) = (Action::CreatePod(ordinal, template), ordinal < observed.spec.replicas);
        match &observed.cluster {
            Some(cluster) if cluster.has_released(ordinal, claim) => None,
            Some(cluster) => (stays || cluster.has_member_at(ordinal)).then_some(Act(create)),
            None if stays => Some(Act(create)),
            // Unless this is only a failover, the majority may need a node that was to leave.
            None => Some(Confirm(create)),
        }
    })
}

/// Once there has been a database, an empty volume is created only while there is a cluster to fill it.
fn create_claim(observed: &Observation) -> Option<Step> {
    let mut missing = (0..observed.spec.replicas).filter(|ordinal| !observed.claims.contains_key(ordinal));
    let ordinal = missing.find(|&ordinal| match &observed.cluster {
        Some(cluster) => observed.spec.is_valid || cluster.has_member_at(ordinal),
        None => observed.spec.is_valid && observed.record == Record::Absent,
    })?;
    let predecessor = observed.cluster.as_ref().and_then(|cluster| Some(cluster.newest_at(ordinal)?.id));
    Some(Act(Action::CreateClaim { ordinal, predecessor }))
}

/// Takes back a scale-down that has not ended.
fn recommission(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    let mut staying = (0..observed.spec.replicas).filter_map(|ordinal| cluster.newest_at(ordinal));
    let member = staying.find(|member| member.state == MemberState::Decommissioning)?;
    Some(Act(Action::Recommission(member.id)))
}

/// The server does this by itself when the successor joins, but a recommissioning that arrives just afterwards undoes it.
fn decommission_replaced(_: &Observation, cluster: &Cluster) -> Option<Step> {
    let mut down = cluster.members.iter().filter(|it| it.state == MemberState::Active && !it.is_live);
    let member = down.find(|it| cluster.newest_at(it.ordinal).is_some_and(|newest| newest.id != it.id))?;
    Some(Confirm(Action::Decommission(member.id)))
}

/// The pod goes first, so that no node can join from a volume while its deletion is being confirmed.
fn delete_unused(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    let is_released = |ordinal: Ordinal| {
        observed.claims.get(&ordinal).is_some_and(|claim| cluster.has_released(ordinal, claim))
    };
    for (&ordinal, pod) in &observed.pods {
        let is_surplus = ordinal >= observed.spec.replicas && !cluster.has_member_at(ordinal);
        if pod.state != PodState::Terminating && (is_surplus || is_released(ordinal)) {
            return Some(Confirm(Action::DeletePod(ordinal, pod.uid.clone())));
        }
    }
    let (&ordinal, claim) = observed.claims.iter().find(|&(ordinal, claim)| {
        claim.state != ClaimState::Terminating
            && !observed.pods.contains_key(ordinal)
            && is_released(*ordinal)
    })?;
    Some(Confirm(Action::DeleteClaim(ordinal, claim.uid.clone())))
}

fn await_pods(observed: &Observation, _: &Cluster) -> Option<Step> {
    observed.unready().next().map(|ordinal| Wait(Obstacle::PodNotReady(ordinal)))
}

fn decommission(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    let leaving = cluster.present().filter(|member| member.ordinal >= observed.spec.replicas);
    let member = leaving.max_by_key(|member| (member.ordinal, member.id))?;
    Some(match member.state {
        MemberState::Decommissioning => Wait(Obstacle::Decommissioning(member.id)),
        _ if observed.spec.replicas < MIN_FAULT_TOLERANT_NODES => Wait(Obstacle::TooFewReplicas),
        _ => Confirm(Action::Decommission(member.id)),
    })
}

fn rotate_credentials(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    let desired = observed.spec.credentials_generation;
    match cluster.credentials {
        None => (desired > 1).then_some(Wait(Obstacle::RotationUnsupported)),
        Some(credentials) if credentials.is_rotating => Some(Wait(Obstacle::Rotating)),
        Some(_) if observed.has_staged_token => Some(Act(Action::RotateCredentials)),
        Some(credentials) => (credentials.generation < desired).then_some(Confirm(Action::StageToken)),
    }
}

/// This follows the restarts, which give the pods the schedule's passphrase and credentials.
fn schedule_backups(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    match &cluster.schedules {
        None => Some(Wait(Obstacle::SchedulesUnknown)),
        Some(schedules) => {
            (schedules != observed.spec.backup.as_slice()).then_some(Act(Action::ScheduleBackups))
        }
    }
}
