//! Replaces the pods that have an outdated template, or a claim that somebody has deleted.

use crate::Step::{Act, Confirm, Wait};
use crate::observation::MIN_FAULT_TOLERANT_NODES;
use crate::{Action, ClaimState, Cluster, Observation, Obstacle, Ordinal, Pod, PodState, Record, Step};

/// A server that does not run has no vote to lose, and the new template may be its fix.
pub(crate) fn delete_stopped(observed: &Observation) -> Option<Step> {
    let (&ordinal, pod) = observed.pods.iter().find(|&(&ordinal, pod)| match pod.state {
        PodState::Finished => true,
        PodState::Down => can_update(observed, pod) && !loses_volume(observed, ordinal),
        _ => false,
    })?;
    Some(Act(Action::DeletePod(ordinal, pod.uid.clone())))
}

/// Such a pod may never become ready, so this does not wait for the others to be.
pub(crate) fn replace_unready(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    if terminating(observed).is_some() {
        return None;
    }
    let mut unready = candidates(observed).filter(|(_, pod)| pod.state != PodState::Ready);
    let (ordinal, pod) = unready.find(|&(ordinal, _)| can_stop(observed, cluster, ordinal).is_ok())?;
    Some(Confirm(match cluster.newest_at(ordinal).is_some_and(|member| member.is_live) {
        true => Action::EvictPod(ordinal, pod.uid.clone()),
        false => Action::DeletePod(ordinal, pod.uid.clone()),
    }))
}

/// The leader goes last, so that leadership moves only once.
pub(crate) fn evict_ready(observed: &Observation, cluster: &Cluster) -> Option<Step> {
    if let Some(ordinal) = terminating(observed) {
        return Some(Wait(Obstacle::PodTerminating(ordinal)));
    }
    let leads = |ordinal| cluster.newest_at(ordinal).is_some_and(|member| member.id == cluster.leader);
    let (ordinal, pod) = candidates(observed).max_by_key(|&(ordinal, _)| (!leads(ordinal), ordinal))?;
    Some(match can_stop(observed, cluster, ordinal) {
        Ok(()) => Confirm(Action::EvictPod(ordinal, pod.uid.clone())),
        Err(why) => Wait(Obstacle::CannotStop(ordinal, why)),
    })
}

/// The leader still counts on the node of such a pod, so it would let a second one stop.
fn terminating(observed: &Observation) -> Option<Ordinal> {
    observed.pods.iter().find(|(_, pod)| pod.state == PodState::Terminating).map(|(&ordinal, _)| ordinal)
}

fn candidates(observed: &Observation) -> impl Iterator<Item = (Ordinal, &Pod)> {
    let pods = observed.pods.iter().map(|(&ordinal, pod)| (ordinal, pod));
    pods.filter(|&(ordinal, pod)| can_update(observed, pod) || loses_volume(observed, ordinal))
}

fn can_update(observed: &Observation, pod: &Pod) -> bool {
    // A new cluster has nothing to protect, and its first pod waits for the others.
    let is_new = observed.record == Record::Absent;
    observed.spec.is_valid
        && pod.revision != Some(observed.spec.revision)
        && (is_new || !observed.is_template_on_trial())
}

fn loses_volume(observed: &Observation, ordinal: Ordinal) -> bool {
    observed.claims.get(&ordinal).is_some_and(|claim| claim.state == ClaimState::Terminating)
}

fn can_stop(observed: &Observation, cluster: &Cluster, ordinal: Ordinal) -> Result<(), String> {
    // Whoever asks for one or two nodes accepts an outage for a restart, but not the loss of the data.
    let size = cluster.present().map(|member| member.ordinal + 1).fold(observed.spec.replicas, u32::max);
    if size < MIN_FAULT_TOLERANT_NODES && !loses_volume(observed, ordinal) {
        return Ok(());
    }
    cluster.newest_at(ordinal).map_or(Ok(()), |member| member.can_stop.clone())
}
