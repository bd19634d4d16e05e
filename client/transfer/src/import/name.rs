//! The table that `--table` and `--schema` name.
//!
//! With a schema, the name is exact. Without one, it may also be spelled as in SQL: `app.orders` or `"Order Lines"`.

use crate::{Cause, Connection, Error, Result};
use postgres_protocol::escape::{escape_identifier, escape_literal};

pub struct TableName {
    /// Without a schema, the search path decides.
    pub(crate) schema: Option<String>,
    pub(crate) name: String,
}

impl TableName {
    /// A name that can be read in both ways means the table that exists, and otherwise what it means in SQL.
    pub fn resolve(connection: &mut Connection, schema: Option<&str>, name: &str) -> Result<TableName> {
        let exact = TableName { schema: schema.map(str::to_owned), name: name.to_owned() };
        if schema.is_some() || !(name.contains('.') || name.starts_with('"')) {
            return Ok(exact);
        }
        let Some(parsed) = TableName::parse(connection, name)? else { return Ok(exact) };
        if exact.schema_if_exists(connection)?.is_none() {
            return Ok(parsed);
        }
        if parsed.schema_if_exists(connection)?.is_none() {
            return Ok(exact);
        }
        Err(Error::input(format!("both the tables {} and {} exist", exact.quoted(), parsed.quoted()))
            .settled_by("schema", "Set --schema, and --table to the exact name."))
    }

    fn parse(connection: &mut Connection, text: &str) -> Result<Option<TableName>> {
        let sql = format!("SELECT pg_catalog.unnest(pg_catalog.parse_ident({}))", escape_literal(text));
        let rows = match connection.query(&sql) {
            Err(error) if error.cause == Cause::Server && error.code.starts_with("22") => return Ok(None),
            result => result?,
        };
        let mut parts = Vec::from_iter(rows.texts().map(|[part]| part.to_owned()));
        let (name, schema) = (parts.pop(), parts.pop());
        Ok(name.filter(|_| parts.is_empty()).map(|name| TableName { schema, name }))
    }

    /// Returns the name for a statement.
    pub fn quoted(&self) -> String {
        Vec::from_iter(self.schema.iter().chain([&self.name]).map(|part| escape_identifier(part))).join(".")
    }

    /// Returns an expression for the table's OID, which is NULL if the table does not exist.
    pub(crate) fn oid(&self) -> String {
        format!("pg_catalog.to_regclass({})", escape_literal(&self.quoted()))
    }

    pub(crate) fn schema_if_exists(&self, connection: &mut Connection) -> Result<Option<String>> {
        let found = connection.query(&format!(
            "SELECT nspname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE c.oid = {}",
            self.oid()
        ))?;
        Ok(found.scalar().map(str::to_owned))
    }
}
