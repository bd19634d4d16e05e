use super::*;
use futures::FutureExt;
use std::pin::pin;
use std::time::Duration;

fn node(limit: u32, reserved: usize) -> Arc<Admission> {
    let admission = Arc::new(Admission::new(reserved));
    admission.follow_limit(0, || Some(limit));
    admission
}

fn session(admission: &Arc<Admission>, role: u32, quota: Quota) -> Place {
    let place = Place::default();
    place.join(admission, Oid(role), quota);
    place
}

/// Queues the sessions in their order, frees `holder`, and lets each one leave when it is admitted. Returns their indexes.
fn order_of_admission(holder: &Place, sessions: &[Place]) -> Vec<usize> {
    let mut waits: Vec<_> = sessions.iter().map(|place| Box::pin(place.enter(None))).enumerate().collect();
    assert!(waits.iter_mut().all(|(_, wait)| wait.now_or_never().is_none()));
    holder.leave();
    let mut order = vec![];
    while let Some(at) = waits.iter_mut().position(|(_, wait)| wait.now_or_never().is_some()) {
        let (index, _) = waits.remove(at);
        sessions[index].leave();
        order.push(index);
    }
    order
}

#[test]
fn roles_are_served_in_turn() {
    let admission = node(1, 0);
    let holder = session(&admission, 1, Quota::Node);
    assert!(holder.try_enter());
    let sessions = [1, 1, 1, 2, 2, 3].map(|role| session(&admission, role, Quota::Node));
    assert_eq!(order_of_admission(&holder, &sessions), [0, 3, 5, 1, 4, 2]);
    assert_eq!(admission.taken.load(SeqCst), 0);
}

#[test]
fn reserved_places_are_for_superusers_and_cost_the_others_none() {
    let admission = node(1, 1);
    let [holder, other] = [1, 1].map(|role| session(&admission, role, Quota::Node));
    let [admin, second] = [2, 2].map(|role| session(&admission, role, Quota::Superuser));
    assert_eq!([&holder, &other, &admin, &second].map(Place::try_enter), [true, false, true, false]);
    assert_eq!(order_of_admission(&holder, &[other, second]), [0, 1]);
}

#[test]
fn a_lent_place_is_free_for_the_node_and_not_for_the_role() {
    let admission = node(1, 0);
    let [first, second] = [1, 1].map(|role| session(&admission, role, Quota::Role(1)));
    let [stranger, late] = [2, 2].map(|role| session(&admission, role, Quota::Node));
    assert!(first.try_enter() && !stranger.try_enter());
    let mut wait = pin!(second.enter(None));
    first.lend();
    assert!(wait.as_mut().now_or_never().is_none());
    assert!(stranger.try_enter(), "it passes a role that is at its limit");
    first.reclaim();
    stranger.leave();
    assert!(!late.try_enter(), "the place counts again");
    first.leave();
    assert!(!late.try_enter(), "the queue comes first");
    assert!(wait.now_or_never().is_some());
}

#[test]
fn an_abandoned_wait_leaks_no_place() {
    for is_granted in [false, true] {
        let admission = node(1, 0);
        let [holder, waiter] = [1, 1].map(|role| session(&admission, role, Quota::Role(5)));
        assert!(holder.try_enter());
        let mut wait = Box::pin(waiter.enter(None));
        assert!(wait.as_mut().now_or_never().is_none());
        if is_granted {
            holder.leave();
        }
        drop(wait);
        holder.leave();
        assert_eq!((admission.taken.load(SeqCst), admission.pool(Oid(1)).open.load(SeqCst)), (0, 0));
    }
}

#[test]
fn a_higher_limit_serves_the_queue_and_an_older_one_is_ignored() {
    let admission = node(1, 0);
    let [holder, waiter] = [1, 1].map(|role| session(&admission, role, Quota::Node));
    assert!(holder.try_enter());
    let mut wait = pin!(waiter.enter(None));
    assert!(wait.as_mut().now_or_never().is_none());
    admission.follow_limit(2, || None);
    admission.follow_limit(1, || Some(1));
    assert!(wait.now_or_never().is_some());
    assert_eq!(admission.limit(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_hold_under_contention_and_no_waiter_is_forgotten() {
    let (admission, inside) = (node(3, 0), Arc::new([0, 0].map(AtomicU32::new)));
    let client = |number: u32| {
        let (role, inside) = (number % 2, inside.clone());
        let place = session(&admission, role, Quota::Role(2));
        tokio::spawn(async move {
            for _ in 0..500 {
                if !place.try_enter() {
                    place.enter(Some(Duration::from_secs(60))).await.unwrap();
                }
                assert!(inside[role as usize].fetch_add(1, SeqCst) < 2);
                tokio::task::yield_now().await;
                inside[role as usize].fetch_sub(1, SeqCst);
                place.leave();
            }
        })
    };
    futures::future::try_join_all((0..16).map(client)).await.unwrap();
    assert_eq!(admission.taken.load(SeqCst), 0);
}
