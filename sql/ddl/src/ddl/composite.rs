//! CREATE TYPE AS (…), ALTER TYPE of its attributes, and the search for stored values of a row type.

use super::binding::{self, usable_type};
use super::dependency::Object;
use super::names::{self, fold};
use super::{alter, change, owner, rename, retype, temporary, typed};
use sql_catalog::catalog::{
    CatalogSnapshot, Column, CompositeDescriptor, Descriptor, TableDescriptor, has_key, virtual_tables_in,
};
use sql_plan::table::storable;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::AlterAction;
use sql_types::oid::derived::row_type;
use sql_types::types::{TypeRef, format_type};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{ColumnDef, ColumnOption, ObjectName};

pub(super) async fn create(
    name: &ObjectName,
    attributes: &[ColumnDef],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (schema, name) = temporary::target(name, false, cx).await?;
    let oid = cx.node.next_oid().await?;
    let (database, owner) = (cx.info.database, cx.info.role);
    let mut new = CompositeDescriptor { oid, database, name, schema, owner, ..Default::default() };
    for attribute in attributes {
        let column = attribute_of(&new, attribute, cx)?;
        if new.columns.iter().any(|known| known.name == column.name) {
            let message = format!("column \"{}\" specified more than once", column.name);
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        new.columns.push(column);
    }
    change::create(cx, Descriptor::Composite(new)).await
}

fn attribute_of(of: &CompositeDescriptor, attribute: &ColumnDef, cx: &ExecContext<'_>) -> Result<Column> {
    let collation = attribute.options.iter().find_map(|option| match &option.option {
        ColumnOption::Collation(collation) => Some(collation),
        _ => None,
    });
    let name = fold(&attribute.name);
    let ty = binding::collated(cx, usable_type(cx, &attribute.data_type)?, collation)?;
    reject_member(cx.txn.catalog().snapshot(), &name, ty, row_type(of.oid))?;
    let number = i16::try_from(of.columns.len() + 1)
        .map_err(|_| SqlError::new(SqlState::TOO_MANY_COLUMNS, "too many columns"))?;
    Ok(Column::new(number, name, ty))
}

/// Reports 42P16 for a column whose type has no values to keep, or holds values of the row type it would be part of.
pub(super) fn reject_member(catalog: &CatalogSnapshot, name: &str, ty: TypeRef, of: Oid) -> Result<()> {
    if !storable(catalog.base_type(ty).oid) {
        let message = format!("column \"{name}\" has pseudo-type {}", format_type(ty.oid, -1));
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    reject_cycle(catalog, ty.oid, of)?;
    if has_key(catalog.base_type(ty).oid, catalog) {
        return Ok(());
    }
    match sorted_by(catalog, of) {
        Some(index) => Err(SqlError::not_built(format!(
            "a column without order in the rows that index \"{index}\" is sorted by"
        ))),
        _ => Ok(()),
    }
}

/// As `reject_member`, for a table. Reports 0A000 for the row type of a system catalog, whose stored values could not be read.
pub(super) fn reject_column(catalog: &CatalogSnapshot, name: &str, ty: TypeRef, of: Oid) -> Result<()> {
    let base = catalog.base_type(ty).oid;
    match virtual_tables_in(PostgresVersion::LATEST).iter().find(|it| it.row_type == base) {
        Some(system) => Err(SqlError::not_built(format!("a column of the row type of {}", system.name))),
        None => reject_member(catalog, name, ty, of),
    }
}

/// Reports 42P16 for a column whose type holds values of the row type that it would be part of.
pub(super) fn reject_cycle(catalog: &CatalogSnapshot, ty: Oid, of: Oid) -> Result<()> {
    if holds(catalog, ty, of) {
        let name = catalog.relation_of(of).map_or("", |relation| relation.name());
        let message = format!("composite type {name} cannot be made a member of itself");
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    Ok(())
}

/// Reports 0A000 for a relation whose rows are in the keys of an index, with the column that goes.
pub(super) fn reject_sorted(catalog: &CatalogSnapshot, relation: Oid) -> Result<()> {
    match sorted_by(catalog, row_type(relation)) {
        Some(index) => Err(SqlError::not_built(format!(
            "dropping a column of the rows that index \"{index}\" is sorted by"
        ))),
        None => Ok(()),
    }
}

/// An index whose columns are, or have inside, values of a row type.
fn sorted_by(catalog: &CatalogSnapshot, ty: Oid) -> Option<&str> {
    if !catalog.is_row_type_used(ty) {
        return None;
    }
    let indexes = catalog.objects().filter_map(|object| match &**object {
        Descriptor::Index(index) if index.is_sorted() => Some(index),
        _ => None,
    });
    let holds = |column: Option<TypeRef>| column.is_some_and(|column| holds(catalog, column.oid, ty));
    let mut found = indexes.filter(|index| {
        let table = catalog.table(index.table);
        table.is_some_and(|table| index.columns.iter().any(|column| holds(column.type_in(table))))
    });
    found.next().map(|index| index.name.as_str())
}

/// Whether values of a type are, or have inside, values of another one.
pub(super) fn holds(catalog: &CatalogSnapshot, ty: Oid, wanted: Oid) -> bool {
    let (mut unvisited, mut seen) = (vec![ty], std::collections::BTreeSet::new());
    while let Some(ty) = unvisited.pop() {
        if ty == wanted {
            return true;
        }
        if ty >= Oid::FIRST_USER && seen.insert(ty) {
            let columns = catalog.row_columns(ty).unwrap_or_default();
            unvisited.extend(columns.iter().filter(|column| !column.dropped).map(|column| column.ty.oid));
            unvisited.extend(catalog.user_array_element(ty).or_else(|| Some(catalog.domain(ty)?.base.oid)));
        }
    }
    false
}

/// ALTER TYPE of a composite type. Stored values stay as they are: see `table::current`. `only`: without CASCADE.
pub(super) async fn change(
    oid: Oid,
    actions: &[AlterAction],
    only: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut ordered: Vec<&AlterAction> = actions.iter().collect();
    ordered.sort_by_key(|action| alter::pass(action));
    for action in ordered {
        let found = cx.txn.catalog().snapshot().composite(oid).cloned();
        let mut ty = found.ok_or_else(|| SqlError::internal("type vanished during DDL"))?;
        if !matches!(action, AlterAction::Rename(_) | AlterAction::SetSchema(_) | AlterAction::OwnerTo(_)) {
            Box::pin(typed::follow(cx, &ty, action, only)).await?;
        }
        match action {
            AlterAction::Rename(to) => return rename::relation(oid, fold(to), cx).await,
            AlterAction::RenameColumn { name, to } => {
                return rename::column(oid, &fold(name), fold(to), only, cx).await;
            }
            AlterAction::SetSchema(schema) => ty.schema = names::new_schema(schema, cx)?,
            AlterAction::OwnerTo(new) => {
                return owner::hand_over(Descriptor::Composite(ty), new, cx).await;
            }
            AlterAction::AddColumn { column, .. } => {
                let new = attribute_of(&ty, column, cx)?;
                if ty.columns.iter().any(|known| !known.dropped && known.name == new.name) {
                    let message =
                        format!("column \"{}\" of relation \"{}\" already exists", new.name, ty.name);
                    return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
                }
                ty.columns.push(new);
            }
            AlterAction::DropColumn { name, if_exists, cascade } => match attribute(&mut ty, &fold(name)) {
                Ok(column) => {
                    let attribute = [Object::Column(oid, column.number)];
                    Box::pin(super::drop::with_dependents(&attribute, *cascade || !only, cx)).await?;
                    continue;
                }
                Err(error) => {
                    names::missing(error, *if_exists, cx)?;
                    continue;
                }
            },
            AlterAction::SetType { column, ty: new, collation, .. } => {
                let new = binding::collated(cx, usable_type(cx, new)?, collation.as_ref())?;
                let name = fold(column);
                let column = attribute(&mut ty, &name)?;
                column.ty = new;
                let number = column.number;
                let catalog = cx.txn.catalog().snapshot();
                reject_member(catalog, &name, new, row_type(oid))?;
                reject_holders(catalog, "type", &ty.name, oid, "it")?;
                retype::reject_readers(cx, oid, number, &name)?;
            }
            _ => {
                let message = format!("{} is not an enum", ty.name);
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
        }
        change::replace(cx, Descriptor::Composite(ty)).await?;
    }
    Ok(())
}

fn attribute<'t>(ty: &'t mut CompositeDescriptor, name: &str) -> Result<&'t mut Column> {
    let missing = format!("column \"{name}\" of relation \"{}\" does not exist", ty.name);
    let found = ty.columns.iter_mut().find(|column| !column.dropped && column.name == name);
    found.ok_or_else(|| SqlError::new(SqlState::UNDEFINED_COLUMN, missing))
}

/// Reports 0A000 for a change of a table that would have to change the values of its row type in other tables.
pub(super) fn reject_rewrite(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Result<()> {
    reject_holders(catalog, "table", &table.name, table.oid, "its row type")
}

fn reject_holders(
    catalog: &CatalogSnapshot,
    what: &str,
    name: &str,
    relation: Oid,
    uses: &str,
) -> Result<()> {
    let Some((table, column)) = holder(catalog, row_type(relation)) else { return Ok(()) };
    let message = format!("cannot alter {what} \"{name}\" because column \"{table}.{column}\" uses {uses}");
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

/// A table's column with values of a type, however deep inside.
fn holder<'c>(catalog: &'c CatalogSnapshot, ty: Oid) -> Option<(&'c str, &'c str)> {
    if let Some(found) = catalog.user_array_of(ty).and_then(|array| holder(catalog, array)) {
        return Some(found);
    }
    let within = |object: &'c Descriptor| match object {
        Descriptor::Table(table) => {
            let column = table.live_columns().find(|column| column.ty.oid == ty)?;
            Some((table.name.as_str(), column.name.as_str()))
        }
        Descriptor::Composite(other) => {
            let uses = other.columns.iter().any(|column| !column.dropped && column.ty.oid == ty);
            uses.then(|| holder(catalog, row_type(other.oid))).flatten()
        }
        Descriptor::Type(domain) if catalog.domain(domain.oid)?.base.oid == ty => holder(catalog, domain.oid),
        _ => None,
    };
    catalog.referrers(ty).find_map(within)
}

/// Reports 42809 for a type that goes with its table.
pub(super) fn reject_row_type(found: &Descriptor) -> Result<()> {
    if matches!(found, Descriptor::Type(_) | Descriptor::Composite(_)) {
        return Ok(());
    }
    let message = format!("{} is a table's row type", found.name());
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint("Use ALTER TABLE instead."))
}

/// Drops an attribute, once its dependents are gone.
pub(super) async fn drop_attribute(oid: Oid, number: i16, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let Some(mut ty) = catalog.composite(oid).cloned() else { return Ok(()) };
    reject_sorted(catalog, oid)?;
    if let Some(column) = ty.columns.get_mut(number as usize - 1) {
        column.drop_in_place();
    }
    change::replace(cx, Descriptor::Composite(ty)).await
}
