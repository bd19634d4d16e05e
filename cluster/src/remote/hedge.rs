//! One round of a read over the replicas of a range. A replica that is slow to answer does not hold it up: the next one is asked too,
//! and the first to serve the read counts. So a paused node costs a short delay, and a slow one still serves if no other can.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use storage::Result;

use crate::NodeId;
use crate::proto::placement::Response;
use crate::rpc::wait_within;

#[derive(Clone, Copy)]
pub(super) struct Waits {
    /// The next replica is asked when no answer has come for this long.
    pub(super) hedge: Duration,
    /// The wait for the remaining answers, once all replicas have been asked and one has refused. That one may serve the next round.
    pub(super) after_refusal: Duration,
}

#[derive(Default)]
pub(super) struct Round {
    pub(super) served: Option<(NodeId, Response)>,
    /// The nodes that have not answered, except for those that were asked after the one that has served.
    pub(super) silent: Vec<NodeId>,
}

/// Blocks until a replica serves the read, until none is worth waiting for, or until the thread's statement has to end.
pub(super) fn ask_in_turn(
    nodes: Vec<NodeId>,
    waits: Waits,
    ask: impl Fn(NodeId) -> Result<BoxFuture<'static, Option<Response>>>,
) -> Result<Round> {
    let (mut unasked, mut pending) = (nodes.into_iter(), FuturesUnordered::new());
    let (mut silent, mut last_wait) = (vec![], Duration::MAX);
    loop {
        if let Some(node) = unasked.next() {
            silent.push(node);
            pending.push(ask(node)?.map(move |response| (node, response)));
        }
        let has_asked_all = unasked.as_slice().is_empty();
        let limit = if has_asked_all { last_wait } else { waits.hedge };
        let Ok(answer) = wait_within(limit, pending.next()) else { return Ok(Round::default()) };
        match answer.flatten() {
            Some((node, Some(response))) if response.is_served => {
                let silent = silent.into_iter().take_while(|earlier| *earlier != node).collect();
                return Ok(Round { served: Some((node, response)), silent });
            }
            Some((node, Some(_))) => {
                silent.retain(|other| *other != node);
                last_wait = waits.after_refusal;
            }
            None if has_asked_all => return Ok(Round { served: None, silent }),
            Some((_, None)) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use futures::channel::oneshot;
    use futures::future::{pending, ready};

    use super::*;

    #[derive(Clone, Copy)]
    enum Replica {
        Serves,
        Refuses,
        Dead,
        Paused,
        /// It serves when the last replica has been asked.
        Slow,
    }

    /// The nodes are numbered from 0. Returns the one that has served, the silent ones, and how many were asked.
    fn round(replicas: &[Replica], hedge: Duration) -> (Option<u64>, Vec<u64>, usize) {
        let response = |is_served| Some(Response { is_served, ..Response::default() });
        let (asked, slow) = (Cell::new(0), RefCell::new(Vec::<oneshot::Sender<()>>::new()));
        let ask = |node: NodeId| {
            asked.set(asked.get() + 1);
            if asked.get() == replicas.len() {
                slow.take().into_iter().for_each(|release| release.send(()).unwrap());
            }
            Ok(match replicas[node.0 as usize] {
                Replica::Serves => ready(response(true)).boxed(),
                Replica::Refuses => ready(response(false)).boxed(),
                Replica::Dead => ready(None).boxed(),
                Replica::Paused => pending().boxed(),
                Replica::Slow => {
                    let (release, released) = oneshot::channel();
                    slow.borrow_mut().push(release);
                    released.map(move |_| response(true)).boxed()
                }
            })
        };
        let nodes = (0..replicas.len() as u64).map(NodeId).collect();
        let Round { served, silent } =
            ask_in_turn(nodes, Waits { hedge, after_refusal: hedge }, ask).unwrap();
        (served.map(|(node, _)| node.0), silent.into_iter().map(|node| node.0).collect(), asked.get())
    }

    #[test]
    fn an_answer_needs_no_wait_and_no_further_replica() {
        use Replica::{Dead, Refuses, Serves};
        assert_eq!(round(&[Serves, Serves], Duration::MAX), (Some(0), vec![], 1));
        assert_eq!(round(&[Dead, Refuses, Serves, Serves], Duration::MAX), (Some(2), vec![0], 3));
        assert_eq!(round(&[Refuses, Dead], Duration::MAX), (None, vec![1], 2));
        assert_eq!(round(&[], Duration::MAX), (None, vec![], 0));
    }

    #[test]
    fn a_replica_that_never_answers_holds_up_no_round() {
        use Replica::{Paused, Refuses, Serves, Slow};
        let hedge = Duration::from_millis(1);
        assert_eq!(round(&[Paused, Serves, Serves], hedge), (Some(1), vec![0], 2));
        assert_eq!(round(&[Refuses, Refuses, Paused], hedge), (None, vec![2], 3));
        assert_eq!(round(&[Paused, Slow, Paused], hedge), (Some(1), vec![0], 3));
    }
}
