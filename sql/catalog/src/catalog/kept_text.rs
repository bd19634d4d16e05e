//! How stored expressions name user-defined functions: by OID, so that renaming one changes nothing.

use crate::Oid;

/// What the name begins with by which a definition calls a user-defined function; its OID follows. The function may get another
/// name, and search paths do not count.
pub const KEPT_FUNCTION: &str = "function ";

/// A function's name in the text of a definition.
pub fn kept_function(function: Oid) -> String {
    format!("pg_catalog.\"{KEPT_FUNCTION}{function}\"")
}

/// User-defined functions that the text of a definition calls.
pub fn functions_kept(text: &str) -> impl Iterator<Item = Oid> {
    let behind = text.split(KEPT_FUNCTION).skip(1);
    behind.filter_map(|rest| rest.split_once('"')?.0.parse().ok().map(Oid))
}
