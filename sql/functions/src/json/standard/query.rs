//! JSON_EXISTS, JSON_VALUE and JSON_QUERY: from the items of a path to one SQL value.
//!
//! ON ERROR handles the soft errors: those of the path's structure, of the number of items, and of the conversion to the
//! RETURNING type. A missing variable, ERROR ON EMPTY and a failing operand are always raised.

use super::Operands;
use crate::KernelContext;
use crate::args::invalid;
use crate::format::DateTimeValue;
use crate::json::path::engine::{Failure, Found, OwnedItem, Run};
use crate::json::path::{Zone, temporal};
use crate::json::{build, printed, rows, stored, tree};
use sql_types::registry::Registry;
use sql_types::types::json::Json;
use sql_types::types::jsonpath::Path;
use sql_types::types::sql_json::{Behavior, Extraction, QueryFunction, Quotes, Wrapper};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

/// One call, with the values of PASSING.
pub(super) struct Evaluation<'e> {
    cx: &'e KernelContext<'e>,
    operands: Operands<'e>,
    variables: Json,
    times: Vec<Option<DateTimeValue>>,
}

impl<'e> Evaluation<'e> {
    /// The variables are the operands from `first` on.
    pub(super) fn new(
        cx: &'e KernelContext<'e>,
        operands: Operands<'e>,
        names: &[String],
        first: usize,
    ) -> Result<Evaluation<'e>> {
        let (mut members, mut times) = (vec![], vec![]);
        for (at, name) in (first..).zip(names) {
            let (value, time) = variable(cx, cx.arg_type(at), &operands(at)?)?;
            members.push((name.clone(), value));
            times.push(time);
        }
        Ok(Evaluation { cx, operands, variables: Json::Object(members), times })
    }

    pub(super) fn run<'r>(&'r self, path: &'r Path, root: &'r Json) -> Run<'r> {
        Run { cx: self.cx, zone: Zone::Session, path, root, vars: &self.variables, times: &self.times }
    }

    /// The result for a null context item or path.
    pub(super) fn of_null(&self, how: &Extraction) -> Result<Datum> {
        self.handled(how, self.checked(how.returning, |_| Ok(Datum::Null)))
    }

    /// `column` is the name of the column of JSON_TABLE, for errors.
    pub(super) fn extract(
        &self,
        how: &Extraction,
        path: &Path,
        root: &Json,
        column: Option<&str>,
    ) -> Result<Datum> {
        let run = self.run(path, root);
        if how.function == QueryFunction::Exists {
            return self.handled(how, run.exists().and_then(|found| self.truth(how, found)));
        }
        let value = match run.items() {
            Ok(items) if items.is_empty() => return self.on_empty(how, column),
            Ok(items) if how.function == QueryFunction::Value => self.scalar(how, &items, column),
            Ok(items) => wrapped(items, how.wrapper, column).and_then(|item| self.converted(how, item)),
            Err(failure) => Err(failure),
        };
        self.handled(how, value)
    }

    fn on_empty(&self, how: &Extraction, column: Option<&str>) -> Result<Datum> {
        if how.on_empty != Behavior::Error {
            return self.behavior(how, how.on_empty, "ON EMPTY");
        }
        let of = column.map(|name| format!(" of column \"{name}\"")).unwrap_or_default();
        Err(SqlError::new(
            SqlState::NO_SQL_JSON_ITEM,
            format!("no SQL/JSON item found for specified path{of}"),
        ))
    }

    fn handled(&self, how: &Extraction, value: Found<Datum>) -> Result<Datum> {
        match value {
            Ok(value) => Ok(value),
            Err(Failure::Soft(_)) if how.on_error != Behavior::Error => {
                self.behavior(how, how.on_error, "ON ERROR")
            }
            Err(Failure::Soft(error) | Failure::Hard(error)) => Err(error),
        }
    }

    fn behavior(&self, how: &Extraction, behavior: Behavior, clause: &str) -> Result<Datum> {
        let value = match behavior {
            Behavior::True | Behavior::False => self.truth(how, behavior == Behavior::True),
            Behavior::EmptyArray => self.converted(how, Json::Array(vec![])),
            Behavior::EmptyObject => self.converted(how, Json::Object(vec![])),
            Behavior::Default { operand, is_immutable } => self.default(how, operand, is_immutable),
            Behavior::Null | Behavior::Unknown | Behavior::Error => {
                self.checked(how.returning, |_| Ok(Datum::Null))
            }
        };
        value.map_err(|failure| match failure {
            Failure::Hard(error) => error,
            Failure::Soft(error) if how.on_error == Behavior::Error => error,
            Failure::Soft(error) => {
                let keyword = behavior.keyword();
                let message =
                    format!("could not coerce {clause} expression ({keyword}) to the RETURNING type");
                SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(error.message())
            }
        })
    }

    fn default(&self, how: &Extraction, operand: usize, is_immutable: bool) -> Found<Datum> {
        // PostgreSQL computes an immutable expression while it plans, and raises that error unchanged.
        let value = (self.operands)(operand).map_err(|error| match error.code() {
            SqlState::INVALID_TEXT_REPRESENTATION if !is_immutable => Failure::Soft(error),
            _ => of_domain(error),
        })?;
        match value {
            _ if self.cx.arg_type(operand) != Oid::JSONB || how.returning.oid == Oid::JSONB => Ok(value),
            Datum::Null => self.checked(how.returning, |_| Ok(Datum::Null)),
            value => self.converted(how, tree(&value).map_err(Failure::Hard)?),
        }
    }

    fn truth(&self, how: &Extraction, value: bool) -> Found<Datum> {
        self.checked(how.returning, |base| match base.oid {
            Oid::BOOL => Ok(Datum::Bool(value)),
            Oid::INT4 => Ok(Datum::Int4(value.into())),
            _ => self.of_json(base, Json::Bool(value)),
        })
    }

    /// JSON_VALUE.
    fn scalar(&self, how: &Extraction, items: &[OwnedItem], column: Option<&str>) -> Found<Datum> {
        let not_scalar = |code| {
            let message = format!("{} must return single scalar item", subject(how.function, column));
            Err(Failure::Soft(SqlError::new(code, message)))
        };
        let (item, time) = match items {
            [(Json::Array(_) | Json::Object(_), _)] => return not_scalar(SqlState::SQL_JSON_SCALAR_REQUIRED),
            [only] => only,
            _ => return not_scalar(SqlState::MORE_THAN_ONE_SQL_JSON_ITEM),
        };
        let io = self.cx.io();
        self.checked(how.returning, |base| match (item, time) {
            (Json::Null, _) => Ok(Datum::Null),
            _ if matches!(how.returning.oid, Oid::JSON | Oid::JSONB) => io.input(base, &printed(item)),
            (_, Some(time)) if !how.is_constrained => io.input(base, &temporal::output(self.cx, *time)),
            (Json::Bool(value), _) if !how.is_constrained => io.input(base, if *value { "t" } else { "f" }),
            _ => self.unquoted(base, item),
        })
    }

    /// An item of JSON_QUERY as a value of the RETURNING type.
    fn converted(&self, how: &Extraction, item: Json) -> Found<Datum> {
        self.checked(how.returning, |base| match how.quotes {
            Quotes::Omit => self.unquoted(base, &item),
            Quotes::Keep => self.of_json(base, item),
        })
    }

    fn unquoted(&self, ty: TypeRef, item: &Json) -> Result<Datum> {
        match item {
            Json::String(text) => self.cx.io().input(ty, text),
            other => self.cx.io().input(ty, &printed(other)),
        }
    }

    /// Arrays and rows take the parts of an item; other types read its JSON text.
    fn of_json(&self, ty: TypeRef, item: Json) -> Result<Datum> {
        let io = self.cx.io();
        let (is_array, is_row) = (io.array_element(ty.oid).is_some(), io.lookup.row_shape(ty.oid).is_some());
        match item {
            _ if ty.oid == Oid::JSONB => stored(&item),
            _ if !is_array && !is_row => io.input(ty, &printed(&item)),
            Json::Array(_) => rows::container(self.cx, ty, item),
            Json::Object(_) if is_row => rows::container(self.cx, ty, item),
            _ if is_row => Err(invalid("cannot call populate_composite on a scalar")),
            _ => Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "expected JSON array")),
        }
    }

    /// Reads a value of the base type, then checks the constraints of a domain.
    fn checked(&self, ty: TypeRef, read: impl FnOnce(TypeRef) -> Result<Datum>) -> Found<Datum> {
        let base = (ty.oid >= Oid::FIRST_USER).then(|| self.cx.caller.domain_base(ty.oid)).flatten();
        let value = read(base.unwrap_or(ty)).map_err(of_input)?;
        if base.is_some() {
            self.cx.caller.check_domain(ty.oid, &value).map_err(of_domain)?;
        }
        Ok(value)
    }
}

/// Whether the error comes from inside a user-defined function, whose effects only a rollback undoes.
fn is_of_function(error: &SqlError) -> bool {
    error.fields().context.as_ref().is_some_and(|context| context.contains("function "))
}

/// A violated constraint of a domain is soft; an error in its evaluation is not.
fn of_domain(error: SqlError) -> Failure {
    let is_violation = matches!(error.code(), SqlState::NOT_NULL_VIOLATION | SqlState::CHECK_VIOLATION);
    if is_violation && !is_of_function(&error) { Failure::Soft(error) } else { Failure::Hard(error) }
}

/// Invalid input is soft. Arrays and rows may also check domains.
fn of_input(error: SqlError) -> Failure {
    let is_invalid = match error.code() {
        SqlState::DIVISION_BY_ZERO | SqlState::INSUFFICIENT_PRIVILEGE => false,
        code => error.is_of_data() || code.class() == SqlState::SYNTAX_ERROR.class(),
    };
    let is_of_json = error.fields().context.as_ref().is_some_and(|context| context.starts_with("JSON data"));
    if is_invalid && (is_of_json || !is_of_function(&error)) {
        Failure::Soft(error)
    } else {
        of_domain(error)
    }
}

fn subject(function: QueryFunction, column: Option<&str>) -> String {
    match column {
        Some(name) => format!("JSON path expression for column \"{name}\""),
        None => format!("JSON path expression in {}", function.name()),
    }
}

/// The one item of JSON_QUERY.
fn wrapped(mut items: Vec<OwnedItem>, wrapper: Wrapper, column: Option<&str>) -> Found<Json> {
    match (wrapper, items.len()) {
        (Wrapper::Without | Wrapper::Conditional, 1) => Ok(items.swap_remove(0).0),
        (Wrapper::Without, _) => {
            let subject = subject(QueryFunction::Query, column);
            let message = format!("{subject} must return single item when no wrapper is requested");
            let error = SqlError::new(SqlState::MORE_THAN_ONE_SQL_JSON_ITEM, message);
            Err(Failure::Soft(
                error.with_hint("Use the WITH WRAPPER clause to wrap SQL/JSON items into an array."),
            ))
        }
        _ => Ok(Json::Array(items.into_iter().map(|(item, _)| item).collect())),
    }
}

/// A value of PASSING as an item.
fn variable(cx: &KernelContext<'_>, ty: Oid, value: &Datum) -> Result<OwnedItem> {
    if let Some(time) = temporal::of_datum(ty, value) {
        return Ok((Json::String(temporal::shown(cx, time)), Some(time)));
    }
    let is_string = Registry::get().type_by_oid(ty).is_some_and(|row| row.category == 'S');
    if is_string && !matches!(ty, Oid::TEXT | Oid::VARCHAR) && !value.is_null() {
        return Err(invalid(format!(
            "could not convert value of type {} to jsonpath",
            cx.io().type_name(ty)
        )));
    }
    Ok((build::to_tree(cx, ty, value)?, None))
}
