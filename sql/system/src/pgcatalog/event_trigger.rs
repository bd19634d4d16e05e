//! `pg_event_trigger`.

use super::CatalogCx;
use crate::catalog::EventTriggerDescriptor;
use crate::catalog::builtin::Row;
use crate::catalog::builtin::value::{letter, name, oid, texts};
use crate::types::Datum;
use crate::words::Fires;
use crate::{Oid, Result};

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
