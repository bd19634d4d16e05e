//! The text and csv formats on input: chunks become lines, and a line becomes the columns of a row.

use sql_plan::table::RowEncoder;
use sql_syntax::CopyHeader;
use sql_types::types::{Datum, Io};
use sql_types::{Result, SqlError};

use super::charset::Converter;
use super::context::{at_line, at_text, at_value};
use super::fields::{Fields, text_of};
use super::insert::Read;
use super::lines::{Lines, bad};
use super::options::{Format, TextFormat};
use super::plan::{CopyColumn, CopyPlan};
use super::stored::Stored;
use super::value;

pub(super) struct TextReader {
    pub(super) converter: Option<Converter>,
    pub(super) lines: Lines,
    /// What is still to be done about the header line.
    header: CopyHeader,
}

/// The input of one row.
#[derive(Clone, Copy)]
pub(super) struct Line<'l> {
    pub(super) bytes: &'l [u8],
    pub(super) number: u64,
}

/// Where the fields of a row go.
pub(super) struct Target<'t, 'c> {
    /// Values, one slot per copied column.
    pub(super) input: &'t mut [Datum],
    /// Columns that go into `row` instead.
    pub(super) stored: &'t [Option<Stored>],
    pub(super) row: &'t mut RowEncoder<'c>,
}

impl TextReader {
    pub(super) fn new(plan: &CopyPlan, format: &TextFormat) -> TextReader {
        TextReader {
            converter: Converter::of(plan.encoding),
            lines: Lines::new(format.csv, plan.has_end_marker),
            header: format.header,
        }
    }

    /// Takes a chunk up to the first character that cannot be converted.
    pub(super) fn feed(&mut self, data: &[u8]) -> Result<()> {
        let Some(converter) = &mut self.converter else {
            self.lines.feed(data);
            return Ok(());
        };
        let (text, outcome) = converter.convert(data);
        self.lines.feed(text.as_bytes());
        outcome
    }

    /// `None`: more data is needed, or there is no more.
    pub(super) fn next_line(&mut self, plan: &CopyPlan) -> Result<Option<Line<'_>>> {
        loop {
            let range = self.lines.next_line().map_err(|e| at_line(e, &plan.table, self.lines.line()))?;
            let (Some(range), number) = (range, self.lines.line()) else { return Ok(None) };
            match std::mem::replace(&mut self.header, CopyHeader::No) {
                CopyHeader::No => return Ok(Some(Line { bytes: self.lines.bytes(range), number })),
                header => Line { bytes: self.lines.bytes(range), number }.check_header(plan, header)?,
            }
        }
    }
}

impl<'l> Line<'l> {
    /// `fields` only lends its memory.
    pub(super) fn read(
        self,
        fields: &mut Fields,
        plan: &CopyPlan,
        io: &Io<'_>,
        target: &mut Target<'_, '_>,
    ) -> Result<Read<'static>> {
        let (line, format) = self.text(plan)?;
        if plan.columns.is_empty() {
            let extra = || self.blame(bad("extra data after last expected column"), plan);
            return if line.is_empty() { Ok(Read::Values) } else { Err(extra()) };
        }
        fields.cut(line, format).map_err(|e| self.blame(e, plan))?;
        Cut { fields, line, number: self.number, format }.read(plan, io, target)
    }

    /// An error of the row as a whole.
    pub(super) fn blame(self, error: SqlError, plan: &CopyPlan) -> SqlError {
        at_text(error, &plan.table, self.number, self.bytes)
    }

    fn check_header(self, plan: &CopyPlan, header: CopyHeader) -> Result<()> {
        let ((line, format), mut fields) = (self.text(plan)?, Fields::default());
        if header != CopyHeader::Match {
            return Ok(());
        }
        let matched = fields.cut(line, format).and_then(|()| match_header(&fields, line, plan, format));
        matched.map_err(|e| self.blame(e, plan))
    }

    pub(super) fn text(self, plan: &CopyPlan) -> Result<(&'l str, &TextFormat)> {
        let Format::Text(format) = &plan.format else {
            return Err(SqlError::internal("a line of a binary COPY"));
        };
        Ok((text_of(self.bytes).map_err(|e| at_line(e, &plan.table, self.number))?, format))
    }
}

/// A line that has been cut.
pub(super) struct Cut<'l> {
    pub(super) fields: &'l Fields,
    pub(super) line: &'l str,
    pub(super) number: u64,
    pub(super) format: &'l TextFormat,
}

impl Cut<'_> {
    fn read(&self, plan: &CopyPlan, io: &Io<'_>, target: &mut Target<'_, '_>) -> Result<Read<'static>> {
        let table = &plan.table;
        let of_line = |message: String| at_text(bad(message), table, self.number, self.line.as_bytes());
        if self.fields.len() > plan.columns.len() {
            return Err(of_line("extra data after last expected column".into()));
        }
        let mut read = Read::Stored;
        for (i, column) in plan.columns.iter().enumerate() {
            if i >= self.fields.len() {
                return Err(of_line(format!("missing data for column \"{}\"", column.name)));
            }
            let at_value = |e, text: &str| at_value(e, table, self.number, &column.name, text.as_bytes());
            match (self.text(i, column), target.stored.get(i).copied().flatten()) {
                (None, Some(stored)) if stored.not_null => read = Read::Lacking,
                (None, Some(_)) => {}
                (None, None) => target.input[i] = Datum::Null,
                (Some(text), Some(stored)) => {
                    stored.write(target.row, io, column.ty, text).map_err(|e| at_value(e, text))?;
                }
                (Some(text), None) => {
                    target.input[i] = value::read(io, column.ty, text).map_err(|e| at_value(e, text))?;
                }
            }
        }
        Ok(read)
    }

    /// A field under the column's options; `None` is null.
    pub(super) fn text(&self, i: usize, column: &CopyColumn) -> Option<&str> {
        match self.fields.get(self.line, i) {
            None if column.force_not_null => Some(std::str::from_utf8(&self.format.null).unwrap_or_default()),
            Some(text) if column.force_null && text.as_bytes() == &self.format.null[..] => None,
            text => text,
        }
    }
}

/// HEADER MATCH: the names must be the copied columns', in order.
fn match_header(fields: &Fields, line: &str, plan: &CopyPlan, format: &TextFormat) -> Result<()> {
    let (got, expected) = (fields.len(), plan.columns.len());
    if got != expected {
        return Err(bad(format!("wrong number of fields in header line: got {got}, expected {expected}")));
    }
    for (i, column) in plan.columns.iter().enumerate() {
        let (field, name) = (i + 1, &column.name);
        let found = match fields.get(line, i) {
            Some(text) if text == name => continue,
            Some(text) => format!("got \"{text}\""),
            None => format!("got null value (\"{}\")", String::from_utf8_lossy(&format.null)),
        };
        let message =
            format!("column name mismatch in header line field {field}: {found}, expected \"{name}\"");
        return Err(bad(message));
    }
    Ok(())
}
