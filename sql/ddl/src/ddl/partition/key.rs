//! PARTITION BY: the columns and expressions that determine a row's partition.

use super::invalid;
use crate::ddl::binding::{self, ExprSite, check_place};
use crate::ddl::index::not_accepted;
use crate::ddl::names::{fold, parts};
use crate::ddl::operator_family;
use crate::ddl::partition_tree::rejected;
use crate::ddl::stored::{StoredText, granted_text};
use crate::ddl::volatility::stored_may_change;
use sql_bind::bind::{Names, bind_stored_expr, output_type, system_column_number, time_literal};
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, IndexColumn, OperatorFamilyDescriptor, PartitionKey, PartitionStrategy,
    TableDescriptor,
};
use sql_catalog::ir::rewrite;
use sql_functions::is_hashable;
use sql_plan::table::storable;
use sql_runtime::access::ExecContext;
use sql_runtime::node::require_format;
use sql_syntax::ddl::{KeyElement, PartitionBy};
use sql_syntax::words::FamilyKind;
use sql_system::pgcatalog::expression::columns_read;
use sql_system::pgcatalog::{class_for, class_of};
use sql_types::registry::Registry;
use sql_types::types::{TypeRef, format_type};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, Value, ValueWithSpan};

/// PostgreSQL's limit of columns in a key.
const MAX_COLUMNS: usize = 32;

/// The key of a table that has all its columns.
pub(in crate::ddl) fn read(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    by: &PartitionBy,
) -> Result<PartitionKey> {
    if by.key.len() > MAX_COLUMNS {
        let message = format!("cannot partition using more than {MAX_COLUMNS} columns");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    let strategy = match &*by.strategy.to_lowercase() {
        "range" => PartitionStrategy::Range,
        "list" => PartitionStrategy::List,
        "hash" => PartitionStrategy::Hash,
        _ => {
            let message = format!("unrecognized partitioning strategy \"{}\"", by.strategy);
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    };
    if strategy == PartitionStrategy::List && by.key.len() > 1 {
        return Err(invalid("cannot use \"list\" partition strategy with more than one column"));
    }
    let part = |(place, element)| key_part(cx, table, strategy, element, place);
    Ok(PartitionKey { strategy, columns: (1..).zip(&by.key).map(part).collect::<Result<_>>()? })
}

/// `place` counts from 1.
fn key_part(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    strategy: PartitionStrategy,
    element: &KeyElement,
    place: usize,
) -> Result<IndexColumn> {
    let (mut expr, mut under) = (&element.value.expr, element.collation.as_ref());
    while let Expr::Nested(inner) | Expr::Collate { expr: inner, .. } = expr {
        if let Expr::Collate { collation, .. } = expr {
            under = under.or(Some(collation));
        }
        expr = inner;
    }
    let mut part = match expr {
        Expr::Identifier(name) if table.column_named(&fold(name)).is_some() || fold(name) != table.name => {
            column(table, name).map_err(|error| error.at(element.value.at))?
        }
        expr => expression(cx, table, expr, place)?,
    };
    let ty = part.type_in(table).ok_or_else(|| SqlError::internal("a partition key without type"))?;
    if under.is_some() {
        part.collation = binding::collated(cx, ty, under)?.collation;
    }
    let base = cx.txn.catalog().snapshot().base_type(ty);
    part.class = operator_class(cx, table, &part, strategy, element)?;
    let collation = if under.is_some() { part.collation } else { base.collation };
    let (catalog, collated) = (cx.txn.catalog().snapshot(), TypeRef { collation, ..base });
    catalog.reject_nondeterministic("a partition key", collated)?;
    if catalog.inexact_collation(collated).is_some() {
        require_format(&cx.node.db, "a partition key with citext")?;
    }
    match strategy {
        PartitionStrategy::Range if cx.txn.catalog().snapshot().sort_collation(collation).is_some() => {
            Err(SqlError::not_built("ranges of texts that are sorted by a linguistic collation")
                .with_hint("Write COLLATE \"C\" behind the column of the key."))
        }
        PartitionStrategy::Hash if !is_hashable(base.oid) && part.class < Oid::FIRST_USER => {
            let ty =
                Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.format_type(base.oid, -1);
            Err(SqlError::not_built(format!("PARTITION BY HASH of type {ty}"))
                .with_hint("Partition by LIST, or by an expression that is a number or a text."))
        }
        _ => Ok(part),
    }
}

fn column(table: &TableDescriptor, name: &Ident) -> Result<IndexColumn> {
    let name = fold(name);
    let Some(column) = table.column_named(&name) else {
        if system_column_number(&name).is_some() {
            return Err(invalid(format!("cannot use system column \"{name}\" in partition key")));
        }
        let message = format!("column \"{name}\" named in partition key does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
    };
    reject_generated(table, &[column.number])?;
    Ok(IndexColumn { column: column.number, ..IndexColumn::default() })
}

fn reject_generated(table: &TableDescriptor, numbers: &[i16]) -> Result<()> {
    match numbers.iter().filter_map(|number| table.column(*number)).find(|column| column.generated.is_some())
    {
        Some(column) => Err(invalid("cannot use generated column in partition key")
            .with_detail(format!("Column \"{}\" is a generated column.", column.name))),
        None => Ok(()),
    }
}

fn expression(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    expr: &Expr,
    place: usize,
) -> Result<IndexColumn> {
    let catalog = cx.txn.catalog().snapshot();
    let text = granted_text(cx, expr.to_string(), Some(table))?;
    let read = columns_read(&check_place(cx, ExprSite::Key, &text, Some(table))?);
    let bound = bind_stored_expr(catalog, &text, Some(table), None)?;
    let is_untyped =
        matches!(expr, Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(_) | Value::Null, .. }));
    let ty = if is_untyped { TypeRef::of(Oid::UNKNOWN) } else { output_type(&bound) };
    if is_untyped || !storable(catalog.base_type(ty).oid) {
        return Err(rejected(format!(
            "partition key column {place} has pseudo-type {}",
            format_type(ty.oid, -1)
        )));
    }
    if read.iter().any(|number| *number < 0) {
        return Err(invalid("partition key expressions cannot contain system column references"));
    }
    let whole_row: Vec<i16> = table.live_columns().map(|column| column.number).collect();
    reject_generated(table, if read.contains(&0) { &whole_row } else { &read })?;
    if read.contains(&0) {
        return Err(SqlError::not_built("a whole row in a partition key").with_hint("Name its columns."));
    }
    if stored_may_change(cx, table, &text, &bound)? {
        return Err(invalid("functions in partition key expression must be marked IMMUTABLE"));
    }
    if rewrite::any(&bound, &|e| time_literal(e).is_some()) {
        return Err(SqlError::not_built(
            "a partition key whose function has a literal that depends on TimeZone or DateStyle",
        )
        .with_hint("Write dates and times in ISO format, with an offset."));
    }
    if read.is_empty() {
        return Err(invalid("cannot use constant expression as partition key"));
    }
    let text = StoredText::new(&text).unqualified(catalog, table);
    Ok(IndexColumn { expr: Some(text), expr_type: Some(ty), ..IndexColumn::default() })
}

/// `Oid::NONE`: the type's default class. Another one is taken if it sorts or hashes as that does.
fn operator_class(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    part: &IndexColumn,
    strategy: PartitionStrategy,
    element: &KeyElement,
) -> Result<Oid> {
    let catalog = cx.txn.catalog().snapshot();
    let method = if strategy == PartitionStrategy::Hash { AccessMethod::Hash } else { AccessMethod::Btree };
    let declared = part.type_in(table).map_or(Oid::NONE, |ty| ty.oid);
    let ty = catalog.base_type(TypeRef::of(declared)).oid;
    let default = class_for(catalog, method, ty, None).or_else(|| class_of(catalog, method, part, table));
    let (shown, method_name) = (Names { catalog, session: cx.info }.format_type(declared, -1), method.name());
    let undefined = |message: String| SqlError::new(SqlState::UNDEFINED_OBJECT, message);
    if let Some(name) = &element.class
        && let Some(class) = operator_family::find(FamilyKind::Class, method, name, cx)?
    {
        return user_class(cx, &class, ty);
    }
    let Some(name) = element.class.as_ref().map(parts).transpose()?.and_then(|mut name| name.pop()) else {
        return default.map(|_| Oid::NONE).ok_or_else(|| {
            undefined(format!("data type {shown} has no default operator class for access method \"{method_name}\""))
                .with_hint(format!(
                    "You must specify a {method_name} operator class or define a default {method_name} operator class for the data type."
                ))
        });
    };
    match class_for(catalog, method, ty, Some(&name)) {
        found if found.is_some() && found == default => Ok(Oid::NONE),
        Some(found) if name.ends_with("_pattern_ops") || name == "varchar_ops" => Ok(found),
        _ => {
            Err(SqlError::not_built(format!("operator class \"{name}\" for type {shown} in a partition key"))
                .with_hint("Leave the operator class out."))
        }
    }
}

/// A hash class brings its own function. A B-tree class must sort as the default one does.
fn user_class(cx: &ExecContext<'_>, class: &OperatorFamilyDescriptor, ty: Oid) -> Result<Oid> {
    let (catalog, name) = (cx.txn.catalog().snapshot(), &class.name);
    let input = class.class.map_or(Oid::NONE, |class| class.input);
    if input != catalog.class_type(ty) && !Registry::get().binary_coercible(ty, input) {
        return Err(not_accepted(cx, name, ty));
    }
    match class.method {
        AccessMethod::Hash if catalog.partition_hash_function(class.oid).is_none() => Err(invalid(format!(
            "operator class \"{name}\" of access method hash is missing support function 2"
        ))),
        AccessMethod::Btree if input != ty || catalog.has_own_operators(class.oid) => {
            Err(SqlError::not_built(format!("the order of operator class \"{name}\" in a partition key")))
        }
        _ => Ok(class.oid),
    }
}

/// Whether a table's partition key reads a column.
pub(in crate::ddl) fn is_in_key(catalog: &CatalogSnapshot, table: &TableDescriptor, number: i16) -> bool {
    let reads = |text: &String| StoredText::new(text).reads(catalog, table, number);
    let mut parts = table.partitioned.iter().flat_map(|key| &key.columns);
    parts.any(|part| part.column == number || part.expr.as_ref().is_some_and(reads))
}

/// Reports 42P16 for a column of the key that is to be dropped or altered.
pub(in crate::ddl) fn reject_key_column(
    cx: &ExecContext<'_>,
    table: Oid,
    name: &str,
    verb: &str,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let has_it = |table: &&TableDescriptor| {
        table.column_named(name).is_some_and(|it| is_in_key(catalog, table, it.number))
    };
    match catalog.table(table).filter(has_it) {
        Some(table) => Err(rejected(format!(
            "cannot {verb} column \"{name}\" because it is part of the partition key of relation \"{}\"",
            table.name
        ))),
        None => Ok(()),
    }
}
