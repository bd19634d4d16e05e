//! `pg_aggregate`.

use sql_catalog::catalog::UserAggregate;
use sql_catalog::catalog::builtin::value::{count, flag, letter, oid, optional};
use sql_catalog::catalog::builtin::{self, Row};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::{CatalogCx, routine};

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows_in(cx.session.postgres_version(), "pg_aggregate").to_vec();
    rows.extend(builtin::brought("pg_aggregate", cx.catalog));
    rows.extend(routine::all(cx).into_iter().filter_map(|own| Some(row(own.oid, own.aggregate.as_ref()?))));
    Ok(rows)
}

fn row(function: Oid, aggregate: &UserAggregate) -> Row {
    let (plain, moving) = (&aggregate.plain, aggregate.moving.as_ref());
    let or_none = |object: Option<Oid>| oid(object.unwrap_or(Oid::NONE));
    vec![
        oid(function),
        letter('n'),
        count(0),
        oid(plain.transition),
        or_none(plain.finish),
        or_none(aggregate.combine),
        // The functions that serialize a state.
        oid(Oid::NONE),
        oid(Oid::NONE),
        or_none(moving.map(|mode| mode.transition)),
        or_none(aggregate.inverse),
        or_none(moving.and_then(|mode| mode.finish)),
        flag(plain.finish_extra),
        flag(moving.is_some_and(|mode| mode.finish_extra)),
        letter(plain.finish_modify),
        letter(moving.map_or('r', |mode| mode.finish_modify)),
        or_none(aggregate.sort_operator),
        oid(plain.state),
        Datum::Int4(plain.space),
        or_none(moving.map(|mode| mode.state)),
        Datum::Int4(moving.map_or(0, |mode| mode.space)),
        optional(plain.initial.as_ref()),
        optional(moving.and_then(|mode| mode.initial.as_ref())),
    ]
}
