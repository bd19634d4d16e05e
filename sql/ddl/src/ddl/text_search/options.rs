//! The options of the templates `simple`, `snowball` and `unaccent`. Where PostgreSQL reads a file of the server, the name has
//! to be that of a file which it ships.

use sql_catalog::catalog::{CatalogSnapshot, TextSearchKind, builtin};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// Whether a built-in dictionary has an option with that value.
fn is_shipped(option: &str, value: &str) -> bool {
    let wanted = format!("{option} = '{value}'");
    let mut all = builtin::all_rows("pg_ts_dict").iter();
    all.any(
        |row| matches!(row.last(), Some(Datum::Text(options)) if options.split(", ").any(|it| it == wanted)),
    )
}

pub(super) fn checked(
    template: Oid,
    given: &[(String, Option<String>)],
    catalog: &CatalogSnapshot,
) -> Result<Vec<(String, String)>> {
    let template = catalog.text_search_name(TextSearchKind::Template, template).map_or("", |(_, name)| name);
    let (shown, known, required): (_, &[&str], _) = match template {
        "simple" => ("simple dictionary", &["StopWords", "Accept"], None),
        "snowball" => ("Snowball", &["StopWords", "Language"], Some("Language")),
        "unaccent" => ("Unaccent", &["Rules"], Some("Rules")),
        other => return Err(SqlError::not_built(format!("a dictionary with the template {other}"))),
    };
    let mut options: Vec<(String, String)> = vec![];
    for (name, value) in given {
        let label = known.iter().find(|label| label.to_ascii_lowercase() == *name);
        let label = label.ok_or_else(|| invalid(format!("unrecognized {shown} parameter: \"{name}\"")))?;
        if options.iter().any(|(earlier, _)| earlier == name) {
            return Err(invalid(format!("multiple {label} parameters")));
        }
        let value = value
            .clone()
            .ok_or_else(|| SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a parameter")))?;
        check_value(name, &value)?;
        options.push((name.clone(), value));
    }
    match required.filter(|label| options.iter().all(|(name, _)| !label.eq_ignore_ascii_case(name))) {
        Some(label) => Err(invalid(format!("missing {label} parameter"))),
        None => Ok(options),
    }
}

fn check_value(name: &str, value: &str) -> Result<()> {
    let lower = value.to_ascii_lowercase();
    match name {
        "accept" if matches!(&*lower, "true" | "false" | "on" | "off" | "1" | "0") => Ok(()),
        "accept" => Err(SqlError::new(SqlState::SYNTAX_ERROR, "accept requires a Boolean value")),
        "language" if is_shipped(name, &lower) => Ok(()),
        "language" => {
            let message =
                format!("no Snowball stemmer available for language \"{value}\" and encoding \"UTF8\"");
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
        _ if is_shipped(name, value) => Ok(()),
        _ => Err(SqlError::not_built(format!(
            "a text search dictionary with the file \"{value}\" as its {name}"
        ))),
    }
}
