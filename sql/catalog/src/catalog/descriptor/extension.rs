//! Extensions.

use crate::Oid;
use serde::{Deserialize, Serialize};

/// An extension that a database has; its functions name it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExtensionDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub version: String,
    /// The schema of its functions.
    pub schema: Oid,
    pub owner: Oid,
    #[serde(default)]
    pub comment: Option<String>,
}
