//! Replication origins: the names under which programs apply the changes of another server, and record how far they have come.
//!
//! | row | key, under the storage id of `progress` | value |
//! |---|---|---|
//! | origin | `index 2 · bytes of the name` | JSON of `StoredOrigin` |
//! | id in use | `index 3 · id u32` | JSON of its name |
//!
//! A position commits together with the rows that it counts. A subscription has an origin too, which is only a view of its `progress`.

use super::progress::{self, damaged, key_of};
use crate::access::Origin;
use serde::{Deserialize, Serialize};
use sql_catalog::txn_error;
use sql_state::info::locks::SessionLocks;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{Key, Lsn, ReadView, Transaction};

const BY_NAME: u32 = 2;
const BY_ID: u32 = 3;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredOrigin {
    /// It is below the OIDs of subscriptions.
    pub(super) id: Oid,
    pub(super) name: String,
    /// This is the position at the source.
    pub(super) reached: Option<Lsn>,
}

fn key(name: &str) -> Key {
    [&key_of(BY_NAME, &[])[..], name.as_bytes(), b"\0"].concat().into()
}

pub(super) fn undefined(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("replication origin \"{name}\" does not exist"))
}

pub(crate) fn of_session(locks: &SessionLocks) -> Option<Box<Origin>> {
    locks.origin.lock().as_ref().map(|it| Box::new(Origin { name: it.name.clone(), lsn: it.lsn }))
}

pub(super) async fn all(view: &ReadView) -> Result<Vec<StoredOrigin>> {
    let mut all: Vec<StoredOrigin> = progress::records(view, &key_of(BY_NAME, &[])).await?;
    all.sort_unstable_by_key(|it| it.id);
    Ok(all)
}

fn decode(row: Option<impl AsRef<[u8]>>) -> Result<Option<StoredOrigin>> {
    row.map(|row| serde_json::from_slice(row.as_ref()).map_err(damaged)).transpose()
}

/// Reads an origin from a view, unless the transaction has changed it.
pub(super) async fn read(txn: &Transaction, view: &ReadView, name: &str) -> Result<Option<StoredOrigin>> {
    let key = key(name);
    match txn.written(&key).await.map_err(txn_error)? {
        Some(own) => decode(own.row),
        None => decode(view.get(&key).await.map_err(txn_error)?),
    }
}

/// Locks a name, and returns its newest origin.
pub(super) async fn lock(txn: &mut Transaction, name: &str) -> Result<Option<StoredOrigin>> {
    let key = key(name);
    let newest = txn.lock_unique(&key, None).await.map_err(txn_error)?;
    decode(txn.written(&key).await.map_err(txn_error)?.map_or(newest, |own| own.row))
}

/// The name must be locked.
pub(super) fn put(txn: &mut Transaction, origin: &StoredOrigin) -> Result<()> {
    txn.put(key(&origin.name), serde_json::to_vec(origin).map_err(damaged)?.into());
    Ok(())
}

/// Returns the new origin's id, which is the lowest free one.
pub(super) async fn create(txn: &mut Transaction, name: &str) -> Result<Oid> {
    if lock(txn, name).await?.is_some() {
        let message = "duplicate key value violates unique constraint \"pg_replication_origin_roname_index\"";
        return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, message)
            .with_detail(format!("Key (roname)=({name}) already exists.")));
    }
    for id in (1..Oid::FIRST_USER.0).map(Oid) {
        let key = key_of(BY_ID, &[id]);
        if txn.lock_if_absent(&key, None).await.map_err(txn_error)?.is_none() {
            txn.put(key, serde_json::to_vec(name).map_err(damaged)?.into());
            return put(txn, &StoredOrigin { id, name: name.to_owned(), reached: None }).map(|()| id);
        }
    }
    Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "could not find free replication origin ID"))
}

pub(super) async fn remove(txn: &mut Transaction, name: &str) -> Result<()> {
    let id = key_of(BY_ID, &[lock(txn, name).await?.ok_or_else(|| undefined(name))?.id]);
    txn.lock_unique(&id, None).await.map_err(txn_error)?;
    txn.delete(id);
    txn.delete(key(name));
    Ok(())
}

/// Lets the commit of a transaction move an origin forward.
pub(crate) async fn advance_with_commit(txn: &mut Transaction, to: &Origin) -> Result<()> {
    let stored = lock(txn, &to.name).await?.ok_or_else(|| undefined(&to.name))?;
    let reached = Some(Lsn(to.lsn));
    if reached > stored.reached { put(txn, &StoredOrigin { reached, ..stored }) } else { Ok(()) }
}
