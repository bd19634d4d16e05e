//! `pg_range_spans`: which keys of this database's tables each range holds.

use super::CatalogCx;
use super::cluster::{key, number, reads_all};
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, oid};
use sql_catalog::catalog::keys::stored_prefixes;
use sql_catalog::catalog::{GroupMember, TableGroup, VirtualTable};
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result};
use std::collections::{BTreeMap, HashMap};
use storage::engine::Span;
use storage::key::{KeyDatum, prefix_span};

/// The keys of a table's rows, or of one of its indexes, that lie in one span of a range.
struct Piece {
    range: u64,
    table: Oid,
    index: Option<Oid>,
    span: Span,
}

fn pieces(cx: &CatalogCx<'_>) -> Vec<Piece> {
    let Some(node) = &cx.session.node else { return vec![] };
    let mut pieces = vec![];
    for table in super::constraint::tables(cx) {
        for (index, prefix) in stored_prefixes(cx.catalog, table) {
            let index = index.map(|index| index.oid);
            let mut rest = prefix_span(&prefix);
            while rest.lo < rest.hi
                && let Some((route, span)) = node.db.ranges().first_part(&rest)
            {
                rest.lo.clone_from(&span.hi);
                pieces.push(Piece { range: route.range.0, table: table.oid, index, span });
            }
        }
    }
    pieces
}

/// The tables that have rows or index entries in each range.
pub(super) fn tables_by_range(cx: &CatalogCx<'_>) -> BTreeMap<u64, Vec<Oid>> {
    let mut tables: BTreeMap<u64, Vec<Oid>> = BTreeMap::new();
    pieces(cx).into_iter().for_each(|piece| tables.entry(piece.range).or_default().push(piece.table));
    tables.values_mut().for_each(Vec::dedup);
    tables
}

pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let (seen, groups) =
        (reads_all(cx), [TableGroup::all(cx.catalog), TableGroup::of_lone_indexes(cx.catalog)].concat());
    let members: HashMap<_, _> = groups
        .iter()
        .flat_map(TableGroup::members)
        .map(|member| ((member.table, member.index), member))
        .collect();
    let row = |piece: &Piece| {
        let member = members.get(&(piece.table, piece.index)).filter(|_| seen);
        let value = |bound| member.and_then(|member| value_at(cx, member, bound)).unwrap_or(Datum::Null);
        let known = [
            ("range_id", number(piece.range)),
            ("table_name", oid(piece.table)),
            ("index_name", piece.index.map_or(Datum::Null, oid)),
            ("start_value", value(&piece.span.lo)),
            ("end_value", value(&piece.span.hi)),
            ("start_key", key(&piece.span.lo, seen)),
            ("end_key", key(&piece.span.hi, seen)),
        ];
        named(view, &known)
    };
    Ok(pieces(cx).iter().map(row).collect())
}

/// The value at a bound as text, for the types whose keys give it back unchanged.
fn value_at(cx: &CatalogCx<'_>, member: &GroupMember, bound: &[u8]) -> Option<Datum> {
    let value = match (member.value_at(bound)?, member.ty.oid) {
        (KeyDatum::I16(value), _) => Datum::Int2(value),
        (KeyDatum::I32(value), Oid::INT4) => Datum::Int4(value),
        (KeyDatum::I32(value), Oid::DATE) => Datum::Date(value),
        (KeyDatum::I64(value), Oid::INT8) => Datum::Int8(value),
        (KeyDatum::I64(value), Oid::TIMESTAMP | Oid::TIMESTAMPTZ) => Datum::Timestamp(value),
        (KeyDatum::Uuid(value), _) => Datum::Uuid(value),
        (KeyDatum::Text(value), _) => return Some(name(value)),
        _ => return None,
    };
    let mut text = vec![];
    types::output(member.ty.oid, &value, &cx.session.format, &mut text);
    Some(name(String::from_utf8_lossy(&text)))
}
