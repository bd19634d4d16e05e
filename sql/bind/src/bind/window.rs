//! Window functions, OVER and WINDOW.

use super::Binder;
use super::coerce::place;
use super::membership::join;
use super::resolve::Candidate;
use super::scope::Clause;
use super::walk::{find, own_column, same_frame};
use sql_catalog::ir::{
    Expr, ExprKind, Frame, FrameBound, FrameExclude, FrameMode, FrameRange, Offset, WindowCall, WindowSpec,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::exclusion_of;
use sql_types::registry::{CastContext, ProcRow};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Function, WindowFrameBound, WindowFrameUnits, WindowType};

impl Binder<'_> {
    pub(super) fn window_function(
        &mut self,
        found: Candidate<&'static ProcRow>,
        values: Vec<Expr>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let row = found.row;
        let Some(over) = &call.over else {
            let message = format!("window function {} requires an OVER clause", row.name);
            return Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), at));
        };
        let (args, result) = self.coerce_args(values, &found.args, row.ret, at)?;
        let args: Vec<Expr> = args.into_iter().map(|a| self.unknown_to_text(a)).collect();
        if call.filter.is_some() && !self.is_stored() {
            let message = "FILTER is not implemented for non-aggregate window functions";
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        }
        self.check_window_call(call, &args, at)?;
        let window = self.window(over, at)?;
        let ty = self.ty(result);
        let kind = ExprKind::Window(Box::new(WindowCall {
            function: row.oid,
            is_aggregate: false,
            args,
            filter: None,
            star: false,
            window,
        }));
        Ok(Expr::new(kind, ty).with_at(at))
    }

    /// Rejects what no call with OVER takes. A stored definition stays valid.
    pub(super) fn check_window_call(&self, call: &Function, args: &[Expr], at: Offset) -> Result<()> {
        let (ast::FunctionArguments::List(list), false) = (&call.args, self.is_stored()) else {
            return Ok(());
        };
        if let Some(inner) = args.iter().find_map(|arg| find(arg, &|e| matches!(e.kind, ExprKind::Window(_))))
        {
            let message = "window function calls cannot be nested";
            return Err(place(SqlError::new(SqlState::WINDOWING_ERROR, message), inner.at));
        }
        let clause = match list.duplicate_treatment {
            Some(ast::DuplicateTreatment::Distinct) => "DISTINCT",
            _ if !list.clauses.is_empty() => "aggregate ORDER BY",
            _ => return Ok(()),
        };
        let message = format!("{clause} is not implemented for window functions");
        Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at))
    }

    /// The window that OVER means, as an index into the level's windows.
    pub(super) fn window(&mut self, over: &WindowType, at: Offset) -> Result<u32> {
        if !self.clause.allows_windows() {
            let message = format!("window functions are not allowed in {}", self.clause.label());
            return Err(place(SqlError::new(SqlState::WINDOWING_ERROR, message), at));
        }
        match over {
            WindowType::NamedWindow(name) => self.named_window(&name.value, offset_of(name.span)),
            WindowType::WindowSpec(spec) => {
                let spec = self.window_spec(spec)?;
                let windows = &mut self.level().query.windows;
                let known = windows.iter().position(|w| same_window(w, &spec));
                let index = known.unwrap_or(windows.len());
                if known.is_none() {
                    windows.push(spec);
                }
                Ok(index as u32)
            }
        }
    }

    fn named_window(&mut self, name: &str, at: Offset) -> Result<u32> {
        let found = self.level().windows.iter().find(|(n, _)| n == name).map(|(_, index)| *index);
        found.ok_or_else(|| {
            let message = format!("window \"{name}\" does not exist");
            place(SqlError::new(SqlState::UNDEFINED_OBJECT, message), at)
        })
    }

    /// The WINDOW clause: each name in order, seen by those after it.
    pub(super) fn named_windows(&mut self, windows: &[ast::NamedWindowDefinition]) -> Result<()> {
        for ast::NamedWindowDefinition(name, definition) in windows {
            super::budget::checkpoint();
            let at = offset_of(name.span);
            if self.level().windows.iter().any(|(n, _)| *n == name.value) {
                let message = format!("window \"{}\" is already defined", name.value);
                return Err(place(SqlError::new(SqlState::WINDOWING_ERROR, message), at));
            }
            let spec = match definition {
                ast::NamedWindowExpr::WindowSpec(spec) => self.window_spec(spec)?,
                ast::NamedWindowExpr::NamedWindow(other) => {
                    let message = format!("syntax error at or near \"{}\"", other.value);
                    return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), offset_of(other.span)));
                }
            };
            let level = self.level();
            level.windows.push((name.value.clone(), level.query.windows.len() as u32));
            level.query.windows.push(spec);
        }
        Ok(())
    }

    fn window_spec(&mut self, spec: &ast::WindowSpec) -> Result<WindowSpec> {
        let mut bound = match &spec.window_name {
            Some(name) => self.refined_window(name, spec)?,
            None => WindowSpec { partition_by: Vec::new(), order_by: Vec::new(), frame: default_frame() },
        };
        let mut exclude = FrameExclude::NoOthers;
        for tree in &spec.partition_by {
            if let Some(text) = exclusion_of(tree) {
                exclude = match text {
                    "current row" => FrameExclude::CurrentRow,
                    "group" => FrameExclude::Group,
                    "ties" => FrameExclude::Ties,
                    _ => FrameExclude::NoOthers,
                };
                continue;
            }
            let e = self.expr_in(Clause::Window, tree)?;
            let e = self.unknown_to_text(e);
            bound.partition_by.push(e);
        }
        for key in &spec.order_by {
            let e = self.expr_in(Clause::Window, &key.expr)?;
            let e = self.unknown_to_text(e);
            let key = self.sort_key(e, &key.options)?;
            bound.order_by.push(key);
        }
        if exclude != FrameExclude::NoOthers && spec.window_frame.is_none() {
            let message = "syntax error at or near \"EXCLUDE\"";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        if let Some(frame) = &spec.window_frame {
            bound.frame = Frame { exclude, ..self.frame(frame, &bound)? };
        }
        Ok(bound)
    }

    /// The window that `(name …)` begins with: what it has may be added to, not replaced.
    fn refined_window(&mut self, name: &ast::Ident, spec: &ast::WindowSpec) -> Result<WindowSpec> {
        let at = offset_of(name.span);
        let index = self.named_window(&name.value, at)?;
        let base = self.level().query.windows[index as usize].clone();
        let reject = |message: String| Err(place(SqlError::new(SqlState::WINDOWING_ERROR, message), at));
        if spec.partition_by.iter().any(|tree| exclusion_of(tree).is_none()) {
            return reject(format!("cannot override PARTITION BY clause of window \"{}\"", name.value));
        }
        if !spec.order_by.is_empty() && !base.order_by.is_empty() {
            return reject(format!("cannot override ORDER BY clause of window \"{}\"", name.value));
        }
        if !same_frame(&base.frame, &default_frame()) {
            return reject(format!("cannot copy window \"{}\" because it has a frame clause", name.value))
                .map_err(|e| match spec.order_by.is_empty() && spec.window_frame.is_none() {
                    true => e.with_hint("Omit the parentheses in this OVER clause."),
                    false => e,
                });
        }
        Ok(base)
    }

    fn frame(&mut self, frame: &ast::WindowFrame, spec: &WindowSpec) -> Result<Frame> {
        let mode = match frame.units {
            WindowFrameUnits::Rows => FrameMode::Rows,
            WindowFrameUnits::Range => FrameMode::Range,
            WindowFrameUnits::Groups => FrameMode::Groups,
        };
        let end = frame.end_bound.as_ref().unwrap_or(&WindowFrameBound::CurrentRow);
        check_bounds(&frame.start_bound, end)?;
        if mode == FrameMode::Groups && spec.order_by.is_empty() {
            let message = "GROUPS mode requires an ORDER BY clause";
            return Err(SqlError::new(SqlState::WINDOWING_ERROR, message));
        }
        let has_offset = |b: &WindowFrameBound| {
            matches!(b, WindowFrameBound::Preceding(Some(_)) | WindowFrameBound::Following(Some(_)))
        };
        if mode == FrameMode::Range && (has_offset(&frame.start_bound) || has_offset(end)) {
            return self.range_frame(&frame.start_bound, end, spec);
        }
        let start = self.frame_bound(&frame.start_bound)?;
        let end = self.frame_bound(end)?;
        Ok(Frame { mode, start, end, ..default_frame() })
    }

    fn frame_bound(&mut self, bound: &WindowFrameBound) -> Result<FrameBound> {
        let mut offset = |tree: &ast::Expr| {
            let value = self.expr_in(Clause::Window, tree)?;
            check_constant(&value)?;
            if !self.can_coerce(value.ty.oid, Oid::INT8, CastContext::Assignment) {
                let shown = self.type_label(value.ty.oid);
                let message = format!("argument of ROWS must be type bigint, not type {shown}");
                return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), value.at));
            }
            self.coerce(value, Oid::INT8, CastContext::Assignment).map(Box::new)
        };
        Ok(match bound {
            WindowFrameBound::CurrentRow => FrameBound::CurrentRow,
            WindowFrameBound::Preceding(None) => FrameBound::UnboundedPreceding,
            WindowFrameBound::Following(None) => FrameBound::UnboundedFollowing,
            WindowFrameBound::Preceding(Some(e)) => FrameBound::Preceding(offset(e)?),
            WindowFrameBound::Following(Some(e)) => FrameBound::Following(offset(e)?),
        })
    }

    /// RANGE with an offset: the limits are the sort key less or plus the offset.
    fn range_frame(
        &mut self,
        start: &WindowFrameBound,
        end: &WindowFrameBound,
        spec: &WindowSpec,
    ) -> Result<Frame> {
        let [key] = spec.order_by.as_slice() else {
            let message = "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
            return Err(SqlError::new(SqlState::WINDOWING_ERROR, message));
        };
        // The type that limits are computed in: wide enough not to overflow, without a clock's wrap.
        let (wide, offset) = match key.expr.ty.oid {
            Oid::INT2 | Oid::INT4 | Oid::INT8 | Oid::NUMERIC => (Oid::NUMERIC, Oid::NUMERIC),
            Oid::FLOAT4 | Oid::FLOAT8 => (Oid::FLOAT8, Oid::FLOAT8),
            Oid::DATE | Oid::TIMESTAMP => (Oid::TIMESTAMP, Oid::INTERVAL),
            Oid::TIMESTAMPTZ => (Oid::TIMESTAMPTZ, Oid::INTERVAL),
            Oid::TIMETZ => (Oid::NUMERIC, Oid::INTERVAL),
            Oid::TIME | Oid::INTERVAL => (Oid::INTERVAL, Oid::INTERVAL),
            other => {
                let shown = self.type_label(other);
                let message =
                    format!("RANGE with offset PRECEDING/FOLLOWING is not supported for column type {shown}");
                return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), key.expr.at));
            }
        };
        let has_zone = key.expr.ty.oid == Oid::TIMETZ;
        let range_key = match has_zone {
            true => self.instant_and_zone(&key.expr)?,
            false => self.coerce(key.expr.clone(), wide, CastContext::Explicit)?,
        };
        let bound = |binder: &mut Self,
                     bound: &WindowFrameBound,
                     is_lower: bool|
         -> Result<(FrameBound, Option<Expr>)> {
            let (tree, preceding) = match bound {
                WindowFrameBound::Preceding(Some(tree)) => (tree, true),
                WindowFrameBound::Following(Some(tree)) => (tree, false),
                other => return Ok((binder.frame_bound(other)?, None)),
            };
            let value = binder.expr_in(Clause::Window, tree)?;
            check_constant(&value)?;
            if !binder.can_coerce(value.ty.oid, offset, CastContext::Implicit) {
                let message = format!(
                    "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {} and offset type {}",
                    binder.type_label(key.expr.ty.oid),
                    binder.type_label(value.ty.oid)
                );
                let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_hint("Cast the offset value to an appropriate type.");
                return Err(place(error, value.at));
            }
            let value = binder.coerce(value, offset, CastContext::Implicit)?;
            let is_time = matches!(key.expr.ty.oid, Oid::TIME | Oid::TIMETZ) && !binder.as_written;
            let is_infinite = matches!(&value.kind, ExprKind::Const(Datum::Interval(it)) if !it.is_finite());
            let value = if is_time && !is_infinite { binder.without_days(value)? } else { value };
            let operator = if preceding != key.descending { "-" } else { "+" };
            let distance = if has_zone { binder.extracted("epoch", &value)? } else { value.clone() };
            let limit = binder.operator(operator, range_key.clone(), distance, value.at)?;
            let limit = match is_infinite && !has_zone {
                true => binder.past_infinite_interval(limit, &range_key, operator, is_lower)?,
                false => binder.past_infinity(limit, &value, is_lower)?,
            };
            let value = Box::new(value);
            let side = if preceding { FrameBound::Preceding(value) } else { FrameBound::Following(value) };
            Ok((side, Some(limit)))
        };
        let (start, first) = bound(self, start, !key.descending)?;
        let (end, last) = bound(self, end, key.descending)?;
        let range = Some(Box::new(FrameRange { key: range_key, start: first, end: last }));
        Ok(Frame { mode: FrameMode::Range, start, end, range, ..default_frame() })
    }

    fn extracted(&mut self, field: &str, value: &Expr) -> Result<Expr> {
        let field = self.literal(Datum::text(field), Oid::TEXT, None)?;
        self.call_named("extract", vec![field, value.clone()], value.at)
    }

    /// The seconds of a `timetz` in UTC. Its zone orders equal instants, so it counts as a fraction of a microsecond.
    fn instant_and_zone(&mut self, time: &Expr) -> Result<Expr> {
        let (instant, zone) = (self.extracted("epoch", time)?, self.extracted("timezone", time)?);
        let scale = self.literal(Datum::text("1e-12"), Oid::NUMERIC, None)?;
        let fraction = self.operator("*", zone, scale, time.at)?;
        self.operator("-", instant, fraction, time.at)
    }

    /// An interval without its months and days, which do not move a time of day.
    fn without_days(&mut self, interval: Expr) -> Result<Expr> {
        let (unit, at) = (self.literal(Datum::text("day"), Oid::TEXT, None)?, interval.at);
        let days = self.call_named("date_trunc", vec![unit, interval.clone()], at)?;
        self.operator("-", interval, days, at)
    }

    /// As `past_infinity`, for types in which that difference is an error.
    fn past_infinite_interval(
        &mut self,
        limit: Expr,
        key: &Expr,
        operator: &str,
        is_lower: bool,
    ) -> Result<Expr> {
        let ty = limit.ty;
        let infinity = |is_negative| Datum::text(if is_negative { "-infinity" } else { "infinity" });
        let opposite = self.literal(infinity(operator == "+"), ty.oid, None)?;
        let arms = vec![(
            self.operator("=", key.clone(), opposite, None)?,
            self.literal(infinity(is_lower), ty.oid, None)?,
        )];
        Ok(Expr::new(ExprKind::Case { operand: None, arms, otherwise: Some(Box::new(limit)) }, ty))
    }

    /// Infinity minus infinity is NaN. As a frame bound it must exclude no value.
    fn past_infinity(&mut self, limit: Expr, offset: &Expr, is_lower: bool) -> Result<Expr> {
        let is_infinite = match &offset.kind {
            ExprKind::Const(Datum::Float8(offset)) => offset.is_infinite(),
            ExprKind::Const(Datum::Numeric(offset)) => !offset.is_finite(),
            _ => false,
        };
        let (ExprKind::Call { args, .. }, true) = (&limit.kind, is_infinite) else { return Ok(limit) };
        let (key, ty) = (args[0].clone(), limit.ty);
        let no_number = self.literal(Datum::text("NaN"), ty.oid, None)?;
        let open =
            self.literal(Datum::text(if is_lower { "-Infinity" } else { "Infinity" }), ty.oid, None)?;
        let of_number = self.operator("<>", key, no_number.clone(), None)?;
        let is_lost = self.operator("=", limit.clone(), no_number, None)?;
        let arms = vec![(join(vec![of_number, is_lost], true), open)];
        Ok(Expr::new(ExprKind::Case { operand: None, arms, otherwise: Some(Box::new(limit)) }, ty))
    }
}

/// Frame offsets are the same for every row.
fn check_constant(value: &Expr) -> Result<()> {
    match own_column(value) {
        None => Ok(()),
        Some(column) => {
            let message = "argument of ROWS must not contain variables";
            Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), column.at))
        }
    }
}

/// Frames that no row could have, as the grammar rejects them.
fn check_bounds(start: &WindowFrameBound, end: &WindowFrameBound) -> Result<()> {
    use WindowFrameBound::{CurrentRow, Following, Preceding};
    let message = match (start, end) {
        (Following(None), _) => "frame start cannot be UNBOUNDED FOLLOWING",
        (_, Preceding(None)) => "frame end cannot be UNBOUNDED PRECEDING",
        (CurrentRow, Preceding(_)) => "frame starting from current row cannot have preceding rows",
        (Following(_), CurrentRow | Preceding(_)) => {
            "frame starting from following row cannot have preceding rows"
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(SqlState::WINDOWING_ERROR, message))
}

fn default_frame() -> Frame {
    Frame {
        mode: FrameMode::Range,
        start: FrameBound::UnboundedPreceding,
        end: FrameBound::CurrentRow,
        exclude: FrameExclude::NoOthers,
        range: None,
    }
}

fn same_window(a: &WindowSpec, b: &WindowSpec) -> bool {
    let keys = a.order_by.len() == b.order_by.len()
        && a.order_by.iter().zip(&b.order_by).all(|(x, y)| {
            (x.descending, x.nulls_first) == (y.descending, y.nulls_first)
                && super::walk::same(&x.expr, &y.expr)
        });
    keys && a.partition_by.len() == b.partition_by.len()
        && a.partition_by.iter().zip(&b.partition_by).all(|(x, y)| super::walk::same(x, y))
        && same_frame(&a.frame, &b.frame)
}
