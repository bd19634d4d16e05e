//! A gateway that fails between a commit and its notifications leaves no listener waiting for them.

use crate::support::{Client, comes, sessions, start};
use cluster::NodeId;
use cluster::proto::sql::leader_request::Kind;
use cluster::proto::sql::{Join, LeaderRequest, Notify};
use cluster::rpc::{Channel, Envelope, Service, Wire};
use futures::future::BoxFuture;
use std::sync::Arc;
use storage::vfs::SimVfs;

/// Hands envelopes straight to the other end, if there is one.
struct Direct(Option<Arc<Channel>>);

impl Wire for Direct {
    fn send(&self, envelope: Envelope) {
        if let Some(other) = &self.0 {
            other.receive(envelope);
        }
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        tokio::spawn(work);
    }
}

#[tokio::test]
async fn only_the_listeners_of_an_unfinished_commit_end_with_its_gateway() {
    let (node, sessions) = (start(SimVfs::new(1)).await, sessions());
    let [mut spared, mut ended] = [(); 2].map(|()| Client::new(&node, &sessions, "postgres"));
    spared.rows("LISTEN finished").await;
    ended.rows("LISTEN unfinished").await;
    let database = ended.0.info().unwrap().database.0;

    let at_leader = Channel::new(NodeId(2), Arc::new(Direct(None)));
    let at_gateway = Channel::new(NodeId(1), Arc::new(Direct(Some(at_leader.clone()))));
    sql::serve_gateway(&node, &sessions, &at_leader);
    at_gateway.notify(Service::Sql, &LeaderRequest { kind: Some(Kind::Join(Join { epoch: 1 })) });
    let [finished, _unfinished] = ["finished", "unfinished"].map(|channel| {
        let intent = Notify { database, committing: vec![channel.to_owned()], ..Notify::default() };
        at_gateway.call(Service::Sql, &LeaderRequest { kind: Some(Kind::Notify(intent)) })
    });
    drop(finished);
    at_leader.close();

    comes("the end of the listener", || ended.0.handle().is_terminated()).await;
    assert_eq!(ended.0.handle().termination_error().unwrap().code().code(), "57P01");
    assert!(!spared.0.handle().is_terminated());
}
