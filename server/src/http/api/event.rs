//! The server's messages as the API sends them. Values stay PostgreSQL's text, so no JSON parser can round them.

use postgres_protocol::message::backend::{DataRowBody, ErrorFields, Message, RowDescriptionBody};
use serde::Serialize;
use sql::SqlState;
use std::collections::BTreeMap;
use std::io;
use tokio_postgres::fallible_iterator::FallibleIterator;

/// The protocol's error fields, and their names in JSON.
const FIELDS: [(u8, &str); 14] = [
    (b'V', "severity"),
    (b'C', "code"),
    (b'M', "message"),
    (b'D', "detail"),
    (b'H', "hint"),
    (b'P', "position"),
    (b'p', "internal_position"),
    (b'q', "internal_query"),
    (b'W', "context"),
    (b's', "schema"),
    (b't', "table"),
    (b'c', "column"),
    (b'd', "data_type"),
    (b'n', "constraint"),
];

#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(super) enum Event {
    Columns {
        columns: Vec<Column>,
    },
    Row {
        values: Vec<Option<String>>,
    },
    /// Output of `COPY TO STDOUT`.
    Copy {
        data: String,
    },
    Complete {
        tag: String,
    },
    /// The statement has reached the request's row limit. One with effects runs on, and ends with `Complete` or `Error`.
    Truncated,
    Notice(Diagnostic),
    Notification {
        channel: String,
        payload: String,
    },
    Error(Diagnostic),
    /// The last event of a request.
    Done {
        transaction: Transaction,
    },
}

#[derive(Debug, Serialize)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) type_oid: u32,
}

/// The state of a session between requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Transaction {
    Idle,
    Open,
    Failed,
    /// The session has ended.
    Closed,
}

/// The fields of an error or a notice.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Diagnostic(pub(super) BTreeMap<&'static str, String>);

impl Diagnostic {
    pub(super) fn new(severity: &str, code: SqlState, message: String) -> Diagnostic {
        let fields =
            [("severity", severity.to_owned()), ("code", code.code().to_owned()), ("message", message)];
        Diagnostic(fields.into())
    }

    pub(super) fn parse(fields: ErrorFields<'_>) -> io::Result<Diagnostic> {
        let named = fields.filter_map(|field| {
            let name = FIELDS.iter().find(|(kind, _)| *kind == field.type_()).map(|(_, name)| *name);
            Ok(name.map(|name| (name, String::from_utf8_lossy(field.value_bytes()).into_owned())))
        });
        named.collect().map(Diagnostic)
    }

    /// The first two characters of the SQLSTATE.
    pub(super) fn class(&self) -> &str {
        self.0.get("code").and_then(|code| code.get(..2)).unwrap_or_default()
    }

    pub(super) fn is_fatal(&self) -> bool {
        self.0.get("severity").is_some_and(|severity| severity == "FATAL")
    }
}

impl Event {
    /// `None`: the message is of no interest to an HTTP client.
    pub(super) fn of(message: Message) -> io::Result<Option<Event>> {
        Ok(Some(match message {
            Message::RowDescription(body) => Event::Columns { columns: columns(&body)? },
            Message::DataRow(body) => Event::Row { values: values(&body)? },
            Message::CopyData(body) => Event::Copy { data: text(body.data())? },
            Message::CommandComplete(body) => Event::Complete { tag: body.tag()?.to_owned() },
            Message::PortalSuspended => Event::Truncated,
            Message::NoticeResponse(body) => Event::Notice(Diagnostic::parse(body.fields())?),
            Message::NotificationResponse(body) => Event::Notification {
                channel: body.channel()?.to_owned(),
                payload: body.message()?.to_owned(),
            },
            Message::ErrorResponse(body) => Event::Error(Diagnostic::parse(body.fields())?),
            Message::ReadyForQuery(body) => Event::Done {
                transaction: match body.status() {
                    b'T' => Transaction::Open,
                    b'E' => Transaction::Failed,
                    _ => Transaction::Idle,
                },
            },
            _ => return Ok(None),
        }))
    }

    pub(super) fn write_json(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(out, self).expect("events have string keys, and a Vec takes all bytes");
    }
}

fn columns(body: &RowDescriptionBody) -> io::Result<Vec<Column>> {
    let columns = body.fields().map(|field| match field.format() {
        0 => Ok(Column { name: field.name().to_owned(), type_oid: field.type_oid() }),
        _ => Err(not_text()),
    });
    columns.collect()
}

fn values(body: &DataRowBody) -> io::Result<Vec<Option<String>>> {
    body.ranges().map(|range| range.map(|range| text(&body.buffer()[range])).transpose()).collect()
}

fn text(bytes: &[u8]) -> io::Result<String> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|_| not_text())
}

fn not_text() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "the HTTP API supports only results in text format and UTF-8")
}
