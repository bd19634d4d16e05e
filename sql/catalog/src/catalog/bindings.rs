//! The name bindings of a stored expression, recorded at its creation.
//!
//! The bindings follow the SQL text as JSON in a comment, so they go wherever the text is copied:
//!
//! ```text
//! 'A' || nextval('s') /*bindings {"objects":[["REG 2205 s",16390]]}*/
//! ```
//!
//! | key in `objects` | OID of |
//! |---|---|
//! | `name`, `schema.name` | a type |
//! | `COLLATE name` | a collation |
//! | `CALL name` | a function whose call gives its name to a column or to an item of FROM |
//! | `OPERATOR name`, `OPERATOR schema.name` | a user-defined operator; there may be several |
//! | `SCHEMA name` | a renamed schema, which qualifies the functions and operators of an extension |
//! | `EXTENSION name` | the first object of an extension that has left that schema; there may be several |
//! | `REG type literal` | the object in a literal of the `reg…` type with that OID |
//! | `REG type IN literal`, `ROLE oid IN literal` | as without `IN`, inside an array or a row; such an object may be dropped |
//! | `ROLE oid literal` | nothing: the key has the OID of the role in a `regrole` literal, which is no object of the database |
//! | `CAST oid` | a user-defined cast |
//! | `CASTS` | nothing: the expression uses no other casts from or to user-defined types than those that it lists |
//! | `WITHOUT extension` | nothing: unqualified names do not mean the functions and operators of that extension |
//! | `DOMAIN ARRAYS` | nothing: an array that is made of the values of a domain has the domain's array type |
//! | `SQL 18` | nothing: the text has syntax or a function that came after PostgreSQL 15 |
//! | `CATALOG 18` | nothing: its system catalogs have the columns of PostgreSQL 18 |
//!
//! The JSON has every `*` escaped. An expression that names no object has no comment. Views keep the same lists in `StoredQuery`.

use super::{CatalogSnapshot, StoredRowType};
use serde::{Deserialize, Serialize};
use sql_types::Oid;
use sql_types::oid::derived;

pub const CALL_KEY: &str = "CALL ";
pub const EXTENSION_KEY: &str = "EXTENSION ";
pub const OPERATOR_KEY: &str = "OPERATOR ";
pub const SCHEMA_KEY: &str = "SCHEMA ";
pub const SQL_18_KEY: &str = "SQL 18";
pub const CATALOG_18_KEY: &str = "CATALOG 18";

const COMMENT_START: &str = " /*bindings ";
const COMMENT_END: &str = "*/";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bindings {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<(String, Oid)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub row_types: Vec<StoredRowType>,
    /// What the text calls its own table, once that has been renamed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// A name in the text is out of date: a build that skips the comment would misread the expression.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub renamed: bool,
}

impl Bindings {
    pub const CASTS_KEY: &str = "CASTS";
    pub const DOMAIN_ARRAYS_KEY: &str = "DOMAIN ARRAYS";
    pub const WITHOUT_KEY: &str = "WITHOUT ";
    /// What precedes the literal in the key of a name inside an array or a row. No valid name begins so.
    pub const INSIDE: &str = "IN ";

    /// Whether a key is that of a name inside an array or a row.
    pub fn is_inside(key: &str) -> bool {
        let literal =
            key.strip_prefix("REG ").or(key.strip_prefix("ROLE ")).and_then(|it| it.split_once(' '));
        literal.is_some_and(|(_, literal)| literal.starts_with(Bindings::INSIDE))
    }

    /// The SQL text of a stored expression, and its bindings.
    pub fn split(stored: &str) -> (&str, Bindings) {
        let parts = stored.strip_suffix(COMMENT_END).and_then(|rest| rest.rsplit_once(COMMENT_START));
        // `pg_get_expr` takes any text, with any comment.
        let parsed = parts.and_then(|(text, json)| Some((text, serde_json::from_str(json).ok()?)));
        parsed.unwrap_or((stored, Bindings::default()))
    }

    pub fn of(stored: &str) -> Bindings {
        Bindings::split(stored).1
    }

    pub fn is_empty(&self) -> bool {
        *self == Bindings::default()
    }

    /// Replaces the bindings of a stored expression.
    pub fn attach_to(&self, stored: &mut String) {
        stored.truncate(Bindings::split(stored).0.len());
        if !self.is_empty() {
            let json = serde_json::to_string(self).expect("lists of strings and numbers serialize");
            stored.extend([COMMENT_START, &json.replace('*', "\\u002a"), COMMENT_END]);
        }
    }

    pub fn oids(&self) -> impl Iterator<Item = Oid> {
        self.objects.iter().map(|(_, oid)| *oid).chain(self.row_types.iter().map(|row| row.oid))
    }
}

/// The key of a literal of a `reg…` type.
pub fn literal_key(ty: Oid, literal: &str) -> String {
    format!("REG {ty} {literal}")
}

/// The key of a `regrole` literal.
pub fn role_key(role: Oid, literal: &str) -> String {
    format!("ROLE {role} {literal}")
}

/// The inverse of `role_key`; `None` for any other key.
pub fn role_of_key(key: &str) -> Option<(Oid, &str)> {
    let (role, literal) = key.strip_prefix("ROLE ")?.split_once(' ')?;
    Some((Oid(role.parse().ok()?), literal))
}

impl CatalogSnapshot {
    /// The object whose descriptor defines an OID: the element type for an array type, the relation for a row type.
    pub fn defining_object(&self, oid: Oid) -> Oid {
        let element = self.user_array_element(oid).unwrap_or(oid);
        derived::relation_of_row_type(element).unwrap_or(element)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_documented_format() {
        let stored = r#"'A' || nextval('s') /*bindings {"objects":[["REG 2205 s",16390]]}*/"#;
        let (text, bindings) = Bindings::split(stored);
        assert_eq!(text, "'A' || nextval('s')");
        assert_eq!(bindings.objects, [(literal_key(Oid::REGCLASS, "s"), Oid(16390))]);
    }

    #[test]
    fn no_name_ends_the_comment() {
        let bindings = Bindings { table: Some("*/ /*bindings ".to_owned()), ..Bindings::default() };
        let mut stored = "' /*bindings {}*/'".to_owned();
        bindings.attach_to(&mut stored);
        assert_eq!(Bindings::split(&stored), ("' /*bindings {}*/'", bindings));
    }
}
