//! What `phantom.postgres_version` means for names. A definition keeps the meaning that it had at its creation.

use super::Binder;
use super::resolve::{Candidate, fit_arguments};
use sql_catalog::catalog::{CATALOG_18_KEY, SQL_18_KEY, VirtualColumn, VirtualTable};
use sql_catalog::ir::FromColumn;
use sql_types::Oid;
use sql_types::registry::{ProcRow, Registry};
use sql_types::version::PostgresVersion;

impl Binder<'_> {
    /// The version whose system catalogs the text means.
    pub(super) fn catalog_version(&self) -> PostgresVersion {
        match self.is_stored() {
            true if self.stored_type(CATALOG_18_KEY).is_some() => PostgresVersion::V18,
            true => PostgresVersion::V15,
            false => self.session.postgres_version(),
        }
    }

    pub(super) fn catalog_columns(&self, table: &VirtualTable) -> Vec<FromColumn> {
        let columns = table.columns_in(self.catalog_version());
        let number = |column: &VirtualColumn| column.number;
        if table.since > PostgresVersion::V15
            || columns.iter().map(number).ne(table.columns.iter().map(number))
        {
            self.note_type(CATALOG_18_KEY, Oid::NONE);
        }
        columns.iter().map(|c| FromColumn { name: c.name.to_owned(), ty: c.ty, number: c.number }).collect()
    }

    /// Records in a definition that it uses something of a newer version, which `competes` reads.
    pub(super) fn note_version(&self, since: PostgresVersion) {
        if since > PostgresVersion::V15 {
            self.note_type(SQL_18_KEY, Oid::NONE);
        }
    }

    /// Whether a function that came after PostgreSQL 15 competes with those of users. If not, it takes only the calls that
    /// no other function takes.
    pub(super) fn competes(&self, row: &ProcRow) -> bool {
        // A form that adds an optional argument would make the calls of the older form ambiguous.
        let is_extension = row.defaults > 0 && !Registry::get().procs_named(row.name).is_empty();
        let is_known = self.is_new() && row.since <= self.session.postgres_version();
        !is_extension && (is_known || self.stored_type(SQL_18_KEY).is_some())
    }
}

/// The functions of a name that came after PostgreSQL 15 and take `count` arguments.
pub(super) fn newer_functions(
    name: &str,
    count: usize,
    variadic_array: bool,
) -> Vec<Candidate<&'static ProcRow>> {
    let all = Registry::get().newer_procs_named(name).iter();
    all.filter_map(|row| fit_arguments(row, count, variadic_array)).collect()
}
