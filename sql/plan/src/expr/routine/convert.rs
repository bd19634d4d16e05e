//! Assignment conversions between types, and replacement of one part of a value.

use sql_bind::bind::bind_assignment;
use sql_catalog::ir::{ARRAY_STORE, CastKind, Expr, ExprKind, JSONB_STORE};
use sql_syntax::plpgsql::program::Part;
use sql_types::registry::Registry;
use sql_types::types::{self, ArrayValue, Coercion, Datum, RowShape, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{Env, Typed, Value};
use crate::expr::{DomainRules, EvalContext, compile, special};

/// A row of a type that knows what its fields are called.
pub(super) fn with_names(value: Datum, shape: &RowShape) -> Datum {
    match &value {
        Datum::Record(row) if row.names.as_ref() != Some(&shape.names) => {
            shape.row(row.iter().map(|(_, value)| value.clone()))
        }
        _ => value,
    }
}

impl Env<'_> {
    /// Only a null can have a domain as its type. It comes from an outer join or a subquery, and that domain accepts it.
    #[inline]
    pub(super) fn converted(&self, (value, from): Value, to: &Typed) -> Result<Datum> {
        if to.domain == Some(from.oid) && value.is_null() {
            return Ok(value);
        }
        let is_same = from.oid == to.ty.oid && to.ty.typmod < 0 && to.row.is_none();
        let value = if is_same || value.is_null() { value } else { self.changed((value, from), to)? };
        self.check_domain(to.domain, &value)?;
        if to.ty.oid == Oid::RECORD {
            sql_types::memory::check_row(std::slice::from_ref(&value))?;
        }
        Ok(value)
    }

    fn changed(&self, (value, from): Value, to: &Typed) -> Result<Datum> {
        let value = match (&value, &to.row) {
            (Datum::Record(_), Some(shape)) if from.oid == to.ty.oid && from.oid != Oid::RECORD => {
                return Ok(with_names(value, shape));
            }
            (Datum::Record(row), Some(shape)) => {
                return self.row(shape, row.iter().map(|(ty, value)| (value.clone(), TypeRef::of(*ty))));
            }
            _ if from.oid == to.ty.oid => value,
            _ => self.cast(value, from.oid, to.ty.oid)?,
        };
        types::apply_typmod(to.ty, value, Coercion::Assignment)
    }

    /// Where no cast is for assignments, the text of the value is read.
    fn cast(&self, value: Datum, from: Oid, to: Oid) -> Result<Datum> {
        let make = || {
            let bound = bind_assignment(self.call.catalog, self.call.session, from, TypeRef::of(to))?;
            let bound = bound.unwrap_or_else(|| {
                let arg = Box::new(Expr::new(ExprKind::Param(1), TypeRef::of(from)));
                Expr::new(ExprKind::Cast { kind: CastKind::InOut, arg, explicit: false }, TypeRef::of(to))
            });
            Ok((from, to, compile(&bound, &|_| None)?))
        };
        let cast = self.routine.casts.get(|cast| (cast.0, cast.1) == (from, to), make)?;
        cast.2.eval(&EvalContext { call: self.call, params: &[value] }, &[])
    }

    /// A value as one of a built-in type.
    #[inline]
    pub fn value_as(&self, value: Value, to: Oid) -> Result<Datum> {
        if value.1.oid == to { Ok(value.0) } else { self.converted(value, &Typed::plain(TypeRef::of(to))) }
    }

    /// A row of these fields, which lacks or leaves out what does not fit.
    pub(super) fn row(&self, shape: &RowShape, mut values: impl Iterator<Item = Value>) -> Result<Datum> {
        let mut fields = Vec::with_capacity(shape.fields.len());
        for field in &shape.fields {
            let value = values.next().unwrap_or((Datum::Null, field.base));
            fields.push(self.converted(value, &Typed::of_part(self.call.catalog, field.ty))?);
        }
        Ok(shape.row(fields))
    }

    /// Reports 23502 or 23514 for a value that a domain does not have.
    #[inline]
    pub(super) fn check_domain(&self, domain: Option<Oid>, value: &Datum) -> Result<()> {
        let Some(domain) = domain else { return Ok(()) };
        DomainRules::of(self.call.catalog, domain)?
            .check(&EvalContext { call: self.call, params: &[] }, value)
    }

    /// The type of the elements of an array, which have its modifier.
    pub(super) fn element_of(&self, array: TypeRef) -> Option<TypeRef> {
        let builtin = Registry::get().array_element(array.oid);
        let element = builtin.or_else(|| self.call.catalog.user_array_element(array.oid))?;
        Some(TypeRef::of(element).with_typmod(array.typmod))
    }

    /// A value of the variable `name`, or of a part of it, with `new` at the end of a path.
    pub(super) fn stored(
        &self,
        name: &str,
        (old, typed): (Datum, &Typed),
        (path, subscripts): (&[Part], &[Value]),
        new: Value,
    ) -> Result<Datum> {
        let whole = match path.split_first() {
            None => return self.converted(new, typed),
            Some((Part::Field(field), rest)) => {
                let (at, shape) = typed.field(name, field)?;
                let mut values = match &old {
                    Datum::Record(row) => row.iter().map(|(_, value)| value.clone()).collect(),
                    _ => vec![],
                };
                values.resize(shape.fields.len(), Datum::Null);
                let part = Typed::of_part(self.call.catalog, shape.fields[at].ty);
                values[at] = self.stored(name, (values[at].clone(), &part), (rest, subscripts), new)?;
                shape.row(values)
            }
            Some((Part::Subscripts(shape), [])) if typed.ty.oid == Oid::JSONB => {
                self.stored_in_jsonb(old, shape, subscripts, new)?
            }
            Some((Part::Subscripts(shape), rest)) => {
                let element = self.element_of(typed.ty).ok_or_else(|| self.without_subscripts(typed.ty))?;
                let count =
                    shape.chars().map(|letter| usize::from(letter != ':') + usize::from(letter == 's'));
                let (own, further) = subscripts.split_at(count.sum());
                let bounds = own.iter().map(|bound| self.value_as(bound.clone(), Oid::INT4));
                let bounds = bounds.collect::<Result<Vec<_>>>()?;
                let new = if shape.contains(|letter| letter != 'i') {
                    self.stored(name, (Datum::Null, &Typed::plain(typed.ty)), (rest, further), new)?
                } else {
                    let part =
                        (special::subscript(&old, &bounds)?, &Typed::of_part(self.call.catalog, element));
                    self.stored(name, part, (rest, further), new)?
                };
                let args = [old, new, Datum::Oid(element.oid), Datum::text(shape)];
                self.store(ARRAY_STORE, &args.into_iter().chain(bounds).collect::<Vec<_>>())?
            }
        };
        self.check_domain(typed.domain, &whole)?;
        Ok(whole)
    }

    /// See `ir::JSONB_STORE` for its arguments.
    fn stored_in_jsonb(&self, old: Datum, shape: &str, steps: &[Value], new: Value) -> Result<Datum> {
        if shape.contains(|letter| letter != 'i') {
            return Err(SqlError::new(
                SqlState::DATATYPE_MISMATCH,
                "jsonb subscript does not support slices",
            ));
        }
        let is_number = steps.first().is_some_and(|(_, ty)| matches!(ty.oid, Oid::INT2 | Oid::INT4));
        let steps = steps.iter().map(|step| self.value_as(step.clone(), Oid::TEXT)).collect::<Result<_>>()?;
        let path = Datum::Array(ArrayValue::of(Oid::TEXT, steps).into());
        let first = Datum::text(if is_number { "i" } else { "k" });
        self.store(JSONB_STORE, &[old, self.value_as(new, Oid::JSONB)?, Datum::Oid(Oid::JSONB), first, path])
    }

    fn store(&self, function: Oid, args: &[Datum]) -> Result<Datum> {
        let store =
            sql_functions::scalar(function).ok_or_else(|| SqlError::internal("no assignment to elements"))?;
        store(&self.call.kernel(&[], Oid::UNKNOWN), args)
    }

    fn without_subscripts(&self, ty: TypeRef) -> SqlError {
        let ty = self.call.io().type_name(ty.oid);
        let message = format!("cannot subscript type {ty} because it does not support subscripting");
        SqlError::new(SqlState::DATATYPE_MISMATCH, message)
    }
}
