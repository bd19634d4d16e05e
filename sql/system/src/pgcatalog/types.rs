//! `pg_type`, `pg_enum` and `pg_range`.

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::definition::INFORMATION_SCHEMA;
use sql_catalog::catalog::builtin::value::{flag, letter, name, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{AccessMethod, Descriptor, Domain, TypeDefinition, TypeDescriptor};
use sql_types::oid::derived;
use sql_types::registry::{RangeRow, Registry};
use sql_types::types::{Datum, EnumValue};
use sql_types::{Oid, Result};

use super::{CatalogCx, expression, privilege};

/// Columns of `pg_type` that a domain does not share with its base type, by position.
const KIND: usize = 6;
const PREFERRED: usize = 8;
const RELATION: usize = 11;
const SUBSCRIPT: usize = 12;
const ELEMENT: usize = 13;
const ARRAY: usize = 14;
const INPUT: usize = 15;
const RECEIVE: usize = 17;
const MODIFIER_IN: usize = 19;
const MODIFIER_OUT: usize = 20;
const NOT_NULL: usize = 24;
const BASE: usize = 25;
const MODIFIER: usize = 26;
const DIMENSIONS: usize = 27;
const COLLATION: usize = 28;
const DEFAULT_TREE: usize = 29;
const DEFAULT: usize = 30;
const ACL: usize = 31;

/// A type that is not built in.
struct Type {
    oid: Oid,
    name: String,
    schema: Oid,
    owner: Oid,
    kind: Kind,
    relation: Oid,
    element: Oid,
    array: Oid,
    acl: Datum,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Enum,
    Row,
    /// By the alignment of its elements.
    Array(char),
    Range(char),
    Multirange(char),
}

fn function(name: &str) -> Datum {
    oid(Registry::get().procs_named(name).first().map_or(Oid::NONE, |p| p.oid))
}

impl Type {
    fn row(self) -> Row {
        let (len, byval, kind, category, align, storage, family) = match self.kind {
            Kind::Enum => (4, true, 'e', 'E', 'i', 'p', "enum"),
            Kind::Row => (-1, false, 'c', 'C', 'd', 'x', "record"),
            Kind::Array(align) => (-1, false, 'b', 'A', align, 'x', "array"),
            Kind::Range(align) => (-1, false, 'r', 'R', align, 'x', "range"),
            Kind::Multirange(align) => (-1, false, 'm', 'R', align, 'x', "multirange"),
        };
        let is_array = matches!(self.kind, Kind::Array(_));
        let of_array = |name| if is_array { function(name) } else { oid(Oid::NONE) };
        vec![
            oid(self.oid),
            name(self.name),
            oid(self.schema),
            oid(self.owner),
            Datum::Int2(len),
            flag(byval),
            letter(kind),
            letter(category),
            flag(false),
            flag(true),
            letter(','),
            oid(self.relation),
            of_array("array_subscript_handler"),
            oid(self.element),
            oid(self.array),
            function(&format!("{family}_in")),
            function(&format!("{family}_out")),
            function(&format!("{family}_recv")),
            function(&format!("{family}_send")),
            oid(Oid::NONE),
            oid(Oid::NONE),
            function(&format!("{family}_typanalyze")),
            letter(align),
            letter(storage),
            flag(false),
            oid(Oid::NONE),
            Datum::Int4(-1),
            Datum::Int4(0),
            oid(Oid::NONE),
            Datum::Null,
            Datum::Null,
            self.acl,
        ]
    }
}

/// Every type, or the one of that OID.
pub(super) fn rows(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    Ok(super::changed_builtins::with_privileges(
        cx,
        sql_catalog::catalog::BuiltinClass::Type,
        as_created(cx, only)?,
    ))
}

fn as_created(cx: &CatalogCx<'_>, only: Oid) -> Result<Vec<Row>> {
    let names = cx.names();
    if only != Oid::NONE {
        return Ok(one(&names, only).into_iter().collect());
    }
    let mut rows: Vec<Row> = cx.wanted(builtin::rows("pg_type")).collect();
    rows.extend(builtin::brought("pg_type", cx.catalog));
    let mut objects = cx.all(Some);
    if let Some(element) = cx.name.and_then(|name| name.strip_prefix('_')) {
        objects.extend(CatalogCx { name: Some(element), ..*cx }.all(Some));
    }
    for descriptor in objects {
        let ty = match descriptor {
            Descriptor::Type(ty) => ty.oid,
            other => derived::row_type(other.oid()),
        };
        let array = cx.catalog.user_array_of(ty);
        rows.extend([Some(ty), array].into_iter().flatten().filter_map(|ty| one(&names, ty)));
    }
    Ok(rows)
}

fn one(names: &Names<'_>, ty: Oid) -> Option<Row> {
    if ty < Oid::FIRST_USER {
        return builtin::placed("pg_type", builtin::rows_of("pg_type", 0, ty).first()?, names.catalog);
    }
    let catalog = names.catalog;
    if let Some(element) = catalog.user_array_element(ty) {
        return array(names, ty, element);
    }
    let array = catalog.user_array_of(ty)?;
    if let Some(relation) = catalog.relation_of(ty) {
        let object = sql_catalog::privilege::Object::of(relation)?;
        let acl = catalog.composite(relation.oid()).and_then(|composite| composite.acl.as_ref());
        return Some(
            Type {
                oid: ty,
                name: relation.name().to_owned(),
                schema: relation.schema()?,
                owner: object.owner,
                kind: Kind::Row,
                relation: relation.oid(),
                element: Oid::NONE,
                array,
                acl: privilege::acl(names, acl),
            }
            .row(),
        );
    }
    let ty = catalog.type_by_oid(ty)?;
    let acl = privilege::acl(names, ty.acl.as_ref());
    let (_, _, align, _) = super::attribute::layout(names, ty.oid);
    let kind = match &ty.definition {
        TypeDefinition::Domain(definition) => return domain(names, ty, definition, acl),
        TypeDefinition::Enum { .. } => Kind::Enum,
        TypeDefinition::Range { .. } => Kind::Range(align),
        TypeDefinition::Multirange => Kind::Multirange(align),
    };
    let (name, relation, element) = (ty.name.clone(), Oid::NONE, Oid::NONE);
    Some(
        Type { oid: ty.oid, name, schema: ty.schema, owner: ty.owner, kind, relation, element, array, acl }
            .row(),
    )
}

fn array(names: &Names<'_>, ty: Oid, element: Oid) -> Option<Row> {
    let (schema, name) = names.user_type(element)?;
    let owner = match names.catalog.type_by_oid(element) {
        Some(element) => element.owner,
        None => sql_catalog::privilege::Object::of(names.catalog.relation_of(element)?)?.owner,
    };
    let (_, _, align, _) = super::attribute::layout(names, element);
    let kind = Kind::Array(if align == 'd' { 'd' } else { 'i' });
    let (name, array) = (format!("_{name}"), Oid::NONE);
    let ty =
        Type { oid: ty, name, schema, owner, kind, relation: Oid::NONE, element, array, acl: Datum::Null };
    Some(ty.row())
}

/// A domain's values are its base type's, and so are most of its columns.
fn domain(names: &Names<'_>, ty: &TypeDescriptor, domain: &Domain, acl: Datum) -> Option<Row> {
    let mut row = one(names, domain.base.oid)?;
    let default = domain.default.as_ref().map(|text| expression::free(names, domain.base, text));
    let default = default.map_or(Datum::Null, Datum::text);
    let dimensions = i32::from(names.catalog.user_array_element(domain.base.oid).is_some())
        + i32::from(Registry::get().array_element(domain.base.oid).is_some());
    let own = [
        (0, oid(ty.oid)),
        (1, name(&ty.name)),
        (2, oid(ty.schema)),
        (3, oid(ty.owner)),
        (KIND, letter('d')),
        (PREFERRED, flag(false)),
        (RELATION, oid(Oid::NONE)),
        (SUBSCRIPT, oid(Oid::NONE)),
        (ELEMENT, oid(Oid::NONE)),
        (ARRAY, oid(ty.array_oid)),
        (INPUT, function("domain_in")),
        (RECEIVE, function("domain_recv")),
        (MODIFIER_IN, oid(Oid::NONE)),
        (MODIFIER_OUT, oid(Oid::NONE)),
        (NOT_NULL, flag(domain.not_null)),
        (BASE, oid(domain.base.oid)),
        (MODIFIER, Datum::Int4(domain.base.typmod)),
        (DIMENSIONS, Datum::Int4(dimensions)),
        (COLLATION, oid(domain.base.collation)),
        (DEFAULT_TREE, default.clone()),
        (DEFAULT, default),
        (ACL, acl),
    ];
    for (at, value) in own {
        row[at] = value;
    }
    Some(row)
}

/// `pg_range`.
pub(super) fn ranges(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows("pg_range").to_vec();
    rows.extend(cx.all(|descriptor| {
        let Descriptor::Type(ty) = descriptor else { return None };
        let TypeDefinition::Range { collation, difference } = ty.definition else { return None };
        let RangeRow { range, element, multirange } = RangeRow::of_user(ty.oid)?;
        let sorted_as = Registry::get().default_btree_opclass(element)?.input;
        let class = super::class_for(cx.catalog, AccessMethod::Btree, sorted_as, None)?;
        let difference = difference.unwrap_or(Oid::NONE);
        Some([range, element, multirange, collation, class, Oid::NONE, difference].map(oid).to_vec())
    }));
    Ok(rows)
}

/// `pg_enum`.
pub(super) fn labels(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = vec![];
    for ty in cx.all(|d| if let Descriptor::Type(ty) = d { Some(ty) } else { None }) {
        let TypeDefinition::Enum { labels, values } = &ty.definition else { continue };
        let label = |(label, value): (&String, &EnumValue)| {
            vec![oid(value.oid), oid(ty.oid), Datum::Float4(value.order), name(label)]
        };
        rows.extend(labels.iter().zip(values).map(label));
    }
    Ok(rows)
}

/// A type's schema and catalog name, as `udt_schema` and `udt_name` show it.
pub(crate) fn schema_and_name(names: &Names<'_>, ty: Oid) -> (String, String) {
    if let Some(row) = Registry::get().type_by_oid(ty).filter(|row| !row.is_of_extension()) {
        let schema = if row.namespace == INFORMATION_SCHEMA { "information_schema" } else { "pg_catalog" };
        return (schema.to_owned(), row.name.to_owned());
    }
    match names.user_type(ty) {
        Some((schema, name)) => (names.schema(schema).unwrap_or_default().to_owned(), name),
        None => (String::new(), String::new()),
    }
}
