//! The options of wal2json.

use sql_runtime::capture::Relation;
use sql_types::{Result, SqlError, SqlState};

use crate::replication::output::{PluginOption, boolean, invalid};

const ACTIONS: [&str; 4] = ["insert", "update", "delete", "truncate"];

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Format {
    #[default]
    One,
    Two,
}

/// The `include-…` options.
#[derive(Default)]
pub(super) struct Include {
    pub(super) transaction: bool,
    pub(super) xids: bool,
    pub(super) timestamp: bool,
    pub(super) lsn: bool,
    pub(super) schemas: bool,
    pub(super) types: bool,
    pub(super) typmod: bool,
    pub(super) type_oids: bool,
    pub(super) positions: bool,
    pub(super) not_null: bool,
    pub(super) primary_key: bool,
}

#[derive(Default)]
pub(super) struct Options {
    pub(super) format: Format,
    pub(super) include: Include,
    pub(super) is_pretty: bool,
    pub(super) writes_chunks: bool,
    pub(super) quotes_numbers: bool,
    actions: Filter<String>,
    tables: Filter<TablePattern>,
    prefixes: Filter<String>,
}

#[derive(Default)]
struct Filter<T> {
    /// `None` stands for everything.
    added: Option<Vec<T>>,
    excluded: Vec<T>,
}

impl<T> Filter<T> {
    fn passes(&self, matches: impl Fn(&T) -> bool) -> bool {
        !self.excluded.iter().any(&matches)
            && self.added.as_ref().is_none_or(|added| added.iter().any(&matches))
    }
}

/// `None` stands for `*`.
#[derive(Default)]
struct TablePattern {
    schema: Option<String>,
    table: Option<String>,
}

impl Options {
    pub(super) fn parse(given: &[PluginOption]) -> Result<Options> {
        let include =
            Include { transaction: true, schemas: true, types: true, typmod: true, ..Include::default() };
        let mut options = Options { include, ..Options::default() };
        given.iter().try_for_each(|option| options.set(option))?;
        Ok(options)
    }

    fn set(&mut self, option: &PluginOption) -> Result<()> {
        let (name, value) = (option.0.as_str(), option.1.as_deref().unwrap_or_default());
        let malformed =
            |code| SqlError::new(code, format!("could not parse value \"{value}\" for parameter \"{name}\""));
        let flag = || boolean(option).map_err(|_| malformed(SqlState::INVALID_PARAMETER_VALUE));
        let tables = || patterns(value).ok_or_else(|| malformed(SqlState::INVALID_NAME));
        let words = || Vec::from_iter(items(value).map(unescape));
        match name {
            "format-version" if value == "1" => self.format = Format::One,
            "format-version" if value == "2" => self.format = Format::Two,
            "format-version" => return Err(SqlError::not_built(format!("wal2json's format \"{value}\""))),
            "include-transaction" => self.include.transaction = flag()?,
            "include-xids" => self.include.xids = flag()?,
            "include-timestamp" => self.include.timestamp = flag()?,
            "include-lsn" => self.include.lsn = flag()?,
            "include-schemas" => self.include.schemas = flag()?,
            "include-types" => self.include.types = flag()?,
            "include-typmod" => self.include.typmod = flag()?,
            "include-type-oids" => self.include.type_oids = flag()?,
            "include-column-positions" => self.include.positions = flag()?,
            "include-not-null" => self.include.not_null = flag()?,
            "include-pk" => self.include.primary_key = flag()?,
            "pretty-print" => self.is_pretty = flag()?,
            "write-in-chunks" => self.writes_chunks = flag()?,
            "numeric-data-types-as-string" => self.quotes_numbers = flag()?,
            "actions" if items(value).all(|action| ACTIONS.contains(&action)) => {
                self.actions.added = Some(words())
            }
            "actions" => return Err(malformed(SqlState::INVALID_NAME)),
            "add-tables" => self.tables.added = Some(tables()?),
            "filter-tables" => self.tables.excluded = tables()?,
            "add-msg-prefixes" => self.prefixes.added = Some(words()).filter(|words| !words.is_empty()),
            "filter-msg-prefixes" => self.prefixes.excluded = words(),
            "include-default" | "include-domain-data-type" | "include-origin" if !flag()? => {}
            "include-default" | "include-domain-data-type" | "include-origin" | "filter-origins" => {
                return Err(SqlError::not_built(format!("wal2json's option \"{name}\"")));
            }
            _ => return Err(invalid(format!("option \"{name}\" = \"{value}\" is unknown"))),
        }
        Ok(())
    }

    pub(super) fn selects(&self, action: &str, relation: &Relation) -> bool {
        let fits = |pattern: &Option<String>, name: &str| pattern.as_deref().is_none_or(|it| it == name);
        self.actions.passes(|it| it == action)
            && self.tables.passes(|it| fits(&it.schema, &relation.schema) && fits(&it.table, &relation.name))
    }

    pub(super) fn selects_message(&self, prefix: &str) -> bool {
        self.prefixes.passes(|it| it == prefix)
    }
}

fn patterns(list: &str) -> Option<Vec<TablePattern>> {
    let name = |text: &str| (text != "*").then(|| unescape(text));
    let pattern = |item: &str| {
        let (schema, table) = item.split_once(unescaped('.'))?;
        Some(TablePattern { schema: name(schema), table: name(table) })
    };
    items(list).map(pattern).collect()
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(unescaped(',')).map(str::trim).filter(|item| !item.is_empty())
}

/// Matches a separator that no backslash protects. It must see the characters in order.
fn unescaped(separator: char) -> impl FnMut(char) -> bool {
    let mut is_escaped = false;
    move |c| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && c == '\\';
        !was_escaped && c == separator
    }
}

fn unescape(text: &str) -> String {
    text.split(unescaped('\\')).collect()
}
