//! `pg_sequence` and `pg_sequences`.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, oid, optional};
use sql_catalog::catalog::{Descriptor, SequenceDescriptor};
use sql_catalog::privilege::need::require_sequence;
use sql_syntax::words::Privileges;
use sql_types::Result;
use sql_types::types::Datum;

use super::CatalogCx;

/// All sequences, by OID.
pub(super) fn all<'a>(cx: &CatalogCx<'a>) -> Vec<&'a SequenceDescriptor> {
    cx.all(|d| if let Descriptor::Sequence(sequence) = d { Some(sequence) } else { None })
}

pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |s: &SequenceDescriptor| {
        vec![
            oid(s.oid),
            oid(s.ty),
            Datum::Int8(s.start),
            Datum::Int8(s.increment),
            Datum::Int8(s.max),
            Datum::Int8(s.min),
            Datum::Int8(s.cache),
            flag(s.cycle),
        ]
    };
    Ok(all(cx).into_iter().map(row).collect())
}

pub(super) fn view(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let reads = Privileges::SELECT.with(Privileges::USAGE);
    let may_read = |s: &SequenceDescriptor| require_sequence(cx.catalog, cx.session.role, s, reads).is_ok();
    let row = |s: &SequenceDescriptor| {
        let last = cx.sequences.get(&s.oid).filter(|state| state.called && may_read(s));
        vec![
            optional(names.schema(s.schema)),
            name(&s.name),
            optional(names.role(s.owner)),
            oid(s.ty),
            Datum::Int8(s.start),
            Datum::Int8(s.min),
            Datum::Int8(s.max),
            Datum::Int8(s.increment),
            flag(s.cycle),
            Datum::Int8(s.cache),
            last.map_or(Datum::Null, |state| Datum::Int8(state.last)),
        ]
    };
    Ok(all(cx).into_iter().map(row).collect())
}
