//! Copies the rows that no publication can have: those of unlogged tables, and of the tables of extensions.

use super::command::Migrate;
use super::compare::Difference;
use super::server::Server;
use super::tables::Name;
use super::verify::{self, REPLICATED};
use crate::print::say;
use postgres_protocol::escape::escape_literal;
use transfer::Result;

/// One statement reads or inserts this many rows.
const BATCH_ROWS: usize = 500;

/// Replaces the rows of each such table that differs. Returns the tables that differ even so.
pub(super) fn copy(options: &Migrate, from: &mut Server, to: &mut Server) -> Result<Vec<Difference>> {
    let mut differences = vec![];
    for (name, columns) in verify::shared_tables(from, to, &format!("NOT ({REPLICATED})"))? {
        if options.allows(&name.to_string()) || verify::are_equal(from, to, &name, &columns)? {
            continue;
        }
        say(&format!("copying {name}, which is not replicated"))?;
        let stored = columns.iter().filter(|column| !column.is_generated).map(|column| column.sql.as_str());
        replace_rows(from, to, &name, &Vec::from_iter(stored).join(", "))?;
        if !verify::are_equal(from, to, &name, &columns)? {
            differences
                .push(Difference { name: name.to_string(), detail: " its copy has other rows".to_owned() });
        }
    }
    Ok(differences)
}

fn replace_rows(from: &mut Server, to: &mut Server, Name { sql: table }: &Name, columns: &str) -> Result<()> {
    from.execute(&format!("BEGIN; DECLARE copied CURSOR FOR SELECT {columns} FROM ONLY {table}"))?;
    // Triggers and foreign keys have already acted on the other side.
    to.execute(&format!("BEGIN; SET LOCAL session_replication_role = replica; DELETE FROM ONLY {table}"))?;
    loop {
        let rows = from.query(&format!("FETCH {BATCH_ROWS} FROM copied"))?.values;
        if rows.is_empty() {
            break;
        }
        let literal = |value: &Option<String>| value.as_deref().map_or("NULL".to_owned(), escape_literal);
        let rows = Vec::from_iter(rows.iter().map(|row| Vec::from_iter(row.iter().map(literal)).join(", ")));
        to.execute(&format!(
            "INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE VALUES ({})",
            rows.join("), (")
        ))?;
    }
    to.execute("COMMIT")?;
    from.execute("COMMIT")
}
