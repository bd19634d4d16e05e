//! Casts and fields that are written as calls (PostgreSQL 15, section 10.3, step 3), and the call that stands for an
//! assignment cast in the statements that the server writes itself.

use super::Binder;
use super::call::is_system;
use super::resolve::{Found, Routine};
use super::scope::Clause;
use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::registry::{CastContext, Registry};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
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

    /// Binds `field(row)` if no function fits, and `type(value)` if none fits exactly. `qualifier` has the name of the
    /// call's schema, and the schemas that it means.
    pub(super) fn call_without_function(
        &mut self,
        qualifier: (Option<&str>, Option<&[Oid]>),
        name: &str,
        found: &Found<Routine<'_>>,
        value: &Expr,
    ) -> Result<Option<Expr>> {
        let qualified =
            qualifier.0.filter(|schema| !is_system(schema)).map(|schema| format!("{schema}.{name}"));
        let key = qualified.as_deref().unwrap_or(name);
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
        let ty = self.called_type(qualifier, (name, key), matches!(found, Found::Function(_)));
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
        if Registry::get().type_by_name(key).is_none_or(|row| row.oid != ty) {
            self.note_type(key, ty);
        }
        self.cast(value.clone(), self.ty(ty)).map(Some)
    }

    /// The type that the name of a call means. A later type must not capture a call in a stored definition, nor a temporary
    /// type any call.
    fn called_type(
        &self,
        (schema, schemas): (Option<&str>, Option<&[Oid]>),
        (name, key): (&str, &str),
        has_function: bool,
    ) -> Option<Oid> {
        let builtin = Registry::get().type_by_name(key).map(|row| row.oid);
        let find = |schema: Oid| self.catalog.type_named(schema, name);
        match (schema, builtin) {
            (Some(schema), _) if is_system(schema) => builtin,
            _ if let Some(bound) = self.stored_type(key) => Some(bound),
            (None, Some(_)) => {
                self.hiding(|it| find(it).filter(|_| !self.catalog.is_temporary(it))).or(builtin)
            }
            _ if has_function && !self.is_new() => None,
            (Some(_), _) => schemas.unwrap_or_default().iter().copied().find_map(find),
            (None, None) if self.is_new() => self.search_path.iter().copied().find_map(find),
            (None, None) => self.unbound(find),
        }
    }
}
