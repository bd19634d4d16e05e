//! Applies modifiers and domains where the binder could not put a cast: to the elements of arrays, and to rows that functions
//! return.

use sql_catalog::ir::ArrayElementCast;
use sql_functions::cast::relabel;
use sql_types::types::format::OutputFormat;
use sql_types::types::{ArrayValue, Coercion, Datum, Io, TypeLookup, TypeRef, apply_typmod};
use sql_types::{Oid, Result};

use super::CallContext;

/// Makes a value of a base type one of the declared type: applies the length or scale, and checks the domain.
pub fn constrain(cx: &CallContext<'_>, declared: TypeRef, value: Datum, coercion: Coercion) -> Result<Datum> {
    let base = cx.catalog.base_type(declared);
    let value = apply_typmod(base, value, coercion)?;
    if base.oid != declared.oid {
        cx.check_domain(declared.oid, &value)?;
    }
    Ok(value)
}

/// A cast between two array types, at least one of them user-defined.
#[derive(Clone, Copy, Debug)]
pub(super) struct UserArrayCast {
    pub(super) kind: ArrayElementCast,
    pub(super) from: Oid,
    pub(super) to: Oid,
    pub(super) coercion: Coercion,
}

impl UserArrayCast {
    /// `function` applies the cast function, if there is one, to an element.
    pub(super) fn apply(
        &self,
        cx: &CallContext<'_>,
        array: &Datum,
        function: &dyn Fn(&Datum) -> Result<Datum>,
    ) -> Result<Datum> {
        let Datum::Array(array) = array else { return Ok(Datum::Null) };
        let io = cx.io();
        let [from, declared] = [self.from, self.to].map(|ty| io.array_element(ty).unwrap_or(array.element));
        let (from, to) = (io.base_of(from), io.base_of(declared));
        let element = |value: &Datum| {
            let value = match self.kind {
                _ if value.is_null() || from == to => value.clone(),
                ArrayElementCast::InOut => cx.with_current(|cx| through_text(cx.io(), from, to, value))?,
                _ => relabel(&cx.kernel(&[], to), &[function(value)?])?,
            };
            constrain(cx, TypeRef::of(declared), value, self.coercion)
        };
        let items = array.items.iter().map(element).collect::<Result<Vec<_>>>()?;
        Ok(Datum::Array(
            ArrayValue { element: io.value_element(declared), dims: array.dims.clone(), items }.into(),
        ))
    }
}

fn through_text(io: Io<'_>, from: Oid, to: Oid, value: &Datum) -> Result<Datum> {
    // The fields of a record that gets a row type must not lose digits or time zones on the way.
    let exact = OutputFormat { time_zone: io.fmt.time_zone.clone(), ..OutputFormat::default() };
    let fmt = if io.lookup.row_shape(to).is_some() { &exact } else { io.fmt };
    let text = Io { fmt, ..io }.try_to_text(from, value)?.unwrap_or_default();
    io.input(TypeRef::of(to), &text)
}
