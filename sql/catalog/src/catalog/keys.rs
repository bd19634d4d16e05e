//! Which types can be part of a key, and the keys under which a table is stored.

use super::IndexDescriptor;
use crate::catalog::{CatalogSnapshot, TableDescriptor};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::family::{is_binary, is_shape};
use sql_types::types::scalar::is_oid_like;
use sql_types::types::{self, TypeRef};
use storage::engine::Span;
use storage::key::{KeyKind, prefix_span, table_prefix};

/// The physical kind of a type's column in a key; an enum is encoded by its sort position. `None`: the type has no key format.
pub fn key_kind_of(ty: Oid, catalog: &CatalogSnapshot) -> Option<KeyKind> {
    plain_kind_of(ty, catalog).or_else(|| has_nested_key(ty, catalog).then_some(KeyKind::Bytes))
}

/// Whether columns of the type can be in keys and indexes.
pub fn has_key(ty: Oid, catalog: &CatalogSnapshot) -> bool {
    key_kind_of(ty, catalog).is_some()
}

/// As `key_kind_of`, excluding container types.
pub fn plain_kind_of(ty: Oid, catalog: &CatalogSnapshot) -> Option<KeyKind> {
    let is_enum = ty >= Oid::FIRST_USER && catalog.type_by_oid(ty)?.enum_labels().is_some();
    if is_enum { Some(KeyKind::F32) } else { key_kind(ty) }
}

pub const GIST_TRGM_OPS: Oid = Oid(15_853);

pub(super) fn is_number_or_time(ty: Oid) -> bool {
    const NUMBERS: [Oid; 6] = [Oid::INT2, Oid::INT4, Oid::INT8, Oid::FLOAT4, Oid::FLOAT8, Oid::NUMERIC];
    const TIMES: [Oid; 4] = [Oid::DATE, Oid::TIME, Oid::TIMESTAMP, Oid::TIMESTAMPTZ];
    NUMBERS.contains(&ty) || TIMES.contains(&ty)
}

/// Whether the type is a range or multirange that a GiST index has terms for (`table::inverted`).
pub fn is_indexable_range(ty: Oid) -> bool {
    Registry::get().range(ty).is_some_and(|row| is_number_or_time(row.element))
}

/// Whether a GiST index has terms for a column that is no range.
pub(super) fn has_gist_terms(class: Oid, ty: Oid) -> bool {
    const SHAPES: [Oid; 6] = [Oid::POINT, Oid::BOX, Oid::CIRCLE, Oid::POLYGON, Oid::CUBE, Oid::EARTH];
    const OTHERS: [Oid; 6] = [Oid::TSVECTOR, Oid::HSTORE, Oid::INT4_ARRAY, Oid::INET, Oid::CIDR, Oid::LTREE];
    class == GIST_TRGM_OPS || SHAPES.contains(&ty) || OTHERS.contains(&ty)
}

/// The distances that the segments of a vector index can order rows by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VectorDistance {
    L2,
    InnerProduct,
    Cosine,
}

/// Returns the distance of an operator class of `hnsw` or `ivfflat` for `vector` or `halfvec`. The only default class is
/// `vector_l2_ops`.
pub fn vector_distance(class: Oid) -> Option<VectorDistance> {
    match class {
        Oid::NONE | Oid(16_235 | 16_238 | 16_243 | 16_246) => Some(VectorDistance::L2),
        Oid(16_236 | 16_239 | 16_244 | 16_247) => Some(VectorDistance::InnerProduct),
        Oid(16_237 | 16_240 | 16_245 | 16_248) => Some(VectorDistance::Cosine),
        _ => None,
    }
}

/// Whether the type is a container whose parts all have a key format.
pub fn has_nested_key(ty: Oid, catalog: &CatalogSnapshot) -> bool {
    if ty == Oid::JSONB || Registry::get().range(ty).is_some() {
        return true;
    }
    if let Some(element) = element_of(ty, catalog) {
        // Older builds would encode the keys of such an array by its domain.
        let base = catalog.base_type(TypeRef::of(element)).oid;
        return catalog.value_element(element) == element && key_kind_of(base, catalog).is_some();
    }
    let has_key = |shape: std::sync::Arc<types::RowShape>| {
        shape.fields.iter().all(|field| key_kind_of(field.base.oid, catalog).is_some())
    };
    catalog.row_shape(ty).is_some_and(has_key)
}

/// As `key_kind_of`, for built-in scalar types.
pub fn key_kind(ty: Oid) -> Option<KeyKind> {
    Some(match ty {
        Oid::BOOL => KeyKind::Bool,
        Oid::INT2 => KeyKind::I16,
        Oid::INT4 | Oid::DATE => KeyKind::I32,
        Oid::INT8 | Oid::TIME | Oid::TIMESTAMP | Oid::TIMESTAMPTZ => KeyKind::I64,
        Oid::FLOAT4 => KeyKind::F32,
        Oid::FLOAT8 => KeyKind::F64,
        oid if is_oid_like(oid) => KeyKind::U32,
        Oid::TEXT | Oid::VARCHAR | Oid::NAME | Oid::BPCHAR | Oid::CHAR | Oid::CITEXT => KeyKind::Text,
        Oid::BYTEA | Oid::TSVECTOR => KeyKind::Bytes,
        // Their values compare by their bytes; queries and paths are not ordered in an index.
        Oid::BIT | Oid::VARBIT | Oid::LTREE => KeyKind::Text,
        oid if is_binary(oid) && !is_shape(oid) => KeyKind::Bytes,
        Oid::MONEY | Oid::XID8 => KeyKind::I64,
        Oid::UUID => KeyKind::Uuid,
        Oid::NUMERIC => KeyKind::Numeric,
        Oid::INTERVAL => KeyKind::Interval,
        Oid::TIMETZ => KeyKind::TimeTz,
        _ => return None,
    })
}

/// The type of an array's elements, as declared.
pub fn element_of(ty: Oid, catalog: &CatalogSnapshot) -> Option<Oid> {
    let registry = Registry::get();
    match registry.type_by_oid(ty) {
        Some(row) => (row.elem != Oid::NONE && row.category == 'A').then_some(row.elem),
        None => catalog.user_array_element(ty),
    }
}

/// A table's rows and index entries together.
pub fn storage_of(table: &TableDescriptor) -> Span {
    storage_span(table.storage_id)
}

/// The same by its storage id.
pub fn storage_span(storage_id: u64) -> Span {
    let mut lo = table_prefix(storage_id, 0);
    // It ends with the index number 0, one byte.
    lo.pop();
    prefix_span(&lo)
}

/// The index number under which a table's out-of-line values lie. No index has it, and the last number marks a table's end.
pub const OUT_OF_LINE_INDEX: u32 = u32::MAX - 2;

/// The index number under which a table holds its part of each prepared transaction (`shared::prepared`).
pub const PREPARED_INDEX: u32 = OUT_OF_LINE_INDEX - 1;

/// The key prefix of a table's out-of-line values (`table::out_of_line`).
pub fn out_of_line_prefix(table: &TableDescriptor) -> Vec<u8> {
    table_prefix(table.storage_id, OUT_OF_LINE_INDEX)
}

/// The key prefix of an index's entries.
pub fn entries_prefix(table: &TableDescriptor, index: &IndexDescriptor) -> Vec<u8> {
    table_prefix(table.storage_id, index.number)
}

/// What the keys of an index's second entries begin with (`table::collated`, `table::covering`), if it has those.
pub fn second_prefix(table: &TableDescriptor, index: &IndexDescriptor) -> Option<Vec<u8>> {
    /// The numbers of indexes are OIDs at most, which lack this bit.
    const SECOND: u32 = 1 << 31;
    let has_second = index.format.is_collated() || (index.format.is_covering() && index.unique);
    has_second.then(|| table_prefix(table.storage_id, index.number | SECOND))
}

/// The prefixes of all that is stored for an index.
pub fn index_prefixes(table: &TableDescriptor, index: &IndexDescriptor) -> Vec<Vec<u8>> {
    std::iter::once(entries_prefix(table, index)).chain(second_prefix(table, index)).collect()
}

/// The prefixes of a table's rows and of each index with entries. A partitioned or temporary table has none in any range.
pub fn stored_prefixes<'c>(
    catalog: &'c CatalogSnapshot,
    table: &'c TableDescriptor,
) -> impl Iterator<Item = (Option<&'c IndexDescriptor>, Vec<u8>)> {
    let indexes = catalog.indexes_of(table.oid).filter(|index| index.has_entries());
    let indexes =
        indexes.flat_map(|index| index_prefixes(table, index).into_iter().map(move |it| (Some(index), it)));
    let is_stored = table.partitioned.is_none() && table.storage_id < storage::key::UNLOGGED_SIDS;
    [(None, storage::key::table_prefix(table.storage_id, 0))]
        .into_iter()
        .chain(indexes)
        .filter(move |_| is_stored)
}
