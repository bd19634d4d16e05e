//! What a body reports: RAISE, GET DIAGNOSTICS, the extra checks, and where an error came from.

use sql_state::info::SessionInfo;
use sql_syntax::plpgsql::program::{Diagnostic, Raise, SourceLocation, Target};
use sql_syntax::plpgsql::state_of;
use sql_syntax::words::FunctionLanguage;
use sql_types::error::Notice;
use sql_types::types::{Datum, TypeLookup, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{Env, Machine, Value};
use crate::expr::CallContext;

/// A place in a function, or in a DO, as a line of an error's context.
pub fn shown_place(cx: &CallContext<'_>, function: Option<Oid>, place: SourceLocation) -> String {
    let function = match function.and_then(|function| cx.catalog.function(function)) {
        None => "PL/pgSQL function inline_code_block".to_owned(),
        Some(function) if function.language == FunctionLanguage::Sql => {
            format!("SQL function \"{}\"", function.name)
        }
        Some(function) => {
            let shown = cx.reg_output(Oid::REGPROCEDURE, function.oid);
            format!("PL/pgSQL function {}", shown.unwrap_or_else(|| function.name.clone()))
        }
    };
    match place {
        SourceLocation::Step(line, kind) => format!("{function} line {line} at {kind}"),
        SourceLocation::Declaration(line) => {
            format!("{function} line {line} during statement block local variable initialization")
        }
        SourceLocation::Statement(number) => format!("{function} statement {number}"),
        SourceLocation::Function => function,
    }
}

/// Which of `extra_errors` and `extra_warnings` requests a check.
pub fn extra_check(session: &SessionInfo, check: &str) -> Option<&'static str> {
    let is_enabled_in = |list: &String| {
        list.split(',')
            .map(str::trim)
            .any(|item| item.eq_ignore_ascii_case(check) || item.eq_ignore_ascii_case("all"))
    };
    let settings = [("plpgsql.extra_errors", "extra_errors"), ("plpgsql.extra_warnings", "extra_warnings")];
    settings
        .into_iter()
        .find(|(setting, _)| session.settings.get(setting).is_some_and(is_enabled_in))
        .map(|(_, name)| name)
}

impl Env<'_> {
    /// A text that does not fit in memory is left out.
    pub(super) fn shown(&self, (value, ty): &Value) -> Option<String> {
        self.call.io().try_to_text(ty.oid, value).unwrap_or_else(|_| Some("...".to_owned()))
    }

    /// A setting that is on or off; `None`: nobody has set it.
    pub(super) fn is_set(&self, setting: &str) -> Option<bool> {
        let value = self.call.io().input(TypeRef::of(Oid::BOOL), self.call.session.settings.get(setting)?);
        value.ok().map(|value| matches!(value, Datum::Bool(true)))
    }

    /// Fails or warns, if the session requests a check.
    pub(super) fn extra(&self, check: &str, error: impl FnOnce() -> SqlError) -> Result<()> {
        let Some(setting) = extra_check(self.call.session, check) else { return Ok(()) };
        let error = match check {
            "too_many_rows" => error(),
            _ => error().with_detail(format!("{check} check of {setting} is active.")),
        };
        if setting == "extra_errors" {
            return Err(error);
        }
        self.calls.push_notice(Notice { severity: "WARNING", error });
        Ok(())
    }

    /// `print_strict_params`: an error of INTO with the parameters of its statement.
    pub(super) fn with_parameters(
        &self,
        error: SqlError,
        given: impl FnOnce() -> Vec<(String, Value)>,
    ) -> SqlError {
        let prints =
            self.routine.program.prints_params.or_else(|| self.is_set("plpgsql.print_strict_params"));
        let one = |(name, value): &(String, Value)| match self.shown(value) {
            Some(text) => format!("{name} = '{}'", text.replace('\'', "''")),
            None => format!("{name} = NULL"),
        };
        let shown: Vec<String> =
            if prints == Some(true) { given().iter().map(one).collect() } else { vec![] };
        if shown.is_empty() { error } else { error.with_detail(format!("parameters: {}", shown.join(", "))) }
    }
}

impl Machine {
    /// Adds the location of the current instruction to an error, once.
    pub(super) fn placed(&mut self, env: &Env<'_>, error: SqlError) -> SqlError {
        if std::mem::take(&mut self.is_placed) {
            return error;
        }
        let place = env.routine.program.code[self.at].place;
        error.unplaced().within(shown_place(&env.call, env.routine.signature.function, place))
    }

    /// The current error, for what only a handler can do.
    pub fn in_handler(&self, what: &str) -> Result<&SqlError> {
        self.handled().ok_or_else(|| {
            let message = format!("{what} cannot be used outside an exception handler");
            SqlError::new(SqlState::STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER, message)
        })
    }

    pub(super) fn raise(&mut self, env: &Env<'_>, raise: &Raise) -> Result<()> {
        if raise.format.is_empty() && raise.state.is_none() && raise.options.is_empty() {
            let error = self.in_handler("RAISE without parameters")?.clone();
            self.is_placed = true;
            return Err(error);
        }
        let values = self.operands.drain(..).map(|(value, ty)| env.call.io().try_to_text(ty.oid, &value));
        let mut values = values.collect::<Result<Vec<_>>>()?.into_iter();
        let message = raise.format.split_first().map(|(first, rest)| {
            let mut message = first.clone();
            for (text, value) in rest.iter().zip(&mut values) {
                message.extend([value.as_deref().unwrap_or("<NULL>"), text.as_str()]);
            }
            message
        });
        let error = raised(raise, message, values.collect())?;
        let Some(severity) = raise.severity else { return Err(error) };
        env.calls.push_notice(Notice { severity, error });
        Ok(())
    }

    pub(super) fn diagnostic(&mut self, env: &Env<'_>, target: &Target, item: Diagnostic) -> Result<()> {
        let fields = || self.in_handler("GET STACKED DIAGNOSTICS").map(SqlError::fields);
        let text = |text: Option<&str>| (Datum::text(text.unwrap_or_default()), TypeRef::of(Oid::TEXT));
        let value = match item {
            Diagnostic::RowCount => (Datum::Int8(self.row_count as i64), TypeRef::of(Oid::INT8)),
            Diagnostic::RoutineOid => {
                (Datum::Oid(env.routine.signature.function.unwrap_or(Oid::NONE)), TypeRef::of(Oid::OID))
            }
            Diagnostic::State => text(Some(fields()?.code.code())),
            Diagnostic::Message => text(Some(&fields()?.message)),
            Diagnostic::Detail => text(fields()?.detail.as_deref()),
            Diagnostic::Hint => text(fields()?.hint.as_deref()),
            Diagnostic::Schema => text(fields()?.schema.as_deref()),
            Diagnostic::Table => text(fields()?.table.as_deref()),
            Diagnostic::Column => text(fields()?.column.as_deref()),
            Diagnostic::DataType => text(fields()?.data_type.as_deref()),
            Diagnostic::Constraint => text(fields()?.constraint.as_deref()),
        };
        self.frame.assign(env, target, &[], value)
    }
}

/// What RAISE reports, from its message and the values of its options.
fn raised(raise: &Raise, message: Option<String>, values: Vec<Option<String>>) -> Result<SqlError> {
    let mut options: Vec<(&str, String)> = vec![];
    options.extend(message.map(|message| ("message", message)));
    options.extend(raise.state.as_ref().map(|(_, written)| ("errcode", written.clone())));
    for (name, value) in raise.options.iter().zip(values) {
        let null =
            || SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null");
        let value = value.ok_or_else(null)?;
        if options.iter().any(|(known, _)| *known == name.as_str()) {
            let message = format!("RAISE option already specified: {}", name.to_uppercase());
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        options.push((name, value));
    }
    let option =
        |name: &str| options.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str());
    let state = match (option("errcode"), raise.severity) {
        (Some(condition), _) => state_of(condition)?,
        (None, None) => SqlState::RAISE_EXCEPTION,
        (None, Some("WARNING")) => SqlState::WARNING,
        (None, Some(_)) => SqlState::SUCCESSFUL_COMPLETION,
    };
    let error = SqlError::new(state, option("message").or(option("errcode")).unwrap_or(state.code()));
    Ok(options.iter().fold(error, |error, (name, value)| match *name {
        "detail" => error.with_detail(value),
        "hint" => error.with_hint(value),
        "column" => error.with_column(value),
        "constraint" => error.with_constraint(value),
        "datatype" => error.with_data_type(value),
        "schema" => error.with_schema(value),
        "table" => error.with_table_name(value),
        _ => error,
    }))
}
