//! `pg_authid` and the views over it, `pg_auth_members`, `pg_db_role_setting`.

use super::CatalogCx;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, name, oid, oids, optional, texts};
use sql_catalog::catalog::{Descriptor, Membership, NEWER_ROLES, RoleDescriptor};
use sql_catalog::privilege::grantor::role_grants;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::collections::{BTreeMap, HashMap};

/// The roles of the catalog, by OID.
fn own<'a>(cx: &CatalogCx<'a>) -> Vec<&'a RoleDescriptor> {
    let mut roles = cx.all(|d| if let Descriptor::Role(role) = d { Some(role) } else { None });
    for newer in NEWER_ROLES.iter() {
        // A dump of any version needs the roles that have members.
        if cx.session.behavior().has_maintain_privilege
            || roles.iter().flat_map(|it| &it.memberships).any(|it| it.role == newer.oid)
        {
            roles.push(newer);
        }
    }
    roles.sort_by_key(|role| role.oid);
    roles
}

/// Columns of `pg_authid`, the password included.
fn all(cx: &CatalogCx<'_>) -> Vec<Row> {
    let row = |r: &RoleDescriptor| {
        vec![
            oid(r.oid),
            name(&r.name),
            flag(r.superuser),
            flag(r.inherit),
            flag(r.create_role),
            flag(r.create_db),
            flag(r.login),
            flag(r.replication),
            flag(r.bypass_rls),
            Datum::Int4(r.connection_limit),
            optional(r.verifier.as_ref()),
            r.valid_until.map_or(Datum::Null, Datum::Timestamp),
        ]
    };
    own(cx).into_iter().map(row).collect()
}

pub(super) fn authid(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(all(cx))
}

fn config(cx: &CatalogCx<'_>, role: &Datum) -> Datum {
    let Datum::Oid(role) = role else { return Datum::Null };
    match cx.catalog.role_by_oid(*role).map(|r| &r.settings[..]) {
        None | Some([]) => Datum::Null,
        Some(settings) => texts(settings.iter().map(|(name, value)| format!("{name}={value}"))),
    }
}

pub(super) fn roles(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let view = |r: Row| {
        let config = config(cx, &r[0]);
        let at = |i: usize| r[i].clone();
        let hidden = name("********");
        vec![at(1), at(2), at(3), at(4), at(5), at(6), at(7), at(9), hidden, at(11), at(8), config, at(0)]
    };
    Ok(all(cx).into_iter().map(view).collect())
}

/// Roles that may log in, in the shape of `pg_user` and `pg_shadow`.
fn logins(cx: &CatalogCx<'_>, password: impl Fn(&Datum) -> Datum) -> Vec<Row> {
    let may_log_in = |r: &Row| matches!(r[6], Datum::Bool(true));
    let view = |r: Row| {
        let at = |i: usize| r[i].clone();
        vec![at(1), at(0), at(5), at(2), at(7), at(8), password(&r[10]), at(11), config(cx, &r[0])]
    };
    all(cx).into_iter().filter(may_log_in).map(view).collect()
}

pub(super) fn users(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(logins(cx, |_| name("********")))
}

pub(super) fn shadow(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    Ok(logins(cx, Datum::clone))
}

pub(super) fn groups(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let roles = own(cx);
    let members = |group: &Datum| {
        let Datum::Oid(group) = group else { return Datum::Null };
        oids(roles.iter().filter(|r| r.memberships.iter().any(|m| m.role == *group)).map(|r| r.oid))
    };
    let groups = all(cx).into_iter().filter(|r| matches!(r[6], Datum::Bool(false)));
    Ok(groups.map(|r| vec![r[1].clone(), r[0].clone(), members(&r[0])]).collect())
}

pub(super) fn members(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    // `pg_dumpall` 18 fails at a grantor without the ADMIN option.
    let settled = cx.session.behavior().has_role_administrators.then(|| role_grants(cx.catalog));
    let grantors: HashMap<(Oid, usize), Oid> = (settled.iter().flat_map(BTreeMap::values).flatten())
        .map(|grant| ((grant.member, grant.position), grant.membership.grantor))
        .collect();
    let row = |member: &RoleDescriptor, (at, m): (u32, &Membership)| {
        let (own, inherits) =
            (sql_types::oid::derived::member(member.oid, at), m.inherit.unwrap_or(member.inherit));
        vec![
            oid(m.role),
            oid(member.oid),
            oid(grantors.get(&(member.oid, at as usize)).copied().unwrap_or(m.grantor)),
            flag(m.admin),
            oid(own),
            flag(inherits),
            flag(!m.no_set),
        ]
    };
    Ok(own(cx).into_iter().flat_map(|r| (0..).zip(&r.memberships).map(move |m| row(r, m))).collect())
}

/// `pg_db_role_setting`: by role for every database, by database for every role.
pub(super) fn settings(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let list =
        |settings: &[(String, String)]| texts(settings.iter().map(|(name, value)| format!("{name}={value}")));
    let mut rows = vec![];
    let mut add = |database, role, settings: &[(String, String)]| {
        if !settings.is_empty() {
            rows.push(vec![oid(database), oid(role), list(settings)]);
        }
    };
    for object in cx.catalog.objects() {
        match &**object {
            Descriptor::Role(r) => {
                add(Oid::NONE, r.oid, &r.settings);
                add(Oid::NONE, Oid::NONE, &r.settings_of_all);
            }
            Descriptor::Database(d) => {
                add(d.oid, Oid::NONE, &d.settings);
                d.role_settings.iter().for_each(|own| add(d.oid, own.role, &own.settings));
            }
            _ => {}
        }
    }
    Ok(rows)
}
