//! Results as CSV (RFC 4180). NULL is an empty field, and the empty string is `""`.
//!
//! Text that a spreadsheet would run as a formula gets a leading apostrophe. The output of `COPY TO STDOUT` passes unchanged.

use super::event::Event;
use tokio_postgres::types::Type;

/// Their values may begin with a sign, and contain nothing else that a spreadsheet could run.
const SIGNED_TYPES: [Type; 8] = [
    Type::INT2,
    Type::INT4,
    Type::INT8,
    Type::FLOAT4,
    Type::FLOAT8,
    Type::NUMERIC,
    Type::MONEY,
    Type::INTERVAL,
];

#[derive(Default)]
pub(super) struct CsvWriter {
    /// For each column of the current result.
    is_signed: Vec<bool>,
}

impl CsvWriter {
    pub(super) fn write(&mut self, event: &Event, out: &mut Vec<u8>) {
        match event {
            Event::Columns { columns } => {
                let is_signed = |oid| SIGNED_TYPES.iter().any(|signed| signed.oid() == oid);
                self.is_signed = columns.iter().map(|column| is_signed(column.type_oid)).collect();
                line(columns.iter().map(|column| text_field(&column.name)), out);
            }
            Event::Row { values } => {
                let fields = values.iter().zip(&self.is_signed).map(|(value, is_signed)| match value {
                    None => String::new(),
                    Some(value) if *is_signed => quoted(value),
                    Some(value) => text_field(value),
                });
                line(fields, out);
            }
            Event::Copy { data } => out.extend_from_slice(data.as_bytes()),
            _ => {}
        }
    }
}

fn line(fields: impl Iterator<Item = String>, out: &mut Vec<u8>) {
    out.extend_from_slice(fields.collect::<Vec<_>>().join(",").as_bytes());
    out.extend_from_slice(b"\r\n");
}

fn text_field(text: &str) -> String {
    if text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        quoted(&format!("'{text}"))
    } else {
        quoted(text)
    }
}

/// Some spreadsheets also split at semicolons and tabs.
fn quoted(text: &str) -> String {
    if text.is_empty() || text.contains([',', ';', '"', '\t', '\r', '\n']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}
