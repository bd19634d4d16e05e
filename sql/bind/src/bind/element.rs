//! Assignments to an element or slice of an array, or to a place inside a jsonb or hstore: the column becomes the value with
//! that part replaced.

use super::Binder;
use super::coerce::place;
use super::subfield::Assigned;
use sql_catalog::ir::{ARRAY_STORE, Expr, ExprKind, HSTORE_STORE, JSONB_STORE, Subscript};
use sql_syntax::lexer::offset_of;
use sql_types::registry::CastContext;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{AccessExpr, Spanned};

impl Binder<'_> {
    /// The container with the subscripted element, or a part of that element, replaced.
    pub(super) fn with_element(
        &mut self,
        base: Expr,
        chain: &[AccessExpr],
        inner: Assigned<'_>,
    ) -> Result<Expr> {
        let ty = base.ty;
        let subscripts = self.subscripts(chain)?;
        let counts = matches!(subscripts.first(), Some(Subscript::Index(index)) if index.ty.oid == Oid::INT4);
        let part = self.subscript(base.clone(), subscripts)?;
        let element = match ty.oid {
            Oid::BOX | Oid::LSEG => {
                return Err(SqlError::not_built("assigning to a point of a box or a segment"));
            }
            Oid::POINT => Oid::FLOAT8,
            Oid::HSTORE => Oid::TEXT,
            container => self.element_of(container).unwrap_or(container),
        };
        // A slice is itself an array.
        let is_whole = ty.oid == Oid::JSONB || part.ty.oid == ty.oid;
        let target = if is_whole { ty } else { TypeRef { typmod: ty.typmod, ..self.ty(element) } };
        let value = match inner.path {
            [] => self.stored_value(inner.owner, inner.value, target)?,
            _ => {
                let changed = self.with_part(Expr { ty: self.base_type(target), ..part.clone() }, inner)?;
                self.in_domain(changed, target)
            }
        };
        let constant = |value, ty| Expr::new(ExprKind::Const(value), TypeRef::of(ty));
        let (function, shape, places) = match part.kind {
            ExprKind::Subscript { subscripts, .. } => {
                let (shape, places) = flat(subscripts);
                (ARRAY_STORE, shape, places)
            }
            ExprKind::Call { mut args, .. } if ty.oid == Oid::HSTORE => {
                args.remove(0);
                (HSTORE_STORE, "k".to_owned(), args)
            }
            // The path of the call that would read the place.
            ExprKind::Call { mut args, .. } => {
                args.remove(0);
                (JSONB_STORE, if counts { "i" } else { "k" }.to_owned(), args)
            }
            _ => return Err(SqlError::internal("an element that is no subscript")),
        };
        let mut args = vec![
            base,
            value,
            constant(Datum::Oid(element), Oid::OID),
            constant(Datum::text(shape), Oid::TEXT),
        ];
        args.extend(places);
        Ok(Expr::new(ExprKind::Call { function, operator: Oid::NONE, args }, ty))
    }

    fn stored_value(&mut self, owner: &str, value: Expr, target: TypeRef) -> Result<Expr> {
        let base = self.base_type(target);
        if !self.can_coerce(value.ty.oid, base.oid, CastContext::Assignment) {
            let message = format!(
                "subscripted assignment to \"{owner}\" requires type {} but expression is of type {}",
                self.type_label(target.oid),
                self.type_label(value.ty.oid)
            );
            let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                .with_hint("You will need to rewrite or cast the expression.");
            return Err(place(error, value.at));
        }
        let coerced = self.coerce(value, base.oid, CastContext::Assignment)?;
        Ok(self.in_domain(self.apply_typmod(coerced, base, false), target))
    }

    pub(super) fn subscripts(&mut self, chain: &[AccessExpr]) -> Result<Vec<Subscript>> {
        let subscript = |step: &AccessExpr| match step {
            AccessExpr::Subscript(subscript) => self.one_subscript(subscript),
            AccessExpr::Dot(field) => {
                Err(place(SqlError::not_built("assignment to a field of a column"), offset_of(field.span())))
            }
        };
        chain.iter().map(subscript).collect()
    }
}

/// The bounds of subscripts one after the other, and a letter for each subscript that indicates which it has.
fn flat(subscripts: Vec<Subscript>) -> (String, Vec<Expr>) {
    let (mut shape, mut places) = (String::new(), Vec::new());
    for subscript in subscripts {
        let (letter, bounds) = match subscript {
            Subscript::Index(index) => ('i', [Some(index), None]),
            Subscript::Slice { lower, upper } => {
                let letter = match (&lower, &upper) {
                    (Some(_), Some(_)) => 's',
                    (Some(_), None) => 'l',
                    (None, Some(_)) => 'u',
                    (None, None) => ':',
                };
                (letter, [lower, upper])
            }
        };
        shape.push(letter);
        places.extend(bounds.into_iter().flatten());
    }
    (shape, places)
}
