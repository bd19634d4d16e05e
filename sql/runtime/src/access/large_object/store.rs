//! Large objects as rows of the ordinary key space, under storage id 17. Each key begins with the database.
//!
//! | row | key | value |
//! |---|---|---|
//! | object | `index 0 · database u32 · object u32` | format byte 1, then JSON of `LargeObject` |
//! | page | `index 1 · database u32 · object u32 · number u32` | up to 2048 bytes; what is missing reads as zeros |
//! | comment | `index 2 · database u32 · object u32` | text |
//!
//! Whoever writes pages holds the object's row, so that nobody removes it meanwhile.

use crate::access::context::ExecContext;
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::AclItem;
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::has_privileges_of;
use sql_catalog::txn_error;
use sql_syntax::words::ObjectKind;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyReader, KeyWriter, prefix_span, table_prefix};
use txn::{Key, KvBlock, LockMode, ReadView, WaitPolicy};

const LARGE_OBJECTS: u64 = 17;
const OBJECTS: u32 = 0;
const PAGES: u32 = 1;
const COMMENTS: u32 = 2;
const FORMAT: u8 = 1;

/// Bytes of a page.
pub(crate) const PAGE: usize = 2048;

/// Who may do what with one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LargeObject {
    pub owner: Oid,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acl: Option<Vec<AclItem>>,
}

impl LargeObject {
    pub fn as_object(&self) -> Object<'_> {
        Object::new(ObjectKind::LargeObject, self.owner, self.acl.as_deref())
    }

    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut value = vec![FORMAT];
        serde_json::to_writer(&mut value, self)
            .map_err(|e| SqlError::internal(format!("large object: {e}")))?;
        Ok(value)
    }

    pub fn decode(value: &[u8]) -> Result<LargeObject> {
        match value.split_first() {
            Some((&FORMAT, json)) => serde_json::from_slice(json).map_err(|e| damaged(e.to_string())),
            _ => Err(damaged("unknown format")),
        }
    }
}

fn damaged(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("row of a large object: {what}"))
}

fn key_of(index: u32, database: Oid, object: Oid) -> KeyWriter {
    let mut key = KeyWriter::table(LARGE_OBJECTS, index);
    key.push_u32(database.0, ColumnOrder::KEY);
    key.push_u32(object.0, ColumnOrder::KEY);
    key
}

pub(crate) fn object_key(database: Oid, object: Oid) -> Key {
    key_of(OBJECTS, database, object).finish().into()
}

pub(super) fn page_key(database: Oid, object: Oid, page: u32) -> Key {
    let mut key = key_of(PAGES, database, object);
    key.push_u32(page, ColumnOrder::KEY);
    key.finish().into()
}

fn comment_key(database: Oid, object: Oid) -> Key {
    key_of(COMMENTS, database, object).finish().into()
}

/// The pages of an object from one on.
pub(super) fn pages_from(database: Oid, object: Oid, first: u32) -> Span {
    let all = prefix_span(&key_of(PAGES, database, object).finish());
    Span { lo: page_key(database, object, first).to_vec(), hi: all.hi }
}

/// The object and the number of the page under a key.
pub(super) fn numbers_of(key: &[u8]) -> Result<(Oid, u32)> {
    let mut reader = columns(key);
    reader.read_u32(ColumnOrder::KEY)?;
    let object = reader.read_u32(ColumnOrder::KEY)?;
    let page = reader.read_u32(ColumnOrder::KEY)?;
    object
        .zip(page)
        .map(|(object, page)| (Oid(object), page))
        .ok_or_else(|| damaged("a key without its numbers"))
}

/// The object of a key that ends with it.
fn object_of(key: &[u8]) -> Result<Oid> {
    let mut reader = columns(key);
    reader.read_u32(ColumnOrder::KEY)?;
    reader.read_u32(ColumnOrder::KEY)?.map(Oid).ok_or_else(|| damaged("a key without its numbers"))
}

fn columns(key: &[u8]) -> KeyReader<'_> {
    // The prefixes of all three are of one length.
    KeyReader::new(&key[table_prefix(LARGE_OBJECTS, OBJECTS).len().min(key.len())..])
}

/// All that a database has of one kind of row: objects, pages, comments.
pub fn spans(database: Oid) -> [Span; 3] {
    [OBJECTS, PAGES, COMMENTS].map(|index| {
        let mut key = KeyWriter::table(LARGE_OBJECTS, index);
        key.push_u32(database.0, ColumnOrder::KEY);
        prefix_span(&key.finish())
    })
}

pub async fn find(view: &ReadView, database: Oid, object: Oid) -> Result<Option<LargeObject>> {
    let row = view.get(&object_key(database, object)).await.map_err(txn_error)?;
    row.map(|row| LargeObject::decode(&row)).transpose()
}

/// The newest state of an object, whatever the snapshot.
pub(super) async fn latest(cx: &mut ExecContext<'_>, object: Oid) -> Result<Option<LargeObject>> {
    let key = object_key(cx.info.database, object);
    let row = cx.txn.open(cx.node).get_latest(&key).await.map_err(txn_error)?;
    row.map(|row| LargeObject::decode(&row)).transpose()
}

/// Reports 42501 for a user without the privileges of the owner.
pub fn require_owner(found: &LargeObject, object: Oid, cx: &ExecContext<'_>) -> Result<()> {
    if has_privileges_of(cx.txn.catalog().snapshot(), cx.info.role, found.owner) {
        return Ok(());
    }
    let message = format!("must be owner of large object {object}");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// Locks an object for the rest of the transaction; its newest state, with own changes.
pub async fn lock(cx: &mut ExecContext<'_>, object: Oid, mode: LockMode) -> Result<Option<LargeObject>> {
    let key = object_key(cx.info.database, object);
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    let txn = cx.txn.open(cx.node);
    let locked = txn.lock_row(&key, mode, wait).await.map_err(txn_error)?;
    let row = txn.written(&key).await.map_err(txn_error)?.map_or(locked.newest, |own| own.row);
    row.map(|row| LargeObject::decode(&row)).transpose()
}

/// Writes the row of an object that is locked.
pub fn put(cx: &mut ExecContext<'_>, object: Oid, new: &LargeObject, command: &str) -> Result<()> {
    let (key, row) = (object_key(cx.info.database, object), new.encode()?);
    cx.txn.write(cx.node, command)?.put(key, row.into());
    Ok(())
}

/// Removes an object that is locked, with its pages and its comment.
pub async fn remove(cx: &mut ExecContext<'_>, object: Oid, command: &str) -> Result<()> {
    let database = cx.info.database;
    let txn = cx.txn.write(cx.node, command)?;
    txn.delete(object_key(database, object));
    txn.delete_own(comment_key(database, object));
    remove_pages(cx, object, 0).await
}

/// Removes the pages from one on of an object that is locked.
pub(super) async fn remove_pages(cx: &mut ExecContext<'_>, object: Oid, first: u32) -> Result<()> {
    let view = cx.txn.fresh_view(cx.node).await?;
    let mut scan = view.scan(pages_from(cx.info.database, object, first), Direction::Forward);
    let mut block = KvBlock::default();
    while scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)? {
        cx.cancel.check()?;
        let txn = cx.txn.open(cx.node);
        block.iter().for_each(|(key, _)| txn.delete_own(Key::copy_from_slice(key)));
        txn.spill_if_needed().await.map_err(txn_error)?;
    }
    Ok(())
}

/// The comment on an object that is locked; `None` takes it away.
pub fn set_comment(cx: &mut ExecContext<'_>, object: Oid, text: Option<&str>) -> Result<()> {
    let key = comment_key(cx.info.database, object);
    let txn = cx.txn.write(cx.node, "COMMENT")?;
    match text {
        Some(text) => txn.put(key, text.as_bytes().to_vec().into()),
        None => txn.delete(key),
    }
    Ok(())
}

pub(super) async fn comment(view: &ReadView, database: Oid, object: Oid) -> Result<Option<String>> {
    let row = view.get(&comment_key(database, object)).await.map_err(txn_error)?;
    row.map(|row| text(&row)).transpose()
}

fn text(row: &[u8]) -> Result<String> {
    String::from_utf8(row.to_vec()).map_err(|_| damaged("a comment that is no text"))
}

/// The comments of a database.
pub(super) async fn comments(view: &ReadView, database: Oid) -> Result<Vec<(Oid, String)>> {
    let [.., span] = spans(database);
    all(view, span, text).await
}

/// The objects of a database, by OID.
pub async fn objects(view: &ReadView, database: Oid) -> Result<Vec<(Oid, LargeObject)>> {
    let [span, ..] = spans(database);
    all(view, span, LargeObject::decode).await
}

async fn all<T>(view: &ReadView, span: Span, read: fn(&[u8]) -> Result<T>) -> Result<Vec<(Oid, T)>> {
    let mut scan = view.scan(span, Direction::Forward);
    let (mut block, mut found) = (KvBlock::default(), vec![]);
    while scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)? {
        for (key, row) in block.iter() {
            found.push((object_of(key)?, read(row)?));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_decode_to_their_numbers_and_lie_in_their_spans() {
        let (database, object) = (Oid(5), Oid(70_000));
        let key = page_key(database, object, 300);
        assert_eq!(numbers_of(&key).unwrap(), (object, 300));
        let pages = pages_from(database, object, 300);
        assert!(pages.lo[..] <= key[..] && key[..] < pages.hi[..]);
        assert!(page_key(database, object, 299)[..] < pages.lo[..]);
        assert!(page_key(database, Oid(70_001), 0)[..] >= pages.hi[..]);
        let [objects, all_pages, _] = spans(database);
        assert_eq!(object_of(&object_key(database, object)).unwrap(), object);
        assert!(objects.lo[..] <= object_key(database, object)[..] && all_pages.lo[..] <= key[..]);
        assert!(key[..] < spans(Oid(6))[1].lo[..]);
    }
}
