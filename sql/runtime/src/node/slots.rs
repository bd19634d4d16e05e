//! Replication slots as they are stored: one JSON row each, under `catalog::store::slot_key`.
//!
//! A session that uses a slot holds an advisory lock on its name, outside all databases. The lock ends with the epoch of the
//! session's node, and so do that node's commits and responses. That fences a sender whose node was cut off.

use super::SqlNode;
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::Capture;
use sql_catalog::catalog::store::{archive, slot_key, slots_span};
use sql_catalog::txn_error;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{Direction, KvBlock, LockObject, TxnOptions};

/// Without `max_slot_wal_keep_size`, a slot may retain one in so many bytes of the disk.
const DISK_SHARE: u64 = 10;
/// A full disk does not cost a slot that retains less: it is not the cause.
const MIN_LIMIT_BYTES: u64 = 64 << 20;
const SCAN_ROWS: usize = 256;
const SCAN_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Plugin {
    Pgoutput,
    Wal2json,
    TestDecoding,
}

impl Plugin {
    pub fn named(name: &str) -> Result<Plugin> {
        let all = [Plugin::Pgoutput, Plugin::Wal2json, Plugin::TestDecoding];
        all.into_iter().find(|it| it.name() == name).ok_or_else(|| {
            SqlError::not_built(format!("output plugin \"{name}\""))
                .with_hint("Use pgoutput, wal2json or test_decoding.")
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Plugin::Pgoutput => "pgoutput",
            Plugin::Wal2json => "wal2json",
            Plugin::TestDecoding => "test_decoding",
        }
    }

    /// The tables whose changes it needs.
    pub fn capture(self) -> Capture {
        match self {
            Plugin::Pgoutput => Capture::Published,
            Plugin::Wal2json | Plugin::TestDecoding => Capture::All,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Persistence {
    /// The slot exists only while its lock is held. Every slot is temporary until its creation is complete.
    Temporary,
    Permanent,
}

/// Why a slot is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Invalidation {
    RetainedTooMuch,
    DataLoss,
}

/// The columns of `pg_stat_replication`. An LSN of 0 has not been reported, as in the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderStatus {
    pub pid: i32,
    pub has_caught_up: bool,
    pub sent: u64,
    pub written: u64,
    pub flushed: u64,
    pub replayed: u64,
    pub reply_time: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slot {
    pub name: String,
    pub plugin: Plugin,
    pub database: Oid,
    pub persistence: Persistence,
    /// The timestamp at which its creation began. It tells the slot from earlier ones of its name.
    pub created: u64,
    /// The LSN at that time. `None`: it was the timestamp.
    #[serde(default)]
    pub created_lsn: Option<u64>,
    /// `pg_replication_slots.failover` is false. The slot survives a failover all the same.
    #[serde(default)]
    pub declines_failover: bool,
    /// `SqlNode::restore_id` at its creation.
    pub restore_id: i64,
    /// The consumer has all transactions that end at or before this LSN. It is `None` during the creation.
    pub confirmed: Option<u64>,
    pub invalidation: Option<Invalidation>,
    /// It is valid while the session with its process id holds the lock.
    pub sender: Option<SenderStatus>,
    pub decoded_transactions: u64,
    pub decoded_bytes: u64,
}

impl Slot {
    /// The log is kept from this LSN on.
    pub fn restart_lsn(&self) -> txn::Lsn {
        txn::Lsn(self.confirmed.or(self.created_lsn).unwrap_or(self.created))
    }

    /// All versions must agree on the hash, which is 64-bit FNV-1a.
    pub fn lock(name: &str) -> LockObject {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325, step);
        LockObject::Advisory {
            database: Oid::NONE.0,
            high: (hash >> 32) as u32,
            low: hash as u32,
            pair: false,
        }
    }

    /// Fails with 55000 if the slot is lost.
    pub fn check_valid(&self) -> Result<()> {
        let reason = match self.invalidation {
            None => return Ok(()),
            Some(Invalidation::RetainedTooMuch) => "it exceeded the maximum reserved size",
            Some(Invalidation::DataLoss) => "the cluster was recovered with data loss",
        };
        let message = format!("cannot read from logical replication slot \"{}\"", self.name);
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_detail(format!("This slot has been invalidated because {reason}."))
            .with_hint("Drop the slot, create a new one, and copy the tables again."))
    }

    fn decode(row: &[u8]) -> Result<Slot> {
        serde_json::from_slice(row).map_err(|error| {
            SqlError::new(SqlState::DATA_CORRUPTED, format!("a replication slot cannot be read: {error}"))
        })
    }
}

/// What the meta leader last measured of a slot.
#[derive(Clone, Debug)]
pub struct SlotUsage {
    pub name: String,
    /// `None`: the slot is lost.
    pub retained_bytes: Option<u64>,
}

impl SqlNode {
    /// Returns the newest rows of all slots, by name.
    pub async fn slots(&self) -> Result<Vec<Slot>> {
        self.refresh().await?;
        let mut scan = self.db.view(self.db.snapshot_ts()).scan(slots_span(), Direction::Forward);
        let (mut block, mut slots) = (KvBlock::default(), vec![]);
        while scan.next_block(SCAN_ROWS, SCAN_BYTES, &mut block).await.map_err(txn_error)? {
            for (_, row) in block.iter() {
                slots.push(Slot::decode(row)?);
            }
        }
        Ok(slots)
    }

    pub async fn slot(&self, name: &str) -> Result<Option<Slot>> {
        self.refresh().await?;
        let row = self.db.view(self.db.snapshot_ts()).get(&slot_key(name)).await.map_err(txn_error)?;
        row.map(|row| Slot::decode(&row)).transpose()
    }

    /// Adds, changes or removes a row in a transaction of its own.
    pub async fn change_slot<T>(
        &self,
        name: &str,
        change: impl FnOnce(&mut Option<Slot>) -> Result<T>,
    ) -> Result<T> {
        self.refresh().await?;
        let (key, mut txn) = (slot_key(name), self.db.begin(TxnOptions::default()));
        txn.start_statement();
        let row = txn.lock_unique(&key, None).await.map_err(txn_error)?;
        let before = row.map(|row| Slot::decode(&row)).transpose()?;
        let mut after = before.clone();
        let result = change(&mut after)?;
        match &after {
            _ if after == before => return Ok(result),
            Some(slot) => txn.put(key, serde_json::to_vec(slot).expect("a slot has no map").into()),
            None => txn.delete(key),
        }
        txn::Uncancellable::new(txn.commit()).await.map_err(txn_error)?;
        Ok(result)
    }

    /// Whether the slot has ended with its database, or came from a backup.
    pub fn is_obsolete_slot(&self, slot: &Slot) -> bool {
        slot.restore_id != self.restore_id || self.catalog.snapshot(slot.database).is_none()
    }

    /// Estimates the bytes of changes and of old definitions that a slot retains.
    pub async fn retained_bytes(&self, slot: &Slot) -> Result<u64> {
        let restart = self.db.log_position(slot.restart_lsn()).await.map_err(txn_error)?;
        let changes = self.db.retained_change_bytes(restart).await.map_err(txn_error)?;
        Ok(changes + archive::bytes_since(&self.db, restart.ts).await?)
    }

    /// A slot that retains more bytes is lost. The limit shrinks when the cluster runs out of disk space.
    pub fn max_slot_bytes(&self) -> Option<u64> {
        let megabytes = self.system.defaults().1.integer("max_slot_wal_keep_size");
        let configured = u64::try_from(megabytes).ok().map(|megabytes| megabytes << 20);
        let Some(disk) = self.options.cluster.disk_space() else { return configured };
        let room = self.options.cluster.room_for_writes().unwrap_or(u64::MAX);
        Some(configured.unwrap_or(disk.total / DISK_SHARE).min(room.max(MIN_LIMIT_BYTES)))
    }
}
