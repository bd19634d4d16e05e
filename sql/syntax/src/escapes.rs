//! `standard_conforming_strings = off`: a backslash escapes in every string. Such a text is rewritten, since the setting may
//! differ when it is parsed later.

use super::lexer::{end_of, offset_of, tokens_with_escapes};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// A query string whose strings with escapes have an `E`, and PostgreSQL's warning for each of them.
pub fn with_marks(text: &str) -> Result<(String, Vec<SqlError>)> {
    let (mut marked, mut warnings, mut done) = (String::with_capacity(text.len() + 16), vec![], 0);
    for token in tokens_with_escapes(text)? {
        let Token::SingleQuotedString(_) = &token.token else { continue };
        let (Some(start), Some(end)) = (offset_of(token.span), end_of(token.span)) else { continue };
        let literal = &text[start..end];
        let Some(backslash) = literal.find('\\').filter(|_| literal.starts_with('\'')) else { continue };
        marked.push_str(&text[done..start]);
        marked.push('E');
        done = start;
        warnings.push(warning(&literal[backslash + 1..]));
    }
    marked.push_str(&text[done..]);
    Ok((marked, warnings))
}

/// What PostgreSQL says of the first escape of a string; `rest` begins after its backslash.
fn warning(rest: &str) -> SqlError {
    let (what, hint) = match rest.as_bytes().first() {
        Some(b'\'') => {
            (r"\'", "Use '' to write quotes in strings, or use the escape string syntax (E'...').")
        }
        Some(b'\\') => (r"\\", r"Use the escape string syntax for backslashes, e.g., E'\\'."),
        _ => ("escape", r"Use the escape string syntax for escapes, e.g., E'\r\n'."),
    };
    let message = format!("nonstandard use of {what} in a string literal");
    SqlError::new(SqlState::NONSTANDARD_USE_OF_ESCAPE_CHARACTER, message).with_hint(hint)
}
