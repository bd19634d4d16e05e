//! What the text of a stored expression shows without parsing. It names user-defined functions, and the sequence of a serial
//! column, by OID, so that renaming one changes nothing.

use sql_types::Oid;

/// The prefix of a user-defined function's name in a stored definition; the OID follows. Renames and search paths do not affect
/// such a name.
pub const FUNCTION_OID_PREFIX: &str = "function ";

/// A function's name in the text of a definition.
pub fn function_oid_name(function: Oid) -> String {
    format!("pg_catalog.\"{FUNCTION_OID_PREFIX}{function}\"")
}

/// User-defined functions that the text of a definition calls.
pub fn stored_functions(text: &str) -> impl Iterator<Item = Oid> {
    let behind = text.split(FUNCTION_OID_PREFIX).skip(1);
    behind.filter_map(|rest| rest.split_once('"')?.0.parse().ok().map(Oid))
}

/// The default of a serial column.
pub fn nextval_text(sequence: Oid) -> String {
    format!("nextval('{sequence}'::regclass)")
}

/// The sequences for which a text has a `nextval_text`.
pub fn stored_sequences(text: &str) -> impl Iterator<Item = Oid> {
    let behind = text.split("nextval('").skip(1);
    behind.filter_map(|rest| rest.split_once("'::regclass)")?.0.parse().ok().map(Oid))
}

/// Whether a parenthesis opens a literal, or an element of one.
pub fn may_have_row_literal(text: &str) -> bool {
    text.split('(').rev().skip(1).any(|before| before.trim_end().ends_with(['\'', '"', '{', '$']))
}
