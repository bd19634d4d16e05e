//! Privileges as text: the argument of the `has_…_privilege` functions, and lists of them.

use sql_bind::bind::Names;
use sql_catalog::catalog::{AclItem, CatalogSnapshot};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::item::item_text;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

/// One alternative of a privilege argument: `SELECT WITH GRANT OPTION`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub privilege: Privileges,
    pub grant_option: bool,
}

/// Reads the privilege argument: a comma-separated list, any one of which suffices. 22023 for one that
/// the kind does not have.
pub fn parse(kind: ObjectKind, text: &str) -> Result<Vec<Wanted>> {
    // RULE is obsolete: nobody has it.
    text.split(',')
        .filter(|word| kind != ObjectKind::Table || !word.trim().eq_ignore_ascii_case("rule"))
        .map(|word| {
            let upper = word.trim().to_uppercase();
            let (name, grant_option) = match upper.strip_suffix(" WITH GRANT OPTION") {
                Some(name) => (name.trim_end(), true),
                None => (upper.as_str(), false),
            };
            let privilege = Privileges::named(name).filter(|one| kind.grantable().contains(*one));
            privilege.map(|privilege| Wanted { privilege, grant_option }).ok_or_else(|| {
                let message = format!("unrecognized privilege type: \"{}\"", word.trim());
                SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
            })
        })
        .collect()
}

/// Whether a role has any of the privileges on an object.
pub fn allowed(catalog: &CatalogSnapshot, role: Oid, object: &Object<'_>, wanted: &[Wanted]) -> bool {
    let effective_privileges = object.effective_privileges(catalog, role);
    wanted.iter().any(|w| {
        let set = if w.grant_option { effective_privileges.grantable } else { effective_privileges.held };
        set.contains(w.privilege)
    })
}

/// A privilege list as a value of `aclitem[]`; null where none is set.
pub fn acl(names: &Names<'_>, acl: Option<&Vec<AclItem>>) -> Datum {
    let Some(items) = acl else { return Datum::Null };
    let text = |item: &AclItem| {
        // No list stores the owner's MAINTAIN.
        let is_implied = names.session.behavior().has_maintain_privilege
            && item.grantee == item.grantor
            && item.privileges == ObjectKind::Table.all();
        let privileges = if is_implied { ObjectKind::Table.grantable() } else { item.privileges };
        Datum::text(item_text(&AclItem { privileges, ..item.clone() }, names.catalog))
    };
    Datum::array(Oid::ACLITEM, items.iter().map(text).collect())
}
