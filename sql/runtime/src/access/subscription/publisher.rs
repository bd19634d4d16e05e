//! The queries and replication commands that a subscription sends to its publisher.

use crate::node::{ConnectionMode, PasswordUse, PublisherConnection, SqlNode};
use sql_catalog::catalog::{CatalogSnapshot, Column, SubscriptionDescriptor, TableDescriptor};
use sql_catalog::privilege::member::must_use_password;
use sql_types::quote::{quote_literal, quote_standard};
use sql_types::types::money::lsn_in;
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::fmt;
use txn::Lsn;

/// Values must read back exactly, no timeout may end a copy, and no policy may hide rows from it.
const SETTINGS: &str = "SET search_path = ''; SET datestyle = ISO; SET intervalstyle = postgres; SET extra_float_digits = 3; \
    SET timezone = 'UTC'; SET lc_monetary = 'C'; SET bytea_output = hex; SET standard_conforming_strings = on; \
    SET statement_timeout = 0; SET lock_timeout = 0; SET idle_in_transaction_session_timeout = 0; SET row_security = off";

/// Always quotes, because the publisher has keywords of its own.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn unexpected() -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, "unexpected result from the publisher")
}

/// A table has the same name on both servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableName {
    pub schema: String,
    pub name: String,
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.schema, self.name)
    }
}

impl TableName {
    pub fn quoted(&self) -> String {
        format!("{}.{}", quoted(&self.schema), quoted(&self.name))
    }

    /// Returns the SQL for the table with its partitions, but without children by inheritance.
    pub fn own_rows(&self, is_partitioned: bool) -> String {
        format!("{}{}", if is_partitioned { "" } else { "ONLY " }, self.quoted())
    }

    /// Names this table in an error.
    pub fn blame(&self, error: SqlError) -> SqlError {
        error.with_table(&self.schema, &self.name)
    }

    pub fn resolve<'c>(&self, catalog: &'c CatalogSnapshot) -> Result<&'c TableDescriptor> {
        let found = catalog.schema(&self.schema).and_then(|schema| catalog.relation(schema, &self.name));
        let found = found.ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{self}\" does not exist"))
        })?;
        catalog.table(found.oid()).filter(|table| table.is_base_table()).ok_or_else(|| {
            let message = format!("cannot use relation \"{self}\" as logical replication target");
            SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        })
    }

    /// Returns the local column that takes the values of a published one.
    pub fn column<'t>(&self, table: &'t TableDescriptor, name: &str) -> Result<&'t Column> {
        let fault = match table.column_named(name) {
            Some(column) if column.generated.is_none() => return Ok(column),
            Some(_) => "has incompatible generated column",
            None => "is missing replicated column",
        };
        let message = format!("logical replication target relation \"{self}\" {fault}: \"{name}\"");
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
    }
}

#[derive(Clone, Debug)]
pub struct PublishedTable {
    pub name: TableName,
    pub estimated_rows: Option<u64>,
    oid: u32,
    is_partitioned: bool,
    /// This is an array's text. Before PostgreSQL 15 it is empty, and all columns are published.
    columns: String,
    /// Each publication has a filter, which is `true` by default.
    filters: Vec<String>,
}

pub struct Publisher {
    pub connection: Box<dyn PublisherConnection>,
}

impl Publisher {
    pub async fn connect(
        node: &SqlNode,
        of: &SubscriptionDescriptor,
        mode: ConnectionMode,
    ) -> Result<Publisher> {
        let is_required = node.catalog.snapshot(of.database).is_none_or(|it| must_use_password(&it, of));
        let password = if is_required { PasswordUse::Required } else { PasswordUse::Optional };
        let mut connection =
            node.publisher_connector()?.connect(&of.connection, &of.name, mode, password).await?;
        connection.query(SETTINGS).await?;
        if connection.major_version() >= 17 {
            connection.query("SET transaction_timeout = 0").await?;
        }
        Ok(Publisher { connection })
    }

    async fn execute(&mut self, text: &str) -> Result<()> {
        self.connection.query(text).await.map(drop)
    }

    /// Returns the first `N` values of each row, with NULL as the empty string.
    async fn rows<const N: usize>(&mut self, text: &str) -> Result<Vec<[String; N]>> {
        let rows = self.connection.query(text).await?;
        let first =
            |row: Vec<Option<String>>| Vec::from_iter(row.into_iter().take(N).map(Option::unwrap_or_default));
        rows.into_iter().map(|row| first(row).try_into().map_err(|_| unexpected())).collect()
    }

    pub async fn missing_publications(&mut self, wanted: &[String]) -> Result<Vec<String>> {
        let existing = self.rows::<1>("SELECT pubname FROM pg_publication").await?.into_flattened();
        Ok(wanted.iter().filter(|name| !existing.contains(name)).cloned().collect())
    }

    pub async fn tables(&mut self, publications: &[String]) -> Result<Vec<PublishedTable>> {
        let query = tables_query(publications, self.connection.major_version());
        let mut tables = BTreeMap::new();
        for [oid, schema, name, kind, estimate, columns, filter] in self.rows::<7>(&query).await? {
            let oid: u32 = oid.parse().map_err(|_| unexpected())?;
            let table = tables.entry(oid).or_insert_with(|| PublishedTable {
                name: TableName { schema, name },
                estimated_rows: estimate.parse().ok(),
                oid,
                is_partitioned: kind == "p",
                columns: columns.clone(),
                filters: vec![],
            });
            if table.columns != columns {
                let name = &table.name;
                let message = format!(
                    "cannot use different column lists for table \"{name}\" in different publications"
                );
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            table.filters.push(format!("({filter})"));
        }
        Ok(tables.into_values().collect())
    }

    pub async fn create_slot(&mut self, of: &SubscriptionDescriptor, slot: &str) -> Result<()> {
        let options =
            if of.options.failover { "(SNAPSHOT 'nothing', FAILOVER)" } else { "NOEXPORT_SNAPSHOT" };
        self.execute(&format!("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput {options}", quoted(slot))).await
    }

    /// Gives a slot the subscription's option `failover`.
    pub async fn alter_slot(&mut self, of: &SubscriptionDescriptor, slot: &str) -> Result<()> {
        let failover = of.options.failover;
        self.execute(&format!("ALTER_REPLICATION_SLOT {} (FAILOVER {failover})", quoted(slot))).await
    }

    pub async fn drop_slot(&mut self, slot: &str) -> Result<()> {
        self.execute(&format!("DROP_REPLICATION_SLOT {} WAIT", quoted(slot))).await
    }

    /// Returns the LSN below which a slot sends nothing any more.
    pub async fn confirmed_lsn(&mut self, slot: &str) -> Result<Lsn> {
        let name = quote_literal(slot);
        let query = format!("SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = {name}");
        match self.rows::<1>(&query).await?.pop() {
            Some([lsn]) if !lsn.is_empty() => lsn_in(&lsn).map(Lsn),
            _ => {
                let message = format!("logical replication slot \"{slot}\" does not exist on the publisher");
                Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
            }
        }
    }

    pub async fn current_lsn(&mut self) -> Result<Lsn> {
        let [_, _, lsn] = self.rows::<3>("IDENTIFY_SYSTEM").await?.pop().ok_or_else(unexpected)?;
        lsn_in(&lsn).map(Lsn)
    }

    /// Creates a temporary slot, and returns its LSN and its snapshot. That is valid until this connection's next command.
    pub async fn export_snapshot(&mut self, slot: &str) -> Result<(Lsn, String)> {
        let command =
            format!("CREATE_REPLICATION_SLOT {} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT", quoted(slot));
        let [_, lsn, snapshot] = self.rows::<3>(&command).await?.pop().ok_or_else(unexpected)?;
        Ok((Lsn(lsn_in(&lsn)?), snapshot))
    }

    pub async fn import_snapshot(&mut self, snapshot: &str) -> Result<()> {
        self.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
        self.execute(&format!("SET TRANSACTION SNAPSHOT {}", quote_literal(snapshot))).await
    }

    /// Begins a COPY of the published rows in text format, and returns its columns.
    pub async fn begin_copy(&mut self, table: &PublishedTable) -> Result<Vec<String>> {
        let query = columns_query(table, self.connection.major_version());
        let columns = self.rows::<1>(&query).await?.into_flattened();
        let list = Vec::from_iter(columns.iter().map(|name| quoted(name))).join(", ");
        let (from, filter) = (table.name.own_rows(table.is_partitioned), table.filters.join(" OR "));
        self.execute(&format!("COPY (SELECT {list} FROM {from} WHERE {filter}) TO STDOUT")).await?;
        Ok(columns)
    }

    /// Fails if the table was rewritten or replaced between the snapshot and its COPY, to which it may then have looked empty.
    pub async fn end_copy(&mut self, table: &PublishedTable) -> Result<()> {
        let (oid, name) = (table.oid, quote_literal(&table.name.quoted()));
        let parts = match table.is_partitioned {
            true => format!("SELECT relid::oid FROM pg_partition_tree('{oid}')"),
            false => format!("'{oid}'"),
        };
        let query = format!(
            "SELECT 1 FROM pg_class WHERE oid IN ({parts}) \
            AND (relkind = 'r' AND relfilenode <> pg_relation_filenode(oid) OR {name}::regclass::oid <> '{oid}')"
        );
        if self.rows::<1>(&query).await?.is_empty() {
            return Ok(());
        }
        let message = format!("table \"{}\" was rewritten on the publisher during the copy", table.name);
        Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, message))
    }

    /// Asks for the transactions that commit at or above `from`, each as a whole.
    pub async fn start_replication(
        &mut self,
        of: &SubscriptionDescriptor,
        slot: &str,
        from: Lsn,
    ) -> Result<()> {
        let names = Vec::from_iter(of.publications.iter().map(|name| quoted(name))).join(",");
        let binary = if of.options.binary { ", binary 'true'" } else { "" };
        let origin = if of.options.skips_replicated { ", origin 'none'" } else { "" };
        let options =
            format!("proto_version '1', publication_names {}{binary}{origin}", quote_standard(&names));
        self.execute(&format!("START_REPLICATION SLOT {} LOGICAL {from} ({options})", quoted(slot))).await
    }
}

fn tables_query(publications: &[String], version: u32) -> String {
    let names = Vec::from_iter(publications.iter().map(|name| quote_literal(name))).join(", ");
    let filters = if version >= 15 { "t.attnames, coalesce(t.rowfilter, 'true')" } else { "'', 'true'" };
    // One publication may list a partition that another one publishes through its root.
    let is_topmost = match version >= 13 && publications.len() > 1 {
        true => {
            "NOT EXISTS (SELECT FROM pg_partition_ancestors(p.oid) a \
            WHERE a.relid::oid <> p.oid AND a.relid::oid IN (SELECT oid FROM published))"
        }
        false => "true",
    };
    format!(
        "WITH published AS (SELECT c.oid, t.schemaname, t.tablename, c.relkind, c.reltuples::int8, {filters} \
        FROM pg_publication_tables t JOIN pg_namespace n ON n.nspname = t.schemaname \
        JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename WHERE t.pubname IN ({names})) \
        SELECT * FROM published p WHERE {is_topmost}"
    )
}

fn columns_query(table: &PublishedTable, version: u32) -> String {
    let mut query = format!(
        "SELECT attname FROM pg_attribute WHERE attrelid = '{}' AND attnum > 0 AND NOT attisdropped",
        table.oid
    );
    if !table.columns.is_empty() {
        query += &format!(" AND attname = ANY ({}::name[])", quote_literal(&table.columns));
    }
    // PostgreSQL 15 lists generated columns, but only 18 can publish them.
    if (12..18).contains(&version) {
        query += " AND attgenerated = ''";
    }
    query + " ORDER BY attnum"
}
