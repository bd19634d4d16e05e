//! GRANT and REVOKE of privileges on objects, and ALTER DEFAULT PRIVILEGES.
//!
//! The object's own descriptor changes, so every plan over it is rebuilt and its privileges are rechecked.

mod targets;

use sql_bind::bind::{system_column_number, system_column_type};
use sql_catalog::catalog::{AclItem, CatalogSnapshot, Column, DefaultAcl, Descriptor};
use sql_catalog::privilege::acl::{AclChange, Action, best_grantor, changed, default_list};
use sql_catalog::privilege::{Object, default, member, object};
use sql_runtime::access::ExecContext;
use sql_runtime::access::large_object::store;
use sql_syntax::access::{Grant, RoleName, Targets};
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{builtin, change, names, role};

pub(super) async fn objects(grant: &Grant, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    let order = GrantRequest::new(grant, cx)?;
    if let Targets::Named { kind: ObjectKind::LargeObject, names } = &grant.targets {
        for number in names.iter().flatten() {
            order.on_large_object(number, cx).await?;
        }
        return Ok(order.tag());
    }

    for mut object in targets::all(&grant.targets, cx)? {
        cx.cancel.check_with_deadline()?;
        let Descriptor::Builtin(named) = &object else {
            if order.apply(&mut object, cx)? {
                change::replace(cx, object).await?;
            }
            continue;
        };
        // The statement may name it twice.
        let old =
            cx.txn.catalog().snapshot().changed_builtin(named.class, named.object).unwrap_or(named).clone();
        let mut object = Descriptor::Builtin(old.clone());
        order.apply(&mut object, cx)?;
        match object {
            Descriptor::Builtin(new) if new.acl != old.acl => builtin::store(new, cx).await?,
            _ => {}
        }
    }
    Ok(order.tag())
}

/// A GRANT or REVOKE with its roles found.
struct GrantRequest<'a> {
    grant: &'a Grant,
    grantees: Vec<Oid>,
    action: Action,
    /// What ALL PRIVILEGES means. REVOKE takes MAINTAIN away under any version.
    all: fn(ObjectKind) -> Privileges,
}

impl<'a> GrantRequest<'a> {
    fn new(grant: &'a Grant, cx: &ExecContext<'_>) -> Result<GrantRequest<'a>> {
        if let Some(by) = &grant.granted_by
            && role::resolve(by, cx)? != cx.info.role
        {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "grantor must be current user"));
        }
        let action = match (grant.revoke, grant.option, grant.cascade) {
            (false, with_option, _) => Action::Grant { with_option },
            (true, only_option, cascade) => Action::Revoke { only_option, cascade },
        };
        let grantee = |name: &RoleName| match name {
            RoleName::Public if action == (Action::Grant { with_option: true }) => {
                let message = "grant options can only be granted to roles";
                Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message))
            }
            RoleName::Public => Ok(Oid::NONE),
            name => role::resolve(name, cx),
        };
        let grantees = grant.grantees.iter().map(grantee).collect::<Result<_>>()?;
        let all = if grant.revoke || cx.info.behavior().has_maintain_privilege {
            ObjectKind::grantable
        } else {
            ObjectKind::all
        };
        Ok(GrantRequest { grant, grantees, action, all })
    }

    fn tag(&self) -> &'static str {
        if self.grant.revoke { "REVOKE" } else { "GRANT" }
    }

    async fn on_large_object(&self, number: &str, cx: &mut ExecContext<'_>) -> Result<()> {
        let wanted = self.whole(ObjectKind::LargeObject)?;
        let (oid, mut object) = super::large_object::lock(number, cx).await?;
        let Some(wanted) = wanted else {
            let message = "column privileges are only valid for relations";
            return Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message));
        };
        object.acl = Some(self.on_whole(&object.as_object(), &format!("large object {oid}"), wanted, cx)?);
        store::put(cx, oid, &object, self.tag())
    }

    /// What is requested on the whole object; `None`: nothing.
    fn whole(&self, kind: ObjectKind) -> Result<Option<Privileges>> {
        if self.grant.privileges.is_empty() {
            return Ok(self.grant.all_on_columns.is_empty().then(|| (self.all)(kind)));
        }
        let whole = self.grant.privileges.iter().filter(|(_, columns)| columns.is_empty());
        let wanted = whole.fold(Privileges::NONE, |all, (one, _)| all.with(*one));
        match wanted.without(kind.grantable()).each().next() {
            Some((.., name)) => Err(invalid_privilege(name, kind)),
            None => Ok(Some(wanted).filter(|wanted| !wanted.is_empty())),
        }
    }

    /// Changes the object's lists; says whether anything may have changed.
    fn apply(&self, object: &mut Descriptor, cx: &mut ExecContext<'_>) -> Result<bool> {
        let kind = Object::of(object).map(|o| o.kind).ok_or_else(|| SqlError::internal("no privileges"))?;
        let is_named = matches!(self.grant.targets, Targets::Named { kind: ObjectKind::Table, .. });
        let mut done = false;
        let wanted = match (kind, self.whole(kind)) {
            (ObjectKind::Sequence, Err(_)) if is_named => {
                let message = format!(
                    "sequence \"{}\" only supports USAGE, SELECT, and UPDATE privileges",
                    object.name()
                );
                cx.warning(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message));
                let all = self.grant.privileges.iter().fold(Privileges::NONE, |all, (one, _)| all.with(*one));
                Some(all.and(kind.all()))
            }
            (_, wanted) => wanted?,
        };
        if let Some(wanted) = wanted {
            if let Some(acl) = self.on_object(object, wanted, cx)? {
                if let Some(own) = object.acl_mut() {
                    *own = Some(acl);
                }
                done = true;
            }
            if self.grant.revoke {
                done |= self.from_columns(object, wanted.and(Privileges::COLUMN), cx)?;
            }
        }
        let listed = self.grant.privileges.iter().filter(|(_, columns)| !columns.is_empty());
        let all = (!self.grant.all_on_columns.is_empty())
            .then_some((Privileges::COLUMN, &self.grant.all_on_columns));
        for (wanted, columns) in listed.map(|(one, columns)| (*one, columns)).chain(all) {
            done |= self.on_columns(object, wanted, columns, cx)?;
        }
        Ok(done)
    }

    /// The object's new list; `None`: the role can grant nothing of it.
    fn on_object(
        &self,
        descriptor: &Descriptor,
        wanted: Privileges,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Vec<AclItem>>> {
        let Some(object) = Object::of(descriptor) else { return Ok(None) };
        self.on_whole(&object, descriptor.name(), wanted, cx).map(Some)
    }

    fn on_whole(
        &self,
        object: &Object<'_>,
        name: &str,
        wanted: Privileges,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<AclItem>> {
        let catalog = cx.txn.catalog().snapshot();
        let (grantor, can) = best_grantor(catalog, object, cx.info.role, wanted);
        let effective_privileges = object.effective_privileges(catalog, cx.info.role);
        if can.is_empty() && effective_privileges.held.is_empty() && effective_privileges.grantable.is_empty()
        {
            return Err(object::denied(object.kind, name));
        }
        let acl = self.list(catalog, object, grantor, can)?;
        self.warn(wanted, can, &format!("\"{name}\""), cx);
        Ok(acl)
    }

    fn list(
        &self,
        catalog: &CatalogSnapshot,
        object: &Object<'_>,
        grantor: Oid,
        privileges: Privileges,
    ) -> Result<Vec<AclItem>> {
        let change = AclChange { grantees: &self.grantees, grantor, privileges, action: self.action };
        changed(catalog, object, &change)
    }

    /// PostgreSQL's warnings where a role could not grant all that it named.
    fn warn(&self, wanted: Privileges, can: Privileges, on: &str, cx: &mut ExecContext<'_>) {
        let all = self.grant.privileges.is_empty();
        let (code, word) = match self.grant.revoke {
            false => (SqlState::WARNING_PRIVILEGE_NOT_GRANTED, "were granted"),
            true => (SqlState::WARNING_PRIVILEGE_NOT_REVOKED, "could be revoked"),
        };
        let how_many = match can.is_empty() {
            true => "no",
            false if !all && can != wanted => "not all",
            false => return,
        };
        cx.warning(SqlError::new(code, format!("{how_many} privileges {word} for {on}")));
    }

    fn on_columns(
        &self,
        descriptor: &mut Descriptor,
        wanted: Privileges,
        names: &[String],
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        let relation = descriptor.name().to_owned();
        if matches!(descriptor, Descriptor::Builtin(_)) {
            return Err(SqlError::not_built("GRANT on a column of a system catalog"));
        }
        add_system_columns(descriptor, names);
        let Some((owner, table_acl, mut columns)) = columns_of(descriptor) else {
            let message = "column privileges are only valid for relations";
            return Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message));
        };
        if let Some((.., name)) = wanted.without(Privileges::COLUMN).each().next() {
            return Err(invalid_privilege(name, ObjectKind::Column));
        }
        for name in names {
            let column = columns.iter_mut().find(|c| !c.dropped && c.name == *name).ok_or_else(|| {
                let message = format!("column \"{name}\" of relation \"{relation}\" does not exist");
                SqlError::new(SqlState::UNDEFINED_COLUMN, message)
            })?;
            let catalog = cx.txn.catalog().snapshot();
            // A role that may grant on the table may grant on its columns.
            let both: Vec<AclItem> = table_acl.iter().chain(&column.acl).flatten().cloned().collect();
            let together = Object::new(ObjectKind::Column, owner, Some(&both));
            let (grantor, can) = best_grantor(catalog, &together, cx.info.role, wanted);
            let effective_privileges = together.effective_privileges(catalog, cx.info.role);
            if can.is_empty()
                && effective_privileges.held.is_empty()
                && effective_privileges.grantable.is_empty()
            {
                let message = format!("permission denied for column \"{name}\" of relation \"{relation}\"");
                return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
            }
            let acl = self.list(catalog, &Object::column(owner, column), grantor, can)?;
            column.acl = Some(acl).filter(|items| !items.is_empty());
            self.warn(wanted, can, &format!("column \"{name}\" of relation \"{relation}\""), cx);
        }
        Ok(true)
    }

    /// What is revoked from a table is revoked from its columns too.
    fn from_columns(
        &self,
        descriptor: &mut Descriptor,
        lost: Privileges,
        cx: &ExecContext<'_>,
    ) -> Result<bool> {
        let Some((owner, _, columns)) = columns_of(descriptor) else { return Ok(false) };
        let catalog = cx.txn.catalog().snapshot();
        let mut done = false;
        for column in columns.into_iter().filter(|c| c.acl.is_some()) {
            let object = Object::column(owner, column);
            let (grantor, can) = best_grantor(catalog, &object, cx.info.role, lost);
            let acl = self.list(catalog, &object, grantor, can)?;
            column.acl = Some(acl).filter(|items| !items.is_empty());
            done = true;
        }
        Ok(done)
    }
}

fn invalid_privilege(name: &str, kind: ObjectKind) -> SqlError {
    let on = if matches!(kind, ObjectKind::Table | ObjectKind::View) && name != "USAGE" {
        "relation"
    } else {
        kind.word()
    };
    SqlError::new(SqlState::INVALID_GRANT_OPERATION, format!("invalid privilege type {name} for {on}"))
}

fn add_system_columns(descriptor: &mut Descriptor, names: &[String]) {
    let Descriptor::Table(table) = descriptor else { return };
    for name in names {
        if let Some(number) = system_column_number(name)
            && let Some(ty) = system_column_type(number)
            && table.system_columns.iter().all(|known| known.number != number)
        {
            table.system_columns.push(Column::new(number, name.clone(), ty));
        }
    }
}

type Columns<'a> = (Oid, Option<Vec<AclItem>>, Vec<&'a mut Column>);

/// Owner, list and columns of a table or view.
pub(super) fn columns_of(descriptor: &mut Descriptor) -> Option<Columns<'_>> {
    match descriptor {
        Descriptor::Table(t) => {
            Some((t.owner, t.acl.clone(), t.columns.iter_mut().chain(&mut t.system_columns).collect()))
        }
        Descriptor::View(v) => Some((v.owner, v.acl.clone(), v.columns.iter_mut().collect())),
        _ => None,
    }
}

/// ALTER DEFAULT PRIVILEGES: for each role, everywhere or in each schema.
pub(super) async fn defaults(
    roles: &[RoleName],
    schemas: &[String],
    grant: &Grant,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let order = GrantRequest::new(grant, cx)?;
    let Targets::Future(kind) = grant.targets else { return Err(SqlError::internal("no kind of object")) };
    if kind == ObjectKind::Saga {
        // pg_dump fails on a row of pg_default_acl whose kind it does not know.
        return Err(SqlError::not_built("ALTER DEFAULT PRIVILEGES on sagas"));
    }
    if matches!(kind, ObjectKind::Schema | ObjectKind::LargeObject) && !schemas.is_empty() {
        let message =
            format!("cannot use IN SCHEMA clause when using GRANT/REVOKE ON {}S", kind.word().to_uppercase());
        return Err(SqlError::new(SqlState::INVALID_GRANT_OPERATION, message));
    }

    let Some(wanted) = order.whole(kind)? else { return Ok("ALTER DEFAULT PRIVILEGES") };
    let own = [RoleName::Current];
    for name in if roles.is_empty() { &own } else { roles } {
        let role = role::resolve(name, cx)?;
        if !member::has_privileges_of(cx.txn.catalog().snapshot(), cx.info.role, role) {
            role::require_member(role, cx)?;
        }
        let everywhere = [cx.info.database];
        let places = match schemas {
            [] => everywhere.to_vec(),
            names => {
                let catalog = cx.txn.catalog().snapshot();
                let find = |name: &String| catalog.schema(name).ok_or_else(|| names::no_schema(name));
                names.iter().map(find).collect::<Result<_>>()?
            }
        };
        for place in places {
            order.default_in(place, role, kind, wanted, cx).await?;
        }
    }
    Ok("ALTER DEFAULT PRIVILEGES")
}

impl GrantRequest<'_> {
    /// `place` is a schema, or the database for all of them.
    async fn default_in(
        &self,
        place: Oid,
        role: Oid,
        kind: ObjectKind,
        wanted: Privileges,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let oid = cx.node.next_oid().await?;
        let catalog = cx.txn.catalog().snapshot();
        let mut holder =
            catalog.get(place).map(|d| Descriptor::clone(d)).ok_or_else(|| SqlError::internal("no place"))?;
        let (lists, mut without) = match &mut holder {
            Descriptor::Schema(schema) => (&mut schema.default_acls, vec![]),
            Descriptor::Database(database) => (&mut database.default_acls, default_list(kind, role)),
            _ => return Err(SqlError::internal("default privileges of neither schema nor database")),
        };
        let at = lists.iter().position(|d| d.role == role && d.kind == kind);
        let old = at.map_or_else(|| without.clone(), |at| lists[at].acl.clone());
        let mut acl = self.list(catalog, &Object::new(kind, role, Some(&old)), role, wanted)?;
        default::sort(&mut acl);
        default::sort(&mut without);
        match (at, acl == without) {
            (Some(at), true) => drop(lists.remove(at)),
            (Some(at), false) => lists[at].acl = acl,
            (None, true) => return Ok(()),
            (None, false) => lists.push(DefaultAcl { oid, role, kind, acl }),
        }
        change::replace(cx, holder).await
    }
}
