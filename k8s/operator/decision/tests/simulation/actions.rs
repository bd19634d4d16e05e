//! Carries out the operator's actions, and fails on one that does harm.

use crate::MAX_STALENESS;
use crate::world::World;
use decision::*;

type Verdict = Result<(), &'static str>;

pub(crate) fn apply(world: &mut World, observed: &Observation, action: &Action) -> Verdict {
    let spec = observed.spec;
    match *action {
        _ if spec.is_paused => return Err("acts while paused"),
        Action::RecordCluster(id) => world.objects.record = Record::Cluster(id),
        Action::RecordTemplate => world.objects.stable_revision = Some(spec.revision),
        Action::CreateClaim { .. } if world.is_lost && world.objects.record == Record::Absent => {
            return Err("creates an empty database");
        }
        Action::CreateClaim { ordinal, predecessor } => {
            world.create_claim(ordinal, spec.storage_bytes, predecessor)
        }
        Action::CreatePod(ordinal, Template::Stable) => world.create_pod(ordinal, observed.stable_revision),
        Action::DeletePod(ordinal, ref uid) => {
            if world.objects.pods.get(&ordinal).is_some_and(|pod| pod.state == observed.pods[&ordinal].state)
            {
                stop_pod(world, ordinal, uid)?;
            }
        }
        Action::PromoteToken => promote_token(world)?,
        _ if !spec.is_valid => return Err("acts on an invalid resource"),
        Action::OrphanPods => world.objects.has_statefulset = false,
        Action::CreatePod(ordinal, Template::Desired) => world.create_pod(ordinal, Some(spec.revision)),
        Action::EvictPod(ordinal, ref uid) => stop_pod(world, ordinal, uid)?,
        Action::GrowClaim(ordinal) => {
            world.objects.claims.entry(ordinal).and_modify(|it| it.bytes = it.bytes.max(spec.storage_bytes));
        }
        Action::DeleteClaim(ordinal, ref uid) => delete_claim(world, ordinal, uid)?,
        Action::StageToken => world.staged_token = Some(world.token + 1),
        _ if world.database.leader.is_none() => {}
        Action::Decommission(node) => set_member_state(world, node, MemberState::Decommissioning),
        Action::Recommission(node) => set_member_state(world, node, MemberState::Active),
        Action::RotateCredentials => {
            if let Some(token) = world.staged_token.filter(|&token| token != world.database.token) {
                (world.database.token, world.database.rotation_ticks) = (token, world.rng.u64(1..20));
            }
        }
        Action::ScheduleBackups => world.database.schedule = spec.backup,
    }
    Ok(())
}

fn stop_pod(world: &mut World, ordinal: Ordinal, uid: &Uid) -> Verdict {
    if world
        .objects
        .pods
        .get(&ordinal)
        .is_none_or(|pod| pod.uid != *uid || pod.state == PodState::Terminating)
    {
        return Ok(());
    }
    if let Some(id) = world.node_at(ordinal).filter(|&id| world.database.nodes[id].is_live) {
        // No operator can know of a fault that is younger than its reads.
        let could_know = world.needed_at.get(&id).is_none_or(|at| at + MAX_STALENESS <= world.now);
        if could_know && world.needed_nodes().contains(&id) {
            return Err("stops a needed node");
        }
    }
    world.set_state(ordinal, PodState::Terminating);
    Ok(())
}

fn delete_claim(world: &mut World, ordinal: Ordinal, uid: &Uid) -> Verdict {
    if world.database.node_on(uid).is_some_and(|id| world.database.nodes[id].state != MemberState::Removed) {
        return Err("deletes a member's volume");
    }
    if let Some(claim) = world.objects.claims.get_mut(&ordinal).filter(|claim| claim.uid == *uid) {
        claim.state = ClaimState::Terminating;
    }
    Ok(())
}

fn promote_token(world: &mut World) -> Verdict {
    world.token = world.staged_token.take().unwrap_or(world.token);
    if world.token == world.database.token || world.is_lost { Ok(()) } else { Err("loses the join token") }
}

fn set_member_state(world: &mut World, node: NodeId, state: MemberState) {
    let node = &mut world.database.nodes[node.0 as usize];
    if node.state != MemberState::Removed {
        node.state = state;
    }
}
