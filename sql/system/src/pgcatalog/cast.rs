//! `pg_cast`.

use sql_catalog::catalog::builtin::value::{letter, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{UserCast, UserCastMethod};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;

pub(crate) const PG_CAST: Oid = Oid(2605);

/// PostgreSQL's own, those of extensions, and those of users.
pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |cast: &UserCast| {
        let (function, method) = match cast.method {
            UserCastMethod::Function(function) => (function, 'f'),
            UserCastMethod::InOut => (Oid::NONE, 'i'),
            UserCastMethod::Binary => (Oid::NONE, 'b'),
        };
        vec![
            oid(cast.oid),
            oid(cast.source),
            oid(cast.target),
            oid(function),
            letter(cast.context),
            letter(method),
        ]
    };
    let is_replaced = |row: &Row| matches!(&row[..], [_, Datum::Oid(from), Datum::Oid(to), ..] if cx.catalog.cast(*from, *to).is_some());
    let shipped = builtin::rows_in(cx.session.postgres_version(), "pg_cast").iter();
    let shipped =
        shipped.filter(|row| !is_replaced(row)).cloned().chain(builtin::brought("pg_cast", cx.catalog));
    Ok(shipped.chain(cx.catalog.casts().iter().map(row)).collect())
}
