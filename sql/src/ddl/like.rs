//! LIKE in CREATE TABLE: the columns of another relation, and what else of it is asked for.

use super::index::{self, NewIndex};
use super::names::{find, made_up, no_relation, system_catalog};
use super::table::{Definition, owned_sequence};
use super::unique_key::primary_key;
use crate::catalog::{Column, Descriptor, IndexColumn, IndexDescriptor, IndexState, SequenceDescriptor};
use crate::exec::access::ExecContext;
use crate::oid::derived;
use crate::privilege::Object;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{CheckConstraint, DataType, Ident, TableConstraint};

/// What is copied beside names, types and NOT NULL.
#[derive(Clone, Copy, Debug, Default)]
struct Included {
    comments: bool,
    constraints: bool,
    defaults: bool,
    generated: bool,
    identity: bool,
    indexes: bool,
}

impl Included {
    /// Reads `including a excluding b …`; the last word on a matter counts.
    fn read(options: &str) -> Result<Included> {
        let mut included = Included::default();
        let words: Vec<&str> = options.split_whitespace().collect();
        for option in words.chunks(2) {
            let on = option[0] == "including";
            match option.get(1).copied().unwrap_or_default() {
                "all" => {
                    let all = [on; 6];
                    let [comments, constraints, defaults, generated, identity, indexes] = all;
                    included = Included { comments, constraints, defaults, generated, identity, indexes };
                }
                "comments" => included.comments = on,
                "constraints" => included.constraints = on,
                "defaults" => included.defaults = on,
                "generated" => included.generated = on,
                "identity" => included.identity = on,
                "indexes" => included.indexes = on,
                // They say how PostgreSQL stores values.
                "storage" | "compression" => {}
                "statistics" if !on => {}
                "statistics" => return Err(SqlError::not_built("LIKE ... INCLUDING STATISTICS")),
                other => {
                    let message = format!("syntax error at or near \"{other}\"");
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
            }
        }
        Ok(included)
    }
}

/// Indexes to be made once the table is there.
pub(super) struct Indexes {
    of: Oid,
    /// Column numbers: there, and here.
    numbers: Vec<(i16, i16)>,
    comments: bool,
}

/// Adds the columns of a relation to a table.
pub(super) async fn columns(
    definition: &mut Definition,
    name: &DataType,
    options: &str,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Indexes>> {
    let DataType::Custom(name, _) = name else { return Err(SqlError::internal("LIKE without a name")) };
    let included = Included::read(options)?;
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
    let columns: Vec<Column> = columns.iter().filter(|c| !c.dropped).cloned().collect();
    let mut numbers = vec![];
    for column in columns {
        numbers.push((column.number, add_column(definition, &source, column, included, cx).await?));
    }
    let Descriptor::Table(table) = &*source else { return Ok(None) };
    for check in table.checks.iter().filter(|_| included.constraints) {
        definition.constraints.push(TableConstraint::Check(CheckConstraint {
            name: Some(Ident::with_quote('"', &check.name)),
            expr: Box::new(crate::parse::expression(&check.expr)?),
            no_inherit: false,
            enforced: None,
        }));
    }
    let indexes = Indexes { of: source.oid(), numbers, comments: included.comments };
    Ok(included.indexes.then_some(indexes))
}

/// The number of the new column.
async fn add_column(
    definition: &mut Definition,
    source: &Descriptor,
    column: Column,
    included: Included,
    cx: &mut ExecContext<'_>,
) -> Result<i16> {
    let table = &mut definition.table;
    if table.column_named(&column.name).is_some() {
        let message = format!("column \"{}\" specified more than once", column.name);
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    let number = i16::try_from(table.columns.len() + 1)
        .map_err(|_| SqlError::new(SqlState::TOO_MANY_COLUMNS, "too many columns"))?;
    let old = column.number;
    let identity = column.identity.filter(|_| included.identity);
    table.columns.push(Column {
        number,
        default: column.default.filter(|_| included.defaults),
        generated: column.generated.filter(|_| included.generated),
        comment: column.comment.filter(|_| included.comments),
        identity,
        missing: None,
        acl: None,
        inherited: false,
        ..column
    });
    if identity.is_none() {
        return Ok(number);
    }
    let ty = definition.table.columns[number as usize - 1].ty.oid;
    owned_sequence(definition, number, ty, &[], cx).await?;
    let owned = |d: &&std::sync::Arc<Descriptor>| matches!(&***d, Descriptor::Sequence(s) if s.owned_by == Some((source.oid(), old)));
    let as_there = cx.txn.catalog().snapshot().objects().find(owned);
    if let (Some(Descriptor::Sequence(there)), Some(new)) =
        (as_there.map(|d| &**d), definition.sequences.last_mut())
    {
        let SequenceDescriptor { start, increment, min, max, cache, cycle, .. } = *there;
        *new = SequenceDescriptor { start, increment, min, max, cache, cycle, ..new.clone() };
    }
    Ok(number)
}

/// Makes the indexes of the other table for this one, under names of their own.
pub(super) async fn make_indexes(copied: &Indexes, table: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let here = |number: i16| copied.numbers.iter().find(|(there, _)| *there == number).map_or(0, |n| n.1);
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
            true if !index.exclusion.is_empty() => "excl",
            true => "key",
            false => "idx",
        };
        let names = if index.primary { vec![] } else { names };
        let catalog = cx.txn.catalog().snapshot();
        let name = made_up(catalog, table.schema, &table.name, &names, suffix, |_| false);
        let constraint = if is_constraint { cx.node.next_oid().await? } else { Oid::NONE };
        let state = IndexState::Public;
        let comment = index.comment.clone().filter(|_| copied.comments);
        let constraint_comment = index.constraint_comment.clone().filter(|_| copied.comments);
        let new = IndexDescriptor {
            parent: Oid::NONE,
            name,
            columns,
            include,
            constraint,
            comment,
            constraint_comment,
            state,
            ..index
        };
        match new.primary {
            true => primary_key(cx, table, NewIndex(new)).await?,
            false => index::add(cx, table.oid, NewIndex(new)).await?,
        };
    }
    Ok(())
}
