//! Sagas as objects of a schema. Their versions and runs are rows of the tables in `saga::store`.

use super::AclItem;
use serde::{Deserialize, Serialize};
use sql_types::Oid;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SagaDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    /// With the name, identifies its versions and idempotency keys in the tables; it never changes. It is the schema in which
    /// the saga was created (`Oid::NONE` for `pg_saga`), so the keys outlive DROP and CREATE. If a saga that has moved away
    /// still has that scope, it is the saga's own OID.
    pub scope: Oid,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
}
