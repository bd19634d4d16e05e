//! The compiled-in TSV files: a header line of column names, then rows in COPY's text format
//! (`\N` null, backslash escapes). `own` has the rows that PostgreSQL lacks, under the same columns; their OIDs
//! begin at 15000, behind those of PostgreSQL's initdb (collations at 14000).
//! `v18` has the rows that PostgreSQL 16 to 18 added, which `sql/types/generate-18.sh` writes.
//! Those of extensions (`extension`) come last.

use super::extension;
use crate::version::PostgresVersion;
use std::borrow::Cow;

/// A catalog as its file: column names, then one line per row.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    name: &'static str,
    header: &'static str,
    body: &'static str,
    own: &'static str,
}

/// What this server has beside PostgreSQL's rows.
fn own(name: &str) -> &'static str {
    match name {
        "pg_aggregate" => include_str!("own/pg_aggregate.tsv"),
        "pg_attribute" => include_str!("own/pg_attribute.tsv"),
        "pg_class" => include_str!("own/pg_class.tsv"),
        "pg_collation" => include_str!("own/pg_collation.tsv"),
        "pg_description" => include_str!("own/pg_description.tsv"),
        "pg_init_privs" => include_str!("own/pg_init_privs.tsv"),
        "pg_proc" => include_str!("own/pg_proc.tsv"),
        "pg_settings" => include_str!("own/pg_settings.tsv"),
        "pg_type" => include_str!("own/pg_type.tsv"),
        _ => "",
    }
}

/// What PostgreSQL 18 has beside the rows of 15. In `pg_attribute`, a relation's rows replace those of 15.
fn v18(name: &str) -> &'static str {
    match name {
        "pg_aggregate" => include_str!("v18/pg_aggregate.tsv"),
        "pg_attribute" => include_str!("v18/pg_attribute.tsv"),
        "pg_cast" => include_str!("v18/pg_cast.tsv"),
        "pg_class" => include_str!("v18/pg_class.tsv"),
        "pg_description" => include_str!("v18/pg_description.tsv"),
        "pg_init_privs" => include_str!("v18/pg_init_privs.tsv"),
        "pg_proc" => include_str!("v18/pg_proc.tsv"),
        "pg_settings" => include_str!("v18/pg_settings.tsv"),
        _ => "",
    }
}

macro_rules! catalogs {
    ($($name:literal),* $(,)?) => {
        /// The rows of a built-in catalog as PostgreSQL 15's initdb leaves them, and the server's own; `None`
        /// when the registry holds no such file.
        pub fn catalog(name: &str) -> Option<Table> {
            match name {
                $($name => Some(Table::new($name, include_str!(concat!("data/", $name, ".tsv")))),)*
                _ => None,
            }
        }
    };
}

catalogs!(
    "pg_aggregate",
    "pg_am",
    "pg_amop",
    "pg_amproc",
    "pg_attribute",
    "pg_authid",
    "pg_cast",
    "pg_class",
    "pg_collation",
    "pg_constraint",
    "pg_conversion",
    "pg_depend",
    "pg_description",
    "pg_index",
    "pg_init_privs",
    "pg_language",
    "pg_namespace",
    "pg_opclass",
    "pg_operator",
    "pg_opfamily",
    "pg_proc",
    "pg_range",
    "pg_settings",
    "pg_shdescription",
    "pg_ts_config",
    "pg_ts_config_map",
    "pg_ts_dict",
    "pg_ts_parser",
    "pg_ts_template",
    "pg_type",
    "setting_flags",
);

impl Table {
    fn new(name: &'static str, text: &'static str) -> Table {
        let (header, body) = text.split_once('\n').unwrap_or((text, ""));
        Table { name, header, body, own: own(name) }
    }

    /// The column names, in order.
    pub fn columns(&self) -> impl Iterator<Item = &'static str> {
        self.header.split('\t')
    }

    /// The position of a column.
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns().position(|column| column == name)
    }

    /// The rows that every database has, in file order.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        self.body.lines().chain(self.own.lines()).map(Row::of)
    }

    /// The rows that a version has beyond `rows`.
    pub fn added_rows(&self, version: PostgresVersion) -> impl Iterator<Item = Row> {
        let text = match version {
            PostgresVersion::V15 => "",
            PostgresVersion::V18 => v18(self.name),
        };
        text.lines().map(Row::of)
    }

    /// The rows of all versions, each with the first version that has it.
    pub fn versioned_rows(&self) -> impl Iterator<Item = (PostgresVersion, Row)> {
        let added = self.added_rows(PostgresVersion::V18).map(|row| (PostgresVersion::V18, row));
        self.rows().map(|row| (PostgresVersion::V15, row)).chain(added)
    }

    /// Every row, with those of all versions and extensions.
    pub fn all_rows(&self) -> impl Iterator<Item = Row> {
        self.rows()
            .chain(self.added_rows(PostgresVersion::LATEST))
            .chain(extension::rows(self.name).map(Row::of))
    }
}

/// One row: the fields still in COPY's escapes.
#[derive(Clone, Debug)]
pub struct Row(Vec<&'static str>);

impl Row {
    fn of(line: &'static str) -> Row {
        Row(line.split('\t').collect())
    }

    /// A field's text; `None` for null or a column the file does not have.
    pub fn get(&self, column: usize) -> Option<Cow<'static, str>> {
        self.0.get(column).filter(|field| **field != "\\N").map(|field| unescape(field))
    }
}

/// COPY's text escapes, of those that COPY TO writes.
fn unescape(field: &'static str) -> Cow<'static, str> {
    if !field.contains('\\') {
        return Cow::Borrowed(field);
    }
    let mut out = String::with_capacity(field.len());
    let mut chars = field.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        match chars.next() {
            Some('n') => out.push('\n'),
            Some('t') => out.push('\t'),
            Some('r') => out.push('\r'),
            Some('b') => out.push('\u{8}'),
            Some('f') => out.push('\u{c}'),
            Some('v') => out.push('\u{b}'),
            Some(other) => out.push(other),
            None => out.push('\\'),
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_copy_escapes_and_nulls() {
        assert_eq!(unescape("a\\tb\\\\n"), "a\tb\\n");
        let types = catalog("pg_type").unwrap();
        let row = types.rows().next().unwrap();
        assert_eq!(row.get(types.column("typname").unwrap()).as_deref(), Some("bool"));
        assert_eq!(row.get(types.column("typacl").unwrap()), None);
        assert!(catalog("pg_nothing").is_none());
    }
}
