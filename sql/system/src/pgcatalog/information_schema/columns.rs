//! `information_schema.columns`.

use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::acl::is_secret;
use sql_catalog::catalog::builtin::value::{name, optional, yes};
use sql_catalog::catalog::{Column, Identity, TableDescriptor};
use sql_syntax::words::ObjectKind;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeLookup, TypeRef, format_type};
use sql_types::{Oid, Result};

use super::{all_tables, database, own_views, sees, sees_column};
use crate::pgcatalog::expression::{self, StoredExprKind, Style};
use crate::pgcatalog::updatable::{self, Triggers};
use crate::pgcatalog::{CatalogCx, types};

/// Bytes that a character may take.
const BYTES_A_CHARACTER: i32 = 4;
/// Maximum length of the text in bytes.
const MAX_LENGTH: i32 = 1 << 30;
/// Digits after the second's point.
const MICROSECONDS: i32 = 6;

struct Shown<'a> {
    schema: Datum,
    table: &'a str,
    column: &'a str,
    number: i16,
    ty: TypeRef,
    /// The type as declared; differs from `ty` for a domain.
    declared: Oid,
    not_null: bool,
    default: Datum,
    identity: Option<(Identity, [Datum; 4], bool)>,
    generated: Datum,
    updatable: bool,
}

/// Bits of an integer or floating-point type.
pub(super) fn bits(ty: Oid) -> Option<i32> {
    match ty {
        Oid::INT2 => Some(16),
        Oid::INT4 => Some(32),
        Oid::INT8 => Some(64),
        Oid::FLOAT4 => Some(24),
        Oid::FLOAT8 => Some(53),
        _ => None,
    }
}

fn number(value: Option<i32>) -> Datum {
    value.map_or(Datum::Null, Datum::Int4)
}

/// Length in characters and in bytes.
pub(crate) fn lengths(ty: TypeRef) -> (Option<i32>, Option<i32>) {
    match ty.oid {
        Oid::VARCHAR | Oid::BPCHAR if ty.typmod > 0 => {
            let characters = ty.typmod - 4;
            (Some(characters), Some(characters.saturating_mul(BYTES_A_CHARACTER)))
        }
        Oid::BIT | Oid::VARBIT if ty.typmod > 0 => (Some(ty.typmod), None),
        Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR => (None, Some(MAX_LENGTH)),
        _ => (None, None),
    }
}

/// Precision, its radix, and scale.
pub(crate) fn numeric(ty: TypeRef) -> (Option<i32>, Option<i32>, Option<i32>) {
    match ty.oid {
        Oid::NUMERIC if ty.typmod > 0 => {
            let (precision, scale) = sql_types::types::typmod::numeric_parts(ty.typmod);
            (Some(precision), Some(10), Some(scale))
        }
        Oid::NUMERIC => (None, Some(10), None),
        Oid::INT2 | Oid::INT4 | Oid::INT8 => (bits(ty.oid), Some(2), Some(0)),
        Oid::FLOAT4 | Oid::FLOAT8 => (bits(ty.oid), Some(2), None),
        _ => (None, None, None),
    }
}

pub(crate) fn datetime(ty: TypeRef) -> Option<i32> {
    match ty.oid {
        Oid::DATE => Some(0),
        Oid::TIME | Oid::TIMETZ | Oid::TIMESTAMP | Oid::TIMESTAMPTZ if ty.typmod >= 0 => Some(ty.typmod),
        Oid::INTERVAL if ty.typmod >= 0 && ty.typmod & 0xffff != 0xffff => Some(ty.typmod & 0xffff),
        Oid::TIME | Oid::TIMETZ | Oid::TIMESTAMP | Oid::TIMESTAMPTZ | Oid::INTERVAL => Some(MICROSECONDS),
        _ => None,
    }
}

/// `YEAR TO MONTH` of an interval declared with fields.
pub(crate) fn interval_fields(ty: TypeRef) -> Option<String> {
    let shown = (ty.oid == Oid::INTERVAL && ty.typmod >= 0).then(|| format_type(ty.oid, ty.typmod))?;
    let fields = shown.strip_prefix("interval ")?.split('(').next()?.trim().to_uppercase();
    (!fields.is_empty()).then_some(fields)
}

/// `data_type`.
fn data_type(cx: &CatalogCx<'_>, ty: Oid) -> String {
    let builtin = Registry::get().type_by_oid(ty);
    let is_array = Registry::get().array_element(ty).is_some() || cx.names().array_element(ty).is_some();
    match builtin {
        _ if is_array => "ARRAY".to_owned(),
        Some(row) if !row.is_of_extension() => format_type_without_length(ty),
        _ => "USER-DEFINED".to_owned(),
    }
}

/// The columns of the standard's views that describe a type.
pub(super) fn described(cx: &CatalogCx<'_>, ty: TypeRef) -> Vec<(&'static str, Datum)> {
    let (characters, octets) = lengths(ty);
    let (precision, radix, scale) = numeric(ty);
    vec![
        ("data_type", name(data_type(cx, ty.oid))),
        ("character_maximum_length", number(characters)),
        ("character_octet_length", number(octets)),
        ("numeric_precision", number(precision)),
        ("numeric_precision_radix", number(radix)),
        ("numeric_scale", number(scale)),
        ("datetime_precision", number(datetime(ty))),
        ("interval_type", optional(interval_fields(ty))),
    ]
}

impl Shown<'_> {
    fn row(self, cx: &CatalogCx<'_>) -> Row {
        let names = cx.names();
        let null = || Datum::Null;
        let data_type = data_type(cx, self.ty.oid);
        let (characters, octets) = lengths(self.ty);
        let (precision, radix, scale) = numeric(self.ty);
        let under = cx
            .catalog
            .collation_name(self.ty.collation)
            .filter(|_| self.ty.collation != Oid::DEFAULT_COLLATION);
        let collation = |text: Datum| if under.is_some() { text } else { Datum::Null };
        let domain = (self.declared != self.ty.oid).then(|| types::schema_and_name(&names, self.declared));
        let (udt_schema, udt_name) = types::schema_and_name(&names, self.ty.oid);
        let identity = self.identity;
        let identity_word = identity.as_ref().map(|(kind, ..)| match kind {
            Identity::Always => "ALWAYS",
            Identity::ByDefault => "BY DEFAULT",
        });
        let is_identity = identity.is_some();
        let ([start, increment, maximum, minimum], cycle) = match identity {
            Some((_, numbers, cycle)) => (numbers, cycle),
            None => ([null(), null(), null(), null()], false),
        };
        let is_generated = !self.generated.is_null();
        vec![
            database(cx),
            self.schema,
            name(self.table),
            name(self.column),
            Datum::Int4(i32::from(self.number)),
            self.default,
            yes(!self.not_null),
            name(data_type),
            number(characters),
            number(octets),
            number(precision),
            number(radix),
            number(scale),
            number(datetime(self.ty)),
            optional(interval_fields(self.ty)),
            null(),
            null(),
            null(),
            null(),
            collation(database(cx)),
            optional(under.and_then(|(schema, _)| names.schema(schema))),
            optional(under.map(|(_, name)| name)),
            if domain.is_some() { database(cx) } else { null() },
            optional(domain.as_ref().map(|(schema, _)| schema)),
            optional(domain.as_ref().map(|(_, name)| name)),
            database(cx),
            name(udt_schema),
            name(udt_name),
            null(),
            null(),
            null(),
            null(),
            name(self.number.to_string()),
            yes(false),
            yes(is_identity),
            optional(identity_word),
            start,
            increment,
            maximum,
            minimum,
            yes(cycle),
            name(if is_generated { "ALWAYS" } else { "NEVER" }),
            self.generated,
            yes(self.updatable),
        ]
    }
}

/// `format_type(oid, null)`: `character`, where a modifier of -1 would say `bpchar`.
fn format_type_without_length(ty: Oid) -> String {
    sql_types::types::format_type_be(ty)
}

pub(in crate::pgcatalog) fn columns(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = Vec::new();
    for table in cx.virtual_tables().filter(|t| cx.session.superuser || !is_secret(t)) {
        for (number, column) in (1..).zip(table.columns_in(cx.session.postgres_version())) {
            let shown = Shown {
                schema: name(table.schema_name()),
                table: table.name,
                column: column.name,
                number,
                ty: column.ty,
                declared: column.declared,
                not_null: column.not_null,
                default: Datum::Null,
                identity: None,
                generated: Datum::Null,
                updatable: table.kind == 'r',
            };
            rows.push(shown.row(cx));
        }
    }
    let wanted = "SELECT, INSERT, UPDATE, REFERENCES";
    for table in all_tables(cx) {
        let all = sees(cx, ObjectKind::Table, table.owner, table.acl.as_ref(), wanted);
        let seen = table.live_columns().filter(|c| all || sees_column(cx, table.owner, c, wanted));
        rows.extend(seen.map(|c| of_table(cx, table, c).row(cx)));
    }
    for view in own_views(cx) {
        let all = sees(cx, ObjectKind::Table, view.owner, view.acl.as_ref(), wanted);
        let table = view.as_table();
        let seen = table.columns.iter().filter(|c| all || sees_column(cx, view.owner, c, wanted));
        rows.extend(seen.map(|c| {
            let updatable = updatable::column(&names, view.oid, c.number, Triggers::Ignored);
            Shown { updatable, ..of_table(cx, &table, c) }.row(cx)
        }));
    }
    Ok(rows)
}

fn plain<'a>(
    cx: &CatalogCx<'_>,
    schema: Datum,
    table: &'a str,
    column: &'a Column,
    updatable: bool,
) -> Shown<'a> {
    Shown {
        schema,
        table,
        column: &column.name,
        number: column.number,
        ty: cx.catalog.base_type(column.ty),
        declared: column.ty.oid,
        not_null: column.not_null
            || (column.rejects_nulls() && cx.session.behavior().has_not_null_constraints),
        default: Datum::Null,
        identity: None,
        generated: Datum::Null,
        updatable,
    }
}

fn of_table<'a>(cx: &CatalogCx<'_>, table: &'a TableDescriptor, column: &'a Column) -> Shown<'a> {
    let names = cx.names();
    let text = |text: &String| {
        name(expression::shown(&names, table, StoredExprKind::Column(column.number), text, Style::Plain))
    };
    let identity = column.identity.map(|kind| {
        let sequence = cx.catalog.sequence_of_column(table.oid, column.number);
        let part = |value: fn(&sql_catalog::catalog::SequenceDescriptor) -> i64| {
            sequence.map_or(Datum::Null, |s| name(value(s).to_string()))
        };
        let numbers = [part(|s| s.start), part(|s| s.increment), part(|s| s.max), part(|s| s.min)];
        (kind, numbers, sequence.is_some_and(|s| s.cycle))
    });
    Shown {
        default: column.default.as_ref().map_or(Datum::Null, text),
        identity,
        generated: column.generated.as_ref().map_or(Datum::Null, text),
        ..plain(cx, optional(names.schema(table.schema)), &table.name, column, true)
    }
}
