//! Constants: how their text becomes a value of a type.

use super::Binder;
use super::coerce::place;
use super::names::Names;
use super::stored::Naming;
use sql_catalog::ir::{CastKind, Expr, ExprKind, Offset, rewrite};
use sql_types::types::format::OutputFormat;
use sql_types::types::scalar::is_reg;
use sql_types::types::{Datum, TypeRef, compare};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Value;

impl Binder<'_> {
    /// A literal as written: numbers get int4, int8 or numeric by size; strings stay unknown.
    pub(super) fn value(&mut self, value: &Value, negative: bool, at: Offset) -> Result<Expr> {
        let unknown =
            |text: &str| Ok(Expr::constant(Datum::text(text), TypeRef::of(Oid::UNKNOWN)).with_at(at));
        match value {
            Value::Number(digits, _) => self.number(digits, negative, at),
            Value::SingleQuotedString(s) | Value::EscapedStringLiteral(s) => unknown(s),
            Value::NationalStringLiteral(s) => {
                Ok(Expr::constant(Datum::text(s), self.ty(Oid::BPCHAR)).with_at(at))
            }
            Value::Boolean(b) => Ok(Expr::constant(Datum::Bool(*b), self.ty(Oid::BOOL)).with_at(at)),
            Value::Null => Ok(Expr::constant(Datum::Null, TypeRef::of(Oid::UNKNOWN)).with_at(at)),
            Value::Placeholder(name) => self.param(name, at),
            Value::SingleQuotedByteStringLiteral(digits) => {
                self.literal(Datum::text(format!("b{digits}")), Oid::BIT, at)
            }
            Value::HexStringLiteral(digits) => self.literal(Datum::text(format!("x{digits}")), Oid::BIT, at),
            _ => Err(place(SqlError::not_built("this form of literal"), at)),
        }
    }

    fn number(&mut self, digits: &str, negative: bool, at: Offset) -> Result<Expr> {
        let signed = if negative { format!("-{digits}") } else { digits.to_owned() };
        let expr = if let Ok(v) = signed.parse::<i32>() {
            Expr::constant(Datum::Int4(v), self.ty(Oid::INT4))
        } else if let Ok(v) = signed.parse::<i64>() {
            Expr::constant(Datum::Int8(v), self.ty(Oid::INT8))
        } else {
            return self.literal(Datum::text(&signed), Oid::NUMERIC, at);
        };
        Ok(expr.with_at(at))
    }

    fn param(&mut self, name: &str, at: Offset) -> Result<Expr> {
        let number: Option<u16> = name.strip_prefix('$').and_then(|n| n.parse().ok()).filter(|n| *n > 0);
        let Some(n) = number else {
            let message = format!("there is no parameter {name}");
            return Err(place(SqlError::new(SqlState::UNDEFINED_PARAMETER, message), at));
        };
        let oid = self.params.get(n);
        Ok(Expr::new(ExprKind::Param(n), self.param_type(n, oid)).with_at(at))
    }

    /// An unknown literal as a value of a type, read by the type's input. What depends on more than
    /// the text (enums, object names, `now`) stays a cast from `unknown`, done when it runs.
    pub(super) fn literal(&mut self, value: Datum, to: Oid, at: Offset) -> Result<Expr> {
        let ty = self.ty(to);
        let Datum::Text(text) = &value else {
            return Ok(Expr::constant(value, ty).with_at(at));
        };
        self.mention_literal(at, to);
        if !matches!(self.names, Naming::Current) && self.holds_objects(to) {
            let text = self.objects_text(ty, text).map_err(|e| place(e, at))?;
            return self.read_later(Datum::text(text), ty, at);
        }
        if self.is_user_defined(to) {
            if self.is_enum(to) || sql_types::registry::RangeRow::of_user(to).is_some() {
                // Invalid input is rejected here, where its position is known.
                let names = Names { catalog: self.catalog, session: self.session };
                let io = sql_types::types::Io { fmt: &self.session.format, lookup: &names, now: None };
                io.input(ty, text).map_err(|e| place(e, at))?;
            }
            return self.read_later(value, ty, at);
        }
        match to {
            // Names of objects and times relative to now are read when the statement runs.
            _ if is_reg(to) => {
                let text = self.object_text(to, text).map_err(|e| place(e, at))?;
                self.read_later(Datum::text(text), ty, at)
            }
            Oid::ACLITEM => self.read_later(value, ty, at),
            Oid::DATE | Oid::TIME | Oid::TIMETZ | Oid::TIMESTAMP | Oid::TIMESTAMPTZ if is_relative(text) => {
                self.read_later(value, ty, at)
            }
            _ if self.bodies.follows_writer() && !self.is_stored() && depends_on_settings(ty, text) => {
                self.read_later(value, ty, at)
            }
            _ => match sql_types::types::input(ty, text, &self.session.format) {
                Ok(read) => Ok(Expr::constant(read, ty).with_at(at)),
                // Only the names of built-in objects can be read without the catalog.
                Err(_) if self.element_of(to).is_some_and(is_reg) => self.read_later(value, ty, at),
                Err(error) => Err(place(error, at)),
            },
        }
    }

    /// A literal as an interval with a modifier: the fields say what a bare number in the text counts.
    pub(super) fn interval_literal(&self, value: &Expr, target: TypeRef) -> Result<Option<Expr>> {
        match (&value.kind, value.ty.oid, target.oid) {
            (ExprKind::Const(Datum::Text(text)), Oid::UNKNOWN, Oid::INTERVAL) if target.typmod >= 0 => {
                let read = sql_types::types::input(target, text, &self.session.format);
                Ok(Some(Expr::constant(read.map_err(|e| place(e, value.at))?, target).with_at(value.at)))
            }
            _ => Ok(None),
        }
    }

    /// A literal whose input runs with the statement: a cast from `unknown`.
    fn read_later(&self, value: Datum, ty: TypeRef, at: Offset) -> Result<Expr> {
        let unknown = Expr::constant(value, TypeRef::of(Oid::UNKNOWN)).with_at(at);
        let kind = ExprKind::Cast { kind: CastKind::InOut, arg: Box::new(unknown), explicit: false };
        Ok(Expr::new(kind, ty).with_at(at))
    }
}

/// `now`, `today` and the like: their value depends on the current time.
fn is_relative(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["now", "today", "tomorrow", "yesterday"].iter().any(|w| text.contains(w))
}

/// Whether `TimeZone`, `DateStyle` or `IntervalStyle` decides the value of a literal.
fn depends_on_settings(ty: TypeRef, text: &str) -> bool {
    let read = |format: &OutputFormat| sql_types::types::input(ty, text, format).unwrap_or(Datum::Null);
    let usual = read(&OutputFormat::default());
    OutputFormat::time_variants().iter().any(|format| compare(ty.oid, &usual, &read(format)).is_ne())
}

/// Returns the text of a literal that a function in a stored expression reads under the settings of each writer.
pub fn time_literal(e: &Expr) -> Option<&str> {
    let ExprKind::Cast { kind: CastKind::InOut, arg, .. } = &e.kind else { return None };
    let (ExprKind::Const(Datum::Text(text)), Oid::UNKNOWN) = (&arg.kind, arg.ty.oid) else { return None };
    (e.ty.oid < Oid::FIRST_USER && !is_relative(text) && depends_on_settings(e.ty, text))
        .then_some(text.as_str())
}

/// Makes constants of such literals, so that the expression equals its copy in a statement with these settings.
pub fn with_times_read(mut stored: Expr, format: &OutputFormat) -> Result<Expr> {
    rewrite::expr(&mut stored, 0, &mut |e, _| {
        // A literal that is invalid under these settings fails when it is evaluated.
        if let Some(Ok(value)) = time_literal(e).map(|text| sql_types::types::input(e.ty, text, format)) {
            e.kind = ExprKind::Const(value);
        }
        Ok(())
    })?;
    Ok(stored)
}
