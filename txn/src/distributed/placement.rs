//! Takes a gateway's reservations of new storage to the meta leader's placer, and again to the next one.

use std::sync::Arc;

use cluster::placement::{MIN_DEFAULT_VOTERS, Policy, Replicas, Survive};
use cluster::proto::txn::request::Kind;
use cluster::proto::txn::{ReserveStorage, StorageReserved};

use super::own_epoch::OwnEpoch;
use super::wire;
use crate::lock::TxnId;
use crate::placer::Reservation;
use crate::{Result, TxnDb};

pub(crate) async fn reserve(db: &TxnDb, reservation: &Reservation) -> Result<Option<String>> {
    {
        let mut reservations = db.peers.own_epoch()?.reservations.lock();
        reservations.retain(|earlier| earlier.is_held(db));
        reservations.push(reservation.clone());
    }
    let reserved: StorageReserved = db.ask_meta_leader(|| Kind::ReserveStorage(message(reservation))).await?;
    Ok(reserved.unmet)
}

pub(super) async fn serve(db: &TxnDb, request: ReserveStorage) -> Result<StorageReserved> {
    Ok(StorageReserved { unmet: db.reserve_storage(reservation(request)?).await? })
}

/// At a gateway: those of its open transactions.
pub(super) fn held(db: &TxnDb, epoch: &OwnEpoch) -> Vec<ReserveStorage> {
    epoch.reservations.lock().iter().filter(|reservation| reservation.is_held(db)).map(message).collect()
}

/// The next meta leader's half of `held`.
pub(super) fn restore(db: &TxnDb, sent: ReserveStorage) -> Result<()> {
    reservation(sent).map(|reservation| db.add_reservation(reservation))
}

fn message(Reservation { owner, lock, spans, policy }: &Reservation) -> ReserveStorage {
    ReserveStorage {
        owner: owner.0,
        lock: wire::bytes(lock),
        spans: wire::put_spans(spans),
        replicas: match policy.replicas {
            Replicas::Count(count) => Some(count.into()),
            Replicas::Default => Some(MIN_DEFAULT_VOTERS as u32),
            Replicas::All => None,
        },
        has_default_replicas: policy.replicas == Replicas::Default,
        regions: policy.regions.clone(),
        survives_region: policy.survive == Survive::Region,
        is_strict: policy.is_strict,
    }
}

fn reservation(sent: ReserveStorage) -> Result<Reservation> {
    let count = sent.replicas.map(u8::try_from).transpose().map_err(|_| wire::malformed())?;
    let policy = Policy {
        replicas: match sent.has_default_replicas {
            true => Replicas::Default,
            false => count.map_or(Replicas::All, Replicas::Count),
        },
        regions: sent.regions,
        survive: if sent.survives_region { Survive::Region } else { Survive::Zone },
        is_strict: sent.is_strict,
    };
    Ok(Reservation {
        owner: TxnId(sent.owner),
        lock: wire::key(&sent.lock),
        spans: wire::spans(sent.spans),
        policy: Arc::new(policy),
    })
}
