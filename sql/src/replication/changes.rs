//! `pg_changes`: a slot's changes as rows, for drivers without the replication protocol.

use super::functions::{has_enough, texts, wrong_arguments};
use super::output::invalid;
use super::slot::{AcquiredSlot, current_lsn};
use super::stream::{ChangeStream, Event, EventKind};
use sql_catalog::catalog::Capture;
use sql_plan::expr::CallContext;
use sql_plan::expr::routine::shape_of;
use sql_runtime::access::ExecContext;
use sql_runtime::capture::{Decoded, Relation, RelationColumn, RowEvent, Selection};
use sql_runtime::node::slots::Plugin;
use sql_runtime::resources::RowStore;
use sql_state::shared::backup_values::{duration_of, time_of};
use sql_types::types::money::lsn;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::time::Duration;
use tokio::time::{Instant, timeout};
use txn::Lsn;

const TO_JSONB: Oid = Oid(3787);
/// An empty result advances a slot that has passed a transaction or is this many bytes behind, so that idle calls need no commit each.
const IDLE_ADVANCE_BYTES: u64 = 4096;
/// A call that waits advances its slot at most this often.
const IDLE_ADVANCE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn read(name: &str, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<RowStore> {
    let [max_changes, wait, publications] = args else { return Err(wrong_arguments()) };
    let slot = AcquiredSlot::for_reading(cx.node, cx.info, name).await?;
    let selection = selection(slot.row.plugin, texts(publications)?, cx)?;
    let mut stream = ChangeStream::new(slot, Lsn(0), selection);
    let (mut confirmed, began) = (stream.position(), Instant::now());
    let mut next_advance = began;
    loop {
        let rows = available(&mut stream, max_changes, cx).await?;
        if rows.rows() > 0 {
            return Ok(rows);
        }
        // The caller gets nothing to acknowledge, but the slot must not retain the changes of other tables.
        let is_behind =
            stream.has_read_since_confirmation() || stream.position().0 >= confirmed.0 + IDLE_ADVANCE_BYTES;
        if is_behind && Instant::now() >= next_advance {
            (confirmed, next_advance) = (stream.position(), Instant::now() + IDLE_ADVANCE_INTERVAL);
            stream.confirm(confirmed, None).await?;
        }
        let Some(left) = duration_of(wait).checked_sub(began.elapsed()) else { return Ok(rows) };
        cx.info.sessions.find(cx.info.pid).inspect(|session| session.place.lend());
        timeout(left, stream.wait()).await.unwrap_or(());
        cx.cancel.check()?;
    }
}

fn selection(plugin: Plugin, publications: Option<Vec<String>>, cx: &ExecContext<'_>) -> Result<Selection> {
    let names = match publications {
        None if plugin.capture() == Capture::All => return Ok(Selection::AllTables),
        None => return Ok(Selection::AllPublications),
        Some(names) if names.is_empty() => return Err(invalid("publications must name a publication")),
        Some(names) => names,
    };
    match names.iter().find(|name| cx.txn.catalog().snapshot().publication(name).is_none()) {
        Some(name) => {
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist")))
        }
        None => Ok(Selection::Publications(names)),
    }
}

async fn available(
    stream: &mut ChangeStream,
    max_changes: &Datum,
    cx: &mut ExecContext<'_>,
) -> Result<RowStore> {
    let (mut rows, end) = (RowStore::default(), current_lsn(cx.node).await?);
    while let Some(event) = stream.next(end).await? {
        cx.cancel.check()?;
        match &event.kind {
            EventKind::Change(change) => {
                for record in records(&event, change, &CallContext::new(cx.info, event.catalog))? {
                    rows.push(&cx.node.engine, cx.info, [record])?;
                }
            }
            EventKind::Commit if has_enough(&rows, max_changes) => break,
            EventKind::Commit | EventKind::Skipped => {}
        }
    }
    Ok(rows)
}

fn records(event: &Event<'_>, change: &Decoded, call: &CallContext<'_>) -> Result<Vec<Datum>> {
    Ok(match change {
        Decoded::Row { relation, change, .. } => {
            let (operation, old, new) = match change {
                RowEvent::Insert { new } => ("insert", None, Some(new)),
                RowEvent::Update { old, new } => ("update", old.as_ref().or(Some(new)), Some(new)),
                RowEvent::Delete { old } => ("delete", old.as_ref(), None),
            };
            let object = |values: Option<&Vec<Datum>>, is_shown: fn(&RelationColumn) -> bool| {
                let Some(values) = values else { return Ok(Datum::Null) };
                let cells = relation.columns.iter().zip(values).filter(|cell| is_shown(cell.0));
                to_jsonb(cells.map(|(it, value)| (it.name.as_str(), it.base, value.clone())).collect(), call)
            };
            let old = old.filter(|_| relation.columns.iter().any(|column| column.is_identity));
            let (old, new) = (object(old, |column| column.is_identity)?, object(new, |_| true)?);
            vec![record(event, operation, Some(relation), old, new)]
        }
        Decoded::Truncate { relations, .. } => {
            relations.iter().map(|it| record(event, "truncate", Some(it), Datum::Null, Datum::Null)).collect()
        }
        Decoded::Message { prefix, content, .. } => {
            let text = TypeRef::of(Oid::TEXT);
            let content = match std::str::from_utf8(content) {
                Ok(content) if !content.contains('\0') => ("content", text, Datum::text(content)),
                _ => ("binary_content", TypeRef::of(Oid::BYTEA), Datum::Bytes(content.clone().into())),
            };
            let message = to_jsonb(vec![("prefix", text, Datum::text(prefix)), content], call)?;
            vec![record(event, "message", None, Datum::Null, message)]
        }
        Decoded::Origin(_) => vec![],
    })
}

fn record(event: &Event<'_>, operation: &str, relation: Option<&Relation>, old: Datum, new: Datum) -> Datum {
    let commit = event.commit;
    Datum::record(vec![
        (Oid::PG_LSN, lsn(event.lsn.0)),
        (Oid::PG_LSN, lsn(commit.end_lsn().0)),
        (
            Oid::XID8,
            if event.is_transactional() { Datum::Int8(commit.tag.cast_signed()) } else { Datum::Null },
        ),
        (Oid::TIMESTAMPTZ, time_of(event.time)),
        (Oid::TEXT, Datum::text(operation)),
        (Oid::TEXT, relation.map_or(Datum::Null, |it| Datum::text(&it.schema))),
        (Oid::TEXT, relation.map_or(Datum::Null, |it| Datum::text(&it.name))),
        (Oid::JSONB, old),
        (Oid::JSONB, new),
    ])
}

fn to_jsonb(fields: Vec<(&str, TypeRef, Datum)>, call: &CallContext<'_>) -> Result<Datum> {
    let shape = shape_of(fields.iter().map(|field| (field.0, field.1)));
    let kernel = sql_functions::scalar(TO_JSONB).expect("to_jsonb is built in");
    kernel(&call.kernel(&[Oid::RECORD], Oid::JSONB), &[shape.row(fields.into_iter().map(|field| field.2))])
}
