//! Ownership, privileges and comments of large objects.

use super::{owner, role};
use sql_runtime::access::ExecContext;
use sql_runtime::access::large_object::missing;
use sql_runtime::access::large_object::store::{self, LargeObject};
use sql_syntax::ddl::LargeObjectChange;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use txn::{LockMode, ReadView};

/// The large object with this OID, locked against concurrent changes of its owner.
pub(super) async fn lock(number: &str, cx: &mut ExecContext<'_>) -> Result<(Oid, LargeObject)> {
    let Datum::Oid(oid) = cx.call().io().input(TypeRef::of(Oid::OID), number)? else {
        return Err(SqlError::internal("an OID is no OID"));
    };
    let found = store::lock(cx, oid, LockMode::NoKeyUpdate).await?;
    found.map(|found| (oid, found)).ok_or_else(|| missing(oid))
}

pub(super) async fn change(
    number: &str,
    change: &LargeObjectChange,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let (oid, found) = lock(number, cx).await?;
    store::require_owner(&found, oid, cx)?;
    match change {
        LargeObjectChange::Comment(text) => {
            store::set_comment(cx, oid, text.as_deref())?;
            Ok("COMMENT")
        }
        LargeObjectChange::Owner(new) => {
            let new = role::resolve(new, cx)?;
            role::require_member(new, cx)?;
            hand_over(oid, found, new, cx)?;
            Ok("ALTER LARGE OBJECT")
        }
    }
}

fn hand_over(oid: Oid, mut object: LargeObject, new: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let old = std::mem::replace(&mut object.owner, new);
    if let Some(items) = &mut object.acl {
        owner::rename_in(items, old, new);
    }
    store::put(cx, oid, &object, "ALTER LARGE OBJECT")
}

/// Gives all that some roles own in this database to another one.
pub(super) async fn reassign(owners: &[Oid], new: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    for (oid, _) in tied(owners, cx).await? {
        match store::lock(cx, oid, LockMode::NoKeyUpdate).await? {
            Some(found) if owners.contains(&found.owner) => hand_over(oid, found, new, cx)?,
            _ => {}
        }
    }
    Ok(())
}

/// Drops what some roles own in this database, and takes what they were granted.
pub(super) async fn drop_owned(owners: &[Oid], cx: &mut ExecContext<'_>) -> Result<()> {
    const COMMAND: &str = "DROP OWNED";
    for (oid, _) in tied(owners, cx).await? {
        let Some(mut found) = store::lock(cx, oid, LockMode::Update).await? else { continue };
        if owners.contains(&found.owner) {
            store::remove(cx, oid, COMMAND).await?;
        } else if let Some(items) = &mut found.acl
            && owner::forget_in(items, found.owner, owners)
        {
            store::put(cx, oid, &found, COMMAND)?;
        }
    }
    Ok(())
}

/// The objects that some of the roles own or have privileges on.
async fn tied(roles: &[Oid], cx: &mut ExecContext<'_>) -> Result<Vec<(Oid, LargeObject)>> {
    let view = cx.txn.view(cx.node);
    let mut all = store::objects(&view, cx.info.database).await?;
    all.retain(|(_, object)| roles.iter().any(|role| tie(object, *role).is_some()));
    Ok(all)
}

/// What ties a role to the objects of a database, in the words of DROP ROLE.
pub(super) async fn ties(view: &ReadView, database: Oid, role: Oid) -> Result<Vec<String>> {
    let all = store::objects(view, database).await?;
    let line =
        |(oid, object): (Oid, LargeObject)| tie(&object, role).map(|tie| format!("{tie} large object {oid}"));
    Ok(all.into_iter().filter_map(line).collect())
}

fn tie(object: &LargeObject, role: Oid) -> Option<&'static str> {
    if object.owner == role {
        return Some("owner of");
    }
    let mut items = object.acl.iter().flatten();
    items.any(|item| item.grantee == role || item.grantor == role).then_some("privileges for")
}
