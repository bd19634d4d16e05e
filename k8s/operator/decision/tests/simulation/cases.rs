//! Decisions that the runs do not reach, or whose alternative would be safe too.

use crate::actions;
use crate::world::{BAD_IMAGE, World};
use decision::*;

/// A cluster that matches its resource. Pod 0 leads.
fn settled(replicas: u32) -> Observation {
    let mut world = World::new(0);
    (world.objects.spec.replicas, world.objects.has_statefulset) = (replicas, false);
    for _ in 0..100 {
        world.tick();
        let observed = world.observe();
        if let Step::Act(action) = next(&observed) {
            actions::apply(&mut world, &observed, &action).unwrap();
        }
    }
    assert_eq!(next(&world.observe()), Step::Done);
    world.observe()
}

fn eviction(observed: &Observation, ordinal: Ordinal) -> Step {
    Step::Confirm(Action::EvictPod(ordinal, observed.pods[&ordinal].uid.clone()))
}

#[test]
fn the_leader_restarts_last() {
    let mut observed = settled(3);
    observed.spec.revision = Revision(1);
    assert_eq!(next(&observed), eviction(&observed, 2));
    let cluster = observed.cluster.as_mut().unwrap();
    cluster.leader = cluster.members.iter().find(|member| member.ordinal == 2).unwrap().id;
    assert_eq!(next(&observed), eviction(&observed, 1));
}

#[test]
fn a_bad_image_reaches_no_second_pod() {
    let mut observed = settled(3);
    observed.spec.revision = BAD_IMAGE;
    observed.pods.entry(2).and_modify(|pod| (pod.revision, pod.state) = (Some(BAD_IMAGE), PodState::Down));
    observed.pods.entry(1).and_modify(|pod| pod.state = PodState::Down);
    assert_eq!(next(&observed), Step::Wait(Obstacle::PodNotReady(1)));
    let adopted = Observation { stable_revision: None, ..observed.clone() };
    assert_eq!(next(&adopted), Step::Wait(Obstacle::PodNotReady(1)));
    observed.pods.remove(&1);
    assert_eq!(next(&observed), Step::Act(Action::CreatePod(1, Template::Stable)));
}

#[test]
fn a_single_node_restarts_unless_that_deletes_its_volume() {
    let mut observed = settled(1);
    observed.spec.revision = Revision(1);
    assert_eq!(next(&observed), eviction(&observed, 0));
    observed.claims.entry(0).and_modify(|claim| claim.state = ClaimState::Terminating);
    assert!(matches!(next(&observed), Step::Wait(Obstacle::CannotStop(0, _))));
    observed.pods.entry(0).and_modify(|pod| pod.state = PodState::Down);
    observed.cluster = None;
    assert_eq!(next(&observed), Step::Wait(Obstacle::NoLeader));
}

#[test]
fn a_claim_of_unknown_contents_stays() {
    let mut observed = settled(3);
    observed.claims.insert(3, observed.claims[&0].clone());
    assert_eq!(next(&observed), Step::Done);
}

#[test]
fn a_replaced_member_does_not_stay_active() {
    let mut observed = settled(3);
    let members = &mut observed.cluster.as_mut().unwrap().members;
    members.push(Member { id: NodeId(3), ..members[1].clone() });
    members[1].is_live = false;
    assert_eq!(next(&observed), Step::Confirm(Action::Decommission(NodeId(1))));
}

#[test]
fn three_nodes_do_not_shrink() {
    let mut observed = settled(3);
    observed.spec.replicas = 1;
    assert_eq!(next(&observed), Step::Wait(Obstacle::TooFewReplicas));
}

#[test]
fn another_cluster_is_left_alone() {
    let mut observed = settled(4);
    (observed.spec.replicas, observed.record) = (3, Record::Cluster(ClusterId(2)));
    assert_eq!(next(&observed), Step::Wait(Obstacle::OtherCluster(ClusterId(1))));
}
