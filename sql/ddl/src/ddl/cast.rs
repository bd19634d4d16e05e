//! CREATE CAST and DROP CAST.

use super::binding::{resolve_type, usable_type};
use super::{change, dependency, drop, names, routine};
use sql_bind::bind::Names;
use sql_catalog::catalog::{DatabaseDescriptor, Descriptor, FunctionDescriptor, UserCast, UserCastMethod};
use sql_catalog::privilege::member::has_privileges_of;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CastBy, CreateCast, RoutineKind};
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::DataType;

pub(super) async fn create(create: &CreateCast, cx: &mut ExecContext<'_>) -> Result<()> {
    let source = usable_type(cx, &create.source)?.oid;
    let target = usable_type(cx, &create.target)?.oid;
    require_type(source, target, cx)?;
    let method = match &create.method {
        CastBy::InOut => UserCastMethod::InOut,
        CastBy::Function(name) => {
            let found = routine::existing(RoutineKind::Function, name, cx)?;
            check_function(&found, source, target, cx)?;
            UserCastMethod::Function(found.oid)
        }
        CastBy::Nothing => {
            check_bytes(source, target, cx)?;
            UserCastMethod::Binary
        }
    };
    let catalog = cx.txn.catalog().snapshot();
    if catalog.cast(source, target).is_some() || Registry::get().cast(source, target).is_some() {
        let (source, target) = (shown(source, cx), shown(target, cx));
        let message = format!("cast from type {source} to type {target} already exists");
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    let oid = cx.node.next_oid().await?;
    let mut database = own_database(cx)?;
    database.casts.push(UserCast { oid, source, target, method, context: create.context, comment: None });
    change::replace(cx, Descriptor::Database(database)).await?;
    super::extension::member::note_created(oid, cx);
    // Stored expressions are rebound at each use, and must go on meaning what they did.
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let [changed, _, ..] = dependency::all_of(names.catalog, &[dependency::Object::Cast(oid)])[..] else {
        return Ok(());
    };
    Err(SqlError::not_built("a cast that changes the meaning of an existing definition")
        .with_detail(format!("This concerns {}.", dependency::describe(&names, changed.object))))
}

pub(super) async fn drop(
    source: &DataType,
    target: &DataType,
    if_exists: bool,
    cascade: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(cast) = names::unless_missing(own(source, target, cx), if_exists, cx)? else { return Ok(()) };
    drop::with_dependents(&[dependency::Object::Cast(cast)], cascade, cx).await
}

pub(super) async fn comment(
    source: &DataType,
    target: &DataType,
    text: Option<String>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (oid, mut database) = (own(source, target, cx)?, own_database(cx)?);
    if let Some(cast) = database.casts.iter_mut().find(|cast| cast.oid == oid) {
        cast.comment = text;
    }
    change::replace(cx, Descriptor::Database(database)).await
}

/// The cast between two types, which the role may change.
pub(super) fn own(source: &DataType, target: &DataType, cx: &ExecContext<'_>) -> Result<Oid> {
    let source = resolve_type(cx, source)?.oid;
    let target = resolve_type(cx, target)?.oid;
    let cast = cx.txn.catalog().snapshot().cast(source, target).ok_or_else(|| {
        let message =
            format!("cast from type {} to type {} does not exist", shown(source, cx), shown(target, cx));
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })?;
    require_type(source, target, cx).map(|()| cast.oid)
}

pub(super) async fn remove(cast: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut database = own_database(cx)?;
    database.casts.retain(|known| known.oid != cast);
    change::replace(cx, Descriptor::Database(database)).await
}

fn own_database(cx: &ExecContext<'_>) -> Result<DatabaseDescriptor> {
    match cx.txn.catalog().snapshot().get(cx.info.database).map(|found| &**found) {
        Some(Descriptor::Database(database)) => Ok(database.clone()),
        _ => Err(SqlError::internal("a session without a database")),
    }
}

/// Fails with 42501 unless one of the types is the role's.
fn require_type(source: Oid, target: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let is_own = |ty: Oid| {
        let found = catalog.type_descriptor(ty).or_else(|| catalog.get(ty));
        let owner = found.map_or(Oid::BOOTSTRAP_ROLE, |found| drop::owner_of(found, catalog));
        has_privileges_of(catalog, cx.info.role, owner)
    };
    if cx.info.superuser || is_own(source) || is_own(target) {
        return Ok(());
    }
    let message = format!("must be owner of type {} or type {}", shown(source, cx), shown(target, cx));
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

fn check_function(
    function: &FunctionDescriptor,
    source: Oid,
    target: Oid,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let is_same = |one: Oid, other: Oid| {
        cx.txn.catalog().snapshot().domain(one).is_some_and(|domain| domain.base.oid == other)
            || one == other
            || matches!((one, other), (Oid::VARCHAR, Oid::TEXT) | (Oid::TEXT, Oid::VARCHAR))
    };
    let types = function.arg_types();
    let message = match &types[..] {
        [] | [_, _, _, _, ..] => "cast function must take one to three arguments",
        [first, ..] if !is_same(source, *first) => {
            "argument of cast function must match or be binary-coercible from source data type"
        }
        [_, second, ..] if *second != Oid::INT4 => "second argument of cast function must be type integer",
        [_, _, third] if *third != Oid::BOOL => "third argument of cast function must be type boolean",
        _ if !is_same(function.returns.oid, target) => {
            "return data type of cast function must match or be binary-coercible to target data type"
        }
        _ if function.kind() != 'f' => "cast function must be a normal function",
        _ if function.returns_set => "cast function must not return a set",
        _ => {
            let object = sql_catalog::privilege::Object::function(function);
            let execute = sql_syntax::words::Privileges::EXECUTE;
            return object.require(cx.txn.catalog().snapshot(), cx.info.role, execute, &function.name);
        }
    };
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message))
}

/// Whether the bytes of one type can be taken for the other's.
fn check_bytes(source: Oid, target: Oid, cx: &ExecContext<'_>) -> Result<()> {
    if !cx.info.superuser {
        let message = "must be superuser to create a cast WITHOUT FUNCTION";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    let wrong = |message: &str| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    if source == target {
        return wrong("source data type and target data type are the same");
    }
    // Values know their types here: only texts are alike.
    let is_text = |ty| matches!(ty, Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR);
    match is_text(source) && is_text(target) {
        true => Ok(()),
        false => Err(SqlError::not_built("a cast WITHOUT FUNCTION between these types")),
    }
}

fn shown(ty: Oid, cx: &ExecContext<'_>) -> String {
    Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.format_type(ty, -1)
}
