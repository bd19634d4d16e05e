//! The SQL of an import.

use super::plan::Plan;
use super::table::Table;
use crate::{Mode, Options};
use postgres_protocol::escape::{escape_identifier, escape_literal};

/// An upsert copies its rows into this table first.
const UPSERT_TABLE: &str = "pg_temp.phantomdb_upsert";

pub(super) struct Statements {
    pub(super) setup: Vec<String>,
    pub(super) copy: String,
    /// These follow each COPY.
    pub(super) merge: Vec<String>,
}

fn list<'n>(names: impl IntoIterator<Item = &'n String>) -> String {
    Vec::from_iter(names.into_iter().map(|name| escape_identifier(name))).join(", ")
}

impl Statements {
    /// `name` is the table's own name or its staging name.
    pub(super) fn new(plan: &Plan, table: &Table, name: &str, options: &Options) -> Statements {
        let target = table.qualify(name);
        let loaded = if options.collection {
            vec!["doc".to_owned()]
        } else {
            Vec::from_iter(plan.columns.iter().map(|column| column.name.clone()))
        };
        let setup = match options.mode {
            _ if !table.exists && options.collection => vec![
                "CREATE EXTENSION IF NOT EXISTS documents".to_owned(),
                format!("SELECT doc_create({})", escape_literal(&target)),
            ],
            _ if !table.exists => vec![create_table(plan, &target)],
            Mode::Create | Mode::Append => vec![],
            // DELETE would follow cascading foreign keys into other tables.
            Mode::Replace => vec![format!("TRUNCATE {target}")],
            Mode::Upsert => return Statements::upsert(plan, table, &loaded),
        };
        Statements { setup, copy: format!("COPY {target} ({}) FROM STDIN", list(&loaded)), merge: vec![] }
    }

    /// The temporary table has the destination's checks and key, so that COPY reports the line of a violation.
    fn upsert(plan: &Plan, table: &Table, loaded: &[String]) -> Statements {
        let (target, columns, key) = (table.qualify(&table.name), list(loaded), list(&plan.key));
        let has_key = plan.key.iter().all(|name| loaded.contains(name));
        let constraints =
            if has_key { format!(" INCLUDING CONSTRAINTS, UNIQUE ({key})") } else { String::new() };
        let mut setup = vec![format!(
            "CREATE TEMPORARY TABLE {UPSERT_TABLE} (LIKE {target}{constraints}) ON COMMIT DROP"
        )];
        let mut assignments = vec![];
        for column in &table.columns {
            let name = escape_identifier(&column.name);
            if !loaded.contains(&column.name) {
                setup.push(format!("ALTER TABLE {UPSERT_TABLE} DROP COLUMN {name}"));
            } else if !plan.key.contains(&column.name) && !column.is_always_identity {
                assignments.push(format!("{name} = excluded.{name}"));
            }
        }
        let action = if assignments.is_empty() {
            "NOTHING".to_owned()
        } else {
            format!("UPDATE SET {}", assignments.join(", "))
        };
        let insert = format!(
            "INSERT INTO {target} ({columns}) OVERRIDING SYSTEM VALUE\n  SELECT {columns} FROM {UPSERT_TABLE}\n  ON CONFLICT ({key}) DO {action}"
        );
        Statements {
            setup,
            copy: format!("COPY {UPSERT_TABLE} ({columns}) FROM STDIN"),
            merge: vec![insert, format!("TRUNCATE {UPSERT_TABLE}")],
        }
    }

    pub(super) fn script(&self) -> String {
        Vec::from_iter(self.setup.iter().chain([&self.copy]).chain(&self.merge).map(|sql| format!("{sql};")))
            .join("\n")
    }
}

fn create_table(plan: &Plan, target: &str) -> String {
    let columns =
        plan.columns.iter().map(|column| format!("{} {}", escape_identifier(&column.name), column.type_name));
    let key = (!plan.key.is_empty()).then(|| format!("PRIMARY KEY ({})", list(&plan.key)));
    format!("CREATE TABLE {target} (\n  {}\n)", Vec::from_iter(columns.chain(key)).join(",\n  "))
}
