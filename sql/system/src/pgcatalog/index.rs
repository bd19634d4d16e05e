//! `pg_index`, and the operator classes that indexes use.

use super::CatalogCx;
use super::expression::{StoredExprKind, node_list, node_tree};
use rustc_hash::FxHashMap;
use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::value::{count, flag, int2vector, oid, oidvector};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, Descriptor, IndexColumn, IndexDescriptor, TableDescriptor,
};
use sql_types::registry::{Registry, extension};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::sync::OnceLock;

/// The operator class of a type for an access method: the one of that name, or the default one.
pub fn class_for(
    catalog: &CatalogSnapshot,
    method: AccessMethod,
    ty: Oid,
    name: Option<&str>,
) -> Option<Oid> {
    let registry = Registry::get();
    let any = match registry.type_by_oid(ty) {
        _ if registry.array_element(ty).is_some() => Oid::ANYARRAY,
        _ if sql_types::types::range::is_multirange(ty) => Oid::ANYMULTIRANGE,
        Some(row) if row.category == 'R' => Oid::ANYRANGE,
        Some(row) if row.name == "varchar" => Oid::TEXT,
        Some(_) if ty == Oid::EARTH => Oid::CUBE,
        Some(_) => ty,
        None => catalog.class_type(ty),
    };
    let fits = |row: &&Row| {
        let named = match (&row[2], name) {
            (Datum::Text(own), Some(name)) => own == name,
            _ => matches!(row[7], Datum::Bool(true)),
        };
        named
            && matches!(row[1], Datum::Oid(own) if own == method.oid())
            && matches!(row[6], Datum::Oid(input) if input == ty || input == any)
            && matches!(row[0], Datum::Oid(class) if catalog.has(class))
    };
    match builtin::all_rows("pg_opclass").iter().find(fits).map(|row| &row[0]) {
        Some(Datum::Oid(class)) => Some(*class),
        _ if ty == Oid::CIDR => class_for(catalog, method, Oid::INET, name),
        _ => None,
    }
}

/// An operator family of an access method.
pub struct OperatorFamily {
    oid: Oid,
    pub name: String,
}

impl OperatorFamily {
    /// Its operators are not listed.
    pub fn is_of_btree_gist(&self) -> bool {
        extension::bringing(self.oid).is_some_and(|known| known.name == "btree_gist")
    }

    pub fn has(&self, operator: Oid) -> bool {
        let is_it = |row: &Row| matches!(row[6], Datum::Oid(own) if own == operator);
        builtin::rows_of("pg_amop", 1, self.oid).iter().any(is_it)
    }
}

/// The family of a type's default operator class.
pub fn operator_family(catalog: &CatalogSnapshot, method: AccessMethod, ty: Oid) -> Option<OperatorFamily> {
    let class = match method {
        AccessMethod::Btree => operator_class(catalog, ty)?,
        other => class_for(catalog, other, ty, None)?,
    };
    let Some(Datum::Oid(oid)) = builtin::rows_of("pg_opclass", 0, class).first().map(|row| row[5].clone())
    else {
        return None;
    };
    match builtin::rows_of("pg_opfamily", 0, oid).first().map(|row| &row[2]) {
        Some(Datum::Text(name)) => Some(OperatorFamily { oid, name: name.to_string() }),
        _ => None,
    }
}

/// The name of an operator class.
pub fn class_name(class: Oid) -> Option<String> {
    match builtin::rows_of("pg_opclass", 0, class).first().map(|row| &row[2]) {
        Some(Datum::Text(name)) => Some(name.to_string()),
        _ => None,
    }
}

/// An operator class as messages name it; `None`: the object is none.
pub fn class_shown(names: &Names<'_>, class: Oid) -> Option<String> {
    of_access_method(names, "class", builtin::rows_of("pg_opclass", 0, class).first()?)
}

/// An operator class or an operator family: OID, access method, name.
pub(crate) fn of_access_method(names: &Names<'_>, what: &str, row: &Row) -> Option<String> {
    let [Datum::Oid(object), Datum::Oid(method), Datum::Text(name), ..] = &row[..] else { return None };
    let method = builtin::rows_of("pg_am", 0, *method).pop()?;
    let Datum::Text(method) = method.get(1)? else { return None };
    Some(format!("operator {what} {} for access method {method}", names.shown(*object, name)))
}

/// The default btree operator class of a type; `None` when values of it have no order.
pub(super) fn operator_class(catalog: &CatalogSnapshot, ty: Oid) -> Option<Oid> {
    static CLASSES: OnceLock<FxHashMap<Oid, Oid>> = OnceLock::new();
    let classes = CLASSES.get_or_init(|| {
        let default = |row: &&Row| {
            matches!(
                (row.get(1), row.get(7)),
                (Some(Datum::Oid(super::relation::BTREE)), Some(Datum::Bool(true)))
            )
        };
        let pair = |row: &Row| match (&row[6], &row[0]) {
            (Datum::Oid(input), Datum::Oid(class)) => Some((*input, *class)),
            _ => None,
        };
        builtin::all_rows("pg_opclass").iter().filter(default).filter_map(pair).collect()
    });
    let known = Registry::get().default_btree_opclass(catalog.class_type(ty))?;
    classes.get(&known.input).copied()
}

/// The indexes of all tables, or of one.
pub(super) fn rows(cx: &CatalogCx<'_>, table: Oid) -> Result<Vec<Row>> {
    if table != Oid::NONE && table < Oid::FIRST_USER {
        return Ok(builtin::rows_of("pg_index", 1, table));
    }
    let mut rows = match table {
        Oid::NONE => builtin::rows("pg_index").to_vec(),
        _ => Vec::new(),
    };
    let indexes: Vec<&IndexDescriptor> = match table {
        Oid::NONE => cx.all(|d| if let Descriptor::Index(index) = d { Some(index) } else { None }),
        table => cx.catalog.indexes_of(table).collect(),
    };
    rows.extend(
        indexes.into_iter().filter_map(|index| Some(row(cx.catalog, index, cx.catalog.table(index.table)?))),
    );
    Ok(rows)
}

/// The operator class of a column of an index.
pub fn class_of(
    catalog: &CatalogSnapshot,
    method: AccessMethod,
    column: &IndexColumn,
    table: &TableDescriptor,
) -> Option<Oid> {
    if column.class != Oid::NONE {
        return Some(column.class);
    }
    let ty = column.type_in(table)?;
    match method {
        AccessMethod::Btree => operator_class(catalog, ty.oid),
        other => class_for(catalog, other, ty.oid, None),
    }
}

fn row(catalog: &CatalogSnapshot, index: &IndexDescriptor, table: &TableDescriptor) -> Row {
    let column = |c: &IndexColumn| table.column(c.column);
    let option = |c: &IndexColumn| i16::from(c.descending) | (i16::from(c.nulls_first) << 1);
    let exprs: Vec<&str> = index.columns.iter().filter_map(|c| c.expr.as_deref()).collect();
    vec![
        oid(index.oid),
        oid(index.table),
        count(index.columns.len() + index.include.len()),
        count(index.columns.len()),
        flag(index.unique || index.without_overlaps),
        flag(index.nulls_not_distinct),
        flag(index.primary),
        flag(!index.exclusion.is_empty()),
        flag(!index.deferral.is_deferrable()),
        flag(index.clustered),
        flag(index.is_valid() && !catalog.is_stale(index)),
        flag(false),
        flag(true),
        flag(true),
        flag(index.replica_identity),
        int2vector(index.columns.iter().map(|c| c.column).chain(index.include.iter().copied())),
        oidvector(index.columns.iter().map(|c| {
            let ty = c.expr_type.or_else(|| column(c).map(|c| c.ty));
            if c.collation == Oid::NONE { ty.map_or(Oid::NONE, |ty| ty.collation) } else { c.collation }
        })),
        oidvector(
            index.columns.iter().map(|c| class_of(catalog, index.method, c, table).unwrap_or(Oid::NONE)),
        ),
        int2vector(index.columns.iter().map(option)),
        node_list(&exprs),
        index.predicate.as_ref().map_or(Datum::Null, |text| node_tree(StoredExprKind::Predicate, text)),
    ]
}
