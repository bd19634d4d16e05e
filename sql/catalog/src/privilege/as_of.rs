//! Privileges for historical reads. A grant covers what exists when it is given, so a column that has been removed also needs
//! the privileges held at the read timestamp.

use super::Object;
use super::member::is_superuser;
use crate::Oid;
use crate::catalog::CatalogSnapshot;
use crate::words::Privileges;

/// Whether one of the columns that are read has been removed, and the role could not read it at the catalog's timestamp.
pub fn hides_column(
    catalog: &CatalogSnapshot,
    role: Oid,
    relation: Oid,
    is_read: impl Fn(i16) -> bool,
) -> bool {
    let Some(as_of) = catalog.as_of.as_ref().filter(|_| !is_superuser(catalog, role)) else { return false };
    let Some(then) = as_of.then.get(relation) else { return false };
    let Some((whole, table)) = Object::of(then).zip(then.as_table()) else { return false };
    let could_read =
        |object: Object<'_>| object.effective_privileges(&as_of.then, role).held.contains(Privileges::SELECT);
    let mut removed = table
        .live_columns()
        .filter(|column| is_read(column.number) && as_of.is_removed(relation, column.number));
    !could_read(whole) && removed.any(|column| !could_read(Object::column(whole.owner, column)))
}
