//! A user-defined configuration: the dictionaries that it consults for each type of token.

use super::dictionary::{Dictionary, Lexized};
use super::document::{Class, Token};
use crate::Caller;
use sql_types::types::locale::Ctype;
use sql_types::{Oid, Result};
use std::borrow::Cow;

pub(super) struct Mappings(Vec<(i32, Vec<Dictionary>)>);

impl Mappings {
    /// `None` for a built-in configuration.
    pub(super) fn of(caller: &dyn Caller, configuration: Oid) -> Result<Option<Mappings>> {
        let Some(stored) = caller.text_search_mappings(configuration) else { return Ok(None) };
        let resolve = |(token_type, dictionaries): &(i32, Vec<Oid>)| {
            Ok((
                *token_type,
                dictionaries.iter().map(|oid| Dictionary::of(caller, *oid)).collect::<Result<_>>()?,
            ))
        };
        stored.iter().map(resolve).collect::<Result<_>>().map(|all| Some(Mappings(all)))
    }

    fn dictionaries(&self, token: &Token<'_>) -> &[Dictionary] {
        let wanted = token_type(token);
        self.0.iter().find(|(own, _)| *own == wanted).map_or(&[], |(_, dictionaries)| dictionaries)
    }

    /// Whether the token takes a position: as a lexeme, or as a stop word.
    pub(super) fn recognizes(&self, token: &Token<'_>, ctype: Ctype) -> bool {
        self.dictionaries(token).iter().any(|dictionary| dictionary.recognizes_all())
            || !matches!(self.lexize(token, ctype), Lexized::Unknown)
    }

    /// The answer of the first dictionary that recognizes the token.
    pub(super) fn lexize(&self, token: &Token<'_>, ctype: Ctype) -> Lexized {
        let mut word = Cow::Borrowed(token.text);
        for dictionary in self.dictionaries(token) {
            match dictionary.lexize(&word, ctype) {
                Lexized::Unknown => {}
                Lexized::Filtered(filtered) => word = Cow::Owned(filtered),
                recognized => return recognized,
            }
        }
        Lexized::Unknown
    }
}

/// The number that `ts_token_type` shows.
fn token_type(token: &Token<'_>) -> i32 {
    let text = token.text;
    let by_letters = |ascii, other| if text.is_ascii() { ascii } else { other };
    match (token.class, token.is_part) {
        (Class::Word, false) => by_letters(1, 2),  // asciiword, word
        (Class::Word, true) => by_letters(11, 10), // hword_asciipart, hword_part
        (Class::Whole { word: true }, _) => by_letters(16, 17), // asciihword, hword
        (Class::Whole { .. }, _) if text.contains('/') => 5, // url
        (Class::Whole { .. }, _) => 15,            // numhword
        (Class::Number, _) if text.matches('.').count() > 1 => 8, // version
        (Class::Number, _) if text.contains(['e', 'E']) => 7, // sfloat
        (Class::Number, _) if text.contains('.') => 20, // float
        (Class::Number, _) if text.starts_with(['+', '-']) => 21, // int
        (Class::Number, _) => 22,                  // uint
        (Class::Plain, true) if text.starts_with('/') => 18, // url_path
        (Class::Plain, false) if text.contains('@') => 4, // email
        (Class::Plain, _) if is_host(text) => 6,   // host
        (Class::Plain, _) if text.contains(['.', '/']) => 19, // file
        (Class::Plain, true) => 9,                 // hword_numpart
        (Class::Plain, false) => 3,                // numword
        (Class::Space, _) => 12,                   // blank
        (Class::Markup, _) => 13,                  // tag
        (Class::Ignored, _) if text.starts_with('&') => 23, // entity
        (Class::Ignored, _) => 14,                 // protocol
    }
}

/// It ends in a domain of two letters or more, and perhaps a port.
fn is_host(text: &str) -> bool {
    let name = text.split(':').next().unwrap_or(text);
    let is_domain = |last: &str| last.len() > 1 && last.bytes().all(|byte| byte.is_ascii_alphabetic());
    !name.contains('/') && name.rsplit_once('.').is_some_and(|(_, last)| is_domain(last))
}
