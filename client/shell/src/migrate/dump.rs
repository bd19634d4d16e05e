//! Runs `pg_dump` on either side, and reads its script.

use super::check;
use super::command::Migrate;
use super::server::Server;
use super::state::NAME_PREFIX;
use crate::import::about;
use crate::sql::split::{Dialect, Piece, Splitter};
use std::path::Path;
use std::process::Command;
use transfer::{Error, Result};

/// These would end the transaction in which the schema is tried or created.
const TRANSACTION_WORDS: [&str; 7] = ["abort", "begin", "commit", "end", "prepare", "rollback", "start"];
/// These settings decide how a constant or a name is printed, and `pg_dump` does not set them itself.
const SETTINGS: &str =
    "-c bytea_output=hex -c lc_monetary=C -c standard_conforming_strings=on -c quote_all_identifiers=off";

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Statement {
    /// `pg_dump` has named this object above the statement, such as `TABLE orders in public`. It is empty before the first one.
    pub(super) object: String,
    pub(super) sql: String,
}

/// Dumps the schema of the session's database.
pub(super) fn schema(options: &Migrate, server: &Server) -> Result<Vec<Statement>> {
    let program = options.pg_dump.as_deref().unwrap_or(Path::new("pg_dump"));
    // The PG… variables describe the target. Other users can read a process's arguments, but not its environment.
    let is_inherited = |name: &[u8]| !name.starts_with(b"PG");
    let output = Command::new(program)
        .args(["--schema-only", "--encoding=UTF8", "--no-subscriptions", "--no-tablespaces", "--no-password"])
        .arg("--exclude-schema=phantomdb_import")
        .arg(format!("--dbname={}", server.conninfo().without_password))
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| is_inherited(name.as_encoded_bytes())))
        .envs(server.conninfo().password.iter().map(|password| ("PGPASSWORD", password)))
        .env("PGTZ", "UTC")
        .env("PGOPTIONS", format!("{SETTINGS} -c phantom.postgres_version={}", server.emulated_version()))
        .output();
    let mut error = match output {
        Ok(output) if output.status.success() => return parse(&output.stdout),
        Ok(output) => about(program, String::from_utf8_lossy(&output.stderr).trim()),
        Err(error) => about(program, error),
    };
    let version = server.version.max(server.emulated_version());
    error.hint = Some(format!("The import needs pg_dump {version} or newer; --pg-dump names it."));
    Err(error)
}

pub(super) fn of_schema_file(options: &Migrate) -> Result<Option<Vec<Statement>>> {
    let Some(path) = &options.schema_file else { return Ok(None) };
    parse(&std::fs::read(path).map_err(|error| about(path, error))?).map(Some)
}

/// Splits a script, and leaves out the statements that no import takes.
fn parse(script: &[u8]) -> Result<Vec<Statement>> {
    let (mut statements, mut splitter, mut dialect) = (vec![], Splitter::default(), Dialect::default());
    let mut object = String::new();
    for (number, mut line) in (1..).zip(script.split_inclusive(|byte| *byte == b'\n')) {
        let refuse = |what: &str| Error::input(format!("the schema must not contain {what}")).at_line(number);
        if splitter.text.is_empty()
            && let Some(name) = object_in_heading(&String::from_utf8_lossy(line))
        {
            object = name;
        }
        while let Some(piece) = splitter.feed(&mut line, dialect) {
            match piece {
                Piece::Command(text)
                    if text.starts_with(b"restrict ") || text.starts_with(b"unrestrict ") => {}
                Piece::Command(_) => return Err(refuse("commands of psql")),
                Piece::Statement if splitter.has_inline_data => return Err(refuse("rows")),
                Piece::Statement if TRANSACTION_WORDS.contains(&splitter.first_word()) => {
                    return Err(refuse("transaction control"));
                }
                Piece::Statement => {
                    let text = std::mem::take(&mut splitter).text;
                    let sql = String::from_utf8(text).map_err(|_| refuse("invalid UTF-8"))?;
                    dialect.escapes_all_strings |= sql == "SET standard_conforming_strings = off;";
                    statements.push(Statement { object: object.clone(), sql });
                }
            }
        }
    }
    if !splitter.first_word().is_empty() {
        return Err(Error::input("the last statement of the schema has no end"));
    }
    statements.retain(|statement| !is_unwanted(&statement.sql));
    Ok(statements)
}

fn is_unwanted(sql: &str) -> bool {
    let publication = sql.strip_prefix("CREATE PUBLICATION ").or(sql.strip_prefix("ALTER PUBLICATION "));
    // A new pg_dump sets the timeout also for a source that lacks it.
    sql.starts_with("SET transaction_timeout ")
        || check::is_left_out(sql)
        || publication.is_some_and(|name| name.starts_with(NAME_PREFIX))
}

/// Reads a line such as `-- Name: orders; Type: TABLE; Schema: public; Owner: app`.
fn object_in_heading(line: &str) -> Option<String> {
    let (name, rest) = line.strip_prefix("-- Name: ")?.split_once("; Type: ")?;
    let (kind, rest) = rest.split_once("; Schema: ")?;
    Some(match rest.rsplit_once("; Owner:")?.0 {
        "-" => format!("{kind} {name}"),
        schema => format!("{kind} {name} in {schema}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heading_inside_a_statement_names_no_object() {
        let script = "SET a = 1;\n-- Name: f(); Type: FUNCTION; Schema: s; Owner: o\nCREATE $$\n\
            -- Name: t; Type: TABLE; Schema: s; Owner: o\n$$;\nALTER;\n-- Name: e; Type: EXTENSION; Schema: -; Owner: \nCREATE;\n";
        let objects = Vec::from_iter(parse(script.as_bytes()).unwrap().into_iter().map(|it| it.object));
        assert_eq!(objects, ["", "FUNCTION f() in s", "FUNCTION f() in s", "EXTENSION e"]);
    }
}
