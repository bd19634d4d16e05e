//! COPY FROM with DEFAULT or ON_ERROR IGNORE. Such a COPY reads all fields as values, on its own thread.

use sql_plan::plan::{self, ColumnSource, Plan, PlanContext, PlanKind};
use sql_runtime::access::ExecContext;
use sql_syntax::{CopyOnError, CopyOptions, CopyVerbosity};
use sql_types::types::{Datum, Io};
use sql_types::{Result, SqlError, SqlState};

use super::context::{at_value, shown};
use super::fields::Fields;
use super::lines::bad;
use super::plan::{CopyColumn, CopyPlan};
use super::text::{Cut, Line};
use super::value;

/// Notices stay in memory until the COPY ends, so LOG_VERBOSITY VERBOSE names at most this many rows.
const MAX_NOTICES: u64 = 10_000;

#[derive(Debug)]
pub(super) struct Leniency {
    options: CopyOptions,
    /// With DEFAULT, the default of each copied column that has one.
    pub(super) defaults: Vec<Option<ColumnSource>>,
}

/// A value that its column's type has rejected.
pub(super) struct Rejected {
    error: SqlError,
    notice: String,
}

impl Leniency {
    pub(super) fn of(
        cx: &PlanContext,
        options: &CopyOptions,
        plan: &Plan,
        columns: &[CopyColumn],
    ) -> Result<Option<Leniency>> {
        let is_lenient = options.default.is_some() || options.on_error == Some(CopyOnError::Ignore);
        let (PlanKind::Modify(modify), true) = (&plan.kind, is_lenient) else { return Ok(None) };
        let table = &modify.codec.table;
        let default = |copied: &CopyColumn| {
            let column = table.column_named(&copied.name).filter(|column| {
                let of_domain =
                    cx.catalog.domain(column.ty.oid).is_some_and(|domain| domain.default.is_some());
                options.default.is_some()
                    && (column.default.is_some() || column.identity.is_some() || of_domain)
            });
            column.map(|column| plan::source_of_column(cx, table.oid, column.number as usize - 1)).transpose()
        };
        Ok(Some(Leniency {
            options: options.clone(),
            defaults: columns.iter().map(default).collect::<Result<_>>()?,
        }))
    }

    /// Whether a default has to see the rows before its own.
    pub(super) fn runs_statements(&self) -> bool {
        self.defaults.iter().flatten().any(|source| matches!(source, ColumnSource::Steps(_)))
    }

    /// Reads a line into `input`, and lists the fields that ask for their default.
    pub(super) fn read(
        &self,
        line: Line<'_>,
        fields: &mut Fields,
        plan: &CopyPlan,
        io: &Io<'_>,
        (input, defaulted): (&mut [Datum], &mut Vec<usize>),
    ) -> Result<Option<Rejected>> {
        let (text, format) = line.text(plan)?;
        defaulted.clear();
        let note = |at: usize, raw: &[u8]| {
            defaulted.extend((Some(raw) == self.options.default.as_ref().map(String::as_bytes)).then_some(at))
        };
        fields.cut_noting(text, format, note).map_err(|error| line.blame(error, plan))?;
        if !text.is_empty() && fields.len() > plan.columns.len() {
            return Err(line.blame(bad("extra data after last expected column"), plan));
        }
        if let Some(at) = defaulted.iter().find(|at| matches!(self.defaults.get(**at), Some(None))) {
            let detail = format!("Column \"{}\" has no default value.", plan.columns[*at].name);
            return Err(line.blame(bad("unexpected default marker in COPY data").with_detail(detail), plan));
        }
        let cut = Cut { fields, line: text, number: line.number, format };
        for (at, column) in plan.columns.iter().enumerate().filter(|(at, _)| !defaulted.contains(at)) {
            if at >= cut.fields.len() {
                return Err(line.blame(bad(format!("missing data for column \"{}\"", column.name)), plan));
            }
            let field = cut.text(at, column);
            match checked_value(io, column, field) {
                Ok(value) => input[at] = value,
                Err(error) => {
                    return Ok(Some(Rejected::of(error, &plan.table, line.number, &column.name, field)));
                }
            }
        }
        Ok(None)
    }

    /// Skips a row, or fails. `count` includes this row.
    pub(super) fn skip(
        &self,
        cx: &mut ExecContext<'_>,
        Rejected { error, notice }: Rejected,
        count: u64,
    ) -> Result<()> {
        if self.options.on_error != Some(CopyOnError::Ignore) || !error.is_of_input() {
            return Err(error);
        }
        if self.options.log_verbosity == CopyVerbosity::Verbose && count <= MAX_NOTICES {
            cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, notice));
        }
        let Some(limit) = self.options.reject_limit.filter(|limit| count > *limit) else { return Ok(()) };
        let message =
            format!("skipped more than REJECT_LIMIT ({limit}) rows due to data type incompatibility");
        Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
            .with_context(error.fields().context.clone().unwrap_or_default()))
    }

    pub(super) fn report(&self, cx: &mut ExecContext<'_>, skipped: u64) {
        if skipped > 0 && self.options.log_verbosity != CopyVerbosity::Silent {
            let rows = if skipped == 1 { "row was" } else { "rows were" };
            let message = format!("{skipped} {rows} skipped due to data type incompatibility");
            cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
        }
    }
}

impl Rejected {
    fn of(error: SqlError, table: &str, line: u64, column: &str, field: Option<&str>) -> Rejected {
        let value =
            field.map_or_else(|| "null input".to_owned(), |text| format!("\"{}\"", shown(text.as_bytes())));
        Rejected {
            error: at_value(error, table, line, column, field.unwrap_or_default().as_bytes()),
            notice: format!(
                "skipping row due to data type incompatibility at line {line} for column \"{column}\": {value}"
            ),
        }
    }
}

fn checked_value(io: &Io<'_>, column: &CopyColumn, field: Option<&str>) -> Result<Datum> {
    let value = field.map_or(Ok(Datum::Null), |text| value::read(io, column.ty, text))?;
    column.domain.map_or(Ok(()), |domain| io.lookup.check_domain(domain, &value))?;
    Ok(value)
}
