//! Columns of tables, views and composite types.

use super::{AclItem, TableDescriptor};
use serde::{Deserialize, Serialize};
use sql_types::types::TypeRef;

/// A column; `number` (attnum, from 1) is its identity forever.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Column {
    pub number: i16,
    pub name: String,
    pub ty: TypeRef,
    /// No row has a null here. A constraint that is NOT VALID does not set this.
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
    /// The column was declared VIRTUAL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_virtual: bool,
    /// Rows have a null here, and readers evaluate `generated`. A virtual column without this mark comes from a release that
    /// stored its values. It goes on doing so, since it may have indexes and foreign keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_computed_on_read: bool,
    /// The name that was given to its NOT NULL constraint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_null_name: Option<String>,
    #[serde(default, skip_serializing_if = "NotNullOptions::is_default")]
    pub not_null_options: NotNullOptions,
}

impl TableDescriptor {
    /// The virtual columns whose values no row has.
    pub fn computed_columns(&self) -> impl Iterator<Item = &Column> {
        self.live_columns().filter(|column| column.is_computed_on_read)
    }
}

/// The attributes of a NOT NULL constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NotNullOptions {
    /// It was added as NOT VALID, and remains so until `Column::not_null` is set.
    pub not_valid: bool,
    pub no_inherit: bool,
    /// The table declares it although a parent has it too, and keeps it when the parent drops it.
    pub is_local: bool,
    pub comment: Option<String>,
}

impl NotNullOptions {
    fn is_default(&self) -> bool {
        *self == NotNullOptions::default()
    }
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
            is_computed_on_read: false,
            not_null_name: None,
            not_null_options: NotNullOptions::default(),
        }
    }

    /// Whether it has a NOT NULL constraint, valid or not.
    pub fn rejects_nulls(&self) -> bool {
        self.not_null || self.not_null_options.not_valid
    }

    /// Whether the children of its table inherit such a constraint.
    pub fn hands_down_not_null(&self) -> bool {
        self.rejects_nulls() && !self.not_null_options.no_inherit
    }

    pub fn drop_not_null(&mut self) {
        (self.not_null, self.not_null_name, self.not_null_options) = (false, None, NotNullOptions::default());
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
