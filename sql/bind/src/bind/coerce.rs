//! Coercion: finds the casts that a context allows, applies them, and resolves common types (PostgreSQL 15, chapter 10, "Type
//! Conversion"). `domain`: which domain a value has.

mod domain;

pub use domain::declared_type;
pub(super) use domain::without_base_cast;

use sql_catalog::catalog::{FunctionDescriptor, UserCastMethod};
use sql_catalog::ir::{ArrayElementCast, CastKind, Expr, ExprKind, Offset};
use sql_types::registry::{CastContext, CastMethod, RangeRow, Registry};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::Binder;
use super::row_key::record_of;
use super::tid_range::with_page_number;

/// The pseudo-types that stand for any type.
pub fn is_polymorphic(oid: Oid) -> bool {
    is_any_family(oid) || is_compatible_family(oid)
}

pub(super) fn is_any_family(oid: Oid) -> bool {
    matches!(
        oid,
        Oid::ANYELEMENT
            | Oid::ANYARRAY
            | Oid::ANYNONARRAY
            | Oid::ANYENUM
            | Oid::ANYRANGE
            | Oid::ANYMULTIRANGE
    )
}

pub(super) fn is_compatible_family(oid: Oid) -> bool {
    matches!(
        oid,
        Oid::ANYCOMPATIBLE
            | Oid::ANYCOMPATIBLEARRAY
            | Oid::ANYCOMPATIBLENONARRAY
            | Oid::ANYCOMPATIBLERANGE
            | Oid::ANYCOMPATIBLEMULTIRANGE
    )
}

/// The elements of the two vector types, which cast to arrays of them.
pub(super) fn vector_element(ty: Oid) -> Option<Oid> {
    match ty {
        Oid::INT2VECTOR => Some(Oid::INT2),
        Oid::OIDVECTOR => Some(Oid::OID),
        _ => None,
    }
}

/// Whether a type is the row type of a system catalog. Such rows are plain records and are never stored.
fn is_catalog_row(ty: Oid) -> bool {
    Registry::get().type_by_oid(ty).is_some_and(|row| row.category == 'C')
}

impl Binder<'_> {
    /// The coercion path between two types in that context, if there is one.
    pub(super) fn pathway(&self, from: Oid, to: Oid, context: CastContext) -> Option<CastKind> {
        if from == to {
            return Some(CastKind::Relabel);
        }
        if let Some(row) = Registry::get().cast(from, to) {
            if row.context > context {
                return None;
            }
            return Some(match row.method {
                CastMethod::Function => CastKind::Function(row.function),
                CastMethod::InOut => CastKind::InOut,
                CastMethod::Binary => CastKind::Relabel,
            });
        }
        if let Some(cast) = self.user_cast(from, to) {
            if cast.context() > context {
                return None;
            }
            return Some(match cast.method {
                UserCastMethod::Function(function) => CastKind::Function(function),
                UserCastMethod::InOut => CastKind::InOut,
                UserCastMethod::Binary => CastKind::Relabel,
            });
        }
        if context == CastContext::Explicit
            && let Some(row) = Registry::get().newer_cast(from, to)
        {
            return Some(CastKind::Function(row.function));
        }
        if context == CastContext::Explicit && RangeRow::of_user(from).is_some_and(|row| row.multirange == to)
        {
            return Registry::get()
                .range_constructor("multirange_constructor1")
                .map(|row| CastKind::Function(row.oid));
        }
        if to == Oid::RECORD && self.catalog.is_row_type(from) {
            return Some(CastKind::Relabel);
        }
        if vector_element(from).is_some_and(|element| self.element_of(to) == Some(element)) {
            return Some(CastKind::ArrayElements(ArrayElementCast::Relabel));
        }
        // Nothing casts to a vector but its own text.
        let is_vector = vector_element(to).is_some();
        if let (Some(from), Some(to)) = (self.element_of(from), self.element_of(to))
            && !is_vector
        {
            // These casts are no relabelings, because they check each element.
            let [from, to] = [from, to].map(|element| self.base_type(TypeRef::of(element)).oid);
            if from == to || from == Oid::RECORD && self.catalog.is_row_type(to) {
                return Some(CastKind::ArrayElements(ArrayElementCast::InOut));
            }
            return Some(match self.pathway(from, to, context)? {
                // Element casts are evaluated where no function body can run.
                CastKind::Function(f) if f >= Oid::FIRST_USER => return None,
                CastKind::Function(f) => CastKind::ArrayElements(ArrayElementCast::Function(f)),
                CastKind::Relabel => CastKind::ArrayElements(ArrayElementCast::Relabel),
                CastKind::InOut => CastKind::ArrayElements(ArrayElementCast::InOut),
                CastKind::ArrayElements(_) | CastKind::Length | CastKind::Domain(_) => return None,
            });
        }
        if context >= CastContext::Assignment && self.category(to).0 == 'S' {
            return Some(CastKind::InOut);
        }
        if context >= CastContext::Explicit && self.category(from).0 == 'S' {
            return Some(CastKind::InOut);
        }
        None
    }

    /// Whether `from` can become `to` in that context, one argument on its own.
    pub(super) fn can_coerce(&self, from: Oid, to: Oid, context: CastContext) -> bool {
        if from == to || from == Oid::UNKNOWN || to == Oid::ANY {
            return true;
        }
        match to {
            Oid::ANYELEMENT | Oid::ANYCOMPATIBLE => true,
            Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY => {
                self.element_of(from).is_some() || from == Oid::ANYARRAY
            }
            Oid::ANYNONARRAY | Oid::ANYCOMPATIBLENONARRAY => self.element_of(from).is_none(),
            Oid::ANYENUM => self.is_enum(from),
            Oid::ANYRANGE | Oid::ANYCOMPATIBLERANGE => {
                Registry::get().range(from).is_some_and(|row| row.range == from)
            }
            Oid::ANYMULTIRANGE | Oid::ANYCOMPATIBLEMULTIRANGE => {
                Registry::get().range(from).is_some_and(|row| row.multirange == from)
            }
            Oid::RECORD_ARRAY => self.element_of(from).is_some_and(|e| self.catalog.is_row_type(e)),
            _ if from == Oid::RECORD && (self.catalog.is_row_type(to) || is_catalog_row(to)) => true,
            _ => self.pathway(from, to, context).is_some() || self.descends(from, to),
        }
    }

    /// Coerces without a type modifier; the caller knows that it can.
    pub(super) fn coerce(&mut self, expr: Expr, to: Oid, context: CastContext) -> Result<Expr> {
        let stays = |to| to == Oid::ANY || is_polymorphic(to) || to == Oid::UNKNOWN || is_catalog_row(to);
        if expr.ty.oid == to || stays(to) {
            return Ok(expr);
        }
        let explicit = context == CastContext::Explicit;
        if expr.ty.oid == Oid::RECORD && self.catalog.is_row_type(to) {
            return self.record_to_row(expr, to, context);
        }
        if expr.ty.oid == Oid::UNKNOWN {
            match expr.kind {
                ExprKind::Const(value) => return self.literal(value, to, expr.at),
                ExprKind::Param(n) => return self.type_param(n, to, expr.at),
                _ => {}
            }
        }
        let ty = match self.catalog.with_element_collation(expr.ty) {
            of_elements if of_elements != expr.ty => self.under_collation(self.ty(to), of_elements.collation),
            _ => self.ty(to),
        };
        let from = if expr.ty.oid == Oid::UNKNOWN { Oid::TEXT } else { expr.ty.oid };
        let kind = match self.pathway(from, to, context) {
            Some(CastKind::Relabel) if from == to => CastKind::Relabel,
            Some(kind) => kind,
            None if expr.ty.oid == Oid::UNKNOWN => CastKind::InOut,
            None if self.descends(from, to) => return self.as_ancestor(expr, to, explicit),
            None => return Err(self.cannot_cast(expr.ty.oid, to, expr.at)),
        };
        self.note_cast(expr.ty.oid, to);
        if let CastKind::Function(function) = kind
            && let Some(function) = self.catalog.function(function)
        {
            return self.cast_by(function, expr, to, explicit);
        }
        // varchar as text and the like keep their modifier.
        let at = expr.at;
        Ok(Expr::new(ExprKind::Cast { kind, arg: Box::new(expr), explicit }, ty).with_at(at))
    }

    /// Calls a user-defined cast function, which may also take the type modifier and whether the cast is explicit.
    fn cast_by(
        &mut self,
        function: &FunctionDescriptor,
        value: Expr,
        to: Oid,
        explicit: bool,
    ) -> Result<Expr> {
        let (at, cast) = (value.at, self.catalog.cast(value.ty.oid, to));
        let modifier = Expr::constant(Datum::Int4(-1), self.ty(Oid::INT4));
        let is_explicit = Expr::constant(Datum::Bool(explicit), self.ty(Oid::BOOL));
        let given = [value, modifier, is_explicit].into_iter().take(function.args.len());
        // The text does not name the function, so there is no name to record.
        let mut call = self.user_call(function, given.map(Some), None)?.with_at(at);
        if let (ExprKind::Call { function: called, operator, .. }, Some(cast)) = (&mut call.kind, cast)
            && *called == function.oid
        {
            *operator = cast.oid;
        }
        Ok(call)
    }

    fn type_param(&mut self, n: u16, to: Oid, at: Offset) -> Result<Expr> {
        let known = self.params.get(n);
        if known == Oid::UNKNOWN {
            self.params.types[usize::from(n) - 1] = to;
        } else if known != to {
            let error = SqlError::new(
                SqlState::AMBIGUOUS_PARAMETER,
                format!("inconsistent types deduced for parameter ${n}"),
            )
            .with_detail(format!("{} versus {}", self.type_label(known), self.type_label(to)));
            return Err(place(error, at));
        }
        Ok(Expr::new(ExprKind::Param(n), self.ty(to)).with_at(at))
    }

    pub(super) fn cannot_cast(&self, from: Oid, to: Oid, at: Offset) -> SqlError {
        let message = format!("cannot cast type {} to {}", self.type_label(from), self.type_label(to));
        place(SqlError::new(SqlState::CANNOT_COERCE, message), at)
    }

    /// Applies a type modifier, where the target has one and the value may differ.
    pub(super) fn apply_typmod(&self, expr: Expr, target: TypeRef, explicit: bool) -> Expr {
        if target.typmod < 0 || (expr.ty.oid == target.oid && expr.ty.typmod == target.typmod) {
            return expr;
        }
        let at = expr.at;
        let ty = TypeRef { typmod: target.typmod, ..expr.ty };
        let kind = CastKind::Length;
        Expr::new(ExprKind::Cast { kind, arg: Box::new(expr), explicit }, ty).with_at(at)
    }

    /// `expr::type`.
    pub(super) fn cast(&mut self, expr: Expr, target: TypeRef) -> Result<Expr> {
        if self.catalog.domain(target.oid).is_some() {
            if self.is_column_of(&expr, target.oid) {
                return Ok(expr);
            }
            // A parameter that gets its type here is input of the domain, which rejects what a cast would cut.
            let is_input = expr.ty.oid == Oid::UNKNOWN && matches!(expr.kind, ExprKind::Param(_));
            let base = self.base_type(target);
            let value = if is_input { self.assign(expr, base, None)? } else { self.cast(expr, base)? };
            let ty = self.under_collation(value.ty, self.base_type(target).collation);
            return Ok(Expr { ty, ..checked(value, target.oid, true) });
        }
        if let Some(interval) = self.interval_literal(&expr, target)? {
            return Ok(interval);
        }
        let from = expr.ty.oid;
        if target.oid == Oid::RECORD && self.catalog.is_row_type(from) {
            return Ok(expr);
        }
        if !self.can_coerce(from, target.oid, CastContext::Explicit) {
            return Err(self.cannot_cast(from, target.oid, expr.at));
        }
        let expr = if target.oid == Oid::POINT { with_page_number(expr) } else { expr };
        let coerced = self.coerce(expr, target.oid, CastContext::Explicit)?;
        // A function that takes the modifier applies it: the low bits of a number are its last ones.
        if let ExprKind::Cast { kind: CastKind::Function(function), .. } = &coerced.kind
            && from != target.oid
            && Registry::get().proc(*function).is_some_and(|row| row.args.len() > 1)
        {
            let ty = coerced.ty.with_typmod(target.typmod);
            return Ok(Expr { ty, ..coerced });
        }
        Ok(self.apply_typmod(coerced, target, true))
    }

    /// Coerces to a column's type as an assignment; `column` names it for the error.
    pub(super) fn assign(&mut self, expr: Expr, target: TypeRef, column: Option<&str>) -> Result<Expr> {
        if matches!(expr.kind, ExprKind::Default) {
            return Ok(Expr { ty: target, ..expr });
        }
        if self.catalog.domain(target.oid).is_some() {
            let value = self.assign(expr, self.base_type(target), column)?;
            return Ok(self.in_domain(value, target));
        }
        if let Some(interval) = self.interval_literal(&expr, target)? {
            return Ok(interval);
        }
        let from = expr.ty.oid;
        if !self.can_coerce(from, target.oid, CastContext::Assignment) {
            let (to, from) = (self.type_label(target.oid), self.type_label(from));
            let message = match column {
                Some(name) => format!("column \"{name}\" is of type {to} but expression is of type {from}"),
                None => format!("cannot cast type {from} to {to}"),
            };
            let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                .with_hint("You will need to rewrite or cast the expression.");
            return Err(place(error, expr.at));
        }
        let coerced = self.coerce(expr, target.oid, CastContext::Assignment)?;
        Ok(self.apply_typmod(coerced, target, false))
    }

    /// Coerces a value of the base type to the type itself, checking a domain's constraints.
    pub(super) fn in_domain(&self, value: Expr, domain: TypeRef) -> Expr {
        if self.catalog.domain(domain.oid).is_none() {
            return value;
        }
        checked(value, domain.oid, false)
    }

    /// The common type of several expressions, as for UNION, CASE, ARRAY, VALUES.
    pub(super) fn common_type(&self, context: &str, exprs: &[&Expr]) -> Result<Oid> {
        let known = |e: &&&Expr| e.ty.oid != Oid::UNKNOWN;
        let Some(first) = exprs.iter().find(known) else { return Ok(Oid::TEXT) };
        let mut best = first.ty.oid;
        if exprs.iter().all(|e| e.ty.oid == best) {
            return Ok(best);
        }
        let (mut category, mut preferred) = self.category(best);
        for expr in exprs.iter().filter(known) {
            let ty = expr.ty.oid;
            if ty == best {
                continue;
            }
            let (its_category, its_preferred) = self.category(ty);
            if its_category != category {
                let message = format!(
                    "{context} types {} and {} cannot be matched",
                    self.type_label(best),
                    self.type_label(ty)
                );
                return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), expr.at));
            }
            if !preferred
                && self.can_coerce(best, ty, CastContext::Implicit)
                && !self.can_coerce(ty, best, CastContext::Implicit)
            {
                (best, category, preferred) = (ty, its_category, its_preferred);
            }
        }
        Ok(best)
    }

    /// Coerces to a common type, with the error that names the context.
    pub(super) fn to_common(&mut self, expr: Expr, to: Oid, context: &str) -> Result<Expr> {
        if !self.can_coerce(expr.ty.oid, to, CastContext::Implicit) {
            let message = format!(
                "{context} could not convert type {} to {}",
                self.type_label(expr.ty.oid),
                self.type_label(to)
            );
            return Err(place(SqlError::new(SqlState::CANNOT_COERCE, message), expr.at));
        }
        self.coerce(expr, to, CastContext::Implicit)
    }

    /// Coerces all expressions to their common type.
    pub(super) fn unify(&mut self, exprs: Vec<Expr>, context: &str) -> Result<(Vec<Expr>, TypeRef)> {
        let common = self.common_type(context, &exprs.iter().collect::<Vec<_>>())?;
        let exprs: Vec<Expr> =
            exprs.into_iter().map(|e| self.to_common(e, common, context)).collect::<Result<_>>()?;
        let first = exprs.first().map_or(-1, |e| e.ty.typmod);
        let typmod = if exprs.iter().all(|e| e.ty.typmod == first) { first } else { -1 };
        let ty = match common {
            Oid::RECORD => record_of(self.catalog, exprs.iter().map(|e| e.ty)),
            _ => self.ty(common),
        };
        Ok((exprs, ty.with_typmod(typmod)))
    }

    /// A predicate: boolean, or the error that names the clause.
    pub(super) fn boolean(&mut self, expr: Expr, clause: &str) -> Result<Expr> {
        let from = expr.ty.oid;
        if from == Oid::BOOL {
            return Ok(expr);
        }
        if !self.can_coerce(from, Oid::BOOL, CastContext::Assignment) {
            let message =
                format!("argument of {clause} must be type boolean, not type {}", self.type_label(from));
            return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), expr.at));
        }
        self.coerce(expr, Oid::BOOL, CastContext::Assignment)
    }

    /// Unknown literals become text where nothing else determines their type.
    pub(super) fn unknown_to_text(&mut self, expr: Expr) -> Expr {
        if expr.ty.oid != Oid::UNKNOWN {
            return expr;
        }
        match self.coerce(expr.clone(), Oid::TEXT, CastContext::Implicit) {
            Ok(text) => text,
            Err(_) => expr,
        }
    }
}

/// Sets an error's position, when known.
pub(super) fn place(error: SqlError, at: Offset) -> SqlError {
    match at {
        Some(at) => error.at(at),
        None => error,
    }
}

/// A value that has to meet the constraints of a domain.
fn checked(value: Expr, domain: Oid, explicit: bool) -> Expr {
    let (ty, at, kind) = (value.ty, value.at, CastKind::Domain(domain));
    Expr::new(ExprKind::Cast { kind, arg: Box::new(value), explicit }, ty).with_at(at)
}
