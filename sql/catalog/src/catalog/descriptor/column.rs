//! Columns of tables, views and composite types.

use super::AclItem;
use crate::types::TypeRef;
use serde::{Deserialize, Serialize};

/// A column; `number` (attnum, from 1) is its identity forever.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Column {
    pub number: i16,
    pub name: String,
    pub ty: TypeRef,
    pub not_null: bool,
    /// SQL text of the default expression, bound when used.
    #[serde(default)]
    pub default: Option<String>,
    #[serde(default)]
    pub identity: Option<Identity>,
    /// `GENERATED ALWAYS AS (…)`: the expression's SQL text.
    #[serde(default)]
    pub generated: Option<String>,
    /// The value that rows written before the column existed show, in text format.
    #[serde(default)]
    pub missing: Option<String>,
    #[serde(default)]
    pub dropped: bool,
    #[serde(default)]
    pub comment: Option<String>,
    /// What it adds to the table's privileges.
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub hints: ColumnHints,
    /// The column is only inherited, and is dropped when no parent has it any more.
    #[serde(default)]
    pub inherited: bool,
    /// `n_distinct` and `n_distinct_inherited`: stored and shown, as `hints` are.
    #[serde(default)]
    pub options: Vec<(String, String)>,
    /// The column was declared VIRTUAL. Its values are computed and stored like those of any generated column.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_virtual: bool,
    /// The name that was given to its NOT NULL constraint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_null_name: Option<String>,
}

/// Column options that affect no result: they are stored, shown and dumped, and `storage` says where large
/// values go. The codes are PostgreSQL's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnHints {
    /// Of `ANALYZE`.
    #[serde(default)]
    pub statistics_target: Option<i16>,
    #[serde(default)]
    pub storage: Option<char>,
    #[serde(default)]
    pub compression: Option<char>,
}

impl Column {
    /// A column that takes any value and nulls.
    pub fn new(number: i16, name: String, ty: TypeRef) -> Column {
        Column {
            number,
            name,
            ty,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            missing: None,
            dropped: false,
            comment: None,
            acl: None,
            hints: ColumnHints::default(),
            inherited: false,
            options: vec![],
            is_virtual: false,
            not_null_name: None,
        }
    }

    /// Marks the column as dropped: its number is never reused, and old rows still have a value for it.
    pub fn drop_in_place(&mut self) {
        let name = format!("........pg.dropped.{}........", self.number);
        *self = Column { dropped: true, ..Column::new(self.number, name, self.ty) };
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    Always,
    ByDefault,
}
