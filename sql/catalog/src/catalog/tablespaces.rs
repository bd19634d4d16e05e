//! Tablespaces by name and OID, and the one that a table is in.

use sql_types::{Oid, SqlError, SqlState};

use super::{CatalogSnapshot, Descriptor, TableDescriptor, TablespaceDescriptor};

impl CatalogSnapshot {
    /// `None` also for a built-in one.
    pub fn tablespace(&self, oid: Oid) -> Option<&TablespaceDescriptor> {
        match &**self.get(oid)? {
            Descriptor::Tablespace(tablespace) => Some(tablespace),
            _ => None,
        }
    }

    /// Finds the built-in ones too.
    pub fn tablespace_named(&self, name: &str) -> Option<Oid> {
        let builtin = TablespaceDescriptor::BUILTIN.into_iter().find(|(_, known)| *known == name);
        builtin.map(|(oid, _)| oid).or_else(|| self.tablespaces.get(name).copied())
    }

    /// The inverse of `tablespace_named`.
    pub fn tablespace_name(&self, oid: Oid) -> Option<&str> {
        let builtin = TablespaceDescriptor::BUILTIN.into_iter().find(|(known, _)| *known == oid);
        builtin.map(|(_, name)| name).or_else(|| self.tablespace(oid).map(|found| &found.name[..]))
    }

    /// The tablespace of this database.
    pub fn database_tablespace(&self) -> Oid {
        let own = self.get(self.database).and_then(|database| database.tablespace());
        own.unwrap_or(TablespaceDescriptor::DEFAULT)
    }

    /// The table's own tablespace, or else its database's.
    pub fn tablespace_of(&self, table: &TableDescriptor) -> Oid {
        table.tablespace.unwrap_or_else(|| self.database_tablespace())
    }
}

/// 42704.
pub fn no_tablespace(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("tablespace \"{name}\" does not exist"))
}
