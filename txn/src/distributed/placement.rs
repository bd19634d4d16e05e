//! Takes a gateway's reservation of new storage to the meta leader's placer.

use std::sync::Arc;

use cluster::placement::{Policy, Replicas, Survive};
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{ReserveStorage, StorageReserved};

use super::wire;
use crate::lock::TxnId;
use crate::placer::Reservation;
use crate::{Error, Result, TxnDb};

pub(crate) async fn reserve(db: &TxnDb, reservation: &Reservation) -> Result<Option<String>> {
    let Reservation { owner, lock, spans, policy } = reservation;
    let request = ReserveStorage {
        owner: owner.0,
        lock: wire::bytes(lock),
        spans: wire::put_spans(spans),
        replicas: match policy.replicas {
            Replicas::Count(count) => Some(count.into()),
            Replicas::All => None,
        },
        regions: policy.regions.clone(),
        survives_region: policy.survive == Survive::Region,
        is_strict: policy.is_strict,
    };
    let meta_leader = db.peers.meta_leader().ok_or(Error::NotLeader)?;
    let reserved: StorageReserved = meta_leader.call(Kind::ReserveStorage(request)).await?;
    Ok(reserved.unmet)
}

pub(super) async fn serve(db: &TxnDb, request: ReserveStorage) -> Result<StorageReserved> {
    let count = request.replicas.map(u8::try_from).transpose().map_err(|_| wire::malformed())?;
    let policy = Policy {
        replicas: count.map_or(Replicas::All, Replicas::Count),
        regions: request.regions,
        survive: if request.survives_region { Survive::Region } else { Survive::Zone },
        is_strict: request.is_strict,
    };
    let reservation = Reservation {
        owner: TxnId(request.owner),
        lock: wire::key(&request.lock),
        spans: wire::spans(request.spans),
        policy: Arc::new(policy),
    };
    Ok(StorageReserved { unmet: db.reserve_storage(reservation).await? })
}
