//! Databases and schemas.

use super::{AclItem, DefaultAcl, RoleSettings, UserCast};
use serde::{Deserialize, Serialize};
use sql_types::Oid;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DatabaseDescriptor {
    pub oid: Oid,
    pub name: String,
    pub owner: Oid,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    /// For new objects in any of its schemas.
    #[serde(default)]
    pub default_acls: Vec<DefaultAcl>,
    /// `ALTER DATABASE … SET name = value`.
    #[serde(default)]
    pub settings: Vec<(String, String)>,
    /// Of single roles in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub role_settings: Vec<RoleSettings>,
    #[serde(default)]
    pub casts: Vec<UserCast>,
    #[serde(default)]
    pub comment: Option<String>,
    #[serde(default, skip_serializing_if = "super::DatabaseLocale::is_default")]
    pub locale: super::DatabaseLocale,
    /// Sessions that it may have at once; `None`: any number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_limit: Option<u32>,
    /// `IS_TEMPLATE true`. The two built-in templates are such without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub marked_template: bool,
    /// `ALLOW_CONNECTIONS false`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_connections: bool,
    /// `None`: `pg_default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tablespace: Option<Oid>,
    #[serde(default, skip_serializing_if = "super::Capture::is_off")]
    pub capture: super::Capture,
}

impl DatabaseDescriptor {
    /// PostgreSQL 15's OIDs of the two templates.
    pub const TEMPLATE0: Oid = Oid(4);
    pub const TEMPLATE1: Oid = Oid(1);

    /// `datallowconn`. No role connects to `template0`, so that it stays empty.
    pub fn allows_connections(&self) -> bool {
        self.oid != Self::TEMPLATE0 && !self.refuses_connections
    }

    /// `datistemplate`: every role that creates databases may copy it.
    pub fn is_template(&self) -> bool {
        self.marked_template || matches!(self.oid, Self::TEMPLATE0 | Self::TEMPLATE1)
    }

    /// The settings of a role here, to change them.
    pub fn settings_of(&mut self, role: Oid) -> &mut Vec<(String, String)> {
        let known = self.role_settings.iter().position(|own| own.role == role);
        let at = known.unwrap_or_else(|| {
            self.role_settings.push(RoleSettings { role, settings: vec![] });
            self.role_settings.len() - 1
        });
        &mut self.role_settings[at].settings
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SchemaDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub owner: Oid,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    /// For new objects in it.
    #[serde(default)]
    pub default_acls: Vec<DefaultAcl>,
    #[serde(default)]
    pub comment: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publications: Vec<super::PublicationMember>,
}
