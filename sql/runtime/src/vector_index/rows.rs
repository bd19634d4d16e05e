//! Reads the newest versions of rows from the engine, and computes their vectors.
//!
//! No transaction is involved: a version may belong to a commit that is undecided. Its rollback is one more write of the key.

use cluster::Access;
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::{TableCodec, VectorIndex, is_out_of_line};
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::borrow::Cow;
use std::sync::Arc;
use storage::engine::{AnySnapshot, Iter as _, ReadMode, Snapshot as _, Space, Span};
use storage::{Ts, mvcc};
use xxhash_rust::xxh3::xxh3_64;

/// A block of versions ends at so many keys, or bytes of rows or of vectors.
pub(super) const BLOCK_KEYS: usize = 4096;
const BLOCK_BYTES: usize = 2 << 20;
/// So many versions of a key are stepped over before seeking.
const MAX_STEPS: usize = 8;

/// The newest version of a key.
pub(super) struct Version {
    pub(super) key: Vec<u8>,
    /// It is zero if the key has no version.
    pub(super) ts: Ts,
    pub(super) row: Option<Vec<u8>>,
}

/// Tells the versions of a key apart. A rollback or a restore can put another row at the same timestamp.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) ts: Ts,
    pub(super) row_hash: Option<u64>,
}

/// What an index has of a version.
pub(super) enum Indexed {
    Vector(Vec<f32>),
    Null,
    /// The row is deleted, or fails the index's predicate.
    Nothing,
    /// Its layout is newer than the definition, its out-of-line value has not arrived, or an expression fails.
    Unreadable(SqlError),
}

/// An index as one version of the catalog defines it.
pub(super) struct Definition {
    pub(super) catalog: Arc<CatalogSnapshot>,
    pub(super) codec: Arc<TableCodec>,
    pub(super) index: Arc<VectorIndex>,
}

impl Version {
    pub(super) fn absent(key: Vec<u8>) -> Version {
        Version { key, ts: Ts::ZERO, row: None }
    }

    pub(super) fn read(snapshot: &AnySnapshot, key: Vec<u8>) -> Result<Version> {
        match snapshot.get_le_ts(&key, Ts::MAX, ReadMode::Block)? {
            Some((ts, value)) => Version::decode(key, ts, &value),
            None => Ok(Version::absent(key)),
        }
    }

    /// Reads the first keys of a span, tombstones too, and leaves the rest in `span`.
    pub(super) fn read_block(
        snapshot: &AnySnapshot,
        span: &mut Span,
        max_keys: usize,
    ) -> Result<Vec<Version>> {
        let mut iter = snapshot.iter(Space::Data, span, ReadMode::Block)?;
        let (mut block, mut bytes, mut is_valid) = (Vec::<Version>::new(), 0, iter.seek_ge(&span.lo)?);
        let mut steps = 0;
        while is_valid {
            let (key, ts) = mvcc::split(iter.key())?;
            if block.last().is_none_or(|last| last.key != key) {
                if block.len() >= max_keys || bytes >= BLOCK_BYTES {
                    span.lo = key.to_vec();
                    return Ok(block);
                }
                bytes += key.len() + iter.value().len();
                block.push(Version::decode(key.to_vec(), ts, iter.value())?);
                steps = 0;
            }
            steps += 1;
            is_valid = match steps > MAX_STEPS {
                true => iter.seek_ge(&mvcc::this_and_older(iter.key())?.hi)?,
                false => iter.next()?,
            };
        }
        span.lo.clone_from(&span.hi);
        Ok(block)
    }

    fn decode(key: Vec<u8>, ts: Ts, value: &[u8]) -> Result<Version> {
        Ok(Version { key, ts, row: mvcc::read_version(value)?.row.map(<[u8]>::to_vec) })
    }

    pub(super) fn fingerprint(&self) -> Fingerprint {
        Fingerprint { ts: self.ts, row_hash: self.row.as_deref().map(xxh3_64) }
    }
}

impl Indexed {
    /// Returns the row for the lists, if they get one.
    pub(super) fn as_row<'r>(&'r self, key: &'r [u8], tag: u64) -> Option<sql_ann::Row<'r>> {
        match self {
            Indexed::Vector(vector) => Some(sql_ann::Row { key, tag, vector: Some(vector) }),
            Indexed::Null => Some(sql_ann::Row { key, tag, vector: None }),
            Indexed::Nothing | Indexed::Unreadable(_) => None,
        }
    }
}

impl Definition {
    /// Returns how many keys make a block.
    pub(super) fn block_keys(&self) -> usize {
        (BLOCK_BYTES / size_of::<f32>() / self.index.dimensions.max(1)).clamp(1, BLOCK_KEYS)
    }

    /// Fails only if an out-of-line value cannot be looked up. It may lie on another node.
    pub(super) fn evaluate(&self, node: &cluster::Node, versions: &[Version]) -> Result<Vec<Indexed>> {
        let (session, columns) = (SessionInfo::neutral(), &self.index.columns[..]);
        let eval = EvalContext { call: CallContext::new(&session, &self.catalog), params: &[] };
        let mut values = vec![Datum::Null; self.codec.width()];
        let evaluate = |version: &Version| -> Result<Indexed> {
            let Some(row) = version.row.as_deref() else { return Ok(Indexed::Nothing) };
            let inlined = match is_out_of_line(row, columns) {
                true => self.inline(row, &self.out_of_line_values(node, &version.key, row)?).map(Cow::Owned),
                false => Ok(Cow::Borrowed(row)),
            };
            let decoded = inlined.and_then(|row| self.codec.decode(&version.key, &row, columns, &mut values));
            Ok(decoded.and_then(|()| self.vector_of(&values, &eval)).unwrap_or_else(Indexed::Unreadable))
        };
        versions.iter().map(evaluate).collect()
    }

    fn out_of_line_values(
        &self,
        node: &cluster::Node,
        key: &[u8],
        row: &[u8],
    ) -> Result<Vec<Option<Vec<u8>>>> {
        let (snapshot, keys) =
            (node.snapshot(Access::Ordinary), self.codec.value_keys((key, row), &self.index.columns)?);
        keys.into_iter().map(|key| Ok(Version::read(&snapshot, key)?.row)).collect()
    }

    fn inline(&self, row: &[u8], values: &[Option<Vec<u8>>]) -> Result<Vec<u8>> {
        self.codec.inline(row, &self.index.columns, values)?.ok_or_else(|| self.codec.missing_value())
    }

    fn vector_of(&self, values: &[Datum], eval: &EvalContext<'_>) -> Result<Indexed> {
        let Some(value) = self.index.value(values, eval)? else { return Ok(Indexed::Nothing) };
        let (expected, mut vector) = (self.index.dimensions, vec![]);
        match self.index.floats(&value, &mut vector) {
            false => Ok(Indexed::Null),
            true if vector.len() == expected => Ok(Indexed::Vector(vector)),
            true => Err(super::ann_error(sql_ann::Error::Dimensions { expected, found: vector.len() })),
        }
    }
}
