//! User-defined operators.

use serde::{Deserialize, Serialize};
use sql_types::Oid;

/// Each OID that an operator can be without is `Oid::NONE` then.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OperatorDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    /// A prefix operator has none.
    pub left: Oid,
    pub right: Oid,
    pub result: Oid,
    /// A shell has none: another operator has named it as its commutator or negator before it was defined.
    pub function: Oid,
    /// The planner uses none of the fields from here to `merges`; they are shown and dumped.
    pub commutator: Oid,
    pub negator: Oid,
    pub restrict: Oid,
    pub join: Oid,
    pub hashes: bool,
    pub merges: bool,
    pub comment: Option<String>,
}

impl OperatorDescriptor {
    pub fn operands(&self) -> Vec<Oid> {
        [self.left, self.right].into_iter().filter(|ty| *ty != Oid::NONE).collect()
    }
}
