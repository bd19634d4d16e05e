//! A copy of the log's lines for `pg_log`, until the history takes them.

use cluster::proto::history::{LogLine, Record, record::Body};
use parking_lot::Mutex;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// Lines between two writes, which are a second apart. Further ones are left out, the lines about clients first.
const MAX_LINES: usize = 1000;
const MAX_CLIENT_LINES: usize = 200;

static LINES: Mutex<Vec<Record>> = Mutex::new(Vec::new());

pub(crate) fn take_recent() -> Vec<Record> {
    std::mem::take(&mut *LINES.lock())
}

pub(super) struct Recent;

impl<S: Subscriber> Layer<S> for Recent {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        let is_of_client = matches!(target, sql::log::CONNECTION | sql::log::STATEMENT);
        if level > Level::INFO
            || LINES.lock().len() >= if is_of_client { MAX_CLIENT_LINES } else { MAX_LINES }
        {
            return;
        }
        let mut fields = Fields::default();
        event.record(&mut fields);
        let message =
            fields.0.remove("message").and_then(|it| it.as_str().map(str::to_owned)).unwrap_or_default();
        let fields = Value::Object(fields.0).to_string();
        let line = LogLine { level: level.to_string(), target: target.to_owned(), message, fields };
        LINES.lock().push(Record {
            time: sql::types::now(),
            body: Some(Body::LogLine(line)),
            ..Record::default()
        });
    }
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn put(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    /// No value of type text can hold a zero byte.
    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value.replace('\0', "\u{fffd}"));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value);
    }
}
