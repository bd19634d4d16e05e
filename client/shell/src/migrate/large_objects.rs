//! Makes the large objects of one side equal to those of the other. Replication does not carry them.

use super::compare::Difference;
use super::privileges;
use super::server::{Server, number};
use crate::print::{count, say};
use postgres_protocol::escape::escape_literal;
use std::collections::BTreeMap;
use transfer::Result;

/// One transaction compares and copies this many objects.
const BATCH: usize = 200;
/// One call reads or writes this many bytes.
const CHUNK_BYTES: usize = 1 << 20;
/// This is libpq's `INV_READ`.
const READ_MODE: u32 = 0x40000;

#[derive(PartialEq, Eq)]
struct LargeObject {
    bytes: u64,
    hash: String,
    /// These statements give it its owner, privileges and comment.
    statements: String,
}

/// Copies the objects that differ, and removes those that `from` lacks. Returns those that differ even so.
pub(super) fn copy(from: &mut Server, to: &mut Server) -> Result<Vec<Difference>> {
    let (mut differences, mut copied, mut first) = (vec![], 0, 0);
    loop {
        from.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")?;
        let wanted = list(from, &format!("oid >= {first} ORDER BY oid LIMIT {BATCH}"))?;
        let last = wanted.keys().nth(BATCH - 1).copied().unwrap_or(u32::MAX.into());
        let range = format!("oid BETWEEN {first}::oid AND {last}::oid");
        let mut present = list(to, &range)?;
        if present != wanted {
            to.execute("BEGIN")?;
            for (oid, _) in present.iter().filter(|(oid, object)| wanted.get(*oid) != Some(*object)) {
                to.execute(&format!("SELECT lo_unlink({oid})"))?;
            }
            for (oid, object) in wanted.iter().filter(|(oid, object)| present.get(*oid) != Some(*object)) {
                write(from, to, *oid, object)?;
                copied += 1;
            }
            to.execute("COMMIT")?;
            present = list(to, &range)?;
        }
        from.execute("COMMIT")?;
        let different = wanted.iter().filter(|(oid, object)| present.get(*oid) != Some(*object));
        differences.extend(different.map(|(oid, _)| Difference {
            name: format!("LARGE OBJECT {oid}"),
            detail: " its copy has other privileges or content".to_owned(),
        }));
        if last == u64::from(u32::MAX) {
            break;
        }
        first = last + 1;
    }
    if copied > 0 {
        say(&format!("copied {}", count(copied, "large object")))?;
    }
    Ok(differences)
}

/// `condition` is the rest of a query of `pg_largeobject_metadata` after WHERE.
fn list(server: &mut Server, condition: &str) -> Result<BTreeMap<u64, LargeObject>> {
    let acl = "coalesce(lomacl, acldefault('L', lomowner))";
    let statements = privileges::statements("'LARGE OBJECT ' || id", "lomowner", acl);
    let rows = server.query(&format!(
        "WITH chosen AS MATERIALIZED (SELECT oid AS id, lomowner, lomacl FROM pg_largeobject_metadata WHERE {condition}),
           sized AS MATERIALIZED (SELECT *, lo_lseek64(lo_open(id, {READ_MODE}), 0, 2) AS bytes FROM chosen)
         SELECT id, bytes, (SELECT md5(string_agg(md5(lo_get(id, start, {CHUNK_BYTES})), '' ORDER BY start))
             FROM generate_series(0, bytes, {CHUNK_BYTES}) AS start),
           {statements} || format('COMMENT ON LARGE OBJECT %s IS %L;', id, obj_description(id, 'pg_largeobject'))
         FROM sized"
    ))?;
    let objects = rows.texts().map(|[oid, bytes, hash, statements]| {
        let object =
            LargeObject { bytes: number(bytes)?, hash: hash.to_owned(), statements: statements.to_owned() };
        Ok((number(oid)?, object))
    });
    objects.collect()
}

fn write(from: &mut Server, to: &mut Server, oid: u64, object: &LargeObject) -> Result<()> {
    to.execute(&format!("SELECT lo_create({oid})"))?;
    for at in (0..object.bytes).step_by(CHUNK_BYTES) {
        let chunk = from.value(&format!("SELECT lo_get({oid}, {at}, {CHUNK_BYTES})"))?;
        to.execute(&format!("SELECT lo_put({oid}, {at}, {})", escape_literal(&chunk)))?;
    }
    to.execute(&format!("REVOKE ALL ON LARGE OBJECT {oid} FROM CURRENT_USER; {}", object.statements))
}
