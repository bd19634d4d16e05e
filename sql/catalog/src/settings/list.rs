//! The values of a SET as one text.

use sql_types::{Result, SqlError, SqlState};

/// The values of a SET as one text: only list settings take several.
pub fn joined(name: &str, values: &[String]) -> Result<String> {
    const LISTS: [&str; 3] = ["search_path", "datestyle", "temp_tablespaces"];
    let lower = name.to_ascii_lowercase();
    match values {
        [one] if lower != "search_path" => Ok(one.clone()),
        _ if !LISTS.contains(&lower.as_str()) => Err(SqlError::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("SET {name} takes only one argument"),
        )),
        _ if lower == "search_path" => Ok(values.iter().map(|v| quoted(v)).collect::<Vec<_>>().join(", ")),
        _ => Ok(values.join(", ")),
    }
}

/// An identifier as `quote_identifier` writes it (reserved words are quoted by the caller's text).
fn quoted(name: &str) -> String {
    let is_plain = name.bytes().next().is_some_and(|b| b.is_ascii_lowercase() || b == b'_')
        && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}
