//! The options that count bytes: MEMORY those of planning, and SERIALIZE those of the result.

use super::document::{Section, Value};
use sql_plan::expr::CallContext;
use sql_plan::plan::Plan;
use sql_plan::plan::explain::{ExplainPlan, Options};
use sql_runtime::access::RowSink;
use sql_state::info::SessionInfo;
use sql_syntax::Serialization;
use sql_types::types::Datum;
use sql_types::{Result, memory};
use std::time::{Duration, Instant};

/// A DataRow message has a count of its columns, and a length before each value.
const ROW_HEADER_BYTES: usize = 2;
const VALUE_HEADER_BYTES: usize = 4;

fn kilobytes(bytes: usize) -> u64 {
    bytes.div_ceil(1024) as u64
}

/// The planner has no memory context that would hold unused space, so both of PostgreSQL's numbers are the same.
pub(super) fn planning(explain: &ExplainPlan) -> Option<Section> {
    explain.options.memory.then(|| {
        let size = kilobytes(explain.planning_bytes);
        let lines = vec!["Planning:".to_owned(), format!("  Memory: used={size}kB  allocated={size}kB")];
        let fields = vec![("Memory Used", Value::count(size)), ("Memory Allocated", Value::count(size))];
        Section::object("Planning", lines, fields)
    })
}

/// Takes the rows of an analyzed statement. With SERIALIZE, it converts them as for a client before it discards them.
pub(super) struct Serializer<'a> {
    plan: &'a Plan,
    session: &'a SessionInfo,
    options: Options,
    buffer: Vec<u8>,
    bytes: usize,
    time: Duration,
}

impl<'a> Serializer<'a> {
    pub(super) fn new(explain: &'a ExplainPlan, session: &'a SessionInfo) -> Serializer<'a> {
        let (plan, options) = (&*explain.plan, explain.options);
        Serializer { plan, session, options, buffer: vec![], bytes: 0, time: Duration::ZERO }
    }

    pub(super) fn section(&self) -> Option<Section> {
        let format = match self.options.serialize? {
            Serialization::Text => "text",
            Serialization::Binary => "binary",
        };
        let (size, millis) =
            (kilobytes(self.bytes), self.options.timing.then_some(self.time.as_secs_f64() * 1e3));
        let time = millis.map(|millis| format!("time={millis:.3} ms  ")).unwrap_or_default();
        let line = format!("Serialization: {time}output={size}kB  format={format}");
        let mut fields = Vec::from_iter(millis.map(|millis| ("Time", Value::number(millis, 3))));
        fields.extend([("Output Volume", Value::count(size)), ("Format", Value::text(format))]);
        Some(Section::object("Serialization", vec![line], fields))
    }
}

impl RowSink for Serializer<'_> {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        let Some(format) = self.options.serialize else { return Ok(()) };
        let begun = self.options.timing.then(Instant::now);
        let call = CallContext::new(self.session, &self.plan.catalog);
        self.bytes += ROW_HEADER_BYTES;
        for (column, value) in self.plan.columns.iter().flatten().zip(row) {
            let _memory = memory::reserve_output(value)?;
            self.buffer.clear();
            match format {
                Serialization::Text => call.io().output(column.ty.oid, value, &mut self.buffer),
                Serialization::Binary => call.io().send_checked(column.ty.oid, value, &mut self.buffer)?,
            }
            self.bytes += VALUE_HEADER_BYTES + self.buffer.len();
        }
        self.time += begun.map_or(Duration::ZERO, |begun| begun.elapsed());
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}
