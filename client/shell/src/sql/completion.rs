//! What Tab offers: commands, files, keywords, and names from the catalog.

use super::meta::HELP;
use postgres_protocol::escape::escape_literal;
use transfer::Connection;

const STATEMENTS: &str = "alter analyze backup begin call comment commit copy create delete drop explain grant insert listen merge \
    notify prepare refresh reindex reset restore revoke rollback savepoint select set show table truncate update vacuum values with";
const CLAUSES: &str = "between cascade column conflict constraint database default distinct except exists extension foreign from \
    function group having index inner intersect into join lateral left limit materialized null offset order partition policy primary \
    procedure references returning role schema select sequence table transaction trigger union unique using values view where";

const SCHEMAS: &str = "SELECT pg_catalog.quote_ident(nspname) || '.' FROM pg_catalog.pg_namespace";
const RELATIONS: &str = "FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p', 'v', 'm')";

/// `earlier` has the statement's lines before `text`. See [`Complete`](super::editor::Complete) for the rest.
pub(super) fn complete(
    connection: &mut Connection,
    earlier: &str,
    text: &str,
    cursor: usize,
) -> (usize, Vec<String>) {
    let before = &text[..cursor];
    if let Some(path) = before.strip_prefix("\\i ").or(before.strip_prefix("\\ir ")) {
        let files = glob::glob(&format!("{}*", glob::Pattern::escape(path))).into_iter().flatten().flatten();
        return (
            cursor - path.len(),
            files.map(|file| format!("{}{}", file.display(), if file.is_dir() { "/" } else { "" })).collect(),
        );
    }
    let mut start = before.trim_end_matches(|c: char| c.is_alphanumeric() || "_.\"\\".contains(c)).len();
    let (word, context) = (&before[start..], format!("{earlier}{}", &before[..start]).to_lowercase());
    let (keywords, query) =
        match context.rsplit(';').next().and_then(|statement| statement.split_whitespace().next_back()) {
            _ if word.starts_with('\\') => (HELP, None),
            None => (STATEMENTS, None),
            Some("\\c" | "\\connect" | "database") => {
                ("", Some("SELECT pg_catalog.quote_ident(datname) FROM pg_catalog.pg_database".to_owned()))
            }
            Some("role" | "user") => {
                ("", Some("SELECT pg_catalog.quote_ident(rolname) FROM pg_catalog.pg_roles".to_owned()))
            }
            Some("set" | "show" | "reset") if !context.contains("update") => {
                ("", Some("SELECT pg_catalog.lower(name) FROM pg_catalog.pg_settings".to_owned()))
            }
            Some(
                "from" | "join" | "into" | "update" | "table" | "view" | "truncate" | "copy" | "references",
            ) => ("", Some(relations(word))),
            Some(command) if command.starts_with('\\') => ("", Some(relations(word))),
            Some(_) => {
                start += word.rfind('.').map_or(0, |dot| dot + 1);
                (if word.contains('.') { "" } else { CLAUSES }, Some(columns(&format!("{earlier}{text}"))))
            }
        };
    let is_upper = word.starts_with(char::is_uppercase);
    let mut candidates = query.map_or(vec![], |query| names(connection, &query));
    candidates.extend(
        keywords
            .split_whitespace()
            .map(|keyword| if is_upper { keyword.to_uppercase() } else { keyword.to_owned() }),
    );
    let fold = |name: &str| name.replace('"', "").to_lowercase();
    let prefix = fold(&before[start..]);
    candidates.retain(|name| {
        fold(name).starts_with(&prefix) && (prefix.starts_with("pg") || !name.starts_with("pg_"))
    });
    candidates.sort();
    candidates.dedup();
    (start, candidates)
}

fn relations(word: &str) -> String {
    if word.contains('.') {
        return format!("SELECT pg_catalog.format('%I.%I', nspname, relname) {RELATIONS}");
    }
    format!(
        "SELECT pg_catalog.quote_ident(relname) {RELATIONS} AND pg_catalog.pg_table_is_visible(c.oid) UNION ALL {SCHEMAS}"
    )
}

/// Returns a query for the columns of the relations that the statement mentions.
fn columns(statement: &str) -> String {
    let words = statement.split(|c: char| !c.is_alphanumeric() && c != '_').map(str::to_lowercase);
    let names = words.chain(statement.split('"').skip(1).step_by(2).map(str::to_owned));
    format!(
        "SELECT pg_catalog.quote_ident(attname) FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_class c ON c.oid = attrelid
         WHERE attnum > 0 AND NOT attisdropped AND relname IN ({})",
        Vec::from_iter(names.map(|name| escape_literal(&name))).join(", ")
    )
}

/// A failure offers nothing, and leaves the user's transaction intact.
fn names(connection: &mut Connection, query: &str) -> Vec<String> {
    let is_in_block = connection.wire.status != b'I';
    if is_in_block && connection.query("SAVEPOINT phantomdb_completion").is_err() {
        return vec![];
    }
    let rows = connection.query(query).unwrap_or_default();
    if is_in_block {
        let _ = connection.query("ROLLBACK TO phantomdb_completion; RELEASE phantomdb_completion");
    }
    rows.texts().map(|[name]| name.to_owned()).collect()
}
