//! `pg_collation`.

use sql_catalog::catalog::builtin::value::{flag, letter, name, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{CollationDescriptor, CollationProvider, Descriptor};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;

pub(crate) const PG_COLLATION: Oid = Oid(3456);

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows("pg_collation").to_vec();
    rows.extend(
        cx.all(|d| if let Descriptor::Collation(collation) = d { Some(row(collation)) } else { None }),
    );
    Ok(rows)
}

fn row(collation: &CollationDescriptor) -> Row {
    const ANY_ENCODING: i32 = -1;
    const UTF8: i32 = 6;
    let (provider, encoding, locales) = match &collation.provider {
        CollationProvider::Libc { collate, ctype } => ('c', UTF8, [name(collate), name(ctype), Datum::Null]),
        CollationProvider::Builtin { locale } => {
            ('b', if locale == "C" { ANY_ENCODING } else { UTF8 }, [Datum::Null, Datum::Null, name(locale)])
        }
        CollationProvider::Icu { locale } => ('i', ANY_ENCODING, [Datum::Null, Datum::Null, name(locale)]),
    };
    let place = [oid(collation.oid), name(&collation.name), oid(collation.schema), oid(collation.owner)];
    let kind = [letter(provider), flag(collation.deterministic), Datum::Int4(encoding)];
    [&place[..], &kind, &locales, &[Datum::Null]].concat()
}
