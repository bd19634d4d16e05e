//! Tokenizes a text as PostgreSQL's default parser does: addresses, paths and numbers stay whole, a hyphenated word is returned
//! whole and in parts, and markup is skipped.

use regex::Regex;
use sql_types::types::locale::Ctype;
use sql_types::{Result, interrupt, memory};
use std::sync::OnceLock;

/// One token of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Token<'t> {
    pub(super) text: &'t str,
    pub(super) class: Class,
    /// It is a part of the `Whole` before it.
    pub(super) is_part: bool,
}

/// The class of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Blanks and punctuation.
    Space,
    Markup,
    /// Entities and protocols.
    Ignored,
    /// A word with hyphens, an address with a path: its parts follow.
    Whole {
        word: bool,
    },
    Number,
    /// Made of letters: a dictionary knows it.
    Word,
    /// Anything else that is searched for.
    Plain,
}

impl Class {
    /// Whether it is searched for.
    pub(super) fn counts(self) -> bool {
        !matches!(self, Class::Space | Class::Markup | Class::Ignored)
    }

    pub(super) fn is_word(self) -> bool {
        matches!(self, Class::Word | Class::Whole { word: true })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TokenKind {
    Markup,
    /// Entities and protocols.
    Ignored,
    Number,
    Plain,
    /// An address with a path: whole, then its two parts.
    Url,
    Hyphenated,
    Word,
}

/// What may begin at a place, the more special first. `L` is a letter; under locale C, anything beyond ASCII is one.
const PATTERNS: [(TokenKind, &str); 12] = [
    (TokenKind::Markup, r"</?[A-Za-z!?][^<>]*>"),
    (TokenKind::Ignored, r"&(?:[A-Za-z]+|#[0-9]+|#[xX][0-9A-Fa-f]+);"),
    (TokenKind::Ignored, r"[A-Za-z][A-Za-z0-9]*://"),
    (TokenKind::Plain, r"[A-Za-z0-9_][A-Za-z0-9_.+-]*@(?:[A-Za-z0-9-]+\.)+[A-Za-z0-9-]+"),
    (TokenKind::Url, r#"(?:[A-Za-z0-9_][A-Za-z0-9_-]*\.)+[A-Za-z]{2,}(?::[0-9]+)?/[^\s"<>\\^`{|}]*"#),
    (TokenKind::Plain, r"(?:[A-Za-z0-9_][A-Za-z0-9_-]*\.)+[A-Za-z]{2,}(?::[0-9]+)?"),
    (TokenKind::Number, r"[0-9]+(?:\.[0-9]+){2,}"),
    (TokenKind::Number, r"[+-]?[0-9]+(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?"),
    (
        TokenKind::Plain,
        r"(?:/[A-Za-z0-9_~-]+(?:\.[A-Za-z0-9_~-]+)*)+|[A-Za-z0-9_~-]+(?:[./][A-Za-z0-9_~-]+)+",
    ),
    (TokenKind::Hyphenated, r"L(?:L|[0-9])*(?:-L(?:L|[0-9])*)+"),
    (TokenKind::Word, r"L+"),
    (TokenKind::Plain, r"(?:L|[0-9])+"),
];

/// A letter of Unicode, or a mark that continues a word.
const UNICODE_LETTER: &str = r"[\p{Alphabetic}\p{Mn}[\p{Nd}&&[^0-9]]]";

fn patterns(ctype: Ctype) -> &'static [(TokenKind, Regex)] {
    static COMPILED: [OnceLock<Vec<(TokenKind, Regex)>>; 2] = [const { OnceLock::new() }; 2];
    let (at, letter) =
        if ctype == Ctype::Ascii { (0, "[A-Za-z[^\\x00-\\x7F]]") } else { (1, UNICODE_LETTER) };
    COMPILED[at].get_or_init(|| {
        let compile = |(kind, pattern): &(TokenKind, &str)| {
            let letters = pattern.replace('L', letter);
            let regex = Regex::new(&format!("^(?:{letters})"));
            (*kind, regex.expect("the patterns are our own and tested"))
        };
        PATTERNS.iter().map(compile).collect()
    })
}

/// The words, and what is between them, in order.
pub(super) fn all_tokens(text: &str, ctype: Ctype) -> Result<Vec<Token<'_>>> {
    let is_part = |c: char| ctype.is_alphanumeric(c) || ctype == Ctype::Ascii && !c.is_ascii();
    let mut found = Vec::new();
    // The start of the current run of non-word characters.
    let mut start = 0;
    let mut at = 0;
    while let Some(c) = text[at..].chars().next() {
        let rest = &text[at..];
        // A pattern may read to the end of the text before it fails.
        interrupt::check(1 + rest.len() / 64)?;
        let _memory = memory::reserve_growth(
            size_of_val(&found[..]) + 4 * size_of::<Token<'_>>(),
            found.capacity() * size_of::<Token<'_>>(),
        )?;
        // A match that is directly followed by more of a word is not an address, and is a number only if it has more than digits.
        let whole = |(kind, regex): &(TokenKind, Regex)| {
            let end = regex.find(rest)?.end();
            let passed = matches!(kind, TokenKind::Markup | TokenKind::Ignored)
                || *kind == TokenKind::Number && !rest[..end].bytes().all(|byte| byte.is_ascii_digit());
            (end > 0 && (passed || !rest[end..].starts_with(is_part))).then_some((*kind, end))
        };
        let begins = is_part(c) || "<&/+-_".contains(c);
        let Some((kind, end)) = begins.then(|| patterns(ctype).iter().find_map(whole)).flatten() else {
            at += c.len_utf8();
            continue;
        };
        let has_parts = matches!(kind, TokenKind::Url | TokenKind::Hyphenated);
        let mut push = |text, class| {
            found.push(Token {
                text,
                class,
                is_part: has_parts && matches!(class, Class::Word | Class::Plain),
            })
        };
        if start < at {
            push(&text[start..at], Class::Space);
        }
        let token = &rest[..end];
        at += end;
        start = at;
        match kind {
            TokenKind::Markup => push(token, Class::Markup),
            TokenKind::Ignored => push(token, Class::Ignored),
            TokenKind::Word => push(token, Class::Word),
            TokenKind::Number => push(token, Class::Number),
            TokenKind::Plain => push(token, Class::Plain),
            TokenKind::Url => {
                let path = token.find('/').unwrap_or(token.len());
                push(token, Class::Whole { word: false });
                for part in [&token[..path], &token[path..]] {
                    push(part, if part.len() > 1 { Class::Plain } else { Class::Space });
                }
            }
            TokenKind::Hyphenated => {
                let is_word = |text: &str| !text.contains(|c: char| c.is_ascii_digit());
                push(token, Class::Whole { word: is_word(token) });
                for (n, part) in token.split('-').enumerate() {
                    if n > 0 {
                        push("-", Class::Space);
                    }
                    push(part, if is_word(part) { Class::Word } else { Class::Plain });
                }
            }
        }
    }
    if start < text.len() {
        found.push(Token { text: &text[start..], class: Class::Space, is_part: false });
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The results are those of `ts_debug` in PostgreSQL 15.
    #[test]
    fn parts_texts_as_postgres() {
        for (text, expected) in [
            ("foo_bar e-mail", "foo bar e-mail e mail"),
            ("http://www.example.com/a/b.html", "www.example.com/a/b.html www.example.com /a/b.html"),
            (
                "3.14 -7 1e5 1.2.3 42abc /usr/local/lib foo/bar",
                "3.14 -7 1e5 1.2.3 42abc /usr/local/lib foo/bar",
            ),
            ("<b class=\"x\">bold</b> &amp; it's", "bold it s"),
            ("3.5mm 1.2.3rc 1e5x -7abc v1.5mm 3.5mm.jpg", "3.5 mm 1.2.3 rc 1e5 x -7 abc v1.5mm 3.5mm.jpg"),
            ("2024-01-05 a+b C++", "2024 -01 -05 a b C"),
        ] {
            let tokens = all_tokens(text, Ctype::Ascii).unwrap();
            let found = Vec::from_iter(tokens.iter().filter(|it| it.class.counts()).map(|it| it.text));
            assert_eq!(found.join(" "), expected, "{text}");
        }
    }
}
