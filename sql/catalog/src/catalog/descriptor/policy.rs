//! Row security.

use super::StoredRelation;
use serde::{Deserialize, Serialize};
use sql_syntax::words::PolicyCommand;
use sql_types::Oid;

/// Who sees and writes which rows of a table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RowSecurity {
    pub enabled: bool,
    /// The owner is subject to the policies, too.
    pub forced: bool,
    pub policies: Vec<Policy>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Policy {
    pub oid: Oid,
    pub name: String,
    /// One permissive policy has to allow a row, and so does every restrictive one.
    pub permissive: bool,
    pub command: PolicyCommand,
    /// `Oid::NONE`: PUBLIC.
    pub roles: Vec<Oid>,
    /// SQL text over the table's row: which rows are visible. `None`: all.
    pub using: Option<String>,
    /// Which rows may be written; `None`: those of `using`.
    pub check: Option<String>,
    /// The relations that subqueries in `using` read, each by its name in the text.
    #[serde(default)]
    pub using_relations: Vec<StoredRelation>,
    #[serde(default)]
    pub check_relations: Vec<StoredRelation>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// A predicate of a policy, with what its names mean.
#[derive(Clone, Copy, Debug)]
pub struct PolicyPredicate<'p> {
    pub text: &'p str,
    pub relations: &'p [StoredRelation],
}

impl Policy {
    pub fn using(&self) -> Option<PolicyPredicate<'_>> {
        let relations = &self.using_relations;
        self.using.as_deref().map(|text| PolicyPredicate { text, relations })
    }

    pub fn check(&self) -> Option<PolicyPredicate<'_>> {
        let relations = &self.check_relations;
        self.check.as_deref().map(|text| PolicyPredicate { text, relations })
    }
}
