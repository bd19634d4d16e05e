//! The messages and codes of RAISE.

use crate::parse::plpgsql::state_of;
use crate::{Result, SqlError, SqlState};

/// Puts the arguments in the place of `%`; `%%` is one percent sign.
pub(super) fn format(text: &str, args: &[Option<String>]) -> Result<String> {
    let (mut out, mut args) = (String::new(), args.iter());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '%' if chars.next_if_eq(&'%').is_some() => out.push('%'),
            '%' => {
                let value = args.next().ok_or_else(|| wrong("too few parameters specified for RAISE"))?;
                out.push_str(value.as_deref().unwrap_or("<NULL>"));
            }
            c => out.push(c),
        }
    }
    if args.next().is_some() {
        return Err(wrong("too many parameters specified for RAISE"));
    }
    Ok(out)
}

fn wrong(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

/// An error with the options of RAISE … USING.
pub(super) fn with_options(
    state: SqlState,
    message: String,
    options: &[(String, String)],
) -> Result<SqlError> {
    let (mut state, mut message) = (state, message);
    for (name, value) in options {
        match name.as_str() {
            "errcode" => {
                let named = SqlState::ALL.iter().find(|(known, _)| known.eq_ignore_ascii_case(value));
                state = match named {
                    Some((_, state)) => *state,
                    None => state_of(value)?,
                };
            }
            "message" => message.clone_from(value),
            _ => {}
        }
    }
    let mut error = SqlError::new(state, message);
    for (name, value) in options {
        error = match name.as_str() {
            "errcode" | "message" => error,
            "detail" => error.with_detail(value),
            "hint" => error.with_hint(value),
            "column" => error.with_column(value),
            "constraint" => error.with_constraint(value),
            "datatype" => error.with_data_type(value),
            "schema" => error.with_schema(value),
            "table" => error.with_table_name(value),
            other => return Err(SqlError::not_built(format!("RAISE ... USING {}", other.to_uppercase()))),
        };
    }
    Ok(error)
}

#[cfg(test)]
mod tests {
    use super::format;

    #[test]
    fn puts_arguments_in_place() {
        let args = [Some("a".to_owned()), None];
        assert_eq!(format("% and %, 5%%", &args).unwrap(), "a and <NULL>, 5%");
        assert!(format("%", &[]).is_err());
        assert!(format("", &args).is_err());
    }
}
