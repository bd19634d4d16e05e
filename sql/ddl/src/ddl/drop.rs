//! DROP: the objects named and what depends on them (see `dependency`), one after the other.

use super::dependency::{self, Dependent, Object};
use super::names::{self, display, find, parts};
use super::{change, collation, composite, database, index, language, saga, types};
use rustc_hash::FxHashSet;
use sql_bind::bind::no_collation;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, PLPGSQL_EXTENSION, SequenceDescriptor, TableDescriptor, storage_of,
};
use sql_catalog::privilege::member::has_privileges_of;
use sql_runtime::access::{ExecContext, drops};
use sql_runtime::node::drop_records::Command;
use sql_syntax::ddl::ObjectKind;
use sql_types::registry::RangeRow;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use std::sync::Arc;
use txn::TableMode;

pub(super) async fn objects(
    kind: ObjectKind,
    if_exists: bool,
    names: &[ObjectName],
    cascade: bool,
    cx: &mut ExecContext<'_>,
) -> Result<String> {
    let (mut found, mut objects) = (vec![], vec![]);
    for name in names {
        if kind == ObjectKind::Extension && language::is_plpgsql(&display(name), cx) {
            language::require_owner(cx)?;
            objects.push(Object::Whole(PLPGSQL_EXTENSION));
            continue;
        }
        if kind == ObjectKind::Tablespace {
            return super::tablespace::drop(name, if_exists, cx)
                .await
                .map(|()| format!("DROP {}", kind.tag()));
        }
        match lookup(kind, name, cx) {
            Ok(Some(object)) => found.push(object),
            Ok(None) => names::missing(missing(kind, name, cx), if_exists, cx)?,
            Err(error) if error.code() == SqlState::INVALID_SCHEMA_NAME => {
                names::missing(error, if_exists, cx)?;
            }
            Err(error) => return Err(error),
        }
    }
    match kind {
        ObjectKind::Database => {
            for object in &found {
                database::drop(object.oid(), cx).await?;
            }
        }
        _ => {
            for object in &found {
                check(object, cx)?;
                reject_row_type(kind, object)?;
            }
            objects.extend(found.iter().map(|d| Object::Whole(d.oid())));
            with_dependents(&objects, cascade, cx).await?;
        }
    }
    Ok(format!("DROP {}", kind.tag()))
}

/// DROP INDEX CONCURRENTLY: locks the index's table exclusively, and blocks other transactions only briefly.
pub(super) async fn await_users(names: &[ObjectName], cascade: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let rejected = |what| {
        let message = format!("DROP INDEX CONCURRENTLY does not support {what}");
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
    };
    match names {
        [_, _, ..] => return rejected("dropping multiple objects"),
        _ if cascade => return rejected("CASCADE"),
        _ => {}
    }
    for name in names {
        if let Ok(Some(found)) = lookup(ObjectKind::Index, name, cx)
            && let Descriptor::Index(index) = &*found
        {
            check(&found, cx)?;
            let table = index::current(cx, index.table)?;
            if table.partitioned.is_some() {
                let message = format!("cannot drop partitioned index \"{}\" concurrently", index.name);
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            change::exclude_gently(cx, &table, TableMode::AccessExclusive).await?;
        }
    }
    Ok(())
}

/// Reports 2BP01 for a type that a table brought along.
fn reject_row_type(kind: ObjectKind, object: &Descriptor) -> Result<()> {
    if kind != ObjectKind::Type || kind_of(object) == ObjectKind::Type {
        return Ok(());
    }
    let (word, name) = (dependency::kind_word(object), object.name());
    let message = format!("cannot drop type {name} because {word} {name} requires it");
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_hint(format!("You can drop {word} {name} instead.")))
}

fn missing(kind: ObjectKind, name: &ObjectName, cx: &ExecContext<'_>) -> SqlError {
    if let ObjectKind::Table | ObjectKind::View = kind
        && let Some(error) = names::system_catalog(name, cx)
    {
        return error;
    }
    let code = match kind {
        ObjectKind::Collation => return no_collation(&display(name)),
        ObjectKind::Schema => SqlState::INVALID_SCHEMA_NAME,
        ObjectKind::Database => SqlState::INVALID_CATALOG_NAME,
        ObjectKind::Type
        | ObjectKind::Domain
        | ObjectKind::Index
        | ObjectKind::Extension
        | ObjectKind::EventTrigger
        | ObjectKind::Subscription
        | ObjectKind::ForeignDataWrapper
        | ObjectKind::ForeignServer
        | ObjectKind::ForeignTable
        | ObjectKind::TextSearchConfiguration
        | ObjectKind::TextSearchDictionary
        | ObjectKind::Publication
        | ObjectKind::Saga => SqlState::UNDEFINED_OBJECT,
        _ => SqlState::UNDEFINED_TABLE,
    };
    SqlError::new(code, format!("{} \"{}\" does not exist", kind.word(), display(name)))
}

pub(super) fn lookup(
    kind: ObjectKind,
    name: &ObjectName,
    cx: &ExecContext<'_>,
) -> Result<Option<Arc<Descriptor>>> {
    let catalog = cx.txn.catalog().snapshot();
    let last = || parts(name).map(|mut p| p.pop().unwrap_or_default());
    match kind {
        ObjectKind::Schema => Ok(catalog.schema(&last()?).and_then(|oid| catalog.get(oid)).cloned()),
        ObjectKind::Extension => Ok(catalog.extension(&last()?).and_then(|it| catalog.get(it.oid)).cloned()),
        ObjectKind::ForeignDataWrapper | ObjectKind::ForeignServer => {
            Ok(super::foreign_data::named(kind, name, catalog)
                .ok()
                .and_then(|it| catalog.get(it.oid))
                .cloned())
        }
        ObjectKind::Subscription => {
            Ok(catalog.subscription_named(&display(name)).and_then(|it| catalog.get(it.oid)).cloned())
        }
        ObjectKind::EventTrigger => {
            Ok(super::event_trigger::named(name, cx).and_then(|it| catalog.get(it.oid)).cloned())
        }
        ObjectKind::TextSearchConfiguration | ObjectKind::TextSearchDictionary => {
            super::text_search::find(kind, name, cx)
        }
        ObjectKind::Saga => saga::find(parts(name)?, cx),
        ObjectKind::Publication => {
            Ok(catalog.publication(&display(name)).and_then(|it| catalog.get(it.oid)).cloned())
        }
        ObjectKind::Collation => collation::find(name, cx),
        ObjectKind::Role => Err(SqlError::internal("roles are dropped elsewhere")),
        ObjectKind::Database => Ok(catalog.database(&last()?).and_then(|d| catalog.get(d.oid)).cloned()),
        ObjectKind::Type | ObjectKind::Domain => {
            types::reject_member(name, cx)?;
            types::find(name, cx)
        }
        _ => find(name, cx)?.map(|found| of_kind(kind, found)).transpose(),
    }
}

/// 42809 with a hint when a relation is of another kind.
pub(super) fn of_kind(kind: ObjectKind, found: Arc<Descriptor>) -> Result<Arc<Descriptor>> {
    let actual = kind_of(&found);
    if actual == kind {
        return Ok(found);
    }
    let article = if kind == ObjectKind::Index { "an" } else { "a" };
    let message = format!("\"{}\" is not {article} {}", found.name(), kind.word());
    let article = if actual == ObjectKind::Index { "an" } else { "a" };
    let hint = format!("Use DROP {} to remove {article} {}.", actual.tag(), actual.word());
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint))
}

fn kind_of(descriptor: &Descriptor) -> ObjectKind {
    match descriptor {
        Descriptor::Table(table) if table.materialized.is_some() => ObjectKind::MaterializedView,
        Descriptor::Table(table) if table.foreign.is_some() => ObjectKind::ForeignTable,
        Descriptor::Foreign(it) if it.wrapper.is_some() => ObjectKind::ForeignServer,
        Descriptor::Foreign(_) => ObjectKind::ForeignDataWrapper,
        // No name finds a rule without its relation.
        Descriptor::Table(_) | Descriptor::ShadowTable(_) | Descriptor::Rule(_) => ObjectKind::Table,
        Descriptor::Index(_) => ObjectKind::Index,
        Descriptor::Sequence(_) => ObjectKind::Sequence,
        Descriptor::View(_) => ObjectKind::View,
        Descriptor::Type(_) | Descriptor::Composite(_) => ObjectKind::Type,
        Descriptor::Schema(_) => ObjectKind::Schema,
        Descriptor::Role(_) => ObjectKind::Role,
        Descriptor::Tablespace(_) => ObjectKind::Tablespace,
        Descriptor::Database(_) => ObjectKind::Database,
        Descriptor::Publication(_) => ObjectKind::Publication,
        Descriptor::Function(_) => ObjectKind::Function,
        Descriptor::Saga(_) => ObjectKind::Saga,
        Descriptor::TextSearchConfiguration(_) => ObjectKind::TextSearchConfiguration,
        Descriptor::TextSearchDictionary(_) => ObjectKind::TextSearchDictionary,
        Descriptor::EventTrigger(_) => ObjectKind::EventTrigger,
        Descriptor::Subscription(_) => ObjectKind::Subscription,
        Descriptor::Operator(_) | Descriptor::OperatorFamily(_) => ObjectKind::Operator,
        Descriptor::Collation(_) => ObjectKind::Collation,
        Descriptor::Extension(_) | Descriptor::Builtin(_) => ObjectKind::Extension,
    }
}

/// Fails with 42501 without the privileges of the object's owner, or of its schema's. `shown`: the object's name.
pub(super) fn require_privileges(object: &Descriptor, shown: &str, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let schema = object.schema().and_then(|schema| catalog.get(schema));
    if schema.is_some_and(|schema| has_privileges_of(catalog, cx.info.role, owner_of(schema, catalog))) {
        return Ok(());
    }
    change::require_owner(cx, dependency::kind_word(object), shown, owner_of(object, catalog))
}

/// Checks that the role may drop the object, and that it can be dropped at all.
fn check(object: &Descriptor, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    require_privileges(object, &types::shown(object, cx), cx)?;
    match object {
        Descriptor::Schema(schema) if schema.oid < Oid::FIRST_USER && schema.oid != Oid::PUBLIC => {
            let name = &schema.name;
            let message = format!("cannot drop schema {name} because it is required by the database system");
            Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message))
        }
        Descriptor::Index(part) if part.parent != Oid::NONE => index::reject_part(cx, part),
        Descriptor::Index(index) if index.constraint != Oid::NONE => {
            let table = catalog.table(index.table).map_or("", |t| &t.name);
            let name = &index.name;
            let message =
                format!("cannot drop index {name} because constraint {name} on table {table} requires it");
            Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .with_hint(format!("You can drop constraint {name} on table {table} instead.")))
        }
        Descriptor::Sequence(sequence) => reject_identity(catalog, sequence),
        Descriptor::View(view) => {
            view.extension.map_or(Ok(()), |of| Err(dependency::required_by(view.oid, of, cx)))
        }
        Descriptor::Type(ty) => match RangeRow::of_user(ty.oid).filter(|row| row.multirange == ty.oid) {
            Some(row) => Err(dependency::required_by(ty.oid, row.range, cx)),
            None => Ok(()),
        },
        _ => Ok(()),
    }
}

/// The sequence of an identity column goes with the column only.
fn reject_identity(catalog: &CatalogSnapshot, sequence: &SequenceDescriptor) -> Result<()> {
    let Some((table, column)) = catalog.identity_of(sequence) else { return Ok(()) };
    let name = &sequence.name;
    let on = format!("column {} of table {}", column.name, table.name);
    let message = format!("cannot drop sequence {name} because {on} requires it");
    Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_hint(format!("You can drop {on} instead.")))
}

pub(super) fn owner_of(object: &Descriptor, catalog: &CatalogSnapshot) -> Oid {
    match object {
        Descriptor::Table(d) => d.owner,
        Descriptor::ShadowTable(d) => d.table.owner,
        Descriptor::Sequence(d) => d.owner,
        Descriptor::Schema(d) => d.owner,
        Descriptor::View(d) => d.owner,
        Descriptor::Type(d) => d.owner,
        Descriptor::Composite(d) => d.owner,
        Descriptor::Database(d) => d.owner,
        Descriptor::Tablespace(d) => d.owner,
        Descriptor::Function(d) => d.owner,
        Descriptor::Collation(d) => d.owner,
        Descriptor::Publication(d) => d.owner,
        Descriptor::Saga(d) => d.owner,
        Descriptor::Extension(d) => d.owner,
        Descriptor::Builtin(d) => d.owner,
        Descriptor::TextSearchDictionary(d) => d.owner,
        Descriptor::TextSearchConfiguration(d) => d.owner,
        Descriptor::EventTrigger(d) => d.owner,
        Descriptor::Subscription(d) => d.owner,
        Descriptor::Foreign(d) => d.owner,
        Descriptor::Operator(d) => d.owner,
        Descriptor::OperatorFamily(d) => d.owner,
        Descriptor::Index(d) => catalog.table(d.table).map_or(Oid::NONE, |t| t.owner),
        Descriptor::Rule(d) => catalog.get(d.relation).map_or(Oid::NONE, |it| owner_of(it, catalog)),
        Descriptor::Role(_) => Oid::NONE,
    }
}

/// Drops objects with everything that depends on them: 2BP01 without CASCADE when others use them.
pub(super) async fn with_dependents(
    objects: &[Object],
    cascade: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    super::extension::member::reject_drop(objects, cx)?;
    let all = dependency::all_of(cx.txn.catalog().snapshot(), objects);
    dependency::confirm(cx, objects, &all, cascade)?;
    remove(all, cx).await
}

/// Removes objects, dependents first.
pub(super) async fn remove(all: Vec<Dependent>, cx: &mut ExecContext<'_>) -> Result<()> {
    // Parts of a dropped table need no separate removal.
    let catalog = cx.txn.catalog().snapshot();
    let table = |dependent: &Dependent| match dependent.object {
        Object::Whole(oid) => catalog.table(oid).map(|table| table.oid),
        _ => None,
    };
    let going: Vec<Oid> = all.iter().rev().filter_map(table).collect();
    let tables: FxHashSet<Oid> = going.iter().copied().collect();
    for table in going {
        take_leave(cx, table, &tables).await?;
    }
    drops::record(Command::Drop, &tables, cx)?;
    // A partitioned table before its partitions, as their users lock them.
    let catalog = cx.txn.catalog().shared().clone();
    for dependent in all.iter().rev() {
        let table = holder(&catalog, &dependent.object).and_then(|table| catalog.table(table));
        if let Some(table) = table.filter(|table| table.partitioned.is_some() && !tables.contains(&table.oid))
        {
            change::exclude_users(cx, table).await?;
        }
    }
    for dependent in all {
        let owner = match dependent.object {
            Object::Published(holder, _) => Some(holder),
            other => holder(cx.txn.catalog().snapshot(), &other),
        };
        if owner.is_some_and(|owner| tables.contains(&owner)) {
            continue;
        }
        one(dependent.object, cx).await?;
    }
    Box::pin(super::operator_family::forget(cx)).await
}

/// The table that an object is a part of.
fn holder(catalog: &CatalogSnapshot, object: &Object) -> Option<Oid> {
    match *object {
        Object::Whole(oid) => catalog.index(oid).map(|index| index.table),
        Object::Column(table, _)
        | Object::Default(table, _)
        | Object::Constraint(table, _)
        | Object::Trigger(table, _)
        | Object::Statistics(table, _)
        | Object::Policy(table, _) => Some(table),
        // Removing a membership takes no exclusive lock.
        Object::Cast(_) | Object::Published(..) => None,
    }
}

/// Exclusively locks a table that is about to be dropped, and notifies the parents that remain. Parents are locked first, in
/// the order that queries use.
async fn take_leave(cx: &mut ExecContext<'_>, oid: Oid, going: &FxHashSet<Oid>) -> Result<()> {
    let table = index::current(cx, oid)?;
    let staying: Vec<Oid> = table.parents().filter(|parent| !going.contains(parent)).collect();
    for parent in staying {
        let parent = index::current(cx, parent)?;
        if parent.partitioned.is_some() {
            change::exclude_users(cx, &parent).await?;
        }
        change::note_children(cx, &parent).await?;
    }
    change::reject_waiting(cx, &table, "DROP TABLE")?;
    change::exclude_users(cx, &table).await
}

/// Removes one object whose dependents are gone. It may have gone along with another one.
async fn one(object: Object, cx: &mut ExecContext<'_>) -> Result<()> {
    match object {
        Object::Whole(PLPGSQL_EXTENSION) => language::drop_plpgsql(cx).await,
        Object::Whole(oid) => {
            let Some(found) = cx.txn.catalog().snapshot().get(oid).cloned() else { return Ok(()) };
            match &*found {
                Descriptor::Table(_) => drop_table(oid, cx).await,
                Descriptor::Index(_) => drop_index(oid, cx).await,
                Descriptor::Sequence(sequence) => {
                    cx.node.sequences.forget(sequence);
                    let key = sql_catalog::catalog::store::sequence_key(sequence).into();
                    cx.txn.write(cx.node, "DROP SEQUENCE")?.delete(key);
                    change::remove(cx, &found).await
                }
                Descriptor::Rule(rule) => super::rule::remove(rule, cx).await,
                Descriptor::Operator(_) => {
                    change::remove(cx, &found).await?;
                    super::operator::unlink(oid, cx).await
                }
                Descriptor::Subscription(it) => Box::pin(super::subscription::remove(it, cx)).await,
                Descriptor::Saga(dropped) => {
                    change::remove(cx, &found).await?;
                    Box::pin(saga::retire(dropped, cx)).await
                }
                _ => change::remove(cx, &found).await,
            }
        }
        Object::Column(ty, number) if cx.txn.catalog().snapshot().composite(ty).is_some() => {
            super::composite::drop_attribute(ty, number, cx).await
        }
        Object::Column(table, number) => drop_column(table, number, cx).await,
        Object::Default(table, number) => {
            change_table(table, cx, |table| table.columns[number as usize - 1].default = None).await
        }
        Object::Published(holder, oid) => super::publication::remove_member(holder, oid, cx).await,
        Object::Cast(oid) => super::cast::remove(oid, cx).await,
        Object::Trigger(table, oid) => {
            change_table(table, cx, |table| table.triggers.retain(|trigger| trigger.oid != oid)).await
        }
        Object::Statistics(table, oid) => {
            change_table(table, cx, |table| table.statistics.retain(|statistics| statistics.oid != oid)).await
        }
        Object::Policy(table, oid) => {
            change_table(table, cx, |table| table.row_security.policies.retain(|policy| policy.oid != oid))
                .await
        }
        Object::Constraint(ty, oid) if cx.txn.catalog().snapshot().domain(ty).is_some() => {
            types::drop_check(ty, oid, cx).await
        }
        Object::Constraint(table, oid) => {
            change_table(table, cx, |table| {
                table.foreign_keys.retain(|key| key.oid != oid);
                table.checks.retain(|check| check.oid != oid);
            })
            .await
        }
    }
}

/// Changes the descriptor of a table or a view, unless that is gone.
pub(super) async fn change_table(
    oid: Oid,
    cx: &mut ExecContext<'_>,
    change: impl FnOnce(&mut TableDescriptor),
) -> Result<()> {
    let found = cx.txn.catalog().snapshot().get(oid).and_then(|found| found.as_table());
    let Some(mut table) = found.map(|table| table.into_owned()) else { return Ok(()) };
    change::exclude_users(cx, &table).await?;
    change(&mut table);
    change::replace_relation(cx, table).await
}

async fn drop_table(oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let table = index::current(cx, oid)?;
    let span = storage_of(&table);
    let catalog = cx.txn.catalog().snapshot();
    let shadow_table = catalog.shadow_table_of(oid).cloned();
    let indexes: Vec<Descriptor> = catalog.indexes_of(oid).cloned().map(Descriptor::Index).collect();
    for index in &indexes {
        change::remove(cx, index).await?;
    }
    if let Some(shadow_table) = shadow_table {
        super::truncate::drop_storage(cx, storage_of(&shadow_table.table)).await?;
        change::remove(cx, &Descriptor::ShadowTable(shadow_table)).await?;
    }
    change::remove(cx, &Descriptor::Table(table)).await?;
    super::truncate::drop_storage(cx, span).await
}

/// Drops an index. The rows of a table without primary key move under row ids.
async fn drop_index(oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let Some(found) = catalog.get(oid).cloned() else { return Ok(()) };
    let Descriptor::Index(index) = &*found else { return Err(SqlError::internal("not an index")) };
    let table = index::current(cx, index.table)?;
    change::exclude_users(cx, &table).await?;
    if index.holds_rows() {
        return super::unique_key::drop_primary_key(cx, &found, table).await;
    }
    let spans = super::rewrite::codec(cx, table.oid)?.index_spans(oid);
    change::remove(cx, &found).await?;
    // The table's descriptor is rewritten so that plans over the old set of indexes go stale.
    change::replace(cx, Descriptor::Table(table)).await?;
    for span in spans {
        super::truncate::drop_storage(cx, span).await?;
    }
    Ok(())
}

/// The column becomes a hole.
async fn drop_column(table: Oid, number: i16, cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let column = catalog.table(table).and_then(|t| t.column(number));
    let Some(base) = column.map(|c| catalog.base_type(c.ty)) else { return Ok(()) };
    composite::reject_sorted(catalog, table)?;
    change_table(table, cx, |table| {
        let slot = &mut table.columns[number as usize - 1];
        // Old rows are still read past it, when its domain may be gone.
        slot.ty = base;
        slot.drop_in_place();
        super::table::set_layout(table);
    })
    .await
}
