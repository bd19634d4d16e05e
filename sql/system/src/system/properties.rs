//! What an index, its columns and access methods can do, by the names of PostgreSQL's properties.

use sql_catalog::catalog::{AccessMethod, CatalogSnapshot, IndexDescriptor};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

use super::{Table, int4, oid, text};

pub(super) const TABLE: Table = &[
    ("pg_indexam_has_property", |_, args| {
        let wanted = oid(args, 0)?;
        let method = AccessMethod::ALL.iter().find(|(_, _, oid)| *oid == wanted);
        Ok(known(method.and_then(|(method, ..)| of_method(*method, text(args, 1).ok()?))))
    }),
    ("pg_index_has_property", |cx, args| {
        let index = index(cx.catalog, oid(args, 0)?);
        Ok(known(index.and_then(|index| of_index(index.method, text(args, 1).ok()?))))
    }),
    ("pg_index_column_has_property", |cx, args| {
        let (Some(index), Ok(number)) = (index(cx.catalog, oid(args, 0)?), usize::try_from(int4(args, 1)?))
        else {
            return Ok(Datum::Null);
        };
        of_column(index, number, &text(args, 2)?.to_ascii_lowercase()).map(known)
    }),
];

fn known(property: Option<bool>) -> Datum {
    property.map_or(Datum::Null, Datum::Bool)
}

fn index(catalog: &CatalogSnapshot, oid: Oid) -> Option<&IndexDescriptor> {
    catalog.index(oid)
}

fn of_method(method: AccessMethod, property: &str) -> Option<bool> {
    use AccessMethod::{Btree, Gist, Hash, Hnsw, IvfFlat, SpGist};
    Some(match &*property.to_ascii_lowercase() {
        "can_order" | "can_unique" => method == Btree,
        "can_multi_col" => !matches!(method, Hash | SpGist | Hnsw | IvfFlat),
        "can_exclude" => matches!(method, Btree | Hash | Gist | SpGist),
        "can_include" => matches!(method, Btree | Gist | SpGist),
        _ => return None,
    })
}

fn of_index(method: AccessMethod, property: &str) -> Option<bool> {
    use AccessMethod::{Bloom, Brin, Btree, Gin, Gist, Hash};
    Some(match &*property.to_ascii_lowercase() {
        "clusterable" => matches!(method, Btree | Gist),
        "index_scan" => !matches!(method, Gin | Brin | Bloom),
        "bitmap_scan" => true,
        "backward_scan" => matches!(method, Btree | Hash),
        _ => return None,
    })
}

/// `number` counts from 1, INCLUDE columns last: those have no order and are not searched.
fn of_column(index: &IndexDescriptor, number: usize, property: &str) -> Result<Option<bool>> {
    use AccessMethod::{Brin, Btree, Gist, SpGist};
    if number == 0 || number > index.columns.len() + index.include.len() {
        return Ok(None);
    }
    let key = index.columns.get(number - 1);
    let is_sorted = index.method == Btree;
    let by_class = matches!(index.method, Gist | SpGist);
    Ok(match property {
        "asc" => key.map(|key| is_sorted && !key.descending),
        "desc" => key.map(|key| is_sorted && key.descending),
        "nulls_first" => key.map(|key| is_sorted && key.nulls_first),
        "nulls_last" => key.map(|key| is_sorted && !key.nulls_first),
        "orderable" => Some(is_sorted && key.is_some()),
        "distance_orderable" | "returnable" if by_class && key.is_none() => None,
        "distance_orderable" | "returnable" if by_class => {
            let what = format!("the property {property} of an index by {}", index.method.name());
            return Err(SqlError::not_built(what));
        }
        "distance_orderable" => Some(false),
        "returnable" => Some(is_sorted),
        "search_array" => key.map(|_| is_sorted),
        "search_nulls" => key.map(|_| matches!(index.method, Btree | Gist | SpGist | Brin)),
        _ => None,
    })
}
