//! Checks and foreign keys, and the timing of all constraint checks.

use serde::{Deserialize, Serialize};
use sql_syntax::words::Deferral;
use sql_types::Oid;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CheckConstraint {
    pub oid: Oid,
    pub name: String,
    /// SQL text of the expression.
    pub expr: String,
    #[serde(default)]
    pub not_valid: bool,
    #[serde(default)]
    pub comment: Option<String>,
    /// NO INHERIT: the tables that inherit from this one do not get it.
    #[serde(default)]
    pub no_inherit: bool,
    /// The check is only inherited, and is dropped when no parent has it any more.
    #[serde(default)]
    pub inherited: bool,
    /// NOT ENFORCED, which implies `not_valid`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_enforced: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ForeignKey {
    pub oid: Oid,
    pub name: String,
    /// Column numbers of this table.
    pub columns: Vec<i16>,
    pub referenced_table: Oid,
    /// The unique index of the referenced table that it relies on.
    pub referenced_index: Oid,
    pub referenced_columns: Vec<i16>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
    #[serde(default)]
    pub match_full: bool,
    #[serde(default)]
    pub not_valid: bool,
    #[serde(default)]
    pub deferrable: bool,
    #[serde(default)]
    pub initially_deferred: bool,
    /// DISABLE TRIGGER ALL on this table: new rows are not looked up in the referenced table.
    #[serde(default)]
    pub unchecked: bool,
    /// DISABLE TRIGGER ALL on the referenced table: what happens to its rows does not concern this table's.
    #[serde(default)]
    pub unfollowed: bool,
    #[serde(default)]
    pub comment: Option<String>,
    /// Of a partition: the key of the partitioned table that it is a part of.
    #[serde(default)]
    pub parent: Oid,
    /// The columns that ON DELETE SET NULL or SET DEFAULT changes; empty: all of the key.
    #[serde(default)]
    pub set_columns: Vec<i16>,
    /// NOT ENFORCED, which implies `not_valid`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_enforced: bool,
    /// PERIOD: the referenced rows with equal other columns must together cover the range in the last column.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_period: bool,
    /// A recovery with data loss has made it `not_valid`, and the server has yet to check its rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_validation: bool,
}

impl ForeignKey {
    pub fn deferral(&self) -> Deferral {
        match (self.deferrable, self.initially_deferred) {
            (false, _) => Deferral::Never,
            (true, false) => Deferral::OnRequest,
            (true, true) => Deferral::Initially,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferentialAction {
    #[default]
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}
