//! RAISE, and what GET DIAGNOSTICS tells.

use super::super::error::{format, with_options};
use super::Run;
use crate::error::Notice;
use crate::exec::access::ExecContext;
use crate::parse::Piece;
use crate::parse::plpgsql::ast::{Diagnostic, Raise};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};

impl Run<'_> {
    pub(super) async fn raise(&mut self, raise: &Raise, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut args = vec![];
        for piece in &raise.args {
            args.push(self.shown(piece, cx).await?);
        }
        let mut options = vec![];
        for (name, piece) in &raise.using {
            options.push((name.clone(), self.shown(piece, cx).await?.unwrap_or_default()));
        }
        let message = match (&raise.format, raise.state) {
            (Some(text), _) => format(text, &args)?,
            (None, Some(state)) => {
                let name = SqlState::ALL.iter().find(|(_, known)| *known == state);
                name.map_or_else(String::new, |(name, _)| name.to_lowercase())
            }
            (None, None) if options.is_empty() => {
                let message = "RAISE without parameters cannot be used outside an exception handler";
                return Err(match &self.handled {
                    Some(error) => error.clone(),
                    None => SqlError::new(SqlState::SYNTAX_ERROR, message),
                });
            }
            (None, None) => SqlState::RAISE_EXCEPTION.code().to_owned(),
        };
        let default = match raise.severity {
            None => SqlState::RAISE_EXCEPTION,
            Some("WARNING") => SqlState::WARNING,
            Some(_) => SqlState::SUCCESSFUL_COMPLETION,
        };
        let error = with_options(raise.state.unwrap_or(default), message, &options)?;
        match raise.severity {
            None => Err(error),
            Some(severity) => {
                cx.notices.push(Notice { severity, error });
                Ok(())
            }
        }
    }

    /// An expression's value as text.
    pub(super) async fn shown(&mut self, text: &Piece, cx: &mut ExecContext<'_>) -> Result<Option<String>> {
        let (value, ty) = self.any_value(text, cx).await?;
        Ok(cx.call().io().to_text(ty.oid, &value))
    }

    /// What GET DIAGNOSTICS tells of the last statement, or of the error in hand.
    pub(super) fn diagnostic(&self, item: Diagnostic) -> (Datum, Oid) {
        let Some(error) = self.handled.as_ref().filter(|_| item != Diagnostic::RowCount) else {
            return (Datum::Int8(self.rows as i64), Oid::INT8);
        };
        let fields = error.fields();
        let text = match item {
            Diagnostic::RowCount => None,
            Diagnostic::State => Some(error.code().code()),
            Diagnostic::Message => Some(error.message()),
            Diagnostic::Detail => fields.detail.as_deref(),
            Diagnostic::Hint => fields.hint.as_deref(),
            Diagnostic::Context => fields.context.as_deref(),
            Diagnostic::Schema => fields.schema.as_deref(),
            Diagnostic::Table => fields.table.as_deref(),
            Diagnostic::Column => fields.column.as_deref(),
            Diagnostic::DataType => fields.data_type.as_deref(),
            Diagnostic::Constraint => fields.constraint.as_deref(),
        };
        (Datum::text(text.unwrap_or_default()), Oid::TEXT)
    }
}
