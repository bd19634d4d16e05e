//! Writing descriptors: the row, the name's row, the transaction's own catalog.

use super::renamed_type::Renamed;
use super::tablespace::regions;
use super::{enum_literal, index, names, partition_tree};
use sql_catalog::catalog::store::{descriptor_key, encode, name_key, relation_name_key};
use sql_catalog::catalog::{Descriptor, SequenceDescriptor, TableDescriptor};
use sql_catalog::privilege::default;
use sql_catalog::privilege::extension_acl;
use sql_catalog::privilege::member::has_privileges_of;
use sql_catalog::txn_error;
use sql_runtime::access::{ExecContext, sequence};
use sql_types::registry::extension::{self, Known};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::time::Duration;
use tokio::time::Instant;
use txn::{Key, LatestSource, LockMode, LockObject, TableMode, WaitPolicy};

/// Adds a new object with the privileges that its owner's objects begin with; 42P07 and its like when
/// the name is taken.
pub(super) async fn create(cx: &mut ExecContext<'_>, mut descriptor: Descriptor) -> Result<()> {
    let acl =
        extension_acl(&descriptor).or_else(|| default::for_new(cx.txn.catalog().snapshot(), &descriptor));
    if let Some(own) = descriptor.acl_mut() {
        *own = acl;
    }
    add(cx, descriptor).await
}

/// As `create`, with the privileges that it has.
pub(super) async fn add(cx: &mut ExecContext<'_>, descriptor: Descriptor) -> Result<()> {
    super::foreign_data::check(&descriptor, cx.txn.catalog().snapshot())?;
    match &descriptor {
        Descriptor::Table(table) => super::column::virtuals::check(cx, table)?,
        Descriptor::Index(index) if let Some(table) = cx.txn.catalog().snapshot().table(index.table) => {
            super::column::virtuals::reject_index(cx, table, index)?;
        }
        _ => {}
    }
    let name = Key::from(name_key(&descriptor)?);
    let key = Key::from(descriptor_key(descriptor.database(), descriptor.oid()));
    lock(cx, &name, LockMode::Update).await?;
    if descriptor.database() == Oid::NONE {
        // See `is_shared_oid`.
        lock(cx, &key, LockMode::Update).await?;
    }
    reject_type_name(cx, &descriptor)?;
    if let Descriptor::Sequence(new) = &descriptor {
        // By this lock, `nextval` tells a sequence of its own transaction from one that another has dropped.
        cx.info.locks.lock_sequence(sequence::lock_object(new), sequence::ALTER_MODE, None).await?;
    }
    let txn = cx.txn.write(cx.node, "CREATE")?;
    if txn.get_latest(&name).await.map_err(txn_error)?.is_some() {
        return Err(taken(&descriptor));
    }
    txn.insert(name, descriptor.oid().0.to_le_bytes().to_vec().into(), 0);
    txn.insert(key, encode(&descriptor)?.into(), 0);
    let oid = descriptor.oid();
    Box::pin(regions::put(cx, descriptor)).await?;
    super::extension::member::note_created(oid, cx);
    Box::pin(enum_literal::pin(cx, oid, None)).await
}

/// Whether a role, database or tablespace has an OID, whatever the transaction's snapshot is. Waits for a transaction that creates one.
pub(super) async fn is_shared_oid(cx: &mut ExecContext<'_>, oid: Oid) -> Result<bool> {
    let key = Key::from(descriptor_key(Oid::NONE, oid));
    lock(cx, &key, LockMode::KeyShare).await?;
    Ok(cx.txn.write(cx.node, "DDL")?.get_latest(&key).await.map_err(txn_error)?.is_some())
}

/// Writes a changed object, and what has to change with it: the texts that name a type.
pub(super) async fn replace(cx: &mut ExecContext<'_>, mut descriptor: Descriptor) -> Result<()> {
    if let Descriptor::Table(table) = &mut descriptor {
        super::column::not_null::keep_names(cx, table);
        super::column::virtuals::check(cx, table)?;
    }
    let old = cx.txn.catalog().snapshot().get(descriptor.oid());
    if let Some(renamed) = old.and_then(|old| Renamed::between(old, &descriptor)) {
        return write_renamed(cx, descriptor, renamed).await;
    }
    write(cx, descriptor).await
}

/// Records that a table gains or loses a child, and blocks concurrent changes of the table. Its descriptor is unchanged,
/// because its writers would have to wait for a new one. Rewriting the row of its name notifies transactions that lock the
/// table with an older catalog.
pub(super) async fn note_children(cx: &mut ExecContext<'_>, parent: &TableDescriptor) -> Result<()> {
    exclude_ddl(cx, parent).await?;
    let name = Key::from(relation_name_key(parent.database, parent.schema, &parent.name)?);
    lock(cx, &name, LockMode::Update).await?;
    cx.txn.write(cx.node, "ALTER TABLE")?.put(name, parent.oid.0.to_le_bytes().to_vec().into());
    Ok(())
}

/// Writes the descriptors of a table and of all below it as they are: their writers finish first, and those with an older
/// catalog replan.
pub(super) async fn renew_partition_tree(cx: &mut ExecContext<'_>, table: Oid) -> Result<()> {
    for relation in partition_tree::relations(cx, table, false) {
        let relation = index::current(cx, relation)?;
        write(cx, Descriptor::Table(relation)).await?;
    }
    Ok(())
}

/// As `replace`, for a table, or for the defaults and triggers of a view that was changed in the shape of one.
pub(super) async fn replace_relation(cx: &mut ExecContext<'_>, table: TableDescriptor) -> Result<()> {
    let descriptor = match cx.txn.catalog().snapshot().view(table.oid).cloned() {
        Some(mut view) => {
            (view.columns, view.triggers) = (table.columns, table.triggers);
            Descriptor::View(view)
        }
        None => Descriptor::Table(table),
    };
    replace(cx, descriptor).await
}

async fn write_renamed(cx: &mut ExecContext<'_>, descriptor: Descriptor, renamed: Renamed) -> Result<()> {
    let before = cx.txn.catalog().shared().clone();
    write(cx, descriptor).await?;
    for follower in renamed.followers(&before, cx.txn.catalog().snapshot(), cx.info)? {
        if let Descriptor::Index(index) = &follower {
            let table = index::current(cx, index.table)?;
            exclude_writers(cx, &table).await?;
        }
        write(cx, follower).await?;
    }
    Ok(())
}

/// Writes one changed object. Waits for the transactions that use the old descriptor.
pub(super) async fn write(cx: &mut ExecContext<'_>, descriptor: Descriptor) -> Result<()> {
    write_under(cx, descriptor, TableMode::Share).await
}

/// Writes a change that running readers and writers need not know of: a comment, a storage parameter, that a constraint
/// is valid. They go on with the old descriptor.
pub(super) async fn annotate(cx: &mut ExecContext<'_>, descriptor: Descriptor) -> Result<()> {
    write_under(cx, descriptor, TableMode::ShareUpdateExclusive).await
}

/// `mode` is for tables and views.
async fn write_under(cx: &mut ExecContext<'_>, descriptor: Descriptor, mode: TableMode) -> Result<()> {
    super::foreign_data::check(&descriptor, cx.txn.catalog().snapshot())?;
    match &descriptor {
        Descriptor::Table(table) => {
            lock_table(cx, table, mode).await?;
            reject_if_shadowed(cx, table)?;
        }
        Descriptor::View(view) => lock_table(cx, &view.as_table(), mode).await?,
        Descriptor::Sequence(new) => {
            let old = cx.txn.catalog().snapshot().sequence(new.oid);
            if old.is_some_and(|old| old.state() != new.state()) {
                lock_sequence(cx, new).await?;
            }
        }
        _ => {}
    }
    let key = Key::from(descriptor_key(descriptor.database(), descriptor.oid()));
    lock_object(cx, &key).await?;
    let old = cx.txn.catalog().snapshot().get(descriptor.oid()).cloned();
    if let Some(old) = old.as_deref().filter(|old| name_key(old).ok() != name_key(&descriptor).ok()) {
        rename(cx, old, &descriptor).await?;
    }
    cx.txn.write(cx.node, "ALTER")?.put(key, encode(&descriptor)?.into());
    let oid = descriptor.oid();
    Box::pin(regions::put(cx, descriptor)).await?;
    Box::pin(enum_literal::pin(cx, oid, old.as_deref())).await
}

async fn rename(cx: &mut ExecContext<'_>, old: &Descriptor, new: &Descriptor) -> Result<()> {
    // Rows of temporary tables are in no log, and their schema goes with its session.
    let mut schemas = old.schema().into_iter().chain(new.schema());
    if old.schema() != new.schema() && schemas.any(|schema| cx.txn.catalog().snapshot().is_temporary(schema))
    {
        return Err(names::moves_temporary());
    }
    let name = Key::from(name_key(new)?);
    lock(cx, &name, LockMode::Update).await?;
    let txn = cx.txn.write(cx.node, "ALTER")?;
    if txn.get_latest(&name).await.map_err(txn_error)?.is_some() {
        return Err(taken(new));
    }
    reject_type_name(cx, new)?;
    let txn = cx.txn.write(cx.node, "ALTER")?;
    txn.delete(name_key(old)?.into());
    txn.insert(name, new.oid().0.to_le_bytes().to_vec().into(), 0);
    Ok(())
}

/// Removes an object.
pub(super) async fn remove(cx: &mut ExecContext<'_>, descriptor: &Descriptor) -> Result<()> {
    match descriptor {
        Descriptor::View(view) => exclude_users(cx, &view.as_table()).await?,
        Descriptor::Sequence(sequence) => lock_sequence(cx, sequence).await?,
        _ => {}
    }
    let key = Key::from(descriptor_key(descriptor.database(), descriptor.oid()));
    lock(cx, &key, LockMode::Update).await?;
    require_seen(cx, &key).await?;
    let txn = cx.txn.write(cx.node, "DROP")?;
    txn.delete(key);
    txn.delete(name_key(descriptor)?.into());
    cx.txn.catalog_mut().remove(descriptor.database(), descriptor.oid());
    Ok(())
}

/// A table or view has a row type of its name, and extensions bring types: none may meet another type.
fn reject_type_name(cx: &ExecContext<'_>, descriptor: &Descriptor) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let name = descriptor.name();
    let exists =
        |name: &str| SqlError::new(SqlState::DUPLICATE_OBJECT, format!("type \"{name}\" already exists"));
    let (schema, taken) = match descriptor {
        Descriptor::Table(table) => (table.schema, catalog.user_type(table.schema, name).is_some()),
        Descriptor::View(view) => (view.schema, catalog.user_type(view.schema, name).is_some()),
        Descriptor::Type(ty) => (Oid::NONE, catalog.type_named(ty.schema, name).is_some()),
        Descriptor::Composite(ty) => (Oid::NONE, catalog.type_named(ty.schema, name).is_some()),
        Descriptor::Extension(extension) => {
            let mut types = extension::named(name).into_iter().flat_map(Known::types);
            let taken = types.find(|ty| catalog.type_named(extension.schema, ty.name).is_some());
            return taken.map_or(Ok(()), |ty| Err(exists(ty.name)));
        }
        _ => return Ok(()),
    };
    if !taken {
        return Ok(());
    }
    Err(match schema {
        Oid::NONE => exists(name),
        _ => exists(name).with_hint(
            "A relation has an associated type of the same name, so you must use a name that doesn't conflict with any existing type.",
        ),
    })
}

/// Fails with 55006 while a statement around this one changes the table, or deferred checks of the transaction look at it.
pub(super) fn reject_waiting(cx: &ExecContext<'_>, table: &TableDescriptor, command: &str) -> Result<()> {
    let mut with_above = std::iter::once(table).chain(cx.txn.catalog().snapshot().partitioned_above(table));
    if with_above.any(|table| cx.txn.changing.contains(&table.oid)) {
        let message = format!(
            "cannot {command} \"{}\" because it is being used by active queries in this session",
            table.name
        );
        return Err(SqlError::new(SqlState::OBJECT_IN_USE, message));
    }
    if cx.txn.constraints.waits_for(table.oid) {
        let message = format!("cannot {command} \"{}\" because it has pending trigger events", table.name);
        return Err(SqlError::new(SqlState::OBJECT_IN_USE, message));
    }
    Ok(())
}

/// Reports 55006 for a table whose shadow table is being filled, since that could not follow the change. A statement gets this
/// far only while the job is paused.
pub(super) fn reject_if_shadowed(cx: &ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    let Some(shadow_table) = cx.txn.catalog().snapshot().shadow_table_of(table.oid) else { return Ok(()) };
    let message = format!("cannot alter table \"{}\" because another ALTER TABLE is not done", table.name);
    Err(SqlError::new(SqlState::OBJECT_IN_USE, message).with_hint(format!(
        "End it with pg_resume_job({job}) or pg_cancel_job({job}).",
        job = shadow_table.oid.0
    )))
}

/// Waits until no transaction uses the table, and keeps new ones waiting.
pub(super) async fn exclude_users(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    lock_table(cx, table, TableMode::AccessExclusive).await
}

/// Waits until no transaction changes the table, and keeps new ones waiting. Readers are not blocked.
pub(super) async fn exclude_writers(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    lock_table(cx, table, TableMode::Share).await
}

/// Waits until nobody changes the table's schema, and keeps others from it. Readers and writers are not blocked.
pub(super) async fn exclude_ddl(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    lock_table(cx, table, TableMode::ShareUpdateExclusive).await
}

/// Waits until nobody changes the table's schema, and keeps it as it is.
pub(super) async fn pin_table_schema(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    lock_table(cx, table, TableMode::RowShare).await
}

/// Keeps a tablespace from being dropped until the transaction ends.
pub(super) async fn pin_tablespace(cx: &mut ExecContext<'_>, tablespace: Oid) -> Result<()> {
    if tablespace < Oid::FIRST_USER {
        return Ok(());
    }
    let key = Key::from(descriptor_key(Oid::NONE, tablespace));
    lock(cx, &key, LockMode::KeyShare).await?;
    require_seen(cx, &key).await
}

/// Takes a strong lock briefly at the end of long work that ran without it. While the lock is blocked, the request leaves the
/// queue repeatedly, so that waiters behind it are delayed by `LOCK_ATTEMPT_TIMEOUT` at most.
pub(super) async fn exclude_gently(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    mode: TableMode,
) -> Result<()> {
    const LOCK_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(50);
    let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
    let began = Instant::now();
    loop {
        let wait = WaitPolicy::Wait { timeout: Some(LOCK_ATTEMPT_TIMEOUT) };
        match cx.txn.write(cx.node, "ALTER TABLE")?.lock_table(object, mode, wait).await {
            Err(txn::Error::LockTimeout { .. })
                if cx.info.lock_timeout().is_none_or(|limit| began.elapsed() < limit) =>
            {
                tokio::time::sleep(LOCK_ATTEMPT_TIMEOUT).await;
            }
            locked => {
                locked.map_err(txn_error)?;
                return lock_table_schema(cx, table).await;
            }
        }
    }
}

/// Whether the table has no writer now; if so, new writers are blocked.
pub(super) async fn is_unwritten(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<bool> {
    let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
    match cx
        .txn
        .write(cx.node, "CREATE INDEX")?
        .lock_table(object, TableMode::Share, WaitPolicy::NoWait)
        .await
    {
        Ok(()) => Ok(true),
        Err(txn::Error::LockNotAvailable { .. }) => Ok(false),
        Err(error) => Err(txn_error(error)),
    }
}

/// Waits for the transactions that have called `nextval` or `setval`, and keeps new calls waiting.
pub(super) async fn lock_sequence(cx: &mut ExecContext<'_>, of: &SequenceDescriptor) -> Result<()> {
    cx.info
        .locks
        .lock_sequence(sequence::lock_object(of), sequence::ALTER_MODE, cx.info.lock_timeout())
        .await?;
    lock_object(cx, &Key::from(descriptor_key(of.database, of.oid))).await
}

/// Locks a table and its descriptor until the transaction ends.
pub(super) async fn lock_table(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    mode: TableMode,
) -> Result<()> {
    cx.txn.catalog().snapshot().reject_unmigrated(table)?;
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
    let txn = cx.txn.write(cx.node, "ALTER TABLE")?;
    txn.lock_table(object, mode, wait).await.map_err(txn_error)?;
    lock_table_schema(cx, table).await
}

/// Locks a table's descriptor. A statement that does not know all its children restarts: see `note_children`.
async fn lock_table_schema(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<()> {
    lock_object(cx, &Key::from(descriptor_key(table.database, table.oid))).await?;
    require_seen(cx, &Key::from(relation_name_key(table.database, table.schema, &table.name)?)).await
}

/// Locks the row of an object. The statement restarts if a concurrent transaction has changed the object.
async fn lock_object(cx: &mut ExecContext<'_>, key: &Key) -> Result<()> {
    lock(cx, key, LockMode::NoKeyUpdate).await?;
    require_seen(cx, key).await
}

pub(super) async fn require_seen(cx: &mut ExecContext<'_>, key: &Key) -> Result<()> {
    let seen = cx.txn.catalog().snapshot().version;
    match cx.txn.write(cx.node, "DDL")?.latest(key).await.map_err(txn_error)?.source {
        LatestSource::Committed(newest) if newest > seen => Err(SqlError::schema_changed()),
        _ => Ok(()),
    }
}

pub(super) async fn lock(cx: &mut ExecContext<'_>, key: &Key, mode: LockMode) -> Result<()> {
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    let txn = cx.txn.write(cx.node, "DDL")?;
    txn.lock(std::slice::from_ref(key), mode, wait).await.map_err(txn_error)?;
    Ok(())
}

/// The error for a name that exists already.
pub(super) fn taken(descriptor: &Descriptor) -> SqlError {
    let name = descriptor.name();
    let (code, what) = match descriptor {
        Descriptor::Database(_) => (SqlState::DUPLICATE_DATABASE, "database"),
        Descriptor::Role(_) => (SqlState::DUPLICATE_OBJECT, "role"),
        Descriptor::Tablespace(_) => (SqlState::DUPLICATE_OBJECT, "tablespace"),
        Descriptor::Schema(_) => (SqlState::DUPLICATE_SCHEMA, "schema"),
        Descriptor::Type(_) => (SqlState::DUPLICATE_OBJECT, "type"),
        Descriptor::Publication(_) => (SqlState::DUPLICATE_OBJECT, "publication"),
        Descriptor::Saga(_) => (SqlState::DUPLICATE_OBJECT, "saga"),
        Descriptor::Collation(_) => (SqlState::DUPLICATE_OBJECT, "collation"),
        Descriptor::Function(_) => (SqlState::DUPLICATE_FUNCTION, "function"),
        Descriptor::TextSearchConfiguration(_) => (SqlState::DUPLICATE_OBJECT, "text search configuration"),
        Descriptor::TextSearchDictionary(_) => (SqlState::DUPLICATE_OBJECT, "text search dictionary"),
        Descriptor::Rule(_) => (SqlState::DUPLICATE_OBJECT, "rule"),
        Descriptor::Foreign(it) => (SqlState::DUPLICATE_OBJECT, it.word()),
        Descriptor::EventTrigger(_) => (SqlState::DUPLICATE_OBJECT, "event trigger"),
        Descriptor::Subscription(_) => (SqlState::DUPLICATE_OBJECT, "subscription"),
        Descriptor::OperatorFamily(it) => {
            let (kind, method) = (it.kind().word(), it.method.name());
            let message = format!("{kind} \"{name}\" for access method \"{method}\" already exists");
            return SqlError::new(SqlState::DUPLICATE_OBJECT, message);
        }
        Descriptor::Operator(_) => {
            return SqlError::new(SqlState::DUPLICATE_FUNCTION, format!("operator {name} already exists"));
        }
        _ => (SqlState::DUPLICATE_TABLE, "relation"),
    };
    SqlError::new(code, format!("{what} \"{name}\" already exists"))
}

/// Only a role that has the owner's privileges may change an object: 42501.
pub(super) fn require_owner(cx: &ExecContext<'_>, what: &str, name: &str, owner: Oid) -> Result<()> {
    if has_privileges_of(cx.txn.catalog().snapshot(), cx.info.role, owner) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("must be owner of {what} {name}")))
}

/// As `require_owner`, for a statement that MAINTAIN on the table allows too.
pub(super) fn require_maintainer(
    cx: &ExecContext<'_>,
    what: &str,
    name: &str,
    table: &TableDescriptor,
) -> Result<()> {
    match sql_catalog::privilege::object::may_maintain(cx.txn.catalog().snapshot(), cx.info.role, table.oid) {
        true => Ok(()),
        false => require_owner(cx, what, name, table.owner),
    }
}
