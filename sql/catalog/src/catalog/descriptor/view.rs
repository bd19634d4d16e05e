//! Views and their stored queries.

use super::{AclItem, Column, RowLayout, RulePart, TableDescriptor, Trigger};
use serde::{Deserialize, Serialize};
use sql_syntax::words::{TriggerEvent, TriggerTiming};
use sql_types::Oid;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ViewDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    pub columns: Vec<Column>,
    pub query: StoredQuery,
    /// `security_barrier` and its like, as written.
    #[serde(default)]
    pub options: Vec<(String, String)>,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
    /// The extension that it is a part of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extension: Option<Oid>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub triggers: Vec<Trigger>,
}

/// Which views' predicates a row written through a view must satisfy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckOption {
    /// The view's own.
    Local,
    /// Also those of all views beneath it.
    Cascaded,
}

impl ViewDescriptor {
    fn option(&self, name: &str) -> Option<String> {
        let (_, value) = self.options.iter().rfind(|(known, _)| known == name)?;
        Some(value.to_ascii_lowercase())
    }

    /// Records of older builds may hold any text as a value: an invalid boolean counts as false.
    fn is_on(&self, name: &str) -> bool {
        let begins = |word: &str, value: &str| !value.is_empty() && word.starts_with(value);
        self.option(name).is_some_and(|v| begins("true", &v) || begins("yes", &v) || v == "on" || v == "1")
    }

    /// Whether its relations are used with the privileges of the role that runs the statement, not with its owner's.
    pub fn is_security_invoker(&self) -> bool {
        self.is_on("security_invoker")
    }

    /// Whether no predicate from outside may see a row that it hides.
    pub fn is_security_barrier(&self) -> bool {
        self.is_on("security_barrier")
    }

    pub fn check_option(&self) -> Option<CheckOption> {
        let reach = self.option("check_option")?;
        Some(if reach == "local" { CheckOption::Local } else { CheckOption::Cascaded })
    }

    /// The role whose privileges and policies count for its relations, when `caller` runs the statement.
    pub fn acts_as(&self, caller: Oid) -> Oid {
        if self.is_security_invoker() { caller } else { self.owner }
    }

    /// Whether the view has an INSTEAD OF trigger for the event.
    pub fn has_instead_of(&self, event: TriggerEvent) -> bool {
        self.triggers.iter().any(|t| t.timing == TriggerTiming::InsteadOf && t.events.contains(&event))
    }

    /// Its columns and triggers as those of a table that stores nothing.
    pub fn as_table(&self) -> TableDescriptor {
        TableDescriptor {
            oid: self.oid,
            database: self.database,
            name: self.name.clone(),
            schema: self.schema,
            owner: self.owner,
            columns: self.columns.clone(),
            layouts: vec![RowLayout { id: 0, columns: vec![] }],
            acl: self.acl.clone(),
            triggers: self.triggers.clone(),
            ..Default::default()
        }
    }
}

/// What makes a table a materialized view.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MaterializedView {
    pub query: StoredQuery,
    /// `false` after `WITH NO DATA`: it cannot be read before its first REFRESH.
    pub populated: bool,
}

/// The query of a view, or a statement of a function or a rule: its text, and what the names in it meant when it was written. Later
/// renaming, and columns added later, do not change it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredQuery {
    pub text: String,
    #[serde(default)]
    pub relations: Vec<StoredRelation>,
    /// Types, collations, casts and the objects in `reg…` literals, under the keys of `catalog::bindings`.
    #[serde(default)]
    pub types: Vec<(String, Oid)>,
    /// User-defined functions, each by the position in the text where it is called.
    #[serde(default)]
    pub functions: Vec<(usize, Oid)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub row_types: Vec<StoredRowType>,
    /// Set in the texts of a rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_part: Option<RulePart>,
}

/// A row type whose fields a stored query or expression selects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredRowType {
    pub oid: Oid,
    /// Number and name of the attributes that it had.
    pub fields: Vec<(i16, String)>,
    /// Numbers of the attributes that are selected.
    pub used: Vec<i16>,
}

/// A relation that a stored query reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredRelation {
    /// The name as written, dotted when qualified.
    pub name: String,
    pub oid: Oid,
    /// Number and name of the columns that it had.
    pub columns: Vec<(i16, String)>,
    /// Numbers of the columns that the query uses.
    #[serde(default)]
    pub used: Vec<i16>,
}
