//! `\d` and its relatives, and `\sf`. The lists are here, `relation` describes one relation, and `pattern` selects objects.

mod pattern;
mod relation;

use super::session::Session;
use crate::print::{Format, printable};
use pattern::{in_schema, like_patterns};
use postgres_protocol::escape::escape_literal;
use relation::Detail;
use transfer::Result;

const RELATIONS: &str = "pg_catalog.pg_class o JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace";
const KIND: &str = "CASE relkind WHEN 'r' THEN 'table' WHEN 'p' THEN 'partitioned table' WHEN 'v' THEN 'view'
    WHEN 'm' THEN 'materialized view' WHEN 'S' THEN 'sequence' WHEN 'c' THEN 'composite type' WHEN 'i' THEN 'index'
    WHEN 'I' THEN 'partitioned index' WHEN 'f' THEN 'foreign table' ELSE 'TOAST table' END";
const OWNER: &str = r#"pg_catalog.pg_get_userbyid(relowner) AS "Owner""#;
const INDEXED_TABLE: &str = r#"(SELECT t.relname FROM pg_catalog.pg_index JOIN pg_catalog.pg_class t ON t.oid = indrelid
    WHERE indexrelid = o.oid) AS "Table""#;
const PRIVILEGES: &str = r#"CASE WHEN pg_catalog.cardinality(relacl) = 0 THEN '(none)'
      ELSE pg_catalog.array_to_string(relacl, E'\n') END AS "Access privileges",
    (SELECT pg_catalog.string_agg(attname || E':\n  ' || pg_catalog.array_to_string(attacl, E'\n  '), E'\n' ORDER BY attnum)
     FROM pg_catalog.pg_attribute WHERE attrelid = o.oid AND NOT attisdropped) AS "Column privileges",
    (SELECT pg_catalog.string_agg(pg_catalog.concat(polname, CASE WHEN NOT polpermissive THEN ' (RESTRICTIVE)' END,
        ' (' || nullif(polcmd::text, '*') || ')', ':',
        E'\n  (u): ' || pg_catalog.pg_get_expr(polqual, polrelid), E'\n  (c): ' || pg_catalog.pg_get_expr(polwithcheck, polrelid),
        E'\n  to: ' || (SELECT pg_catalog.string_agg(rolname::text, ', ' ORDER BY rolname) FROM pg_catalog.pg_roles r
                        WHERE r.oid = ANY (polroles))), E'\n' ORDER BY polname)
     FROM pg_catalog.pg_policy WHERE polrelid = o.oid) AS "Policies""#;
const FUNCTIONS: &str = r#"SELECT nspname AS "Schema", proname AS "Name", pg_catalog.pg_get_function_arguments(o.oid) AS "Arguments",
    pg_catalog.pg_get_function_result(o.oid) AS "Result",
    CASE prokind WHEN 'a' THEN 'agg' WHEN 'w' THEN 'window' WHEN 'p' THEN 'proc' ELSE 'func' END AS "Type"
    FROM pg_catalog.pg_proc o JOIN pg_catalog.pg_namespace n ON n.oid = pronamespace"#;
const TYPE_DETAILS: &str = r#"(SELECT pg_catalog.string_agg(enumlabel::text, E'\n' ORDER BY enumsortorder) FROM pg_catalog.pg_enum
      WHERE enumtypid = o.oid) AS "Elements",
    pg_catalog.pg_get_userbyid(typowner) AS "Owner", pg_catalog.array_to_string(typacl, E'\n') AS "Access privileges","#;
/// The types of tables' rows and of arrays are left out.
const TYPES: &str = "pg_catalog.pg_type o JOIN pg_catalog.pg_namespace n ON n.oid = typnamespace
    WHERE (typrelid = 0 OR typrelid IN (SELECT oid FROM pg_catalog.pg_class WHERE relkind = 'c'))
      AND o.oid NOT IN (SELECT typarray FROM pg_catalog.pg_type)";
const SCHEMAS: &str = r#"SELECT nspname AS "Name", pg_catalog.pg_get_userbyid(nspowner) AS "Owner",
    pg_catalog.array_to_string(nspacl, E'\n') AS "Access privileges" FROM pg_catalog.pg_namespace"#;
const EXTENSIONS: &str = r#"SELECT extname AS "Name", extversion AS "Version", extnamespace::pg_catalog.regnamespace AS "Schema"
    FROM pg_catalog.pg_extension"#;
const ROLES: &str = r#"SELECT rolname AS "Name", rolcanlogin AS "Login", rolsuper AS "Superuser", rolcreaterole AS "Create role",
    rolcreatedb AS "Create DB", rolreplication AS "Replication", rolbypassrls AS "Bypass RLS", rolinherit AS "Inherit",
    nullif(rolconnlimit, -1) AS "Connections", rolvaliduntil AS "Valid until",
    ARRAY(SELECT pg_catalog.pg_get_userbyid(roleid) FROM pg_catalog.pg_auth_members WHERE member = r.oid ORDER BY 1) AS "Member of"
    FROM pg_catalog.pg_roles r"#;
const DATABASES: &str = r#"SELECT datname AS "Name", pg_catalog.pg_get_userbyid(datdba) AS "Owner",
    pg_catalog.pg_encoding_to_char(encoding) AS "Encoding", datcollate AS "Collate", datctype AS "Ctype",
    pg_catalog.array_to_string(datacl, E'\n') AS "Access privileges" FROM pg_catalog.pg_database"#;

impl Session<'_, '_> {
    /// Returns what the command shows, or `None` if there is no such command.
    pub(super) fn describe(&mut self, command: &str, pattern: &str) -> Result<Option<String>> {
        let (command, detail) =
            command.strip_suffix('+').map_or((command, Detail::Usual), |rest| (rest, Detail::All));
        if command == "d" && !pattern.is_empty() {
            return Ok(Some(printable(&self.describe_relations(pattern, detail)?).into_owned()));
        }
        let Some(sql) = list(command, pattern, detail) else { return Ok(None) };
        let table = self.style.render(&self.connection.query(&format!("{sql} ORDER BY 1, 2, 3"))?);
        Ok(Some(format!(
            "{}\n{}",
            printable(&table),
            if self.style.format == Format::Table { "\n" } else { "" }
        )))
    }

    /// The name may have the types of the arguments after it.
    pub(super) fn function_definition(&mut self, name: &str) -> Result<String> {
        let cast = if name.ends_with(')') { "regprocedure" } else { "regproc" };
        let sql =
            format!("SELECT pg_catalog.pg_get_functiondef({}::pg_catalog.{cast})", escape_literal(name));
        Ok(self.connection.query(&sql)?.scalar().unwrap_or_default().to_owned())
    }
}

fn list(command: &str, pattern: &str, detail: Detail) -> Option<String> {
    let relations = |kinds: &str, columns: &str| {
        let description = r#", pg_catalog.obj_description(o.oid, 'pg_class') AS "Description""#;
        format!(
            r#"SELECT nspname AS "Schema", relname AS "Name", {KIND} AS "Type", {columns}{}
               FROM {RELATIONS} WHERE relkind = ANY ('{{{kinds}}}') AND {}"#,
            if detail == Detail::All { description } else { "" },
            in_schema(pattern, "relname", "table")
        )
    };
    let named = |query: &str, column: &str, is_usual: &str| match pattern {
        "" => format!("{query} WHERE {is_usual}"),
        _ => format!("{query} WHERE {column} LIKE {}", like_patterns(pattern).1),
    };
    Some(match command {
        "d" => relations("r,p,v,m,S,f", OWNER),
        "dt" => relations("r,p", OWNER),
        "dv" => relations("v", OWNER),
        "dm" => relations("m", OWNER),
        "di" => relations("i,I", &format!("{OWNER}, {INDEXED_TABLE}")),
        "ds" => relations("S", OWNER),
        "dp" | "z" => relations("r,p,v,m,S,f", PRIVILEGES),
        "df" => format!("{FUNCTIONS} WHERE {}", in_schema(pattern, "proname", "function")),
        "dT" => format!(
            r#"SELECT nspname AS "Schema", pg_catalog.format_type(o.oid, NULL) AS "Name", {}
               pg_catalog.obj_description(o.oid, 'pg_type') AS "Description" FROM {TYPES} AND ({} OR {})"#,
            if detail == Detail::All { TYPE_DETAILS } else { "" },
            in_schema(pattern, "typname", "type"),
            in_schema(pattern, "pg_catalog.format_type(o.oid, NULL)", "type")
        ),
        "dn" => named(SCHEMAS, "nspname", "nspname !~ '^pg_' AND nspname <> 'information_schema'"),
        "du" | "dg" => named(ROLES, "rolname", "rolname !~ '^pg_'"),
        "dx" => named(EXTENSIONS, "extname", "true"),
        "l" | "list" => named(DATABASES, "datname", "true"),
        _ => return None,
    })
}
