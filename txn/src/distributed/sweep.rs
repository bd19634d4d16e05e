//! The search for deleted keys (`gc::sweep`), which the meta leader hands to the leaders of the ranges, so that no row travels.

use std::sync::Arc;

use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{Sweep, Swept};
use cluster::rpc::Channel;
use storage::Ts;
use storage::engine::Span;

use super::wire;
use crate::detach::yield_once;
use crate::{Error, Result, TxnDb};

/// At the meta leader: `purge_some` for a span of one range. A purge may be repeated.
pub(crate) async fn at_leader(db: &Arc<TxnDb>, span: Span, safe: Ts) -> Result<Vec<u8>> {
    let Some(peer) = db.lead_of(&span.lo).peer().cloned() else { return db.purge_some(span, safe).await };
    let request = Sweep { span: Some(wire::put_span(&span)), safe_point: safe.0 };
    match peer.call::<Swept>(Kind::Sweep(request)).await {
        Err(error) if error.asks_again() || matches!(error, Error::OutcomeUnknown) => {
            db.await_leader_of(&span.lo).await.map(|()| span.lo)
        }
        swept => Ok(swept?.next.into()),
    }
}

/// A gateway's half.
pub(super) async fn serve(db: &Arc<TxnDb>, channel: &Channel, request: Sweep) -> Result<Swept> {
    let (db, span) = (db.clone(), wire::span(request.span.ok_or_else(wire::malformed)?));
    if !db.leads_key(&span.lo) {
        return Err(Error::NotLeader);
    }
    let work = async move {
        yield_once().await;
        db.purge_some(span, Ts(request.safe_point)).await
    };
    Ok(Swept { next: channel.offload(Box::pin(work)).await?.into() })
}
