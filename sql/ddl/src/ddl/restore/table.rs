//! RESTORE TABLE: a table with its partitions, indexes and sequences, under new OIDs and in one schema. One that was a
//! partition, or inherited from others, is standalone.

use super::counterpart::Counterparts;
use super::oids::{Renumbering, mentioned};
use super::roles::Roles;
use super::rows::{Translation, has_user_types};
use super::source::RestoreSource;
use super::{notice, references, tablespaces, texts};
use crate::ddl::duplicate::{count_from, lasting};
use crate::ddl::table::fresh_storage;
use crate::ddl::tablespace::regions;
use crate::ddl::{change, index, migrate, names};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, IndexDescriptor, TableDescriptor, schema_name};
use sql_runtime::access::ExecContext;
use sql_syntax::backup::TableName;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;

pub(super) async fn restore(
    source: &RestoreSource,
    table: Oid,
    new_name: Option<&TableName>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let then = &source.catalog;
    let old = then.table(table).ok_or_else(|| SqlError::internal("the table has left the backup"))?;
    let (schema, name) = target(then, old, new_name, cx)?;
    let tables: Vec<&TableDescriptor> =
        if old.partitioned.is_some() { then.partition_tree(table) } else { vec![old] };
    let own: BTreeSet<Oid> = tables.iter().map(|table| table.oid).collect();
    let parts = parts(then, old.oid, &own);
    let oids = renumbering(then, &parts, (schema, old.owner), cx).await?;
    let mut roles = Roles::new(then, cx);
    regions::defer(cx);
    let added = async {
        for mut part in parts {
            match &mut part {
                Descriptor::Table(table) => {
                    crate::ddl::stemmers::adopt(cx, table, then).await?;
                    texts::follow_columns(table, &own, (then, cx.txn.catalog().snapshot()), &oids)?;
                    table.storage_id = fresh_storage(cx, table).await?;
                }
                Descriptor::Sequence(sequence) => {
                    let count = source.count(sequence);
                    count_from(sequence, count, cx).await?;
                }
                _ => {}
            }
            let is_the_table = part.oid() == old.oid;
            oids.apply(&mut part);
            roles.apply(&mut part)?;
            tablespaces::follow(&mut part, then, cx).await?;
            give_names(&mut part, is_the_table, (&old.name, &name), cx.txn.catalog().snapshot());
            change::add(cx, part.in_database(cx.info.database)).await?;
        }
        Ok(())
    };
    let added = added.await;
    regions::resume(cx, added).await?;
    crate::ddl::column::identity::follow_parents(cx, oids.of(old.oid)).await?;
    let here = cx.txn.catalog().shared().clone();
    for table in &tables {
        let restored = index::current(cx, oids.of(table.oid))?;
        texts::require_meaning((then, table), (&here, &restored), cx.info)?;
    }
    // The entries of trigram and `citext` indexes follow the locale of the database.
    let has_moved = then.locale() != here.locale();
    let may_differ =
        |old: &TableDescriptor| has_moved || has_user_types(old) || then.indexes_of(old.oid).any(is_computed);
    Translation { source, here: &here, oids: &oids }.fill(&tables, may_differ, cx).await?;
    migrate::restored_indexes(&Vec::from_iter(own.iter().map(|table| oids.of(*table))), cx).await?;
    for table in &tables {
        // A partition's part of a key comes with the key.
        let keys = table.foreign_keys.iter().filter(|key| key.parent == Oid::NONE || table.oid == old.oid);
        for key in keys.filter(|key| !own.contains(&key.referenced_table)) {
            references::add(then, key, oids.of(table.oid), cx).await?;
        }
    }
    roles.report(cx);
    left_out(source, &own).into_iter().for_each(|notice| cx.notice(notice));
    Ok(())
}

/// The table of the backup. Without a schema it is looked for in those that have the names of the search path's.
pub(super) fn find<'c>(
    then: &'c CatalogSnapshot,
    name: &TableName,
    cx: &ExecContext<'_>,
) -> Result<&'c TableDescriptor> {
    let TableName { schema, name } = name;
    let schemas = match schema {
        Some(schema) => vec![schema.clone()],
        None => {
            names::path(cx).into_iter().map(|oid| schema_name(cx.txn.catalog().snapshot(), oid)).collect()
        }
    };
    let schemas = schemas.iter().filter_map(|schema| then.schema(schema));
    let found = schemas.filter(|oid| !then.is_temporary(*oid)).find_map(|oid| then.relation(oid, name));
    let wrong = |what: &str| SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" {what}"));
    match found.map(|found| &**found) {
        Some(Descriptor::Table(table)) if table.is_base_table() => Ok(table),
        Some(_) => {
            Err(wrong("is not a table").with_hint("RESTORE DATABASE brings back objects of every kind."))
        }
        None => {
            let shown = schema.as_ref().map_or_else(|| name.clone(), |schema| format!("{schema}.{name}"));
            let message = format!("relation \"{shown}\" does not exist in the backup");
            let hint = "If it was dropped, name a time before that: WITH (at = '…').";
            Err(SqlError::new(SqlState::UNDEFINED_TABLE, message).with_hint(hint))
        }
    }
}

/// Schema and name here; what is not given is as it was.
fn target(
    then: &CatalogSnapshot,
    old: &TableDescriptor,
    given: Option<&TableName>,
    cx: &ExecContext<'_>,
) -> Result<(Oid, String)> {
    let name = given.map_or(&old.name, |given| &given.name).clone();
    let schema =
        given.and_then(|given| given.schema.clone()).unwrap_or_else(|| schema_name(then, old.schema));
    if schema.starts_with("pg_") || schema == "information_schema" {
        let message = format!("cannot restore a table into system schema \"{schema}\"");
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    let here = cx.txn.catalog().snapshot();
    let hint = "Create it first, or name another one: AS schema.name.";
    let schema = here.schema(&schema).ok_or_else(|| names::no_schema(&schema).with_hint(hint))?;
    match here.relation(schema, &name) {
        Some(taken) => Err(change::taken(taken).with_hint("Restore the table under another name: AS name.")),
        None => Ok((schema, name)),
    }
}

/// The table, then all that goes with it and with its partitions, which are `own` together. Foreign keys to other tables
/// are left for later.
fn parts(then: &CatalogSnapshot, table: Oid, own: &BTreeSet<Oid>) -> Vec<Descriptor> {
    let belongs = |object: &&Descriptor| match object {
        Descriptor::Table(table) => own.contains(&table.oid),
        Descriptor::Index(index) => own.contains(&index.table),
        Descriptor::Sequence(sequence) => sequence.owned_by.is_some_and(|(table, _)| own.contains(&table)),
        _ => false,
    };
    let mut parts: Vec<Descriptor> = lasting(then).into_iter().filter(belongs).cloned().collect();
    parts.sort_by_key(|part| part.oid() != table);
    for part in &mut parts {
        make_standalone(part, table);
        let Descriptor::Table(table) = part else { continue };
        table.foreign_keys.retain(|key| own.contains(&key.referenced_table));
        table.publications.clear();
        // Of a dropped column only the format counts in which old rows have it.
        for column in table.columns.iter_mut().filter(|column| column.dropped) {
            let base = then.base_type(column.ty).oid;
            let is_bytes = base >= Oid::FIRST_USER || then.schema_by_extension(base).is_some();
            column.ty = TypeRef::of(if is_bytes { Oid::BYTEA } else { base });
        }
    }
    parts
}

/// Takes from `table` and its indexes what tied them to tables above. What it had from them is its own.
fn make_standalone(part: &mut Descriptor, table: Oid) {
    match part {
        Descriptor::Index(index) if index.table == table => index.parent = Oid::NONE,
        Descriptor::Table(own) if own.oid == table => {
            (own.partition, own.inherits) = (None, vec![]);
            own.columns.iter_mut().for_each(|column| column.inherited = false);
            own.checks.iter_mut().for_each(|check| check.inherited = false);
            own.foreign_keys.iter_mut().for_each(|key| key.parent = Oid::NONE);
            own.triggers.iter_mut().for_each(|trigger| trigger.parent = Oid::NONE);
        }
        _ => {}
    }
}

/// New OIDs, in the old order, for the parts and for what is in them; those of their counterparts for all else that they
/// name.
async fn renumbering(
    then: &CatalogSnapshot,
    parts: &[Descriptor],
    (schema, owner): (Oid, Oid),
    cx: &ExecContext<'_>,
) -> Result<Renumbering> {
    let mut oids = Renumbering::default();
    let mut others = Counterparts { then, here: cx.txn.catalog().snapshot(), owner, oids: &mut oids };
    let (own, mut fresh): (BTreeSet<Oid>, _) = (parts.iter().map(Descriptor::oid).collect(), vec![]);
    for (name, oid) in then.schemas() {
        others.oids.add_named_schema(oid, others.here.schema(name).unwrap_or(Oid::NONE));
    }
    for oid in mentioned(parts) {
        if matches!(then.get(oid).map(|found| &**found), Some(Descriptor::Schema(_))) {
            others.oids.add(oid, schema);
        } else if let Some(cast) = then.casts().iter().find(|cast| cast.oid == oid) {
            others.cast(cast)?;
        } else if own.contains(&oid) || (oid >= Oid::FIRST_USER && !others.is_object(oid)) {
            fresh.push(oid);
        } else if !own.contains(&then.defining_object(oid)) {
            others.find(oid)?;
        }
    }
    for part in parts {
        if let Descriptor::Index(index) = part {
            others.find(index.method.oid())?;
        }
    }
    for oid in fresh {
        oids.add(oid, cx.node.next_oid().await?);
    }
    Ok(oids)
}

/// The table gets its new name. What goes with it keeps its name where that is free.
fn give_names(part: &mut Descriptor, is_the_table: bool, renamed: (&str, &str), here: &CatalogSnapshot) {
    let schema = part.schema().unwrap_or_default();
    let is_taken =
        |name: &str| here.relation(schema, name).is_some() || here.user_type(schema, name).is_some();
    match part {
        Descriptor::Table(table) => {
            table.name =
                if is_the_table { renamed.1.to_owned() } else { free_name(&table.name, renamed, is_taken) };
            if table.statistics.is_empty() {
                return;
            }
            let tables = here.objects().filter_map(|object| here.table(object.oid()));
            let others: Vec<_> =
                tables.flat_map(|table| &table.statistics).filter(|it| it.schema == schema).collect();
            for statistics in &mut table.statistics {
                statistics.name =
                    free_name(&statistics.name, renamed, |name| others.iter().any(|it| it.name == name));
            }
        }
        Descriptor::Index(index) => index.name = free_name(&index.name, renamed, is_taken),
        Descriptor::Sequence(sequence) => sequence.name = free_name(&sequence.name, renamed, is_taken),
        _ => {}
    }
}

/// Where `orders_pkey` is taken, that of `orders` restored as `old` is `old_pkey`, then `old_pkey1`.
fn free_name(name: &str, (old, new): (&str, &str), is_taken: impl Fn(&str) -> bool) -> String {
    if !is_taken(name) {
        return name.to_owned();
    }
    let rest = name.strip_prefix(old).filter(|rest| rest.starts_with('_'));
    let stem = rest.map_or_else(|| name.to_owned(), |rest| format!("{new}{rest}"));
    let numbered = |n: u32| {
        let number = if n == 0 { String::new() } else { n.to_string() };
        format!("{}{number}", &stem[..stem.floor_char_boundary(names::MAX_LENGTH - number.len())])
    };
    (0..).map(numbered).find(|name| !is_taken(name)).expect("some number is free")
}

/// The functions and types that it names may give other results here: the entries are rebuilt.
fn is_computed(index: &IndexDescriptor) -> bool {
    // A user-defined collation of the same name may have another locale here.
    index.format.is_collated() || index.format.is_covering() || index.expressions().next().is_some()
}

/// Notices of what was not finished, and of what other objects had to do with the table.
fn left_out(source: &RestoreSource, own: &BTreeSet<Oid>) -> Vec<SqlError> {
    let unfinished = source.unfinished.iter().filter(|(table, _)| own.contains(table));
    let mut notices: Vec<SqlError> = unfinished.map(|(_, notice)| notice.clone()).collect();
    let mut others = vec![];
    for object in lasting(&source.catalog) {
        let (name, query) = match object {
            Descriptor::View(view) => (&view.name, Some(&view.query)),
            Descriptor::Rule(rule) => {
                let named =
                    rule.queries.iter().flat_map(|query| &query.relations).map(|relation| relation.oid);
                if named.chain([rule.relation]).any(|relation| own.contains(&relation)) {
                    others.push(format!("rule \"{}\"", rule.name));
                }
                continue;
            }
            Descriptor::Table(table) if !own.contains(&table.oid) => {
                let keys = table
                    .foreign_keys
                    .iter()
                    .filter(|key| key.parent == Oid::NONE && own.contains(&key.referenced_table));
                others.extend(
                    keys.map(|key| format!("foreign key \"{}\" of table \"{}\"", key.name, table.name)),
                );
                if table.inherits.iter().any(|parent| own.contains(parent)) {
                    others.push(format!("table \"{}\", which inherits from it", table.name));
                }
                (&table.name, table.materialized.as_ref().map(|view| &view.query))
            }
            _ => continue,
        };
        if query.is_some_and(|query| query.relations.iter().any(|relation| own.contains(&relation.oid))) {
            others.push(format!("view \"{name}\""));
        }
    }
    if !others.is_empty() {
        let message = "objects that depended on the table are not restored".to_owned();
        notices.push(notice(message).with_detail(others.join("\n")));
    }
    notices
}
