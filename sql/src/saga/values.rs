//! Values of sagas as text, in one format whatever the settings of a session are.

use super::definition::{Column, Definition, Reference, Statement};
use serde_json::{Map, Value};
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::expr::CallContext;
use sql_state::info::SessionInfo;
use sql_types::types::format::OutputFormat;
use sql_types::types::{Datum, Io, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

/// A step's result, by column.
pub(crate) type StepResult = Map<String, Value>;

pub(crate) struct Values<'a> {
    call: CallContext<'a>,
    format: OutputFormat,
}

impl<'a> Values<'a> {
    pub(crate) fn new(session: &'a SessionInfo, catalog: &'a CatalogSnapshot) -> Values<'a> {
        Values { call: CallContext::new(session, catalog), format: OutputFormat::default() }
    }

    fn io(&self) -> Io<'_> {
        Io { fmt: &self.format, lookup: &self.call, now: None }
    }

    fn written(&self, ty: Oid, value: &Datum) -> Value {
        if value.is_null() {
            return Value::Null;
        }
        let mut text = vec![];
        self.io().output(ty, value, &mut text);
        Value::String(String::from_utf8_lossy(&text).into_owned())
    }

    fn read(&self, ty: Oid, value: Option<&Value>) -> Result<Datum> {
        match value {
            Some(Value::String(text)) => self.io().input(TypeRef::of(ty), text),
            _ => Ok(Datum::Null),
        }
    }

    /// The arguments of `saga_start` as the types of the saga's parameters: 22023 when there are more or fewer.
    pub(super) fn arguments(&self, definition: &Definition, args: Datum) -> Result<String> {
        let fields = match &args {
            Datum::Record(record) => &record.fields[..],
            _ => &[],
        };
        let params = &definition.types.params;
        if fields.len() != params.len() {
            let listed: Vec<String> = params
                .iter()
                .map(|(name, ty)| format!("{name} {}", self.call.names().type_shown(*ty)))
                .collect();
            let message = format!(
                "saga \"{}\" takes {} arguments, not {}",
                definition.name,
                params.len(),
                fields.len()
            );
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
                .with_detail(format!("Its parameters are ({}).", listed.join(", "))));
        }
        let mut all = vec![];
        for ((from, value), (_, to)) in fields.iter().zip(params) {
            let _memory = sql_types::memory::reserve_nested_output(value)?;
            let value = self.read(*to, Some(&self.written(*from, value)))?;
            all.push(self.written(*to, &value));
        }
        Ok(Value::Array(all).to_string())
    }

    /// The row that a step gave.
    pub(crate) fn step_result(&self, columns: &[(String, Oid)], row: &[Datum]) -> StepResult {
        let mut result = StepResult::new();
        for ((name, ty), value) in columns.iter().zip(row) {
            // Of two columns of a name the first counts.
            result.entry(name.clone()).or_insert_with(|| self.written(*ty, value));
        }
        result
    }

    /// The values of a statement's parameters. The result of a step with an unknown outcome is all NULLs.
    pub(crate) fn params(
        &self,
        statement: &Statement,
        columns: &[Vec<Column>],
        args: &[Value],
        results: &[Option<StepResult>],
    ) -> Result<Vec<Datum>> {
        let value = |(reference, ty): (&Reference, &Oid)| match reference {
            Reference::Param(at) => self.read(*ty, args.get(*at)),
            Reference::StepResult { step, column } => {
                let result = results.get(*step).and_then(Option::as_ref);
                self.read(*ty, result.and_then(|result| result.get(&columns[*step][*column].0)))
            }
        };
        statement.references.iter().zip(&statement.types).map(value).collect()
    }
}
