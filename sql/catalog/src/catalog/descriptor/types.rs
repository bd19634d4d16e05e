//! Types: composite ones, enums, domains and ranges.

use super::{AclItem, CheckConstraint, Column};
use serde::{Deserialize, Serialize};
use sql_types::Oid;
use sql_types::types::{EnumLabels, EnumValue, TypeRef};

/// A composite type: a relation without rows. As with a table, the type is the relation's row type
/// (`oid::derived`).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CompositeDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    /// All attributes ever, by number; dropped ones stay as holes.
    pub columns: Vec<Column>,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TypeDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    pub array_oid: Oid,
    pub definition: TypeDefinition,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TypeDefinition {
    /// Labels in order, and beside each what a stored value keeps of it.
    Enum {
        labels: Vec<String>,
        values: Vec<EnumValue>,
    },
    Domain(Domain),
    /// Its OID encodes its elements and its multirange (`RangeRow::of_user`).
    Range {
        collation: Oid,
        /// The subtype difference function.
        difference: Option<Oid>,
    },
    Multirange,
}

/// A type with constraints over another one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Domain {
    /// May be a domain itself.
    pub base: TypeRef,
    pub not_null: bool,
    /// SQL text.
    #[serde(default)]
    pub default: Option<String>,
    /// Their expressions call the value `value`.
    #[serde(default)]
    pub checks: Vec<CheckConstraint>,
    /// The name that was given to its NOT NULL constraint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_null_name: Option<String>,
}

impl Domain {
    /// The name of its NOT NULL constraint, if it has one.
    pub fn not_null_constraint(&self, domain: &str) -> Option<String> {
        let is_free = |name: &String| self.checks.iter().all(|check| check.name != *name);
        let derived = || crate::catalog::made_up_names(domain, &[], "not_null").find(is_free);
        self.not_null_name.clone().or_else(derived).filter(|_| self.not_null)
    }
}

impl TypeDescriptor {
    /// `None`: the type is not an enum.
    pub fn enum_labels(&self) -> Option<EnumLabels<'_>> {
        match &self.definition {
            TypeDefinition::Enum { labels, values } => Some(EnumLabels { labels, values }),
            _ => None,
        }
    }
}
