//! Built-in objects as a database has them: with the privileges and comments that it has given them.

use sql_syntax::words::Privileges;
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::registry::extension::PLPGSQL;
use sql_types::types::Datum;

use super::builtin::{self, acl::initial_acl, definition::virtual_table_by_oid};
use super::{AclItem, BuiltinClass, BuiltinDescriptor, CatalogSnapshot, Descriptor};

pub const PLPGSQL_EXTENSION: Oid = Oid(13_559);
pub const PLPGSQL_LANGUAGE: Oid = Oid(13_563);

impl CatalogSnapshot {
    /// `None`: the object is as it ships.
    pub fn changed_builtin(&self, class: BuiltinClass, object: Oid) -> Option<&BuiltinDescriptor> {
        if self.builtins.is_empty() {
            return None;
        }
        self.builtin_record(*self.builtins.get(&(class, object))?)
    }

    pub fn changed_builtins(&self) -> impl Iterator<Item = &BuiltinDescriptor> {
        self.builtins.values().filter_map(|record| self.builtin_record(*record))
    }

    fn builtin_record(&self, record: Oid) -> Option<&BuiltinDescriptor> {
        match &**self.get(record)? {
            Descriptor::Builtin(found) => Some(found),
            _ => None,
        }
    }

    /// A built-in object, changed or not.
    pub fn builtin(&self, class: BuiltinClass, object: Oid) -> Option<BuiltinDescriptor> {
        self.changed_builtin(class, object).cloned().or_else(|| self.shipped(class, object))
    }

    pub fn has_plpgsql(&self) -> bool {
        self.changed_builtin(BuiltinClass::Extension, PLPGSQL_EXTENSION).is_none_or(|it| !it.dropped)
    }

    pub fn language(&self, name: &str) -> Option<BuiltinDescriptor> {
        let named = builtin::rows("pg_language").iter().find_map(|row| match &row[..] {
            [Datum::Oid(oid), Datum::Text(own), ..] if own == name => Some(*oid),
            _ => None,
        });
        self.builtin(
            BuiltinClass::Language,
            named.filter(|oid| *oid != PLPGSQL_LANGUAGE || self.has_plpgsql())?,
        )
    }

    fn shipped(&self, class: BuiltinClass, object: Oid) -> Option<BuiltinDescriptor> {
        let (name, acl) = match class {
            BuiltinClass::Function => {
                let row = Registry::get().proc(object)?;
                (row.name.to_owned(), row.acl.map(|text| self.executors(text)))
            }
            BuiltinClass::Type => (Registry::get().type_by_oid(object)?.name.to_owned(), None),
            BuiltinClass::Table | BuiltinClass::View => {
                let table = virtual_table_by_oid(object)?;
                (table.name.to_owned(), Some(initial_acl(table).to_vec()))
            }
            BuiltinClass::Language => match builtin::rows_of("pg_language", 0, object).first()?.get(1)? {
                Datum::Text(name) => (name.to_string(), None),
                _ => return None,
            },
            BuiltinClass::Extension => (PLPGSQL.name.to_owned(), None),
        };
        let comment = (class == BuiltinClass::Extension).then(|| PLPGSQL.comment.to_owned());
        let (oid, database, owner) = (Oid::NONE, self.database, Oid::BOOTSTRAP_ROLE);
        Some(BuiltinDescriptor { oid, database, class, object, name, owner, acl, comment, dropped: false })
    }

    /// The items of a function's list in the registry, where `postgres` is the first superuser whatever it is called here.
    fn executors(&self, text: &str) -> Vec<AclItem> {
        let grantor = Oid::BOOTSTRAP_ROLE;
        let names = text.trim_matches(['{', '}']).split(',').filter_map(|item| Some(item.split_once('=')?.0));
        let roles = names
            .filter_map(|name| if name == "postgres" { Some(grantor) } else { Some(self.role(name)?.oid) });
        roles
            .map(|grantee| AclItem {
                grantee,
                grantor,
                privileges: Privileges::EXECUTE,
                ..AclItem::default()
            })
            .collect()
    }
}
