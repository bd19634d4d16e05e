//! Triggers.

use serde::{Deserialize, Serialize};
use sql_syntax::words::{Deferral, Fires, TriggerEvent, TriggerTiming};
use sql_types::Oid;

/// A function that runs when rows of a table change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trigger {
    pub oid: Oid,
    pub name: String,
    pub function: Oid,
    pub timing: TriggerTiming,
    /// `false`: once per statement.
    pub each_row: bool,
    pub events: Vec<TriggerEvent>,
    /// `UPDATE OF`: column numbers; empty: any column.
    #[serde(default)]
    pub columns: Vec<i16>,
    /// SQL text of WHEN, over `old` and `new`.
    #[serde(default)]
    pub condition: Option<String>,
    /// Strings that the function finds in `TG_ARGV`.
    #[serde(default)]
    pub args: Vec<String>,
    /// DISABLE TRIGGER.
    #[serde(default)]
    pub disabled: bool,
    /// Of a constraint trigger.
    #[serde(default)]
    pub constraint: Option<TriggerConstraint>,
    /// REFERENCING OLD TABLE and NEW TABLE: the names under which the function finds the changed rows.
    #[serde(default)]
    pub old_table: Option<String>,
    #[serde(default)]
    pub new_table: Option<String>,
    /// ENABLE REPLICA and ENABLE ALWAYS.
    #[serde(default)]
    pub fires: Fires,
    #[serde(default)]
    pub comment: Option<String>,
    /// Of a partition: the trigger of the partitioned table that it is a copy of.
    #[serde(default)]
    pub parent: Oid,
}

impl Trigger {
    /// Whether it runs where `session_replication_role` is `replica`, or where it is not.
    pub fn runs(&self, is_replica: bool) -> bool {
        !self.disabled && self.fires.in_session(is_replica)
    }
}

/// What makes a trigger a constraint: SET CONSTRAINTS says when it runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TriggerConstraint {
    pub oid: Oid,
    pub deferral: Deferral,
    /// FROM: another table that it is about.
    #[serde(default)]
    pub referenced: Option<Oid>,
}
