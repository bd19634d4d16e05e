//! CREATE TYPE AS RANGE: the type, its multirange, and the functions that construct their values.

use super::binding::{self, resolve_type};
use super::names::{display, parts};
use super::{function, temporary, types};
use sql_bind::bind::Names;
use sql_catalog::catalog::{AccessMethod, FunctionArg, FunctionDescriptor, TypeDefinition, has_key};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::Parameters;
use sql_system::pgcatalog::class_for;
use sql_types::registry::{RangeRow, Registry};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

const KNOWN: [&str; 6] =
    ["subtype", "subtype_opclass", "collation", "canonical", "subtype_diff", "multirange_type_name"];

pub(super) async fn create(name: &ObjectName, given: &Parameters, cx: &mut ExecContext<'_>) -> Result<()> {
    let place = temporary::target(name, false, cx).await?;
    given.require_known("type", &KNOWN)?;
    let element = element(given, cx)?;
    if given.has("canonical") {
        let message = "cannot specify a canonical function without a pre-created shell type";
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    let difference =
        given.object("subtype_diff").map(|name| difference(name, element.oid, cx)).transpose()?;
    let place_of_multirange = match given.object("multirange_type_name") {
        Some(name) => temporary::target(name, false, cx).await?,
        None => (place.0, multirange_name(&place.1)),
    };
    let RangeRow { range, multirange, .. } = free_oids(element.oid, cx).await?;
    let definition = TypeDefinition::Range { collation: element.collation, difference };
    let ranges = types::add_at(place.clone(), range, definition, cx).await?;
    types::add_at(place_of_multirange.clone(), multirange, TypeDefinition::Multirange, cx).await?;
    for (place, ty, kernel, args) in [
        (&place, range, "range_constructor2", &[element.oid, element.oid][..]),
        (&place, range, "range_constructor3", &[element.oid, element.oid, Oid::TEXT]),
        (&place_of_multirange, multirange, "multirange_constructor0", &[]),
        (&place_of_multirange, multirange, "multirange_constructor1", &[range]),
        (&place_of_multirange, multirange, "multirange_constructor2", &[ranges]),
    ] {
        let arg = |ty: &Oid| FunctionArg { name: String::new(), ty: TypeRef::of(*ty), default: None };
        let constructor = FunctionDescriptor {
            constructor_of: Some(ty),
            owner: Oid::BOOTSTRAP_ROLE,
            strict: ty == multirange,
            variadic: args == [ranges],
            parallel: Some('s'),
            ..function::internal(place.clone(), args.iter().map(arg).collect(), TypeRef::of(ty), kernel, cx)
        };
        function::add(constructor, false, cx).await?;
    }
    Ok(())
}

/// The type of the elements, under its collation.
fn element(given: &Parameters, cx: &ExecContext<'_>) -> Result<TypeRef> {
    let missing = || SqlError::new(SqlState::SYNTAX_ERROR, "type attribute \"subtype\" is required");
    let ty = resolve_type(cx, given.ty("subtype").ok_or_else(missing)?)?;
    let catalog = cx.txn.catalog().snapshot();
    let shown = Names { catalog, session: cx.info }.type_shown(ty.oid);
    if Registry::get().type_by_oid(ty.oid).is_some_and(|row| row.category == 'P') {
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("range subtype cannot be {shown}")));
    }
    if Registry::get().default_btree_opclass(catalog.class_type(ty.oid)).is_none() {
        let message = format!("data type {shown} has no default operator class for access method \"btree\"");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
    }
    if ty.oid >= Oid::FIRST_USER || !has_key(ty.oid, catalog) {
        return Err(SqlError::not_built(format!("a range over type {shown}")));
    }
    let class = given.object("subtype_opclass").map(parts).transpose()?.and_then(|mut parts| parts.pop());
    let [named, usual] =
        [class.as_deref(), None].map(|name| class_for(catalog, AccessMethod::Btree, ty.oid, name));
    if named != usual {
        return Err(SqlError::not_built("a range under another operator class than the default one"));
    }
    if given.has("collation") && ty.collation == Oid::NONE {
        let message = "range collation specified but subtype does not support collation";
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    let ty = binding::collated(cx, ty, given.object("collation"))?;
    match cx.txn.catalog().snapshot().key_collation(ty) {
        Some(_) => Err(SqlError::not_built("a range under this collation")),
        None => Ok(ty),
    }
}

fn difference(name: &ObjectName, element: Oid, cx: &ExecContext<'_>) -> Result<Oid> {
    let found = function::support(name, &[element, element], cx)?;
    let demand = match found.returns {
        Oid::FLOAT8 if found.immutable => return Ok(found.oid),
        Oid::FLOAT8 => "be immutable",
        _ => "return type double precision",
    };
    let ty = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.type_shown(element);
    let message = format!("range subtype diff function {}({ty}, {ty}) must {demand}", display(name));
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message))
}

/// `floatmultirange` for `floatrange`, `span_multirange` for `span`; 63 bytes at most.
fn multirange_name(range: &str) -> String {
    const ENDING: &str = "_multirange";
    let name = match range.contains("range") {
        true => range.replacen("range", "multirange", 1),
        false => format!("{}{ENDING}", &range[..range.floor_char_boundary(63 - ENDING.len())]),
    };
    name[..name.floor_char_boundary(63)].to_owned()
}

/// The search begins at a new number, so that transactions side by side find different ones.
async fn free_oids(element: Oid, cx: &ExecContext<'_>) -> Result<RangeRow> {
    let first = cx.node.next_oid().await?.0;
    let mut all = (first..first + RangeRow::MAX_OVER_ONE).map(|number| RangeRow::numbered(number, element));
    all.find(|row| cx.txn.catalog().snapshot().get(row.range).is_none()).ok_or_else(|| {
        SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too many range types over one subtype")
    })
}
