//! A read of one table as a step, the same for both paths.

use super::{Detail, Estimate, Node, OPERATOR_COST, PAGE_COST, ROW_COST, Relation};
use crate::plan::nearest::Nearest;
use crate::plan::size::TableSize;
use crate::plan::{Access, TableRead};
use crate::table::Through;
use sql_catalog::catalog::{CatalogSnapshot, schema_name};
use sql_catalog::ir::{Expr, ExprKind};
use sql_state::info::SessionInfo;
use sql_system::pgcatalog::predicate_text;
use sql_types::Oid;
use sql_types::types::TypeRef;
use storage::engine::Direction;

/// Bytes of a page in PostgreSQL's cost model.
const PAGE: f64 = 8192.0;

/// What a scan's step shows.
pub struct Shown<'a> {
    pub read: &'a TableRead,
    pub alias: &'a str,
    /// Predicates that the access guarantees, and those that are evaluated for each row.
    pub bounds: &'a [Expr],
    pub rest: &'a [Expr],
    pub size: &'a TableSize,
    /// Whether columns are written with the table's alias.
    pub qualified: bool,
}

pub fn scan(shown: &Shown<'_>, catalog: &CatalogSnapshot, session: &SessionInfo) -> Node {
    let table = &shown.read.codec.table;
    let (kind, index) = match shown.read.access.through() {
        Through::Index(index) => (
            if shown.read.access.is_covering() { "Index Only Scan" } else { "Index Scan" },
            Some(shown.read.codec.indexes[index].name.clone()),
        ),
        Through::Table if matches!(shown.read.access, Access::Sample(_)) => ("Sample Scan", None),
        Through::Table => ("Seq Scan", None),
        Through::PrimaryKey if shown.read.access.tids().is_some() => ("Tid Scan", None),
        Through::PrimaryKey if shown.read.access.arms().is_some() => ("Bitmap Heap Scan", None),
        Through::PrimaryKey => {
            ("Index Scan", catalog.index(table.primary_key).map(|index| index.name.clone()))
        }
    };
    let prefix = shown.qualified.then_some(shown.alias);
    let mut node = Node::new(kind);
    node.backward = index.is_some() && shown.read.direction == Direction::Reverse;
    node.index = index;
    node.relation = Some(Relation {
        schema: schema_name(catalog, table.schema),
        name: table.name.clone(),
        alias: shown.alias.to_owned(),
    });
    let mut condition = "Index Cond";
    if shown.read.access.arms().is_some() {
        node = node.over(arm(&shown.read.access, shown.read, catalog));
        condition = "Recheck Cond";
    }
    let order: &[Expr] = match &shown.read.access {
        Access::Distance(scan) => std::slice::from_ref(&scan.key),
        _ => &[],
    };
    for (name, predicates) in [(condition, shown.bounds), ("Order By", order), ("Filter", shown.rest)] {
        if let Some(all) = all_of(predicates) {
            node.details
                .push((name.to_owned(), Detail::Text(predicate_text(catalog, session, table, &all, prefix))));
        }
    }
    let width = shown.read.codec.table.live_columns().map(|c| width_of(c.ty)).sum::<usize>();
    let read = if shown.bounds.is_empty() { shown.size.all } else { shown.size.passing };
    let total = (read * width as f64 / PAGE).ceil().max(1.0) * PAGE_COST
        + read * (ROW_COST + OPERATOR_COST * shown.rest.len() as f64);
    node.estimate = Estimate { startup: 0.0, total, rows: shown.size.passing, width };
    node
}

/// The search of a vector index. It evaluates all predicates on the rows that it fetches.
pub fn nearest_scan(
    shown: &Shown<'_>,
    nearest: &Nearest,
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
) -> Node {
    let Node { relation, estimate, .. } = scan(shown, catalog, session);
    let prefix = shown.qualified.then_some(shown.alias);
    let text = |e: &Expr| predicate_text(catalog, session, &shown.read.codec.table, e, prefix);
    let node =
        Node { relation, estimate, index: Some(nearest.index.name.clone()), ..Node::new("Index Scan") };
    let node = node.detail("Order By", text(&nearest.key));
    match all_of(&[shown.bounds, shown.rest].concat()) {
        Some(filter) => node.detail("Filter", text(&filter)),
        None => node,
    }
}

/// An access path that is combined with others, under PostgreSQL's names for such steps.
fn arm(access: &Access, read: &TableRead, catalog: &CatalogSnapshot) -> Node {
    if let Some(arms) = access.arms() {
        let kind = if matches!(access, Access::Union(_)) { "BitmapOr" } else { "BitmapAnd" };
        let member = |own| Node { role: "Member", ..arm(own, read, catalog) };
        return arms.iter().map(member).fold(Node { is_unmeasured: true, ..Node::new(kind) }, Node::over);
    }
    let index = match access.index() {
        Some(index) => Some(&read.codec.indexes[index].name),
        None => catalog.index(read.codec.table.primary_key).map(|index| &index.name),
    };
    let title = format!("Bitmap Index Scan on {}", index.map_or("", String::as_str));
    Node { title, is_unmeasured: true, ..Node::new("Bitmap Index Scan") }
}

fn all_of(predicates: &[Expr]) -> Option<Expr> {
    match predicates {
        [] => None,
        [only] => Some(only.clone()),
        all => Some(Expr::new(ExprKind::And(all.to_vec()), TypeRef::of(Oid::BOOL))),
    }
}

/// Bytes that a value of a type takes; PostgreSQL's guess for texts without statistics.
pub fn width_of(ty: TypeRef) -> usize {
    match ty.oid {
        Oid::BOOL | Oid::CHAR => 1,
        Oid::INT2 => 2,
        Oid::INT4 | Oid::DATE | Oid::FLOAT4 | Oid::OID => 4,
        Oid::INT8 | Oid::FLOAT8 | Oid::TIME | Oid::TIMESTAMP | Oid::TIMESTAMPTZ => 8,
        Oid::UUID | Oid::INTERVAL => 16,
        Oid::NAME => 64,
        Oid::BPCHAR if ty.typmod > 4 => ty.typmod as usize - 3,
        _ => 32,
    }
}
