//! COPY FROM: chunks of input become rows of the table.

use super::binary::Tuples;
use super::charset::Converter;
use super::context::{at_column, at_line, at_text, at_value};
use super::fields::{Fields, text_of};
use super::insert::{BulkInsert, Read, modify_of};
use super::lines::{Lines, bad};
use super::options::{Format, TextFormat};
use super::plan::{CopyColumn, CopyDirection, CopyPlan};
use super::stored::Stored;
use super::value;
use crate::exec::access::ExecContext;
use crate::exec::write::constraint;
use crate::expr::CallContext;
use crate::expr::EvalContext;
use crate::syntax::CopyHeader;
use crate::table::RowEncoder;
use crate::types::{Datum, Io};
use crate::{Result, SqlError, SqlState};
use std::ops::Range;
use std::sync::Arc;

/// A running COPY FROM. It holds no borrow of the session; dropped, it leaves what it wrote to its
/// transaction, which has to be rolled back.
pub struct CopyIn {
    plan: Arc<CopyPlan>,
    reader: FormatReader,
    /// Values of the current row, one slot per copied column.
    input: Vec<Datum>,
    insert: BulkInsert,
    begun: bool,
    rows: u64,
}

impl CopyIn {
    pub fn new(plan: Arc<CopyPlan>) -> Result<CopyIn> {
        if plan.direction != CopyDirection::In {
            return Err(SqlError::internal("COPY TO takes no input"));
        }
        let reader = match &plan.format {
            Format::Binary => FormatReader::Binary(Tuples::default()),
            Format::Text(format) => FormatReader::Text(TextReader {
                converter: Converter::of(plan.encoding),
                lines: Lines::new(format.csv),
                fields: Fields::default(),
                header: format.header != CopyHeader::No,
                line: 0..0,
            }),
        };
        let input = vec![Datum::Null; plan.columns.len()];
        let insert = BulkInsert::new(plan.clone())?;
        Ok(CopyIn { reader, input, insert, begun: false, rows: 0, plan })
    }

    /// Rejects a read-only transaction and holds the table's schema. To be called before data is requested from the client;
    /// `push` does it otherwise.
    pub async fn begin(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.begun {
            return Ok(());
        }
        cx.txn.write_table(cx.node, &modify_of(&self.plan)?.codec.table, "COPY FROM")?;
        constraint::pin_schema(&self.plan.plan, modify_of(&self.plan)?, cx).await?;
        self.begun = true;
        Ok(())
    }

    /// Takes a chunk of input, cut anywhere. After an error the COPY is over.
    pub async fn push(&mut self, cx: &mut ExecContext<'_>, data: &[u8]) -> Result<()> {
        self.begin(cx).await?;
        let mut converted = Ok(());
        match &mut self.reader {
            FormatReader::Text(text) => converted = text.feed(data),
            FormatReader::Binary(tuples) => tuples.feed(data),
        }
        // The lines before an invalid character come first.
        self.run(cx, Input::Open).await?;
        self.check_conversion(converted)
    }

    /// Bytes behind the end-of-data marker may be anything.
    fn check_conversion(&self, converted: Result<()>) -> Result<()> {
        match (&self.reader, converted) {
            (FormatReader::Text(text), Err(error)) if !text.lines.has_ended() => {
                Err(at_line(error, &self.plan.table, text.lines.line_in_work()))
            }
            _ => Ok(()),
        }
    }

    /// The client has sent everything: the number of rows that are in the table now.
    pub async fn finish(mut self, cx: &mut ExecContext<'_>) -> Result<u64> {
        self.begin(cx).await?;
        if let FormatReader::Text(TextReader { converter: Some(converter), .. }) = &self.reader {
            self.check_conversion(converter.finish())?;
        }
        match &mut self.reader {
            FormatReader::Text(text) => text.lines.complete(),
            FormatReader::Binary(tuples) => tuples.complete(),
        }
        self.run(cx, Input::Ended).await?;
        Ok(self.rows)
    }

    /// The error of a client that gave up (CopyFail).
    pub fn failed(&self, message: &str) -> SqlError {
        let line = match &self.reader {
            FormatReader::Text(text) => text.lines.line_in_work(),
            FormatReader::Binary(tuples) => tuples.line() + 1,
        };
        at_line(copy_failed(message), &self.plan.table, line)
    }

    /// Takes the next row; `false`: more data is needed, or there is no more.
    async fn next(
        &mut self,
        cx: &mut ExecContext<'_>,
        plan: &CopyPlan,
        io: &Io<'_>,
        eval: &EvalContext<'_>,
        row: &mut RowEncoder<'_>,
    ) -> Result<bool> {
        let mut target = Target { input: &mut self.input, stored: &self.insert.stored, row };
        let Some(read) = self.reader.next_row(plan, io, &mut target)? else { return Ok(false) };
        let (line, bytes) = (self.reader.line(), self.reader.row_bytes());
        let mut added = self.insert.add(cx, eval, (read, &mut self.input, row), line, bytes).await;
        let lacks = |e: &SqlError| e.code() == SqlState::NOT_NULL_VIOLATION;
        if read != Read::Values && added.as_ref().is_err_and(lacks) {
            // The error shows all values of the row.
            self.reader.read_values(plan, io, &mut Target { input: &mut self.input, stored: &[], row })?;
            added = self.insert.add(cx, eval, (Read::Values, &mut self.input, row), line, bytes).await;
        }
        self.rows += u64::from(added.map_err(|e| self.reader.at_row(e, &plan.table))?);
        Ok(true)
    }

    async fn run(&mut self, cx: &mut ExecContext<'_>, state: Input) -> Result<()> {
        let plan = self.plan.clone();
        let info = cx.info;
        let call = CallContext::new(info, &plan.plan.catalog);
        let io = call.io();
        let eval = EvalContext { call, params: &[] };
        let mut row = modify_of(&plan)?.codec.encoder()?;
        loop {
            match self.next(cx, &plan, &io, &eval, &mut row).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => return Err(self.insert.or_duplicate(cx, error).await),
            }
            self.insert.write_if_full(cx).await?;
        }
        match state {
            Input::Open => Ok(()),
            Input::Ended => self.insert.finish(cx).await,
        }
    }
}

/// Whether more input may come.
#[derive(Clone, Copy)]
enum Input {
    Open,
    Ended,
}

/// 57014 for CopyFail with the client's message.
fn copy_failed(message: &str) -> SqlError {
    SqlError::new(SqlState::QUERY_CANCELED, format!("COPY from stdin failed: {message}"))
}

/// Where the fields of a row go.
struct Target<'t, 'c> {
    /// Values, one slot per copied column.
    input: &'t mut [Datum],
    /// Columns that go into `row` instead.
    stored: &'t [Option<Stored>],
    row: &'t mut RowEncoder<'c>,
}

enum FormatReader {
    Text(TextReader),
    Binary(Tuples),
}

struct TextReader {
    converter: Option<Converter>,
    lines: Lines,
    fields: Fields,
    /// The header line is still to come.
    header: bool,
    /// The line of the current row.
    line: Range<usize>,
}

impl FormatReader {
    /// Reads the next row; `None`: more data is needed, or there is no more.
    fn next_row(
        &mut self,
        plan: &CopyPlan,
        io: &Io<'_>,
        target: &mut Target<'_, '_>,
    ) -> Result<Option<Read>> {
        match (self, &plan.format) {
            (FormatReader::Text(text), Format::Text(format)) => text.next_row(plan, format, io, target),
            (FormatReader::Binary(tuples), _) => {
                Ok(binary_row(tuples, plan, io, target.input)?.then_some(Read::Values))
            }
            (FormatReader::Text(_), Format::Binary) => {
                Err(SqlError::internal("COPY reader of another format"))
            }
        }
    }

    /// Reads the current row once more.
    fn read_values(&self, plan: &CopyPlan, io: &Io<'_>, target: &mut Target<'_, '_>) -> Result<()> {
        let (FormatReader::Text(text), Format::Text(format)) = (self, &plan.format) else { return Ok(()) };
        let (line, number) = (text_of(text.lines.bytes(text.line.clone()))?, text.lines.line());
        Cut { fields: &text.fields, line, number, format }.read(plan, io, target).map(drop)
    }

    fn line(&self) -> u64 {
        match self {
            FormatReader::Text(text) => text.lines.line(),
            FormatReader::Binary(tuples) => tuples.line(),
        }
    }

    /// Length of the row's input; PostgreSQL does not count binary rows.
    fn row_bytes(&self) -> usize {
        match self {
            FormatReader::Text(text) => text.line.len(),
            FormatReader::Binary(_) => 0,
        }
    }

    /// An error of the row as a whole.
    fn at_row(&self, error: SqlError, table: &str) -> SqlError {
        match self {
            FormatReader::Text(text) => {
                at_text(error, table, text.lines.line(), text.lines.bytes(text.line.clone()))
            }
            FormatReader::Binary(tuples) => at_line(error, table, tuples.line()),
        }
    }
}

impl TextReader {
    /// Takes a chunk up to the first character that cannot be converted.
    fn feed(&mut self, data: &[u8]) -> Result<()> {
        let Some(converter) = &mut self.converter else {
            self.lines.feed(data);
            return Ok(());
        };
        let (text, outcome) = converter.convert(data);
        self.lines.feed(text.as_bytes());
        outcome
    }

    fn next_row(
        &mut self,
        plan: &CopyPlan,
        format: &TextFormat,
        io: &Io<'_>,
        target: &mut Target<'_, '_>,
    ) -> Result<Option<Read>> {
        let table = &plan.table;
        loop {
            let range = self.lines.next_line().map_err(|e| at_line(e, table, self.lines.line()))?;
            let Some(range) = range else { return Ok(None) };
            let number = self.lines.line();
            let bytes = self.lines.bytes(range.clone());
            let line = text_of(bytes).map_err(|e| at_line(e, table, number))?;
            let of_line = |e: SqlError| at_text(e, table, number, bytes);
            if std::mem::take(&mut self.header) {
                if format.header == CopyHeader::Match {
                    self.fields.cut(line, format).map_err(of_line)?;
                    match_header(&self.fields, line, plan, format).map_err(of_line)?;
                }
                continue;
            }
            if plan.columns.is_empty() {
                let extra = || of_line(bad("extra data after last expected column"));
                return if line.is_empty() { Ok(Some(Read::Values)) } else { Err(extra()) };
            }
            self.fields.cut(line, format).map_err(of_line)?;
            let cut = Cut { fields: &self.fields, line, number, format };
            let read = cut.read(plan, io, target)?;
            self.line = range;
            return Ok(Some(read));
        }
    }
}

/// A line that has been cut.
struct Cut<'l> {
    fields: &'l Fields,
    line: &'l str,
    number: u64,
    format: &'l TextFormat,
}

impl Cut<'_> {
    fn read(&self, plan: &CopyPlan, io: &Io<'_>, target: &mut Target<'_, '_>) -> Result<Read> {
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
    fn text(&self, i: usize, column: &CopyColumn) -> Option<&str> {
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

fn binary_row(tuples: &mut Tuples, plan: &CopyPlan, io: &Io<'_>, input: &mut [Datum]) -> Result<bool> {
    let table = &plan.table;
    let more = tuples.next_tuple(input.len()).map_err(|(error, field)| {
        let column = field.and_then(|i| plan.columns.get(i));
        match (column, tuples.line()) {
            (Some(column), line) => at_column(error, table, line, &column.name),
            (None, 0) => error,
            (None, line) => at_line(error, table, line),
        }
    });
    if !more? {
        return Ok(false);
    }
    for (i, (column, slot)) in plan.columns.iter().zip(input).enumerate() {
        *slot = match tuples.field(i) {
            None => Datum::Null,
            Some(bytes) => {
                io.recv(column.ty, bytes).map_err(|e| at_column(e, table, tuples.line(), &column.name))?
            }
        };
    }
    Ok(true)
}
