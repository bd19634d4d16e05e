//! Foreign-data wrappers, servers and foreign tables. No wrapper has a handler, so the tables cannot be read or written.

use super::{AclItem, Descriptor, TableDescriptor};
use crate::catalog::CatalogSnapshot;
use serde::{Deserialize, Serialize};
use sql_syntax::words::ObjectKind;
use sql_types::{Oid, Result, SqlError, SqlState};

/// A foreign-data wrapper or a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForeignDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub owner: Oid,
    /// Only a server has a wrapper, a type and a version.
    pub wrapper: Option<Oid>,
    pub server_type: Option<String>,
    pub version: Option<String>,
    pub options: Vec<(String, String)>,
    pub acl: Option<Vec<AclItem>>,
    pub comment: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForeignTable {
    pub server: Oid,
    pub options: Vec<(String, String)>,
}

/// Only the messages about privileges say "foreign server".
fn word(kind: ObjectKind) -> &'static str {
    if kind == ObjectKind::ForeignServer { "server" } else { kind.word() }
}

impl ForeignDescriptor {
    pub fn kind(&self) -> ObjectKind {
        if self.wrapper.is_some() { ObjectKind::ForeignServer } else { ObjectKind::ForeignDataWrapper }
    }

    /// Returns its kind as messages name it.
    pub fn word(&self) -> &'static str {
        word(self.kind())
    }
}

impl Descriptor {
    pub fn as_foreign(&self) -> Option<&ForeignDescriptor> {
        if let Descriptor::Foreign(it) = self { Some(it) } else { None }
    }

    /// Returns the server of a foreign table, or the wrapper of a server.
    pub fn foreign_parent(&self) -> Option<Oid> {
        match self {
            Descriptor::Table(table) => table.foreign.as_ref().map(|it| it.server),
            other => other.as_foreign()?.wrapper,
        }
    }
}

impl CatalogSnapshot {
    pub fn foreign(&self, oid: Oid) -> Option<&ForeignDescriptor> {
        self.get(oid)?.as_foreign()
    }

    /// Searches all objects for a wrapper or a server. Fails with 42704 if there is none.
    pub fn foreign_named(&self, kind: ObjectKind, name: &str) -> Result<&ForeignDescriptor> {
        let mut all = self.objects().filter_map(|it| it.as_foreign());
        all.find(|it| it.kind() == kind && it.name == name).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("{} \"{name}\" does not exist", word(kind)))
        })
    }

    /// Fails with 55000 for a foreign table.
    pub fn require_local_rows(&self, table: &TableDescriptor) -> Result<()> {
        let Some(foreign) = &table.foreign else { return Ok(()) };
        let wrapper = self.foreign(foreign.server).and_then(|server| self.foreign(server.wrapper?));
        let message =
            format!("foreign-data wrapper \"{}\" has no handler", wrapper.map_or("", |it| &it.name));
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
    }
}
