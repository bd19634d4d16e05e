//! `pg_event_trigger`.

use sql_catalog::catalog::EventTriggerDescriptor;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{letter, name, oid, texts};
use sql_syntax::words::Fires;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;

pub(crate) const PG_EVENT_TRIGGER: Oid = Oid(3466);

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(cx.catalog.event_triggers().map(row).collect())
}

fn row(it: &EventTriggerDescriptor) -> Row {
    let enabled = match it.fires {
        None => 'D',
        Some(Fires::Origin) => 'O',
        Some(Fires::Replica) => 'R',
        Some(Fires::Always) => 'A',
    };
    let tags = if it.tags.is_empty() { Datum::Null } else { texts(&it.tags) };
    vec![
        oid(it.oid),
        name(&it.name),
        name(it.event.name()),
        oid(it.owner),
        oid(it.function),
        letter(enabled),
        tags,
    ]
}
