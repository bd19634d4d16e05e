//! COPY FROM: chunks of input become rows of the table.

use super::binary::Tuples;
use super::context::{at_column, at_line};
use super::fields::Fields;
use super::insert::{BulkInsert, Read, modify_of};
use super::lenient::Leniency;
use super::options::Format;
use super::parallel::Parsers;
use super::plan::{CopyDirection, CopyPlan};
use super::text::{Line, Target, TextReader};
use sql_exec::write::constraint;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::RowEncoder;
use sql_runtime::access::ExecContext;
use sql_types::types::{Datum, Io};
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;

/// A shorter COPY is parsed on its own thread, line by line.
const PARALLEL_FROM_LINE: u64 = 10_000;

/// A running COPY FROM. It holds no borrow of the session; dropped, it leaves what it wrote to its
/// transaction, which has to be rolled back.
pub struct CopyIn {
    plan: Arc<CopyPlan>,
    reader: FormatReader,
    parsers: Option<Parsers>,
    rows: Rows,
    begun: bool,
}

enum FormatReader {
    Text(TextReader),
    Binary(Tuples),
}

/// The receiving end of the rows.
struct Rows {
    /// Values of the current row, one slot per copied column.
    input: Vec<Datum>,
    fields: Fields,
    insert: BulkInsert,
    count: u64,
    /// The rows that ON_ERROR has left out.
    skipped: u64,
}

/// The work on one chunk of input.
struct Pass<'p> {
    plan: &'p CopyPlan,
    io: Io<'p>,
    eval: EvalContext<'p>,
    row: RowEncoder<'p>,
    rows: &'p mut Rows,
}

/// What follows the input so far.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Input {
    Open,
    Invalid,
    Ended,
}

impl CopyIn {
    pub fn new(plan: Arc<CopyPlan>) -> Result<CopyIn> {
        if plan.direction != CopyDirection::In {
            return Err(SqlError::internal("COPY TO takes no input"));
        }
        let reader = match &plan.format {
            Format::Binary => FormatReader::Binary(Tuples::default()),
            Format::Text(format) => FormatReader::Text(TextReader::new(&plan, format)),
        };
        let (input, insert) = (vec![Datum::Null; plan.columns.len()], BulkInsert::new(plan.clone())?);
        let rows = Rows { input, fields: Fields::default(), insert, count: 0, skipped: 0 };
        Ok(CopyIn { reader, parsers: None, rows, begun: false, plan })
    }

    /// Rejects a read-only transaction and holds the table's schema. To be called before data is requested from the client;
    /// `push` does it otherwise.
    pub async fn begin(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.begun {
            return Ok(());
        }
        cx.txn.write_table(cx.node, &modify_of(&self.plan)?.codec.table, "COPY FROM")?;
        constraint::pin_schema(&self.plan.plan, modify_of(&self.plan)?, cx).await?;
        self.rows.insert.choose_path(cx)?;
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
        self.run(cx, if converted.is_ok() { Input::Open } else { Input::Invalid }).await?;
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
        if let FormatReader::Text(TextReader { converter: Some(converter), .. }) = &self.reader
            && let Err(error) = converter.finish()
        {
            self.run(cx, Input::Invalid).await?;
            self.check_conversion(Err(error))?;
        }
        match &mut self.reader {
            FormatReader::Text(text) => text.lines.complete(),
            FormatReader::Binary(tuples) => tuples.complete(),
        }
        self.run(cx, Input::Ended).await?;
        self.rows.insert.finish(cx).await?;
        if let Some(leniency) = &self.plan.leniency {
            leniency.report(cx, self.rows.skipped);
        }
        Ok(self.rows.count)
    }

    /// The error of a client that gave up (CopyFail).
    pub fn failed(&self, message: &str) -> SqlError {
        let line = match &self.reader {
            FormatReader::Text(text) => text.lines.line_in_work(),
            FormatReader::Binary(tuples) => tuples.line() + 1,
        };
        at_line(copy_failed(message), &self.plan.table, line)
    }

    async fn run(&mut self, cx: &mut ExecContext<'_>, state: Input) -> Result<()> {
        let (plan, info, modify) = (&self.plan, cx.info, modify_of(&self.plan)?);
        let call = CallContext::new(info, &plan.plan.catalog);
        let (eval, row) = (EvalContext { call, params: &[] }, modify.codec.encoder()?);
        let mut pass = Pass { plan, io: call.io(), eval, row, rows: &mut self.rows };
        let text = match &mut self.reader {
            FormatReader::Text(text) => text,
            FormatReader::Binary(tuples) => return pass.binary(cx, tuples).await,
        };
        // Triggers take far longer than parsing, and may change its settings.
        let is_parallel = storage::cpu::load_threads() > 1 && !pass.rows.insert.takes_rows_singly;
        let cut = loop {
            match text.next_line(plan) {
                Ok(Some(line)) if let Some(leniency) = &plan.leniency => {
                    Box::pin(pass.lenient_line(cx, line, leniency)).await?
                }
                Ok(Some(line)) if is_parallel && line.number >= PARALLEL_FROM_LINE => {
                    let parsers = self
                        .parsers
                        .get_or_insert_with(|| Parsers::new(plan, info, &pass.rows.insert.stored));
                    parsers.push(line);
                    while parsers.are_busy() {
                        pass.next_batch(cx, parsers).await?;
                    }
                }
                Ok(Some(line)) => pass.line(cx, line).await?,
                end => break end.map(drop),
            }
        };
        if let Some(parsers) = self.parsers.as_mut().filter(|_| cut.is_err() || state != Input::Open) {
            while pass.next_batch(cx, parsers).await? {}
        }
        pass.check(cx, cut).await
    }
}

impl Pass<'_> {
    async fn binary(&mut self, cx: &mut ExecContext<'_>, tuples: &mut Tuples) -> Result<()> {
        loop {
            let more = binary_row(tuples, self.plan, &self.io, &mut self.rows.input);
            if !self.check(cx, more).await? {
                return Ok(());
            }
            let Rows { input, insert, .. } = &mut *self.rows;
            // PostgreSQL does not count the bytes of binary rows.
            let added =
                insert.add(cx, &self.eval, (Read::Values, input, &mut self.row), tuples.line(), 0).await;
            self.count(cx, added.map_err(|e| at_line(e, &self.plan.table, tuples.line()))).await?;
        }
    }

    async fn line(&mut self, cx: &mut ExecContext<'_>, line: Line<'_>) -> Result<()> {
        let Rows { input, fields, insert, .. } = &mut *self.rows;
        let read = line.read(
            fields,
            self.plan,
            &self.io,
            &mut Target { input, stored: &insert.stored, row: &mut self.row },
        );
        let read = self.check(cx, read).await?;
        self.add(cx, line, read).await
    }

    async fn lenient_line(
        &mut self,
        cx: &mut ExecContext<'_>,
        line: Line<'_>,
        leniency: &Leniency,
    ) -> Result<()> {
        let Rows { input, fields, insert, .. } = &mut *self.rows;
        let read = leniency.read(line, fields, self.plan, &self.io, (input, &mut insert.defaulted));
        let Some(rejected) = self.check(cx, read).await? else {
            return self.add(cx, line, Read::Values).await;
        };
        self.rows.skipped += 1;
        let skipped = leniency.skip(cx, rejected, self.rows.skipped);
        self.check(cx, skipped).await
    }

    /// Adds the rows of the oldest batch; `false`: there is none.
    async fn next_batch(&mut self, cx: &mut ExecContext<'_>, parsers: &mut Parsers) -> Result<bool> {
        let Some((lines, mut parsed)) = parsers.next().await? else { return Ok(false) };
        for line in lines.iter() {
            match parsed.take_row(&mut self.rows.input, &mut self.row)? {
                Some(read) => self.add(cx, line, read).await?,
                None => Box::pin(self.line(cx, line)).await?,
            }
        }
        Ok(true)
    }

    async fn add(&mut self, cx: &mut ExecContext<'_>, line: Line<'_>, read: Read<'_>) -> Result<()> {
        let (Rows { input, fields, insert, .. }, row) = (&mut *self.rows, &mut self.row);
        let mut added = insert.add(cx, &self.eval, (read, input, row), line.number, line.bytes.len()).await;
        if added.as_ref().is_err_and(|e| e.code() == SqlState::NOT_NULL_VIOLATION) && read != Read::Values {
            // The error shows all values of the row.
            line.read(fields, self.plan, &self.io, &mut Target { input, stored: &[], row })?;
            added =
                insert.add(cx, &self.eval, (Read::Values, input, row), line.number, line.bytes.len()).await;
        }
        self.count(cx, added.map_err(|e| line.blame(e, self.plan))).await
    }

    async fn count(&mut self, cx: &mut ExecContext<'_>, added: Result<bool>) -> Result<()> {
        let added = self.check(cx, added).await?;
        self.rows.count += u64::from(added);
        self.rows.insert.write_if_full(cx).await
    }

    /// An error of the input gives way to a duplicate before it.
    async fn check<T>(&mut self, cx: &mut ExecContext<'_>, outcome: Result<T>) -> Result<T> {
        match outcome {
            Ok(value) => Ok(value),
            Err(error) => Err(Box::pin(self.rows.insert.or_duplicate(cx, error)).await),
        }
    }
}

/// 57014 for CopyFail with the client's message.
fn copy_failed(message: &str) -> SqlError {
    SqlError::new(SqlState::QUERY_CANCELED, format!("COPY from stdin failed: {message}"))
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
