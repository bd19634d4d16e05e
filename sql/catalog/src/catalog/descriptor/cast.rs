//! User-defined casts. They belong to their database: no schema has them.

use serde::{Deserialize, Serialize};
use sql_types::Oid;
use sql_types::registry::CastContext;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UserCast {
    pub oid: Oid,
    pub source: Oid,
    pub target: Oid,
    pub method: UserCastMethod,
    /// PostgreSQL's code: e, a or i.
    pub context: char,
    #[serde(default)]
    pub comment: Option<String>,
}

/// How a value gets from one type to the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserCastMethod {
    Function(Oid),
    /// By its text.
    InOut,
    /// The bytes are the same.
    Binary,
}

impl UserCast {
    pub fn context(&self) -> CastContext {
        match self.context {
            'i' => CastContext::Implicit,
            'a' => CastContext::Assignment,
            _ => CastContext::Explicit,
        }
    }
}
