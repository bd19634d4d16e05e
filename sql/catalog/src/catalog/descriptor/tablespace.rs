//! Tablespaces.

use super::AclItem;
use serde::{Deserialize, Serialize};
use sql_types::Oid;

/// A named placement policy, shared by all databases. The two built-in tablespaces have no descriptor.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TablespaceDescriptor {
    pub oid: Oid,
    pub name: String,
    pub owner: Oid,
    /// LOCATION. It is stored and shown.
    #[serde(default)]
    pub location: String,
    /// See `catalog::placement`.
    #[serde(default)]
    pub options: Vec<(String, String)>,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
}

impl TablespaceDescriptor {
    /// `pg_default`.
    pub const DEFAULT: Oid = Oid(1663);
    /// `pg_global`.
    pub const GLOBAL: Oid = Oid(1664);
    pub const BUILTIN: [(Oid, &'static str); 2] =
        [(Self::DEFAULT, "pg_default"), (Self::GLOBAL, "pg_global")];
}
