//! Functions that construct `aclitem` values and search ACLs.

use sql_catalog::catalog::AclItem;
use sql_catalog::privilege::acl::default_list;
use sql_catalog::privilege::item::{item_text, read_item};
use sql_functions::args::{self, array, invalid, text};
use sql_functions::set::Rows;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SystemContext, Table};
use crate::pgcatalog::privilege::acl;

pub(super) const TABLE: Table = &[
    ("aclcontains", contains),
    ("acldefault_sql", default),
    ("aclitem_eq", |_, args| Ok(Datum::Bool(text(&args[0])? == text(&args[1])?))),
    ("makeaclitem", make),
];

/// `aclexplode`: a row for each privilege of a list.
pub(super) fn explode(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Rows> {
    let mut rows = vec![];
    for item in items(cx, &args[0])? {
        for (privilege, _, name) in item.privileges.each() {
            rows.push(Ok(Datum::record(vec![
                (Oid::OID, Datum::Oid(item.grantor)),
                (Oid::OID, Datum::Oid(item.grantee)),
                (Oid::TEXT, Datum::text(name)),
                (Oid::BOOL, Datum::Bool(item.grant_options.contains(privilege))),
            ])));
        }
    }
    Ok(Box::new(rows.into_iter()))
}

fn items(cx: &SystemContext<'_>, list: &Datum) -> Result<Vec<AclItem>> {
    array(list)?.items.iter().map(|item| read_item(text(item)?, cx.catalog)).collect()
}

/// Whether the list holds an item of the same roles with at least the same privileges.
fn contains(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let wanted = read_item(text(&args[1])?, cx.catalog)?;
    let covers = |item: &AclItem| {
        item.grantee == wanted.grantee
            && item.grantor == wanted.grantor
            && item.privileges.contains(wanted.privileges)
            && item.grant_options.contains(wanted.grant_options)
    };
    Ok(Datum::Bool(items(cx, &args[0])?.iter().any(covers)))
}

/// `acldefault("char", oid)`.
fn default(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let kind = match text(&args[0])? {
        "c" => ObjectKind::Column,
        "r" => ObjectKind::Table,
        "s" => ObjectKind::Sequence,
        "d" => ObjectKind::Database,
        "f" => ObjectKind::Function,
        "l" => ObjectKind::Language,
        "n" => ObjectKind::Schema,
        "t" => ObjectKind::Tablespace,
        "T" => ObjectKind::Type,
        "L" => ObjectKind::LargeObject,
        "F" => ObjectKind::ForeignDataWrapper,
        "S" => ObjectKind::ForeignServer,
        // Nothing can be granted on a parameter.
        "p" => return Ok(acl(&cx.names(), Some(&vec![]))),
        other => {
            let message = format!("unrecognized object type abbreviation: {other}");
            return Err(SqlError::new(SqlState::INTERNAL_ERROR, message));
        }
    };
    Ok(acl(&cx.names(), Some(&default_list(kind, args::oid(&args[1])?))))
}

/// `makeaclitem(grantee, grantor, privileges, is_grantable)`.
fn make(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut privileges = Privileges::NONE;
    for word in text(&args[2])?.split(',') {
        let one = Privileges::named(word.trim());
        let one = one.ok_or_else(|| invalid(format!("unrecognized privilege type: \"{}\"", word.trim())))?;
        privileges = privileges.with(one);
    }
    let grant_options = if args::boolean(&args[3])? { privileges } else { Privileges::NONE };
    let (grantee, grantor) = (args::oid(&args[0])?, args::oid(&args[1])?);
    Ok(Datum::text(item_text(&AclItem { grantee, grantor, privileges, grant_options }, cx.catalog)))
}
