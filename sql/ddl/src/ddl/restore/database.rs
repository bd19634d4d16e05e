//! RESTORE DATABASE. Objects keep their OIDs, as in a copy of a template, except for those that a shared object has here.

use super::oids::Renumbering;
use super::roles::Roles;
use super::rows::{Translation, has_user_types};
use super::source::RestoreSource;
use super::{stream, tablespaces};
use crate::ddl::duplicate::{add_elsewhere, copy_span, count_from, empty_catalog, lasting};
use crate::ddl::fill::Filler;
use crate::ddl::tablespace::regions;
use crate::ddl::{change, table};
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use sql_catalog::catalog::{CatalogSnapshot, DatabaseDescriptor, Descriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_runtime::access::large_object::store::{LargeObject, spans as large_objects};
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::Span;
use txn::KvBlock;

pub(super) async fn restore(source: &RestoreSource, name: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    let then = &source.catalog;
    let objects = lasting(then);
    let mut oids = Renumbering::default();
    for object in &objects {
        if change::is_shared_oid(cx, object.oid()).await? {
            oids.add(object.oid(), cx.node.next_oid().await?);
        }
    }
    let mut roles = Roles::new(then, cx);
    let database = add_database(then, name, &oids, &mut roles, cx).await?;
    let mut here = empty_catalog(database, cx);
    let (sagas, keeps_sagas) = (then.schema(SAGA_SCHEMA), oids.is_empty() && roles.keep_their_oids());
    for object in objects.iter().filter(|object| keeps_sagas || !matches!(object, Descriptor::Saga(_))) {
        let mut object = Descriptor::clone(object).in_database(database);
        match &mut object {
            Descriptor::Table(table) => table.storage_id = table::fresh_storage(cx, table).await?,
            Descriptor::Sequence(sequence) => {
                let count = source.count(sequence);
                count_from(sequence, count, cx).await?;
            }
            _ => {}
        }
        oids.apply(&mut object);
        roles.apply(&mut object)?;
        tablespaces::follow(&mut object, then, cx).await?;
        here.put(object.clone());
        add_elsewhere(object, cx)?;
    }
    regions::place_database(cx, &here).await?;
    let filled = objects.iter().filter(|object| keeps_sagas || object.schema() != sagas);
    let tables: Vec<_> = filled.filter_map(|object| then.table(object.oid())).collect();
    let translation = Translation { source, here: &here, oids: &oids };
    let may_differ = |table: &TableDescriptor| !oids.is_empty() && has_user_types(table);
    let may_stream = stream::is_needed(cx.node);
    let (streamed, others): (Vec<_>, Vec<_>) = tables.into_iter().partition(|table| {
        may_stream && table.partitioned.is_none() && source.holder(table).is_none() && !may_differ(table)
    });
    for old in streamed {
        stream::copy_rows(&*source.data_snapshot, (then, old), translation.new_table(old)?, cx).await?;
    }
    translation.fill(&others, may_differ, cx).await?;
    add_large_objects(source, database, &mut roles, cx).await?;
    source.unfinished.iter().for_each(|(_, notice)| cx.notice(notice.clone()));
    roles.report(cx);
    for subscription in then.subscriptions() {
        let message = format!("subscription \"{}\" is left out", subscription.name);
        cx.warning(SqlError::new(SqlState::WARNING, message));
    }
    if sagas.is_some() {
        cx.warning(about_sagas(name, keeps_sagas));
    }
    Ok(())
}

fn about_sagas(database: &str, are_restored: bool) -> SqlError {
    let (message, detail) = match are_restored {
        true => ("go on where the backup has them", "Steps that have run since then run again."),
        false => ("are left out", "They name roles and types by OIDs that mean others in this cluster."),
    };
    SqlError::new(SqlState::WARNING, format!("the sagas of database \"{database}\" {message}"))
        .with_detail(detail)
}

/// The database itself, with its settings, privileges and casts; its OID.
async fn add_database(
    then: &CatalogSnapshot,
    name: &str,
    oids: &Renumbering,
    roles: &mut Roles<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<Oid> {
    let Some(Descriptor::Database(old)) = then.get(then.database).map(|found| &**found) else {
        return Err(SqlError::internal("a catalog without its database"));
    };
    let oid = cx.node.next_oid().await?;
    let mut new = Descriptor::Database(DatabaseDescriptor {
        oid,
        name: name.to_owned(),
        capture: sql_catalog::catalog::Capture::Off,
        ..old.clone()
    });
    oids.apply(&mut new);
    roles.apply(&mut new)?;
    tablespaces::follow(&mut new, then, cx).await?;
    change::add(cx, new).await?;
    Ok(oid)
}

async fn add_large_objects(
    source: &RestoreSource,
    database: Oid,
    roles: &mut Roles<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let ([objects, rest @ ..], [new_objects, new_rest @ ..]) =
        (large_objects(source.catalog.database), large_objects(database));
    add_owners(source, &objects, &new_objects, roles, cx).await?;
    for (from, to) in rest.iter().zip(&new_rest) {
        copy_span(&*source.data_snapshot, from, std::slice::from_ref(&from.lo), to, cx).await?;
    }
    Ok(())
}

/// The rows that say who may do what with each large object.
async fn add_owners(
    source: &RestoreSource,
    from: &Span,
    to: &Span,
    roles: &mut Roles<'_>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut filler = Filler::new(cx, vec![Oid::NONE]);
    let (mut scan, mut block) = (source.data_snapshot.scan(from.clone()), KvBlock::default());
    while scan.next_block(&mut block).await? {
        for (key, row) in block.iter() {
            let mut object = LargeObject::decode(row)?;
            object.owner = roles.owner(object.owner)?;
            if let Some(items) = &mut object.acl {
                roles.privileges(items, object.owner);
            }
            filler.push(0, &[&to.lo[..], &key[from.lo.len()..]].concat(), &object.encode()?, false);
        }
        filler.write_if_full(cx).await?;
    }
    filler.finish(cx).await
}
