//! Finds the statements in the source's `pg_stat_statements` that the target cannot prepare.
//!
//! Many cannot be prepared anywhere: their tables were temporary or have been dropped, or a parameter has replaced a constant
//! that gave an expression its type. So a statement counts only if the source can still prepare it.

use super::trial::answer;
use crate::migrate::server::{Server, number};
use crate::print::{count, say};
use crate::sql::split::{Dialect, Splitter};
use postgres_protocol::escape::escape_literal;
use postgres_protocol::message::frontend;
use transfer::{Cause, Error, Result};

/// The most frequent statements are tried. This is the default of `pg_stat_statements.max`.
const MAX_STATEMENTS: usize = 5000;
const MAX_SHOWN_CHARS: usize = 300;
const INDETERMINATE_DATATYPE: &str = "42P18";
/// Other statements are not analyzed before they run, and their text can contain passwords.
const FIRST_WORDS: [&str; 8] = ["delete", "insert", "merge", "select", "table", "update", "values", "with"];
const SCHEMA: &str =
    "SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pg_stat_statements'";
/// The search path with which the role `userid` begins a session in the database `dbid`.
const SEARCH_PATH: &str = r#"replace(coalesce(
      (SELECT substr(entry, length('search_path=') + 1) FROM pg_db_role_setting, unnest(setconfig) AS entry
       WHERE starts_with(entry, 'search_path=') AND setrole IN (0, userid) AND setdatabase IN (0, dbid)
       ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
      (SELECT reset_val FROM pg_settings WHERE name = 'search_path')
    ), '"$user"', quote_ident(pg_get_userbyid(userid)))"#;

/// Returns the warnings. The target has the schema, up to its savepoint `trial`.
pub(super) fn failing(source: &mut Server, target: &mut Server) -> Result<Vec<String>> {
    let Some(schema) = source.column(SCHEMA)?.pop() else { return Ok(vec![]) };
    // An old version of the extension has no column `toplevel`.
    let recorded = source.query(&format!(
        "SELECT query, {SEARCH_PATH}, sum(calls) FROM {schema}.pg_stat_statements s
         WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
           AND to_jsonb(s) ->> 'toplevel' IS DISTINCT FROM 'false'
         GROUP BY 1, 2 ORDER BY 3 DESC, 1 LIMIT {MAX_STATEMENTS}"
    ));
    let recorded = match recorded {
        Err(error) if error.cause == Cause::Server => {
            return Ok(vec![format!("the application's statements are not checked: {}", error.message)]);
        }
        recorded => recorded?,
    };
    let (mut warnings, mut checked, mut skipped) = (vec![], 0, 0);
    for [sql, path, calls] in recorded.texts::<3>().filter(|[sql, ..]| is_query(sql)) {
        let error = prepare(target, sql, path)?;
        target.execute("ROLLBACK TO trial")?;
        if let Some(error) = error {
            source.execute("BEGIN READ ONLY; SET LOCAL lock_timeout = '1s'")?;
            let fails_there = prepare(source, sql, path)?.is_some();
            source.execute("ROLLBACK")?;
            // In the queries of `pg_dump`, a parameter replaces a NULL of the type `anyarray`, which no client can send.
            if fails_there || error.code == INDETERMINATE_DATATYPE && sql.contains("pg_catalog.") {
                skipped += 1;
                continue;
            }
            let calls = count(number(calls)?, "call");
            warnings.push(format!("a statement would fail: {}\n  {calls}: {}", error.message, excerpt(sql)));
        }
        checked += 1;
    }
    let checked = count(checked, "statement");
    say(&format!(
        "checked {checked} of pg_stat_statements, and skipped {skipped} whose recorded text is not enough to prepare them"
    ))?;
    Ok(warnings)
}

fn is_query(sql: &str) -> bool {
    let mut splitter = Splitter::default();
    for mut line in sql.as_bytes().split_inclusive(|byte| *byte == b'\n') {
        if splitter.feed(&mut line, Dialect::default()).is_some() {
            break;
        }
    }
    FIRST_WORDS.contains(&splitter.first_word())
}

/// Returns the server's objection. Any role can put a text into the view, so it goes into a Parse message, which runs nothing.
fn prepare(server: &mut Server, sql: &str, path: &str) -> Result<Option<Error>> {
    server.execute(&format!("SELECT set_config('search_path', {}, true)", escape_literal(path)))?;
    let output = &mut server.connection.wire.output;
    frontend::parse("", sql, [], output)?;
    frontend::sync(output);
    Ok(answer(server)?.error)
}

fn excerpt(sql: &str) -> String {
    let words = sql.split(|it: char| it.is_whitespace() || it.is_control()).filter(|word| !word.is_empty());
    let line = Vec::from_iter(words).join(" ");
    line.char_indices()
        .nth(MAX_SHOWN_CHARS)
        .map_or_else(|| line.clone(), |(end, _)| format!("{}…", &line[..end]))
}
