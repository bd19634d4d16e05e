//! The text format of `aclitem`.

use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::catalog::{AclItem, CatalogSnapshot};

/// An item as `aclitem` prints it: `grantee=privileges/grantor`, a star after a privilege with grant option.
pub fn item_text(item: &AclItem, catalog: &CatalogSnapshot) -> String {
    let mut letters = String::new();
    for (privilege, letter, _) in item.privileges.with(item.grant_options).each() {
        letters.push(letter);
        if item.grant_options.contains(privilege) {
            letters.push('*');
        }
    }
    let grantee = if item.grantee == Oid::NONE { String::new() } else { role_text(item.grantee, catalog) };
    format!("{grantee}={letters}/{}", role_text(item.grantor, catalog))
}

/// Reads an item as `item_text` prints it. 42704 for a role that does not exist, 22P02 for another text.
pub fn read_item(text: &str, catalog: &CatalogSnapshot) -> Result<AclItem> {
    let invalid = |message: &str| SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message);
    let role = |name: &str| {
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"));
        catalog.role(name).map(|role| role.oid).ok_or_else(missing)
    };
    let (grantee, rest) = role_in(text.trim());
    let rest = rest.strip_prefix('=').ok_or_else(|| invalid("missing \"=\" sign"))?;
    let grantee = if grantee.is_empty() { Oid::NONE } else { role(&grantee)? };
    let end = rest.find('/').unwrap_or(rest.len());
    let (mut privileges, mut grant_options, mut last) =
        (Privileges::NONE, Privileges::NONE, Privileges::NONE);
    for letter in rest[..end].chars() {
        if letter == '*' {
            grant_options = grant_options.with(last);
            continue;
        }
        last = Privileges::of_letters(letter.encode_utf8(&mut [0; 4]));
        if last.is_empty() {
            return Err(invalid("invalid mode character: must be one of \"arwdDxtXUCTcsA\""));
        }
        privileges = privileges.with(last);
    }
    let (grantor, rest) = role_in(rest[end..].strip_prefix('/').unwrap_or_default());
    if !rest.trim().is_empty() {
        return Err(invalid("extra garbage at the end of the ACL specification"));
    }
    let grantor = if grantor.is_empty() { Oid::BOOTSTRAP_ROLE } else { role(&grantor)? };
    Ok(AclItem { grantee, grantor, privileges, grant_options })
}

/// A role's name at the front, quoted or not, and what follows.
fn role_in(text: &str) -> (String, &str) {
    let (mut name, mut quoted) = (String::new(), false);
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' if quoted && chars.peek().is_some_and(|(_, next)| *next == '"') => {
                name.push('"');
                chars.next();
            }
            '"' => quoted = !quoted,
            c if quoted || c.is_alphanumeric() || c == '_' => name.push(c),
            _ => return (name, &text[at..]),
        }
    }
    (name, "")
}

/// `aclitem` quotes a name only for characters other than letters, digits and underscores.
fn role_text(role: Oid, catalog: &CatalogSnapshot) -> String {
    let Some(name) = catalog.role_by_oid(role).map(|r| &r.name) else { return role.to_string() };
    match name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') {
        true => name.clone(),
        false => format!("\"{}\"", name.replace('"', "\"\"")),
    }
}
