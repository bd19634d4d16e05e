//! What a database has changed about an object of PostgreSQL's own or among an extension's rows. An object without such a
//! record is as it ships.

use super::AclItem;
use serde::{Deserialize, Serialize};
use sql_types::Oid;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BuiltinDescriptor {
    /// Of the record; `Oid::NONE` until it is stored.
    pub oid: Oid,
    pub database: Oid,
    pub class: BuiltinClass,
    pub object: Oid,
    pub name: String,
    pub owner: Oid,
    pub acl: Option<Vec<AclItem>>,
    pub comment: Option<String>,
    /// Only the extension `plpgsql` can be dropped.
    pub dropped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuiltinClass {
    Function,
    Type,
    Table,
    View,
    Language,
    Extension,
}
