//! The objects a new data directory begins with, under PostgreSQL's OIDs.

use sql_catalog::catalog::migrate::set_complete;
use sql_catalog::catalog::store::insert;
use sql_catalog::catalog::{
    AclItem, DatabaseDescriptor, Descriptor, Membership, RoleDescriptor, SchemaDescriptor,
};
use sql_catalog::privilege::member::DATABASE_OWNER;
use sql_catalog::txn_error;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::registry::table;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use txn::{TxnDb, TxnOptions};

/// PostgreSQL 15's OID of the database `postgres`.
const POSTGRES: Oid = Oid(5);
/// PostgreSQL 15's OID of `information_schema`.
const INFORMATION_SCHEMA: Oid = Oid(13_207);
/// `pg_monitor` belongs to the three roles that read settings, statistics and tables' scans.
const MONITOR: (Oid, [Oid; 3]) = (Oid(3373), [Oid(3374), Oid(3375), Oid(3377)]);

/// Writes them in one transaction.
pub(super) async fn create(db: &Arc<TxnDb>, options: &super::SqlOptions) -> Result<()> {
    db.start_lsns().await.map_err(txn_error)?;
    let mut txn = db.begin(TxnOptions::default());
    txn.start_statement();
    let mut objects: Vec<Descriptor> = roles()?.into_iter().map(Descriptor::Role).collect();
    for (oid, name) in [
        (DatabaseDescriptor::TEMPLATE1, "template1"),
        (DatabaseDescriptor::TEMPLATE0, "template0"),
        (POSTGRES, "postgres"),
    ] {
        // Nothing is made in the templates by accident: they are there to be connected to and copied.
        let acl = (oid != POSTGRES)
            .then(|| list(Oid::BOOTSTRAP_ROLE, ObjectKind::Database, Privileges::CONNECT, true));
        objects.push(Descriptor::Database(DatabaseDescriptor {
            oid,
            name: name.into(),
            owner: Oid::BOOTSTRAP_ROLE,
            acl,
            locale: options.locale.clone(),
            ..Default::default()
        }));
        objects.extend(schemas(oid).into_iter().map(Descriptor::Schema));
    }
    for object in &objects {
        insert(&mut txn, object)?;
    }
    set_complete(&mut txn);
    txn.commit().await.map_err(txn_error)?;
    Ok(())
}

/// The schemas of a new database. `public` belongs to whoever owns the database.
fn schemas(database: Oid) -> Vec<SchemaDescriptor> {
    let own = Oid::BOOTSTRAP_ROLE;
    let all = [
        (Oid::PG_CATALOG, "pg_catalog", own),
        (Oid::PUBLIC, "public", DATABASE_OWNER),
        (INFORMATION_SCHEMA, "information_schema", own),
    ];
    let schema = |(oid, name, owner): (Oid, &str, Oid)| SchemaDescriptor {
        oid,
        database,
        name: name.into(),
        owner,
        acl: Some(list(owner, ObjectKind::Schema, Privileges::USAGE, false)),
        ..Default::default()
    };
    all.map(schema).into()
}

/// All privileges for the owner, some for everyone.
fn list(owner: Oid, kind: ObjectKind, public: Privileges, public_first: bool) -> Vec<AclItem> {
    let item = |grantee, privileges| AclItem { grantee, grantor: owner, privileges, ..AclItem::default() };
    let mut items = vec![item(owner, kind.all()), item(Oid::NONE, public)];
    if public_first {
        items.reverse();
    }
    items
}

/// The first superuser, and the roles that PostgreSQL predefines.
fn roles() -> Result<Vec<RoleDescriptor>> {
    let file = table::catalog("pg_authid").ok_or_else(|| SqlError::internal("no built-in roles"))?;
    let field = |row: &table::Row, name| file.column(name).and_then(|at| row.get(at)).unwrap_or_default();
    let role = |row: table::Row| {
        let flag = |name| field(&row, name) == "t";
        let oid = Oid(field(&row, "oid").parse().unwrap_or_default());
        let monitors = if oid == MONITOR.0 { &MONITOR.1[..] } else { &[] };
        let joined = |role: &Oid| Membership::new(*role, Oid::BOOTSTRAP_ROLE);
        RoleDescriptor {
            oid,
            name: field(&row, "rolname").into_owned(),
            superuser: flag("rolsuper"),
            login: flag("rolcanlogin"),
            create_db: flag("rolcreatedb"),
            create_role: flag("rolcreaterole"),
            inherit: flag("rolinherit"),
            replication: flag("rolreplication"),
            bypass_rls: flag("rolbypassrls"),
            connection_limit: -1,
            memberships: monitors.iter().map(joined).collect(),
            ..Default::default()
        }
    };
    Ok(file.rows().map(role).collect())
}
