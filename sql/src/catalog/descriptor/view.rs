//! Views, and the queries that are kept.

use super::{AclItem, Column};
use crate::Oid;
use serde::{Deserialize, Serialize};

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
}

/// What makes a table a materialized view.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MaterializedView {
    pub query: StoredQuery,
    /// `false` after `WITH NO DATA`: it cannot be read before its first REFRESH.
    pub populated: bool,
}

/// The query of a view: its text, and what the names in it meant when it was written. Later
/// renaming, and columns added later, do not change it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StoredQuery {
    pub text: String,
    #[serde(default)]
    pub relations: Vec<StoredRelation>,
    /// User-defined types, collations and casts as (name as written, OID).
    #[serde(default)]
    pub types: Vec<(String, Oid)>,
    /// Functions of the user, each by the place in the text where it is called.
    #[serde(default)]
    pub functions: Vec<(usize, Oid)>,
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
