//! Turns the records of the history into rows.

use cluster::latency::quantile;
use cluster::proto::history::{self as proto, Record, record::Body};
use rustc_hash::FxHashSet;
use sql_types::Oid;
use sql_types::types::Datum;

type Field = (Oid, Datum);

#[derive(Default)]
pub(super) struct Reader {
    /// Every node records a plan once an hour.
    plans: FxHashSet<(u32, u32, i64, i64)>,
}

impl Reader {
    pub(super) fn rows(&mut self, node: u64, record: Record) -> Vec<Datum> {
        let Record { time, role, database, query_id, body } = record;
        let origin = [timestamp(Some(time)), count(node)];
        let statement = [oid(Some(role)), oid(Some(database)), id(query_id)];
        let own = match body {
            Some(Body::Metrics(all)) => {
                return all.metrics.into_iter().map(|it| row(&[&origin, &metric(it)])).collect();
            }
            Some(Body::LogLine(line)) => return vec![row(&[&origin, &log_line(line)])],
            Some(Body::Plan(plan)) if self.plans.insert((role, database, query_id, plan.plan_id)) => {
                return vec![row(&[
                    &statement,
                    &[id(plan.plan_id), text(Some(plan.query)), text(plan.outline)],
                ])];
            }
            Some(Body::Statement(it)) => calls(&it),
            Some(Body::Activity(it)) => activity(it),
            Some(Body::Conflict(it)) => conflict(it),
            Some(Body::Capture(it)) => capture(it),
            Some(Body::Plan(_) | Body::EncryptionKey(_)) | None => return vec![],
        };
        vec![row(&[&origin, &statement, &own])]
    }
}

fn conflict(conflict: proto::Conflict) -> Vec<Field> {
    vec![
        int(Some(conflict.pid)),
        text(Some(conflict.kind)),
        oid(conflict.table),
        text(conflict.table_name),
        text(conflict.key),
        millis(conflict.wait_micros),
        text(Some(conflict.query)),
        int(conflict.blocker_pid),
        text(conflict.blocker_query),
    ]
}

fn row(parts: &[&[Field]]) -> Datum {
    Datum::record(parts.concat())
}

fn metric(metric: proto::Metric) -> [Field; 3] {
    let buckets = metric.buckets.iter().map(|rate| Datum::Float8(f64::from(*rate)));
    let buckets =
        if metric.buckets.is_empty() { Datum::Null } else { Datum::array(Oid::FLOAT8, buckets.collect()) };
    [text(Some(metric.name)), float(Some(f64::from(metric.value))), (Oid::FLOAT8_ARRAY, buckets)]
}

fn log_line(line: proto::LogLine) -> [Field; 4] {
    let [level, target, message] = [line.level, line.target, line.message].map(|it| text(Some(it)));
    [level, target, message, (Oid::JSON, Datum::text(line.fields))]
}

fn calls(calls: &proto::Statement) -> Vec<Field> {
    let buckets: Vec<f32> = calls.buckets.iter().map(|count| *count as f32).collect();
    // A bucket is wider than the time of a few calls.
    let percentile = |share| {
        let micros = Some(quantile(&buckets, share) * 1e6).filter(|micros| micros.is_finite());
        millis(micros.map(|micros| (micros as u64).min(calls.micros)))
    };
    vec![
        id(calls.plan_id),
        count(calls.buckets.iter().sum()),
        count(calls.errors),
        count(calls.rows),
        millis(Some(calls.micros)),
        percentile(0.5),
        percentile(0.99),
        (Oid::INT8_ARRAY, Datum::array(Oid::INT8, calls.buckets.iter().map(|it| count(*it).1).collect())),
    ]
}

fn activity(sample: proto::Activity) -> Vec<Field> {
    vec![
        int(Some(sample.pid)),
        text(Some(sample.application_name)),
        text(Some(sample.state)),
        text(sample.wait_event_type),
        text(sample.wait_event),
        timestamp(sample.transaction_start),
        timestamp(sample.query_start),
        text(Some(sample.query)),
        (Oid::INT4_ARRAY, Datum::array(Oid::INT4, sample.blocked_by.into_iter().map(Datum::Int4).collect())),
        float(Some(f64::from(sample.weight))),
    ]
}

fn capture(capture: proto::Capture) -> Vec<Field> {
    let texts = |all: Vec<Option<String>>| {
        (Oid::TEXT_ARRAY, Datum::array(Oid::TEXT, all.into_iter().map(|it| text(it).1).collect()))
    };
    vec![
        text(Some(capture.query)),
        texts(capture.parameters.into_iter().map(|parameter| parameter.text).collect()),
        texts(capture.settings.into_iter().map(Some).collect()),
        millis(Some(capture.micros)),
        millis(Some(capture.lock_wait_micros)),
        text(capture.error),
        (Oid::JSON, text(capture.plan).1),
    ]
}

fn text(value: Option<String>) -> Field {
    (Oid::TEXT, value.map_or(Datum::Null, Datum::text))
}

fn timestamp(value: Option<i64>) -> Field {
    (Oid::TIMESTAMPTZ, value.map_or(Datum::Null, Datum::Timestamp))
}

fn oid(value: Option<u32>) -> Field {
    (Oid::OID, value.map_or(Datum::Null, |value| Datum::Oid(Oid(value))))
}

fn int(value: Option<i32>) -> Field {
    (Oid::INT4, value.map_or(Datum::Null, Datum::Int4))
}

fn count(value: u64) -> Field {
    (Oid::INT8, Datum::Int8(value.cast_signed()))
}

/// Null for 0.
fn id(value: i64) -> Field {
    (Oid::INT8, if value == 0 { Datum::Null } else { Datum::Int8(value) })
}

fn float(value: Option<f64>) -> Field {
    (Oid::FLOAT8, value.map_or(Datum::Null, Datum::Float8))
}

fn millis(micros: Option<u64>) -> Field {
    float(micros.map(|micros| micros as f64 / 1e3))
}
