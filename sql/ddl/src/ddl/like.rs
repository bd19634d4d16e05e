//! LIKE in CREATE TABLE: the columns of another relation, and what else of it is requested.

use super::column::Definition;
use super::index::{self, NewIndex};
use super::names::{find, made_up, no_relation, system_catalog};
use super::stored::{for_children, spelling};
use super::unique_key::primary_key;
use super::{change, statistics};
use sql_bind::bind::Names;
use sql_catalog::catalog::{
    Bindings, Column, ColumnHints, Descriptor, ExtendedStatistics, IndexColumn, IndexDescriptor, IndexState,
    SequenceDescriptor,
};
use sql_catalog::privilege::Object;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::LikePart;
use sql_syntax::words::Privileges;
use sql_system::pgcatalog::type_storage;
use sql_types::oid::derived;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{CheckConstraint, Ident, ObjectName, TableConstraint};

/// A table of which more is copied once the new one is there.
pub(super) struct LikeSource {
    of: Oid,
    /// Column numbers: there, and here.
    numbers: Vec<(i16, i16)>,
    parts: Vec<LikePart>,
}

impl LikeSource {
    fn here(&self, number: i16) -> i16 {
        self.numbers.iter().find(|(there, _)| *there == number).map_or(0, |(_, here)| *here)
    }
}

/// Adds the columns of a relation to a table.
pub(super) async fn columns(
    definition: &mut Definition,
    name: &ObjectName,
    parts: &[LikePart],
    cx: &mut ExecContext<'_>,
) -> Result<Option<LikeSource>> {
    let no_source = || match system_catalog(name, cx) {
        Some(_) => SqlError::not_built("LIKE with a system catalog"),
        None => no_relation(name, cx),
    };
    let source = find(name, cx)?.ok_or_else(no_source)?;
    let catalog = cx.txn.catalog().snapshot();
    let Some(columns) = catalog.row_columns(derived::row_type(source.oid())) else {
        let message = format!("relation \"{}\" is invalid in LIKE clause", source.name());
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    };
    if matches!(&*source, Descriptor::Table(_) | Descriptor::View(_))
        && let Some(object) = Object::of(&source)
    {
        object.require(catalog, cx.info.role, Privileges::SELECT, source.name())?;
    }
    if catalog.hides_not_null(source.oid()) {
        let detail = format!("Table \"{}\" was altered after the transaction's snapshot.", source.name());
        return Err(SqlError::schema_changed().with_detail(detail));
    }
    let columns: Vec<Column> = columns.iter().filter(|c| !c.dropped).cloned().collect();
    let mut numbers = vec![];
    for column in columns {
        numbers.push((column.number, add_column(definition, source.oid(), column, parts, cx).await?));
    }
    let Descriptor::Table(table) = &*source else { return Ok(None) };
    if cx.info.behavior().has_not_null_constraints {
        super::column::not_null::copy(cx, table, definition, parts.contains(&LikePart::Comments))?;
    }
    for check in table.checks.iter().filter(|_| parts.contains(&LikePart::Constraints)) {
        let text = for_children(cx, table, &check.expr)?;
        // The copy is bound by its names: it needs those of today.
        let text = if Bindings::of(&text).is_empty() { text } else { spelling(cx, table, &text) };
        definition.constraints.push(TableConstraint::Check(CheckConstraint {
            name: Some(Ident::with_quote('"', &check.name)),
            expr: Box::new(sql_syntax::verbatim::printable_expression(&text)?),
            no_inherit: check.no_inherit,
            enforced: Some(!check.not_enforced),
        }));
    }
    Ok(Some(LikeSource { of: source.oid(), numbers, parts: parts.to_vec() }))
}

/// The number of the new column.
async fn add_column(
    definition: &mut Definition,
    source: Oid,
    column: Column,
    parts: &[LikePart],
    cx: &mut ExecContext<'_>,
) -> Result<i16> {
    let has = |part| parts.contains(&part);
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let storage = column.hints.storage.unwrap_or_else(|| type_storage(&names, column.ty.oid));
    let new = Column {
        not_null: column.rejects_nulls(),
        is_virtual: column.is_virtual && has(LikePart::Generated),
        is_computed_on_read: column.is_computed_on_read && has(LikePart::Generated),
        default: column.default.filter(|_| has(LikePart::Defaults)),
        generated: column.generated.filter(|_| has(LikePart::Generated)),
        comment: column.comment.filter(|_| has(LikePart::Comments)),
        identity: column.identity.filter(|_| has(LikePart::Identity)),
        hints: ColumnHints {
            statistics_target: None,
            storage: has(LikePart::Storage).then_some(storage),
            compression: column.hints.compression.filter(|_| has(LikePart::Compression)),
        },
        ..Column::new(0, column.name, column.ty)
    };
    let (has_default, is_identity) =
        (new.default.is_some() || new.generated.is_some(), new.identity.is_some());
    let number = definition.declare(new, cx)?;
    definition.with_default.extend(has_default.then_some(number));
    if !is_identity {
        return Ok(number);
    }
    definition.add_sequence(number, column.ty.oid, &[], cx).await?;
    let catalog = cx.txn.catalog().snapshot();
    let there = catalog
        .table(source)
        .and_then(|table| catalog.identity_sequence(table, table.column(column.number)?));
    if let (Some(there), Some(new)) = (there, definition.sequences.last_mut()) {
        let SequenceDescriptor { start, increment, min, max, cache, cycle, .. } = *there;
        *new = SequenceDescriptor { start, increment, min, max, cache, cycle, ..new.clone() };
    }
    Ok(number)
}

/// Copies what needs the new table to be there.
pub(super) async fn finish(source: &LikeSource, table: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let has = |part| source.parts.contains(&part);
    let (there, mut here) = (index::current(cx, source.of)?, index::current(cx, table)?);
    for check in there.checks.iter().filter(|_| has(LikePart::Constraints) && has(LikePart::Comments)) {
        here.checks
            .iter_mut()
            .filter(|own| own.name == check.name)
            .for_each(|own| own.comment.clone_from(&check.comment));
    }
    for counted in there.statistics.iter().filter(|_| has(LikePart::Statistics)) {
        let mut columns: Vec<i16> = counted.columns.iter().map(|number| source.here(*number)).collect();
        columns.sort_unstable();
        let names =
            columns.iter().filter_map(|number| here.column(*number)).map(|column| column.name.as_str());
        let names: Vec<&str> = names.chain(counted.expressions.iter().map(|_| "expr")).collect();
        let taken = |name: &str| {
            here.statistics.iter().any(|own| own.name == name)
                || statistics::named(cx, here.schema, name).is_some()
        };
        let name = made_up(cx.txn.catalog().snapshot(), here.schema, &here.name, &names, "stat", taken);
        let (oid, schema, owner) = (cx.node.next_oid().await?, here.schema, cx.info.role);
        let comment = counted.comment.clone().filter(|_| has(LikePart::Comments));
        here.statistics.push(ExtendedStatistics {
            oid,
            name,
            schema,
            owner,
            columns,
            comment,
            ..counted.clone()
        });
    }
    change::replace(cx, Descriptor::Table(here)).await?;
    if has(LikePart::Indexes) { make_indexes(source, table, cx).await } else { Ok(()) }
}

/// Makes the indexes of the other table for this one, under names of their own.
async fn make_indexes(copied: &LikeSource, table: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let (here, comments) = (|number| copied.here(number), copied.parts.contains(&LikePart::Comments));
    let there: Vec<IndexDescriptor> = cx.txn.catalog().snapshot().indexes_of(copied.of).cloned().collect();
    for index in there {
        let table = index::current(cx, table)?;
        let column = |column: &IndexColumn| IndexColumn { column: here(column.column), ..column.clone() };
        let columns: Vec<IndexColumn> = index.columns.iter().map(column).collect();
        let include = index.include.iter().map(|number| here(*number)).collect();
        let names: Vec<String> = columns.iter().map(|c| c.plain_name(&table)).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let is_constraint = index.constraint != Oid::NONE;
        let suffix = match is_constraint {
            true if index.primary => "pkey",
            true if !index.exclusion.is_empty() && !index.without_overlaps => "excl",
            true => "key",
            false => "idx",
        };
        let names = if index.primary { vec![] } else { names };
        let catalog = cx.txn.catalog().snapshot();
        let name = made_up(catalog, table.schema, &table.name, &names, suffix, |_| false);
        let constraint = if is_constraint { cx.node.next_oid().await? } else { Oid::NONE };
        if let Some(tablespace) = index.tablespace {
            super::tablespace::assign::admit(cx, tablespace).await?;
        }
        let state = IndexState::Public;
        let comment = index.comment.clone().filter(|_| comments);
        let constraint_comment = index.constraint_comment.clone().filter(|_| comments);
        let new = IndexDescriptor {
            parent: Oid::NONE,
            name,
            columns,
            include,
            constraint,
            comment,
            constraint_comment,
            state,
            tablespace: index.tablespace.filter(|_| !super::partition_tree::is_temporary(&table)),
            ..index
        };
        match new.primary {
            true => primary_key(cx, table, NewIndex(new)).await?,
            false => index::add(cx, table.oid, NewIndex(new)).await?,
        };
    }
    Ok(())
}
