//! Types: composite ones, enums, domains and ranges.

use super::{AclItem, CheckConstraint, Column};
use crate::Oid;
use crate::types::{EnumLabels, EnumValue, TypeRef};
use serde::{Deserialize, Serialize};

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
