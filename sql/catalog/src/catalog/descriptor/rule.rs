//! Rules on INSERT, UPDATE and DELETE.

use super::{StoredQuery, StoredRelation};
use serde::{Deserialize, Serialize};
use sql_syntax::words::{Fires, TriggerEvent};
use sql_types::Oid;

/// What the texts of a rule call its relation in `StoredQuery::relations`. No identifier has this character.
pub const RULE_RELATION: &str = "\0";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RuleDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    /// A table or a view.
    pub relation: Oid,
    pub event: TriggerEvent,
    pub is_instead: bool,
    /// Its condition as `SELECT WHERE …`, if it has one, and then its actions.
    pub queries: Vec<StoredQuery>,
    /// `None`: it is disabled.
    pub fires: Option<Fires>,
    pub comment: Option<String>,
}

/// The place of a stored text in its rule, which decides how it sees OLD and NEW.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RulePart {
    Condition(TriggerEvent),
    Action,
}

impl RuleDescriptor {
    pub fn condition(&self) -> Option<&StoredQuery> {
        self.queries.first().filter(|first| matches!(first.rule_part, Some(RulePart::Condition(_))))
    }

    pub fn actions(&self) -> &[StoredQuery] {
        &self.queries[usize::from(self.condition().is_some())..]
    }

    /// Whether no row is left to the statement itself.
    pub fn replaces_statement(&self) -> bool {
        self.is_instead && self.condition().is_none()
    }

    /// `is_replica`: the session's `session_replication_role`.
    pub fn fires_on(&self, event: TriggerEvent, is_replica: bool) -> bool {
        self.event == event && self.fires.is_some_and(|fires| fires.in_session(is_replica))
    }
}

impl StoredQuery {
    /// The relation of OLD and NEW.
    pub fn rule_relation(&self) -> Option<&StoredRelation> {
        self.relations.iter().find(|relation| relation.name == RULE_RELATION)
    }
}
