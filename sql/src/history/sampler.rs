//! Samples the sessions of a node for `pg_activity_history`, and finds their long waits for `pg_conflicts`.

use super::conflict::Conflict;
use super::{query_of, record};
use cluster::proto::history::{self as proto, Record, record::Body};
use sql_runtime::node::SqlNode;
use sql_state::shared::activity::{Activity, BackendState};
use sql_state::shared::{SessionHandle, Sessions};
use sql_types::types::now;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A sample has so many of the oldest transactions, which are those that block others, and as many of the rest.
const MAX_OF_EACH: usize = 32;
/// A wait for a lock is a conflict from this age on. Finding its blockers can take a round trip to every node.
const LONG_WAIT: Duration = Duration::from_millis(100);

/// The long waits of the last sample, by session and start. Each is recorded when it has ended.
#[derive(Default)]
pub struct Sampler(BTreeMap<(i32, Instant), Record>);

impl Sampler {
    /// Blocks. `running` has the sessions of the meta leader and of the gateway, as far as this node is either.
    pub fn sample<'a>(&mut self, running: impl Iterator<Item = (&'a SqlNode, &'a Sessions)>) -> Vec<Record> {
        let (mut before, mut records) = (std::mem::take(self), vec![]);
        for (node, sessions) in running {
            records.extend(self.sample_sessions(node, sessions, &mut before));
        }
        records.extend(before.0.into_values());
        records
    }

    /// Takes over the waits of `before` that go on.
    fn sample_sessions(&mut self, node: &SqlNode, sessions: &Sessions, before: &mut Sampler) -> Vec<Record> {
        let (time, mut records) = (now(), vec![]);
        let mut everywhere = None;
        for (handle, activity, weight) in chosen(sessions) {
            let mut blocked_by = vec![];
            if let Some(wait) = handle.lock_wait().filter(|wait| wait.since.elapsed() >= LONG_WAIT) {
                let blockers = node.db.blockers_of(handle.pid.cast_unsigned().into());
                blocked_by.extend(blockers.into_iter().filter_map(|pid| i32::try_from(pid).ok()));
                let mut conflict = before.0.remove(&(handle.pid, wait.since)).unwrap_or_else(|| {
                    let blocker = blocked_by.first().map(|pid| (*pid, find(*pid, sessions, &mut everywhere)));
                    let (time, session) = (activity.lock_wait_start.unwrap_or(time), (handle.pid, &activity));
                    Conflict { kind: "lock wait", time, session, key: Some(&wait.key), blocker }.record(node)
                });
                if let Some(Body::Conflict(conflict)) = &mut conflict.body {
                    conflict.wait_micros = u64::try_from(wait.since.elapsed().as_micros()).ok();
                }
                self.0.insert((handle.pid, wait.since), conflict);
            }
            records.push(record(
                time,
                &activity,
                Body::Activity(sample(node, handle.pid, &activity, blocked_by, weight)),
            ));
        }
        records
    }
}

/// The sessions that run a statement or are in a transaction, each with the number that it stands for.
fn chosen(sessions: &Sessions) -> Vec<(Arc<SessionHandle>, Activity, f32)> {
    let mut busy = sessions.handles();
    busy.retain(|handle| handle.activity.lock().state != BackendState::Idle);
    busy.sort_by_cached_key(|handle| handle.activity.lock().transaction_start.unwrap_or(i64::MAX));
    let rest = busy.split_off(busy.len().min(MAX_OF_EACH));
    let (count, step) = (rest.len(), rest.len().div_ceil(MAX_OF_EACH).max(1));
    let weight = count as f32 / count.div_ceil(step) as f32;
    let weighted =
        busy.into_iter().map(|it| (it, 1.0)).chain(rest.into_iter().step_by(step).map(|it| (it, weight)));
    let sampled = weighted.map(|(handle, weight)| (handle.current_activity(), handle, weight));
    sampled
        .filter(|(it, ..)| it.state != BackendState::Idle)
        .map(|(it, handle, weight)| (handle, it, weight))
        .collect()
}

/// A session of any node. The other nodes are asked once.
pub(crate) fn find(
    pid: i32,
    sessions: &Sessions,
    everywhere: &mut Option<BTreeMap<i32, Activity>>,
) -> Option<Activity> {
    let ask = || sessions.all_activity().unwrap_or_default().into_iter().collect();
    sessions.activity_of(pid).or_else(|| everywhere.get_or_insert_with(ask).get(&pid).cloned())
}

fn sample(
    node: &SqlNode,
    pid: i32,
    activity: &Activity,
    blocked_by: Vec<i32>,
    weight: f32,
) -> proto::Activity {
    let names =
        activity.wait.map(|wait| wait.names()).map(|(kind, event)| (kind.to_owned(), event.to_owned()));
    let (wait_event_type, wait_event) = names.unzip();
    proto::Activity {
        pid,
        application_name: activity.application_name.clone(),
        state: activity.state.name().to_owned(),
        wait_event_type,
        wait_event,
        transaction_start: activity.transaction_start,
        query_start: activity.query_start,
        query: query_of(activity, node),
        blocked_by,
        weight,
    }
}
