//! Casts and fields that are written as calls (PostgreSQL 15, section 10.3, step 3), and the call that stands for an
//! assignment cast in the statements that the server writes itself.

use super::Binder;
use super::resolve::{Found, Routine};
use super::scope::Clause;
use super::stored::Naming;
use crate::ir::{CastKind, Expr, ExprKind};
use crate::registry::{CastContext, Registry};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Function;

/// SQL has no syntax for an assignment cast, and CAST would truncate where an assignment fails.
pub(super) const ASSIGNMENT: &str = "assignment cast";

/// Returns SQL that assigns an expression to a type. `parameter` is its number if it is an argument of EXECUTE.
pub fn assignment_text(value: &str, to: Oid, parameter: Option<usize>) -> String {
    let number = parameter.map(|number| format!(", {number}")).unwrap_or_default();
    format!("(pg_catalog.\"{ASSIGNMENT}\"(({value}), '{to}'::pg_catalog.oid{number}))")
}

impl Binder<'_> {
    /// Binds what `assignment_text` has written.
    pub(super) fn assignment_call(&mut self, call: &Function) -> Result<Expr> {
        let around = self.clause;
        if around != Clause::Default {
            self.clause = Clause::Execute;
        }
        let args = self.arguments(call);
        self.clause = around;
        let args = args?.values;
        let exists = |ty: Oid| {
            Registry::get().type_by_oid(ty).is_some()
                || self.catalog.type_descriptor(ty).is_some()
                || self.catalog.is_row_type(ty)
                || self.element_of(ty).is_some()
        };
        let (value, to, number) = match &args[..] {
            [value, Expr { kind: ExprKind::Const(Datum::Oid(to)), .. }, number @ ..] if exists(*to) => {
                (value, self.ty(*to), number)
            }
            _ => return Err(self.no_function(ASSIGNMENT, &args, None)),
        };
        if let [Expr { kind: ExprKind::Const(Datum::Int4(number)), .. }] = number
            && !self.can_coerce(value.ty.oid, self.base_type(to).oid, CastContext::Assignment)
        {
            let [from, to] = [value.ty.oid, to.oid].map(|ty| self.type_label(ty));
            let message =
                format!("parameter ${number} of type {from} cannot be coerced to the expected type {to}");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                .with_hint("You will need to rewrite or cast the expression."));
        }
        self.assign(value.clone(), to, None)
    }

    /// Binds `field(row)` if no function fits, and `type(value)` if none fits exactly. `schemas` are those that qualify the name,
    /// and `key` is the name with its qualifier.
    pub(super) fn call_without_function(
        &mut self,
        schemas: Option<&[Oid]>,
        (name, key): (&str, &str),
        found: &Found<Routine<'_>>,
        value: &Expr,
    ) -> Result<Option<Expr>> {
        let (from, has_function) = (value.ty.oid, !matches!(found, Found::None));
        if matches!(found, Found::Function(function) if function.args == [from]) {
            return Ok(None);
        }
        if !has_function
            && (from == Oid::RECORD || self.catalog.is_row_type(from))
            && let Some((_, field)) = self.fields_of(value).into_iter().flatten().find(|(own, _)| own == key)
        {
            return Ok(Some(field.with_at(value.at)));
        }
        let builtin = Registry::get().type_by_name(key).map(|row| row.oid);
        let ty =
            builtin.or_else(|| self.stored_type(key)).or_else(|| self.unbound_type(schemas, name, found));
        let Some(ty) = ty.filter(|ty| self.category(*ty).0 != 'C') else { return Ok(None) };
        let is_cast = if from == Oid::UNKNOWN {
            matches!(value.kind, ExprKind::Const(_)) || !has_function
        } else if self.is_row(value) && (has_function || !self.is_stored()) {
            false
        } else {
            let path = self.pathway(from, self.base_type(self.ty(ty)).oid, CastContext::Explicit);
            matches!(path, Some(CastKind::Relabel | CastKind::InOut))
        };
        if !is_cast {
            return Ok(None);
        }
        if builtin.is_none() {
            self.note_type(key, ty);
        }
        self.cast(value.clone(), self.ty(ty)).map(Some)
    }

    /// Looks up a type by name. A later type must not capture a call in a stored definition, nor a temporary type any call.
    fn unbound_type(&self, schemas: Option<&[Oid]>, name: &str, found: &Found<Routine<'_>>) -> Option<Oid> {
        if self.is_stored()
            && !matches!(self.names, Naming::Traced(..))
            && matches!(found, Found::Function(_))
        {
            return None;
        }
        schemas.unwrap_or(self.search_path).iter().find_map(|schema| self.catalog.type_named(*schema, name))
    }
}
