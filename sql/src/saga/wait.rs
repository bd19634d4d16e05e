//! `saga_wait`. It polls the saga's newest row, so it works at every isolation level and wherever the saga runs.

use super::store::Fields;
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use sql_catalog::privilege::member::has_privileges_of;
use sql_catalog::txn_error;
use sql_plan::table::{TableCodec, is_out_of_line};
use sql_runtime::access::ExecContext;
use sql_runtime::access::out_of_line::latest_row;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::time::Duration;
use tokio::time::Instant;
use txn::LatestSource;

/// The pause between two reads doubles within these bounds: most sagas end within milliseconds.
const MIN_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(200);

/// The state of a saga once it has ended or is stuck, or after the timeout.
pub(super) async fn wait(id: Datum, timeout: Datum, caller: Oid, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let Datum::Int8(id) = id else {
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "the number of a saga must not be null"));
    };
    let (began, timeout) = (Instant::now(), duration(&timeout));
    let mut pause = MIN_PAUSE;
    loop {
        let state = newest_state(id, caller, cx).await?;
        let left = timeout.saturating_sub(began.elapsed());
        if left.is_zero() || !matches!(&*state, "running" | "compensating") {
            return Ok(Datum::text(state));
        }
        tokio::time::sleep(pause.min(left)).await;
        cx.cancel.check()?;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

/// NULL is no limit. A month has 30 days, as in comparisons of intervals.
fn duration(timeout: &Datum) -> Duration {
    const DAY_MICROS: i64 = 86_400_000_000;
    let Datum::Interval(interval) = timeout else { return Duration::MAX };
    let days = i64::from(interval.months) * 30 + i64::from(interval.days);
    let micros = days.saturating_mul(DAY_MICROS).saturating_add(interval.micros);
    Duration::from_micros(micros.max(0).unsigned_abs())
}

async fn newest_state(id: i64, caller: Oid, cx: &mut ExecContext<'_>) -> Result<String> {
    let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("saga {id} does not exist"));
    let catalog = cx.txn.catalog().shared().clone();
    let table = catalog.schema(SAGA_SCHEMA).and_then(|schema| catalog.relation(schema, "saga"));
    let table = table.and_then(|table| catalog.table(table.oid())).ok_or_else(missing)?;
    let position = |name: &str| {
        let found = table.columns.iter().position(|column| column.name == name);
        found.ok_or_else(|| SqlError::internal(format!("the table of sagas has no column {name}")))
    };
    let wanted = [position("state")?, position("role")?];

    let codec = TableCodec::of(&catalog, table.oid)?;
    let mut values = vec![Datum::Null; codec.width()];
    values[position("id")?] = Datum::Int8(id);
    let key = codec.row_key(&values, 0)?;
    let latest = cx.txn.open(cx.node).latest(&key).await.map_err(txn_error)?;
    let mut row = latest.row.ok_or_else(missing)?;
    if is_out_of_line(&row, &wanted) {
        row = latest_row(cx, &codec, &key).await?.ok_or_else(missing)?;
    }
    codec.decode(&key, &row, &wanted, &mut values)?;

    let mut row = Fields::of(wanted.map(|column| values[column].clone()).into());
    let state = row.required_text()?;
    if !has_privileges_of(&catalog, caller, Oid(row.required_number()?)) {
        let message = "must be a member of the role that started the saga";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    if latest.source == LatestSource::Own {
        let message = "a saga that this transaction has started or changed cannot proceed before it commits";
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(state)
}
