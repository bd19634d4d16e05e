//! Statements and messages as a log may show them.
//!
//! The position of a secret in a text cannot be determined: a DO block may build `ALTER ROLE … PASSWORD` from a variable, and a
//! statement that does not parse may have it anywhere. So a text that speaks of passwords, keys, roles or sagas loses all its
//! strings and comments, and one that also does not parse loses all but its first words.
//!
//! Nor can the server tell which literals are values of rows that must stay in their regions. Where there are such rows, all literals go.

use crate::lexer::{end_of, offset_of, tokens_with_names};
use crate::{Body, Statement, parse};
use sql_types::{SqlError, SqlState};
use std::borrow::Cow;

const HIDDEN: &str = "***";
/// Bytes of the longest text that is parsed once more for the log.
const MAX_PARSED_LENGTH: usize = 64 << 10;
/// A text of more bytes counts as secret, since searching it would delay the error of a cancelled statement.
const MAX_SEARCHED_LENGTH: usize = 4 << 20;
/// Words that are shown of a text that does not parse: `ALTER ROLE name`.
const FIRST_WORDS: usize = 3;
/// These announce a secret, also inside a name. `crypt` covers `encrypt`, `pgp_sym_decrypt` and `ENCRYPTED`.
const SECRET_MARKERS: [&str; 10] = [
    "passw",
    "passphrase",
    "secret",
    "credential",
    "access_key",
    "account_key",
    "api_key",
    "crypt",
    "hmac",
    "http_post",
];
/// These contain a marker, but say only where a backup's key is found.
const HARMLESS: [&str; 2] = ["passphrase_file", "credentials=machine"];
/// The options of a backup location. Any other option of a URL may be a token or a signature.
const PUBLIC_URL_OPTIONS: [&str; 3] = ["endpoint=", "region=", "credentials=machine"];

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty())
}

fn is_one_of(word: &str, all: &[&str]) -> bool {
    all.iter().any(|one| word.eq_ignore_ascii_case(one))
}

/// Also as a part of a name: `password_hash`, `saga_start`.
fn names_secret(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let is_harmless = |at: usize| HARMLESS.iter().any(|harmless| text[at..].starts_with(harmless));
    SECRET_MARKERS.iter().any(|marker| text.match_indices(marker).any(|(at, _)| !is_harmless(at)))
        || has_connection_string(&text)
        || has_secret_in_url(&text)
        || words(&text).any(|word| word == "saga")
}

/// Whether a text may define a subscription's connection, in which the word PASSWORD may be misspelt.
pub fn has_connection_string(text: &str) -> bool {
    let mut words = words(text);
    let expected: [&[&str]; 3] = [&["create", "alter"], &["subscription"], &["connection"]];
    expected.iter().all(|wanted| words.any(|word| is_one_of(word, wanted)))
}

/// A login, a fragment or an unknown option.
fn has_secret_in_url(text: &str) -> bool {
    let Some((_, rest)) = text.split_once("://") else { return false };
    let is_public = |option: &str| PUBLIC_URL_OPTIONS.iter().any(|public| option.starts_with(public));
    rest.contains(['@', '#']) || !rest.split(['?', '&']).skip(1).all(is_public)
}

/// Other databases take keys in their backup statements, under many names. Here such a statement does not parse.
fn is_malformed_backup(text: &str) -> bool {
    words(text).any(|word| is_one_of(word, &["backup", "backups", "restore"]))
        && (text.len() > MAX_PARSED_LENGTH || parse(text).is_err())
}

/// The word PASSWORD may be misspelt there, or put together from pieces.
fn defines_role(text: &str) -> bool {
    let (is_verb, is_noun) =
        (|word| is_one_of(word, &["create", "alter"]), |word| is_one_of(word, &["role", "user", "group"]));
    if text.contains("/*") || text.contains("--") {
        // A comment may appear between the two.
        return words(text).skip_while(|word| !is_verb(*word)).any(is_noun);
    }
    words(text).zip(words(text).skip(1)).any(|(verb, noun)| is_verb(verb) && is_noun(noun))
}

/// Whether a text, and what an error says about it, may hold a secret.
pub fn may_hold_secret(text: &str) -> bool {
    text.len() > MAX_SEARCHED_LENGTH || names_secret(text) || defines_role(text) || is_malformed_backup(text)
}

/// A query string, which may have any fault.
pub fn shown_text(text: &str) -> Cow<'_, str> {
    if may_hold_secret(text) { each_statement(text, shown_statement).into() } else { text.into() }
}

/// A query string that gives a secret to a function, whatever it says itself.
pub fn without_strings(text: &str) -> String {
    each_statement(text, |statement| rewritten(&statement.text[statement.range.clone()], Hidden::Strings))
}

/// As [`shown_text`], without any string, number or comment.
pub fn without_literals(text: &str) -> Cow<'_, str> {
    match text.len() <= MAX_PARSED_LENGTH {
        true => rewritten(&shown_text(text), Hidden::Literals).into(),
        false => first_words(text).into(),
    }
}

fn each_statement(text: &str, show: impl Fn(&Statement) -> String) -> String {
    match (text.len() <= MAX_PARSED_LENGTH).then(|| parse(text)) {
        Some(Ok(statements)) => statements.iter().map(show).collect::<Vec<_>>().join("; "),
        _ => first_words(text),
    }
}

/// One statement, without its comments and with single blanks.
pub fn shown_statement(statement: &Statement) -> String {
    let text = &statement.text[statement.range.clone()];
    let hides = names_secret(text) || (defines_role(text) && !matches!(statement.body, Body::Access(_)));
    rewritten(text, if hides { Hidden::Strings } else { Hidden::Comments })
}

/// Each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Hidden {
    Comments,
    Strings,
    Literals,
}

fn is_number(word: &str) -> bool {
    word.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit())
}

fn rewritten(text: &str, hidden: Hidden) -> String {
    let Ok(tokens) = tokens_with_names(text) else { return first_words(text) };
    let (mut shown, mut last_end) = (String::new(), 0);
    for (start, end) in tokens.iter().filter_map(|token| offset_of(token.span).zip(end_of(token.span))) {
        let written = text.get(start.max(last_end)..end).unwrap_or_default();
        if start > last_end && !shown.is_empty() {
            shown.push(' ');
        }
        let is_string = written.ends_with('\'') || (written.starts_with('$') && written.ends_with('$'));
        match is_string && hidden >= Hidden::Strings || is_number(written) && hidden == Hidden::Literals {
            true => shown.extend(["'", HIDDEN, "'"]),
            false => shown.push_str(written),
        }
        last_end = end;
    }
    shown
}

fn first_words(text: &str) -> String {
    let is_plain = |word: &&str| {
        word.chars().all(|c| c.is_alphanumeric() || c == '_')
            && !is_number(word)
            && !word.to_lowercase().contains("passw")
    };
    let first = text.split_whitespace().take(FIRST_WORDS).take_while(is_plain);
    first.chain([HIDDEN]).collect::<Vec<_>>().join(" ")
}

/// An error's message without what it quotes.
pub fn without_quoted(message: &str) -> Cow<'_, str> {
    const QUOTES: [char; 2] = ['"', '\''];
    let Some((before, rest)) = message.split_once(QUOTES) else { return message.into() };
    // A single quote may be part of the quoted text, and so end nothing.
    let is_closed = message[before.len()..].starts_with('"');
    let after = rest.rsplit_once('"').filter(|_| is_closed).map_or("", |(_, after)| after);
    format!("{before}\"{HIDDEN}\"{after}").into()
}

/// An error's message without the values of rows. Those of data exceptions and of `RAISE` can have them anywhere, and so can those
/// about names, which dynamic SQL and the `reg*` types take from values.
pub fn without_values(error: &SqlError) -> Cow<'_, str> {
    let is_of_class = |other: SqlState| error.code().class() == other.class();
    let is_raised = is_of_class(SqlState::RAISE_EXCEPTION)
        || error.fields().context.as_deref().is_some_and(|context| context.contains(" at RAISE"));
    let is_of_name = is_of_class(SqlState::SYNTAX_ERROR) && error.code() != SqlState::INSUFFICIENT_PRIVILEGE;
    if is_raised || is_of_name || is_of_class(SqlState::DATA_EXCEPTION) {
        return format!("{HIDDEN} (SQLSTATE {})", error.code().code()).into();
    }
    // The message of a violated constraint quotes only names.
    if is_of_class(SqlState::UNIQUE_VIOLATION) {
        error.message().into()
    } else {
        without_quoted(error.message())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_left_out_and_other_texts_stay() {
        for (text, shown) in [
            ("SELECT 'a' -- b", "SELECT 'a' -- b"),
            ("CREATE ROLE a PASSWORD 'x' SUPERUSER", "CREATE ROLE a PASSWORD '***' SUPERUSER"),
            ("alter user a password $q$x$q$; select 'y'", "alter user a password '***'; select 'y'"),
            ("ALTER ROLE a PASSWORD /* old: x */ E'x\\'y'\n'z'", "ALTER ROLE a PASSWORD '***'"),
            ("ALTER ROLE a SET work_mem = '1MB'", "ALTER ROLE a SET work_mem = '1MB'"),
            ("DO $$ BEGIN CREATE ROLE a PASWORD 'x'; END $$", "DO '***'"),
            ("ALTER ROLE a PASSWORD x", "ALTER ROLE a ***"),
            ("ALTER ROLE a PASSWORD 'it's x'", "ALTER ROLE a ***"),
            ("CREATE USER a IDENTIFIED BY \"x\"", "CREATE USER a ***"),
            ("BACKUP CLUSTER TO 'az://c/p?sig=x'", "BACKUP CLUSTER TO '***'"),
            ("BACKUP CLUSTER TO '/b' WITH (key = 'x')", "BACKUP CLUSTER TO ***"),
            (
                "BACKUP CLUSTER TO 's3://b?region=r&credentials=machine' WITH (passphrase_file = '/p')",
                "BACKUP CLUSTER TO 's3://b?region=r&credentials=machine' WITH (passphrase_file = '/p')",
            ),
            ("ALTER SUBSCRIPTION s CONNECTION 'pasword=x'", "ALTER SUBSCRIPTION s CONNECTION '***'"),
            ("password x", "***"),
            ("ALTER /* c */ ROLE a PASWORD 'x'", "ALTER ***"),
            ("SELECT dblink('postgres://u:x@h/d')", "SELECT dblink('***')"),
            ("SELECT saga_start('pay', ROW('x'))", "SELECT saga_start('***', ROW('***'))"),
        ] {
            assert_eq!(shown_text(text), shown);
        }
    }

    #[test]
    fn no_literal_is_left_where_rows_are_regional() {
        for (text, shown) in [
            ("SELECT a1, $1, 'x', 12, .5e3 /* y */ FROM t", "SELECT a1, $1, '***', '***', '***' FROM t"),
            ("DO $$ BEGIN PERFORM 7; END $$", "DO '***'"),
            ("SELECT 12 'x", "SELECT ***"),
        ] {
            assert_eq!(without_literals(text), shown);
        }
    }

    #[test]
    fn messages_lose_what_they_quote() {
        for (message, shown) in [
            ("permission denied", "permission denied"),
            ("role \"a\" already exists", "role \"***\" already exists"),
            ("syntax error at or near \"'x\"y'\"", "syntax error at or near \"***\""),
            ("cannot use 'x\"y", "cannot use \"***\""),
        ] {
            assert_eq!(without_quoted(message), shown);
        }
    }
}
