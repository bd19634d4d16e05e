//! The functions of SQL/XML, whose arguments have keywords between them, as calls that `sqlparser` reads.
//!
//! | written | read as |
//! |---|---|
//! | `xmlelement(name a, xmlattributes(b as c, d), e)` | `⟨xmlelement⟩('a', ⟨xmlattributes⟩('c', b, null, d), e)` |
//! | `xmlforest(a as b, c)` | `⟨xmlforest⟩('b', a, null, c)` |
//! | `xmlpi(name a, b)` | `⟨xmlpi⟩('a', b)` |
//! | `xmlparse(document a preserve whitespace)` | `⟨xmlparse⟩('document', a)` |
//! | `xmlserialize(content a as text)` | `cast(⟨xmlserialize⟩('content', a) as text)` |
//! | `xmlroot(a, version b, standalone yes)` | `⟨xmlroot⟩(a, b, 'yes')` |
//! | `xmlexists(a passing by ref b)` | `⟨xmlexists⟩(a, b)` |
//! | `xmltable(xmlnamespaces(u as p), a passing b columns …)` | `⟨xmltable⟩(⟨list⟩('p', u), a, b, …)` |
//! | its column `c int path d not null` | `⟨list⟩('c', cast(null as int), 'path', d, 'not', null)` |
//! | its column `c for ordinality` | `⟨list⟩('c')` |
//! | `a is document` | `a is not distinct from ⟨document⟩` |

mod table;

use super::rewrite::{is_paren, mark, word_at};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Word};

/// The marker after IS [NOT] DISTINCT FROM.
pub const DOCUMENT: &str = "document";

pub(super) fn is_function(word: &str) -> bool {
    matches!(
        word.strip_prefix("xml"),
        Some(
            "element"
                | "forest"
                | "attributes"
                | "pi"
                | "parse"
                | "serialize"
                | "root"
                | "concat"
                | "exists"
                | "table"
        )
    )
}

/// Rewrites what is at this position, if it is one of these.
pub(super) fn rewrite(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let function = word_at(tokens, at).to_owned();
    if !is_paren(tokens, at + 1) {
        return;
    }
    let (first, span) = (at + 2, tokens[at].span);
    let Some(end) = closing(tokens, at + 1) else { return };
    match &*function {
        "xmlelement" | "xmlpi" if word_at(tokens, first) == "name" => {
            let Some(Token::Word(name)) = tokens.get(first + 1).map(|t| &t.token) else { return };
            let name = Token::SingleQuotedString(name.value.clone());
            let name = TokenWithSpan::new(name, tokens[first + 1].span);
            tokens.splice(first..first + 2, [name]);
        }
        "xmlforest" | "xmlattributes" => name_items(tokens, first, end),
        "xmlconcat" => {}
        "xmlexists" | "xmltable" => {
            let read = if function == "xmltable" { table::arguments } else { table::path_and_document };
            let Some(arguments) = read(&tokens[first..end], span) else { return };
            tokens.splice(first..end, arguments);
        }
        "xmlparse" if matches!(word_at(tokens, first), "document" | "content") => {
            if word_at(tokens, end - 1) == "whitespace"
                && matches!(word_at(tokens, end - 2), "strip" | "preserve")
            {
                tokens.drain(end - 2..end);
            }
            kind_first(tokens, first);
        }
        "xmlserialize" if matches!(word_at(tokens, first), "document" | "content") => {
            let Some(cast) = top_level(tokens, first, end).rfind(|at| word_at(tokens, *at) == "as") else {
                return;
            };
            tokens.insert(cast, TokenWithSpan::new(Token::RParen, span));
            kind_first(tokens, first);
            let call = Word { value: "cast".into(), quote_style: None, keyword: Keyword::CAST };
            let call = [Token::Word(call), Token::LParen].map(|token| TokenWithSpan::new(token, span));
            tokens.splice(at..at, call);
            tokens[at + 2] = mark(&function, span);
            return;
        }
        "xmlroot" => root(tokens, first, end),
        _ => return,
    }
    tokens[at] = mark(&function, span);
}

/// `is [not] document`, at `is`.
pub(super) fn rewrite_test(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let span = tokens[at].span;
    let word = |value: &str, keyword| {
        TokenWithSpan::new(Token::Word(Word { value: value.into(), quote_style: None, keyword }), span)
    };
    let distinct = [word("distinct", Keyword::DISTINCT), word("from", Keyword::FROM), mark(DOCUMENT, span)];
    if word_at(tokens, at + 1) == "not" {
        tokens.splice(at + 1..at + 3, distinct);
    } else {
        let not = [word("not", Keyword::NOT)];
        tokens.splice(at + 1..at + 2, not.into_iter().chain(distinct));
    }
}

/// Where the parenthesis that opens at a position closes.
fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    let mut depth = 0_usize;
    (open..tokens.len()).find(|at| {
        match tokens[*at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ => {}
        }
        depth == 0
    })
}

/// The positions between two that are in no parentheses of their own.
fn top_level(tokens: &[TokenWithSpan], from: usize, to: usize) -> impl DoubleEndedIterator<Item = usize> {
    let mut depth = 0_usize;
    let mut found = vec![];
    for (at, token) in tokens.iter().enumerate().take(to).skip(from) {
        match token.token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            _ if depth == 0 => found.push(at),
            _ => {}
        }
    }
    found.into_iter()
}

/// DOCUMENT or CONTENT as the first argument.
fn kind_first(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let span = tokens[at].span;
    let kind = [Token::SingleQuotedString(word_at(tokens, at).to_owned()), Token::Comma];
    tokens.splice(at..=at, kind.map(|token| TokenWithSpan::new(token, span)));
}

/// Puts the name of each item before it; NULL where it has none.
fn name_items(tokens: &mut Vec<TokenWithSpan>, first: usize, end: usize) {
    let mut commas: Vec<usize> =
        top_level(tokens, first, end).filter(|at| tokens[*at].token == Token::Comma).collect();
    commas.insert(0, first - 1);
    commas.push(end);
    let mut named = Vec::with_capacity(end - first + 2 * commas.len());
    for item in commas.windows(2) {
        let (start, mut stop) = (item[0] + 1, item[1]);
        let span = tokens[start].span;
        let mut name = Token::Word(Word { value: "null".into(), quote_style: None, keyword: Keyword::NULL });
        if stop > start + 2
            && word_at(tokens, stop - 2) == "as"
            && let Token::Word(label) = &tokens[stop - 1].token
        {
            name = Token::SingleQuotedString(label.value.clone());
            stop -= 2;
        }
        if stop > start {
            named.extend([name, Token::Comma].map(|token| TokenWithSpan::new(token, span)));
        }
        named.extend_from_slice(&tokens[start..stop]);
        // This is the comma, or the closing parenthesis.
        named.push(tokens[item[1]].clone());
    }
    tokens.splice(first..=end, named);
}

/// `value, version …, standalone …`.
fn root(tokens: &mut Vec<TokenWithSpan>, first: usize, end: usize) {
    let commas: Vec<usize> =
        top_level(tokens, first, end).filter(|at| tokens[*at].token == Token::Comma).collect();
    let Some(version) = commas.first().filter(|at| word_at(tokens, **at + 1) == "version") else { return };
    let span: Span = tokens[*version].span;
    let string = |text: &str| TokenWithSpan::new(Token::SingleQuotedString(text.to_owned()), span);
    match commas.get(1) {
        Some(standalone) if word_at(tokens, *standalone + 1) == "standalone" => {
            let words: Vec<&str> = (*standalone + 2..end).map(|at| word_at(tokens, at)).collect();
            let words = string(&words.join(" "));
            tokens.splice(*standalone + 1..end, [words]);
        }
        _ => {
            let omitted = [TokenWithSpan::new(Token::Comma, span), string("")];
            tokens.splice(end..end, omitted);
        }
    }
    tokens.remove(version + 1);
    if word_at(tokens, version + 1) == "no" && word_at(tokens, version + 2) == "value" {
        let null = Word { value: "null".into(), quote_style: None, keyword: Keyword::NULL };
        let null = TokenWithSpan::new(Token::Word(null), span);
        tokens.splice(version + 1..version + 3, [null]);
    }
}
