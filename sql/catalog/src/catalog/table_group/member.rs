//! The values of a group's column, and where they lie in one table or index.

use sql_types::Oid;
use sql_types::types::TypeRef;
use storage::engine::Span;
use storage::key::{
    ColumnOrder, KeyDatum, KeyKind, KeyReader, KeyWriter, SortOrder, prefix_end, prefix_span,
};

/// A value in its ascending key encoding, with integers of every width as 64 bits: values compare as their bytes do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupValue(Vec<u8>);

impl GroupValue {
    /// The value that the columns of a key begin with. `None`: it is null, or the bytes are no value.
    pub fn read(columns: &[u8], kind: KeyKind, order: ColumnOrder) -> Option<GroupValue> {
        let value = match KeyReader::new(columns).read(kind, order).ok()? {
            KeyDatum::Null => return None,
            KeyDatum::I16(value) => KeyDatum::I64(value.into()),
            KeyDatum::I32(value) => KeyDatum::I64(value.into()),
            other => other,
        };
        let mut key = KeyWriter::new();
        key.push(&value, ColumnOrder::KEY).ok()?;
        Some(GroupValue(key.finish()))
    }
}

/// The rows of a table or the entries of an index, whose keys begin with the group's column.
#[derive(Clone, Debug)]
pub struct GroupMember {
    pub table: Oid,
    /// `None`: the rows, or their out-of-line values.
    pub index: Option<Oid>,
    /// The base type of the column.
    pub ty: TypeRef,
    pub kind: KeyKind,
    pub(super) prefix: Vec<u8>,
    pub(super) order: ColumnOrder,
}

impl GroupMember {
    pub fn span(&self) -> Span {
        prefix_span(&self.prefix)
    }

    /// The value that a key begins with, if the key is one of this member.
    pub fn value_of(&self, key: &[u8]) -> Option<GroupValue> {
        GroupValue::read(key.strip_prefix(&self.prefix[..])?, self.kind, self.order)
    }

    /// What the keys with this value begin with. `None`: the column's type is too narrow for it.
    pub fn key_of(&self, value: &GroupValue) -> Option<Vec<u8>> {
        let value = match (self.kind, self.widened(value)?) {
            (KeyKind::I16, KeyDatum::I64(value)) => KeyDatum::I16(value.try_into().ok()?),
            (KeyKind::I32, KeyDatum::I64(value)) => KeyDatum::I32(value.try_into().ok()?),
            (_, other) => other,
        };
        let mut key = KeyWriter::after(self.prefix.clone());
        key.push(&value, self.order).ok()?;
        Some(key.finish())
    }

    /// The keys that begin with `value` or a greater one. Nulls go with the values that they sort beside.
    pub(super) fn span_from(&self, value: &GroupValue) -> Option<Span> {
        let all = self.span();
        match (self.key_of(value), self.order.sort) {
            (Some(key), SortOrder::Ascending) => Some(Span { lo: key, hi: all.hi }),
            (Some(key), SortOrder::Descending) => Some(Span { lo: all.lo, hi: prefix_end(&key) }),
            (None, _) => matches!(self.widened(value), Some(KeyDatum::I64(..0))).then_some(all),
        }
    }

    /// The value at which a span begins or ends, if `bound` is exactly that of a split at a value, in ascending order.
    pub fn value_at<'k>(&self, bound: &'k [u8]) -> Option<KeyDatum<'k>> {
        let mut columns = KeyReader::new(bound.strip_prefix(&self.prefix[..])?);
        let value = columns.read(self.kind, self.order).ok()?;
        (self.order.sort == SortOrder::Ascending && columns.rest().is_empty()).then_some(value)
    }

    fn widened<'v>(&self, value: &'v GroupValue) -> Option<KeyDatum<'v>> {
        let kind = if matches!(self.kind, KeyKind::I16 | KeyKind::I32) { KeyKind::I64 } else { self.kind };
        KeyReader::new(&value.0).read(kind, ColumnOrder::KEY).ok()
    }
}
