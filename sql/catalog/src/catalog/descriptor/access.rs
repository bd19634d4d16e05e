//! Roles and access control lists.

use serde::{Deserialize, Serialize};
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::Oid;

/// An item of a privilege list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclItem {
    /// `Oid::NONE`: PUBLIC.
    pub grantee: Oid,
    pub grantor: Oid,
    pub privileges: Privileges,
    /// The privileges held with grant option.
    #[serde(default)]
    pub grant_options: Privileges,
}

/// `ALTER ROLE … IN DATABASE … SET name = value`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RoleSettings {
    pub role: Oid,
    pub settings: Vec<(String, String)>,
}

/// ALTER DEFAULT PRIVILEGES: the list that new objects of a role begin with.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DefaultAcl {
    pub oid: Oid,
    pub role: Oid,
    pub kind: ObjectKind,
    pub acl: Vec<AclItem>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RoleDescriptor {
    pub oid: Oid,
    pub name: String,
    pub superuser: bool,
    pub login: bool,
    #[serde(default)]
    pub create_db: bool,
    #[serde(default)]
    pub create_role: bool,
    #[serde(default)]
    pub inherit: bool,
    /// SCRAM-SHA-256 verifier as in `pg_authid.rolpassword`; never the password.
    #[serde(default)]
    pub verifier: Option<String>,
    /// -1: no limit.
    #[serde(default)]
    pub connection_limit: i32,
    #[serde(default)]
    pub replication: bool,
    #[serde(default)]
    pub bypass_rls: bool,
    /// The password is good until then; microseconds since 2000-01-01 UTC.
    #[serde(default)]
    pub valid_until: Option<i64>,
    /// Roles this one is a member of.
    #[serde(default)]
    pub memberships: Vec<Membership>,
    #[serde(default)]
    pub comment: Option<String>,
    /// `ALTER ROLE … SET name = value`.
    #[serde(default)]
    pub settings: Vec<(String, String)>,
    /// `ALTER ROLE ALL SET`: in the record of the first superuser alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings_of_all: Vec<(String, String)>,
}

/// A role that another one belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub role: Oid,
    pub grantor: Oid,
    /// WITH ADMIN OPTION: the member may grant the role to others.
    #[serde(default)]
    pub admin: bool,
    /// WITH INHERIT. Without it, the member's own attribute decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherit: Option<bool>,
    /// WITH SET FALSE: the member cannot SET ROLE to the role.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_set: bool,
}

impl Membership {
    /// A grant without options.
    pub fn new(role: Oid, grantor: Oid) -> Membership {
        Membership { role, grantor, admin: false, inherit: None, no_set: false }
    }
}

/// Whether a password is in the form that PostgreSQL stores under `password_encryption = md5`.
pub fn is_md5_hash(password: &str) -> bool {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    password.strip_prefix("md5").is_some_and(|digits| digits.len() == 32 && digits.bytes().all(is_digit))
}
