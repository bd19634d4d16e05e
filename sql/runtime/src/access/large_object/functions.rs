//! The functions of large objects, under the names and with the errors that PostgreSQL gives them.

use super::{bytes, missing, store};
use crate::access::context::ExecContext;
use futures::future::BoxFuture;
use sql_catalog::privilege::{as_of, default};
use sql_functions::args;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_system::pgcatalog::privilege;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use store::LargeObject;
use txn::{LockMode, ReadView};

/// The bits of a mode.
const READ: i32 = 0x40000;
const WRITE: i32 = 0x20000;
/// A value has at most so many bytes.
const MAX_BYTES: usize = 0x3fff_ffff - 4;

/// What a descriptor is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Read,
    ReadAndWrite,
}

impl Mode {
    fn of(bits: i32) -> Result<Mode> {
        match (bits & WRITE, bits & READ) {
            (0, 0) => Err(invalid(format!("invalid flags for opening a large object: {bits}"))),
            (0, _) => Ok(Mode::Read),
            _ => Ok(Mode::ReadAndWrite),
        }
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// The result of one of them.
pub fn call<'a>(
    function: Oid,
    args: Vec<Datum>,
    cx: &'a mut ExecContext<'_>,
) -> BoxFuture<'a, Result<Datum>> {
    Box::pin(async move {
        if args.iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        let int = |at: usize| args::int4(&args[at]);
        let oid = |at: usize| args::oid(&args[at]);
        let name = Registry::get().proc(function).map_or("", |row| row.name);
        Ok(match (name, args.len()) {
            ("lo_creat", _) => Datum::Oid(create(Oid::NONE, cx).await?),
            ("lo_create", _) => Datum::Oid(create(oid(0)?, cx).await?),
            ("lo_from_bytea", _) => {
                let object = create(oid(0)?, cx).await?;
                bytes::write(cx, object, 0, args::bytes(&args[1])?).await?;
                Datum::Oid(object)
            }
            ("lo_open", _) => Datum::Int4(open(oid(0)?, Mode::of(int(1)?)?, cx).await?),
            ("lo_close", _) => {
                cx.txn.large_objects.close(int(0)?)?;
                Datum::Int4(0)
            }
            ("loread", _) => Datum::Bytes(read(int(0)?, int(1)?, cx).await?.into()),
            ("lowrite", _) => Datum::Int4(write(int(0)?, args::bytes(&args[1])?, cx).await?),
            ("lo_lseek", _) => {
                let at = seek(int(0)?, i64::from(int(1)?), int(2)?, cx).await?;
                narrow(at, "lo_lseek", int(0)?)?
            }
            ("lo_lseek64", _) => Datum::Int8(seek(int(0)?, args::int8(&args[1])?, int(2)?, cx).await?),
            ("lo_tell", _) => narrow(tell(int(0)?, cx)?, "lo_tell", int(0)?)?,
            ("lo_tell64", _) => Datum::Int8(tell(int(0)?, cx)?),
            ("lo_truncate" | "lo_truncate64", _) => truncate(int(0)?, args::integer(&args[1])?, cx).await?,
            ("has_largeobject_privilege", _) => has_privilege(&args, cx).await?,
            ("lo_unlink", _) => unlink(oid(0)?, cx).await?,
            ("lo_get", 1) => get(oid(0)?, 0, None, cx).await?,
            ("lo_get", _) => {
                let count = usize::try_from(int(2)?);
                let count = count.map_err(|_| invalid("requested length cannot be negative".into()))?;
                get(oid(0)?, args::int8(&args[1])?, Some(count), cx).await?
            }
            ("lo_put", _) => put(oid(0)?, args::int8(&args[1])?, args::bytes(&args[2])?, cx).await?,
            ("lo_import" | "lo_export", _) => {
                let error = SqlError::not_built(format!("{name} with a file of the server"));
                return Err(
                    error.with_hint(format!("Use \\{name} of psql, or {name} of the client's library."))
                );
            }
            _ if function == Oid::LARGE_OBJECT_DESCRIPTION => {
                let view = cx.txn.view(cx.node);
                let comment = store::comment(&view, cx.info.database, oid(0)?).await?;
                comment.map_or(Datum::Null, Datum::text)
            }
            _ => return Err(SqlError::internal(format!("function {function} is none of large objects"))),
        })
    })
}

/// The arguments are an optional role, an object and privileges. The result is null if the object does not exist.
async fn has_privilege(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let (catalog, (role, rest)) = (cx.txn.catalog().shared().clone(), args.split_at(args.len() - 2));
    let role = match role {
        [Datum::Text(name)] if name == "public" => Oid::NONE,
        [Datum::Text(name)] => catalog.role(name).map(|role| role.oid).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
        })?,
        [Datum::Oid(role)] => *role,
        _ => cx.info.role,
    };
    let wanted = privilege::parse(ObjectKind::LargeObject, args::text(&rest[1])?)?;
    let view = cx.txn.view(cx.node);
    let Some(found) = store::find(&view, cx.info.database, args::oid(&rest[0])?).await? else {
        return Ok(Datum::Null);
    };
    Ok(Datum::Bool(!checks_privileges(cx) || privilege::allowed(&catalog, role, &found.as_object(), &wanted)))
}

/// Makes an object; without a number it gets one.
async fn create(object: Oid, cx: &mut ExecContext<'_>) -> Result<Oid> {
    let mut number = object;
    loop {
        if object == Oid::NONE {
            number = cx.node.next_oid().await?;
        }
        cx.txn.check_writable(format_args!("lo_create()"))?;
        match store::lock(cx, number, LockMode::Update).await? {
            None => break,
            Some(_) if object == Oid::NONE => {}
            Some(_) => return Err(duplicate(number)),
        }
    }
    let acl = default::for_kind(cx.txn.catalog().snapshot(), ObjectKind::LargeObject, cx.info.role, None);
    let new = LargeObject { owner: cx.info.role, acl };
    store::put(cx, number, &new, "lo_create()")?;
    cx.txn.large_objects.note_made(number);
    Ok(number)
}

fn duplicate(object: Oid) -> SqlError {
    let constraint = "pg_largeobject_metadata_oid_index";
    let message = format!("duplicate key value violates unique constraint \"{constraint}\"");
    SqlError::new(SqlState::UNIQUE_VIOLATION, message)
        .with_detail(format!("Key (oid)=({object}) already exists."))
        .with_table("pg_catalog", "pg_largeobject_metadata")
        .with_constraint(constraint)
}

/// An object that may be read; what it looks like to whoever reads it.
async fn readable(object: Oid, cx: &mut ExecContext<'_>) -> Result<ReadView> {
    let view = cx.txn.view(cx.node).pinned();
    let found = store::find(&view, cx.info.database, object).await?.ok_or_else(|| missing(object))?;
    require(&found, object, Privileges::SELECT, cx)?;
    // Its privileges are in its row, of which an older snapshot shows an earlier version.
    if cx.txn.options().isolation.keeps_snapshot()
        && let Some(latest) = store::latest(cx, object).await?
    {
        require(&latest, object, Privileges::SELECT, cx)?;
    }
    Ok(view)
}

/// An object that may be written: nobody removes it before the transaction ends.
async fn writable(object: Oid, command: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    cx.txn.write(cx.node, command)?;
    let found = store::lock(cx, object, LockMode::KeyShare).await?.ok_or_else(|| missing(object))?;
    require(&found, object, Privileges::SELECT.with(Privileges::UPDATE), cx)
}

/// Only a superuser can turn the checks off.
fn checks_privileges(cx: &ExecContext<'_>) -> bool {
    cx.info.settings.get("lo_compat_privileges").is_none_or(|value| value != "on")
}

fn require(found: &LargeObject, object: Oid, wanted: Privileges, cx: &ExecContext<'_>) -> Result<()> {
    if !checks_privileges(cx) {
        return Ok(());
    }
    let catalog = cx.txn.catalog().snapshot();
    let mut catalogs = std::iter::once(catalog).chain(as_of::past_catalog(catalog, cx.info.role));
    catalogs.try_for_each(|it| found.as_object().require(it, cx.info.role, wanted, &object.to_string()))
}

async fn open(object: Oid, mode: Mode, cx: &mut ExecContext<'_>) -> Result<i32> {
    let view = match mode {
        Mode::Read => Some(readable(object, cx).await?),
        Mode::ReadAndWrite => {
            writable(object, "lo_open(INV_WRITE)", cx).await?;
            None
        }
    };
    cx.txn.large_objects.open(object, mode, view)
}

/// What a descriptor shows: one that writes shows the newest state.
async fn view_of(descriptor: i32, cx: &mut ExecContext<'_>) -> Result<(Oid, u64, ReadView)> {
    let open = cx.txn.large_objects.get(descriptor)?;
    let (object, at, view) = (open.object, open.at, open.view.clone());
    match view {
        Some(view) => Ok((object, at, view)),
        None => Ok((object, at, cx.txn.fresh_view(cx.node).await?)),
    }
}

async fn read(descriptor: i32, count: i32, cx: &mut ExecContext<'_>) -> Result<Vec<u8>> {
    let (object, at, view) = view_of(descriptor, cx).await?;
    let count = usize::try_from(count).unwrap_or(0).min(MAX_BYTES);
    let chunk = bytes::read(&view, object, (at, count), cx).await?;
    cx.txn.large_objects.get(descriptor)?.at += chunk.len() as u64;
    Ok(chunk)
}

/// The object behind a descriptor that may write, and where it is located.
fn to_write(descriptor: i32, cx: &mut ExecContext<'_>) -> Result<(Oid, u64)> {
    let open = cx.txn.large_objects.get(descriptor)?;
    if open.mode == Mode::ReadAndWrite {
        return Ok((open.object, open.at));
    }
    let message = format!("large object descriptor {descriptor} was not opened for writing");
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
}

async fn write(descriptor: i32, chunk: &[u8], cx: &mut ExecContext<'_>) -> Result<i32> {
    let (object, at) = to_write(descriptor, cx)?;
    bytes::write(cx, object, at, chunk).await?;
    cx.txn.large_objects.get(descriptor)?.at = at + chunk.len() as u64;
    i32::try_from(chunk.len()).map_err(|_| SqlError::internal("a value beyond its bound"))
}

/// A place in an object: 22023 for one that no object has.
fn place(at: i64, what: &str) -> Result<u64> {
    let found = u64::try_from(at).ok().filter(|at| *at <= bytes::MAX);
    found.ok_or_else(|| invalid(format!("invalid large object {what} target: {at}")))
}

async fn seek(descriptor: i32, by: i64, whence: i32, cx: &mut ExecContext<'_>) -> Result<i64> {
    let (object, at, view) = view_of(descriptor, cx).await?;
    let from = match whence {
        0 => 0,
        1 => at,
        2 => bytes::size(&view, cx.info.database, object).await?,
        _ => return Err(invalid(format!("invalid whence setting: {whence}"))),
    };
    let to = place((from as i64).saturating_add(by), "seek")?;
    cx.txn.large_objects.get(descriptor)?.at = to;
    Ok(to as i64)
}

fn tell(descriptor: i32, cx: &mut ExecContext<'_>) -> Result<i64> {
    cx.txn.large_objects.get(descriptor).map(|open| open.at as i64)
}

/// Reports 22003 for a place that the older function cannot return.
fn narrow(at: i64, function: &str, descriptor: i32) -> Result<Datum> {
    i32::try_from(at).map(Datum::Int4).map_err(|_| {
        let message = format!("{function} result out of range for large-object descriptor {descriptor}");
        SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
    })
}

async fn truncate(descriptor: i32, length: i64, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let (object, _) = to_write(descriptor, cx)?;
    bytes::truncate(cx, object, place(length, "truncation")?).await?;
    Ok(Datum::Int4(0))
}

async fn unlink(object: Oid, cx: &mut ExecContext<'_>) -> Result<Datum> {
    cx.txn.check_writable(format_args!("lo_unlink()"))?;
    let found = store::lock(cx, object, LockMode::Update).await?.ok_or_else(|| missing(object))?;
    if checks_privileges(cx) {
        store::require_owner(&found, object, cx)?;
    }
    store::remove(cx, object, "lo_unlink()").await?;
    cx.txn.large_objects.close_all_of(object);
    Ok(Datum::Int4(1))
}

/// The bytes from a place on, all or so many.
async fn get(object: Oid, from: i64, count: Option<usize>, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let view = readable(object, cx).await?;
    let size = bytes::size(&view, cx.info.database, object).await?;
    let from = place(from, "seek")?;
    let behind = usize::try_from(size.saturating_sub(from)).unwrap_or(usize::MAX);
    let count = count.map_or(behind, |count| count.min(behind));
    if count > MAX_BYTES {
        let message = "large object read request is too large";
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    bytes::read(&view, object, (from, count), cx).await.map(|chunk| Datum::Bytes(chunk.into()))
}

async fn put(object: Oid, at: i64, chunk: &[u8], cx: &mut ExecContext<'_>) -> Result<Datum> {
    writable(object, "lo_put()", cx).await?;
    bytes::write(cx, object, place(at, "seek")?, chunk).await?;
    Ok(Datum::text(""))
}
