//! The clauses that lock rows. The `sqlparser` crate knows two of the four strengths and one name after OF, so the token pass
//! writes a clause as one `sqlparser` takes:
//!
//! `FOR NO KEY UPDATE OF a, b` becomes `FOR UPDATE OF "no key update"."a"."b"`, and `read` takes that apart. A qualified name,
//! which PostgreSQL rejects here, keeps its parts in one word with a zero byte between.

use super::lexer::offset_of;
use super::rewrite::word_at;
use crate::words::LockStrength;
use sqlparser::ast::{LockClause, LockType};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

/// A clause as it was written.
pub struct Locking {
    pub strength: LockStrength,
    /// Names after OF; `None`: all tables.
    pub of: Option<Vec<LockName>>,
}

pub struct LockName {
    pub name: String,
    /// A schema stood before it.
    pub qualified: bool,
    pub at: Option<usize>,
}

const STRENGTHS: [(&[&str], LockStrength, &str); 4] = [
    (&["no", "key", "update"], LockStrength::NoKeyUpdate, "no key update"),
    (&["key", "share"], LockStrength::KeyShare, "key share"),
    (&["update"], LockStrength::Update, "update"),
    (&["share"], LockStrength::Share, "share"),
];

/// Rewrites the clause that begins at token `at`, if one does and `sqlparser` would not take it.
pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let word = |n: usize| word_at(tokens, n);
    if word(at) != "for" {
        return;
    }
    let matches = |words: &[&str]| words.iter().enumerate().all(|(n, w)| word(at + 1 + n) == *w);
    let Some((words, _, marker)) = STRENGTHS.iter().find(|(words, ..)| matches(words)) else { return };
    let last = at + words.len();
    let mut end = last + 1;
    let mut names: Vec<TokenWithSpan> = vec![];
    if word(end) == "of" {
        end += 1;
        while let Some((name, next)) = name_at(tokens, end) {
            names.push(name);
            end = next;
            if !matches!(tokens.get(end).map(|t| &t.token), Some(Token::Comma)) {
                break;
            }
            end += 1;
        }
    }
    // What `sqlparser` reads by itself stays: `substring(a FOR share)` looks the same.
    if names.is_empty() && words.len() == 1 {
        return;
    }
    let mut clause = vec![tokens[at].clone(), tokens[last].clone()];
    let span = tokens[last].span;
    let of = Word { value: "of".into(), quote_style: None, keyword: Keyword::OF };
    clause.push(TokenWithSpan::new(Token::Word(of), span));
    clause.push(TokenWithSpan::new(quoted(marker), span));
    for name in names {
        clause.push(TokenWithSpan::new(Token::Period, name.span));
        clause.push(name);
    }
    tokens.splice(at..end, clause);
}

/// A name, dotted or not, as one word, and the token after it.
fn name_at(tokens: &[TokenWithSpan], mut at: usize) -> Option<(TokenWithSpan, usize)> {
    let span = tokens.get(at)?.span;
    let mut parts: Vec<&str> = vec![];
    while let Some(Token::Word(word)) = tokens.get(at).map(|t| &t.token) {
        parts.push(&word.value);
        at += 1;
        if !matches!(tokens.get(at).map(|t| &t.token), Some(Token::Period)) {
            break;
        }
        at += 1;
    }
    (!parts.is_empty()).then(|| (TokenWithSpan::new(quoted(&parts.join("\0")), span), at))
}

fn quoted(value: &str) -> Token {
    Token::Word(Word { value: value.to_owned(), quote_style: Some('"'), keyword: Keyword::NoKeyword })
}

/// What a rewritten clause says.
pub fn read(clause: &LockClause) -> Locking {
    let plain = match clause.lock_type {
        LockType::Update => LockStrength::Update,
        LockType::Share => LockStrength::Share,
    };
    let mut parts = clause.of.iter().flat_map(|of| &of.0).filter_map(|part| part.as_ident());
    let marker = parts.next().map_or("", |ident| &ident.value);
    let strength = STRENGTHS.iter().find(|(_, _, name)| *name == marker).map_or(plain, |(_, s, _)| *s);
    let names: Vec<LockName> = parts
        .map(|ident| LockName {
            name: ident.value.rsplit('\0').next().unwrap_or_default().to_owned(),
            qualified: ident.value.contains('\0'),
            at: offset_of(ident.span),
        })
        .collect();
    Locking { strength, of: (!names.is_empty()).then_some(names) }
}
