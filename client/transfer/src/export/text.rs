//! Rows as CSV (RFC 4180) and as JSON objects. In CSV, NULL is an empty field, and the empty string is `""`.

use super::oid;
use crate::ResultColumn;
use crate::value::number;

/// This says what happens to text that a spreadsheet would run as a formula.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Formulas {
    /// It gets a leading apostrophe.
    #[default]
    Guard,
    Keep,
}

impl Formulas {
    pub fn guard_if(is_guarded: bool) -> Formulas {
        if is_guarded { Formulas::Guard } else { Formulas::Keep }
    }
}

pub fn is_number(type_oid: u32) -> bool {
    matches!(
        type_oid,
        oid::INT2 | oid::INT4 | oid::INT8 | oid::OID | oid::FLOAT4 | oid::FLOAT8 | oid::NUMERIC
    )
}

/// Writes lines without their ends.
pub struct CsvWriter {
    formulas: Formulas,
    types: Vec<u32>,
    /// This many values have got an apostrophe.
    pub(super) guarded: u64,
}

impl CsvWriter {
    pub fn new(formulas: Formulas) -> CsvWriter {
        CsvWriter { formulas, types: vec![], guarded: 0 }
    }

    /// Begins a result, whose columns have these names and type OIDs.
    pub fn header<'c>(&mut self, columns: impl Iterator<Item = (&'c str, u32)> + Clone, out: &mut String) {
        self.types.clear();
        self.row(columns.clone().map(|(name, _)| Some(name)), out);
        self.types.extend(columns.map(|(_, type_oid)| type_oid));
    }

    pub fn row<'v>(&mut self, values: impl IntoIterator<Item = Option<&'v str>>, out: &mut String) {
        // Values of these types may begin with a sign, and contain nothing else that a spreadsheet could run.
        let is_signed =
            |type_oid: &u32| is_number(*type_oid) || matches!(*type_oid, oid::MONEY | oid::INTERVAL);
        for (at, value) in values.into_iter().enumerate() {
            out.extend((at > 0).then_some(','));
            let Some(text) = value else { continue };
            if self.formulas == Formulas::Guard
                && text.starts_with(['=', '+', '-', '@', '\t', '\r'])
                && !self.types.get(at).is_some_and(is_signed)
            {
                self.guarded += 1;
                push_csv_field(&format!("'{text}"), out);
            } else {
                push_csv_field(text, out);
            }
        }
    }
}

/// Readers also split at other delimiters, trim bare fields, and give `\N` and `\.` a meaning.
pub(crate) fn needs_quotes(text: &str) -> bool {
    matches!(text, "" | r"\N" | r"\.")
        || text.trim_ascii().len() < text.len()
        || text.bytes().any(|byte| matches!(byte, b',' | b';' | b'|' | b'"' | b'\t' | b'\r' | b'\n'))
}

pub(crate) fn push_csv_field(text: &str, out: &mut String) {
    if needs_quotes(text) { out.extend(["\"", &text.replace('"', "\"\""), "\""]) } else { out.push_str(text) }
}

pub(crate) fn push_json_string(text: &str, out: &mut String) {
    out.push_str(&serde_json::to_string(text).expect("every string has a JSON form"));
}

/// Writes a row on one line. Booleans, finite numbers and JSON keep their types, and all else is PostgreSQL's text.
pub fn push_json_object(columns: &[ResultColumn], values: &[Option<&str>], out: &mut String) {
    out.push('{');
    for (at, (column, value)) in columns.iter().zip(values).enumerate() {
        out.extend((at > 0).then_some(','));
        push_json_string(&column.name, out);
        out.push(':');
        match (*value, column.type_oid) {
            (None, _) => out.push_str("null"),
            (Some(text), oid::BOOL) => out.push_str(if text == "t" { "true" } else { "false" }),
            (Some(text), oid::JSON | oid::JSONB) => out.push_str(&text.replace(['\n', '\r'], " ")),
            (Some(text), type_oid) if is_number(type_oid) && number::special(text).is_none() => {
                out.push_str(text)
            }
            (Some(text), _) => push_json_string(text, out),
        }
    }
    out.push('}');
}
