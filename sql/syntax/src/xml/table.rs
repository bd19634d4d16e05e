//! The arguments of XMLTABLE and XMLEXISTS. Each function returns `None` for a syntax error, which the parser then reports.

use super::top_level;
use crate::rewrite::{is_paren, keyword, mark, word_at};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

type Tokens = Vec<TokenWithSpan>;

pub(super) fn arguments(tokens: &[TokenWithSpan], span: Span) -> Option<Tokens> {
    let columns = clauses(tokens, &["columns"]).next()?;
    let (namespaces, source) = match items(&tokens[..columns])[..] {
        [source] => (vec![], source),
        [list @ [_, _, inside @ .., _], source]
            if word_at(list, 0) == "xmlnamespaces" && is_paren(list, 1) =>
        {
            (items(inside).into_iter().map(|item| namespace(item, span)).collect::<Option<Vec<_>>>()?, source)
        }
        _ => return None,
    };
    let mut all = vec![list(&namespaces, span), path_and_document(source, span)?];
    for written in items(&tokens[columns + 1..]) {
        all.push(list(&column(written, span)?, span));
    }
    Some(joined(&all, span))
}

/// Reads `path PASSING [BY REF] document [BY REF]`.
pub(super) fn path_and_document(tokens: &[TokenWithSpan], span: Span) -> Option<Tokens> {
    let passing = clauses(tokens, &["passing"]).next()?;
    let mechanism = |at: usize| {
        if word_at(tokens, at) == "by" && matches!(word_at(tokens, at + 1), "ref" | "value") { 2 } else { 0 }
    };
    let document =
        tokens.get(passing + 1 + mechanism(passing + 1)..tokens.len() - mechanism(tokens.len() - 2))?;
    Some(joined(&[tokens[..passing].to_vec(), document.to_vec()], span))
}

fn namespace(tokens: &[TokenWithSpan], span: Span) -> Option<Tokens> {
    let (prefix, uri) = match tokens {
        [_, uri @ ..] if word_at(tokens, 0) == "default" => (null(span), uri),
        [uri @ .., _, prefix] if word_at(tokens, uri.len()) == "as" => (as_string(prefix)?, uri),
        _ => return None,
    };
    Some(joined(&[prefix, uri.to_vec()], span))
}

fn column(tokens: &[TokenWithSpan], span: Span) -> Option<Vec<Tokens>> {
    let (name, rest) = tokens.split_first()?;
    if (word_at(rest, 0), word_at(rest, 1), rest.len()) == ("for", "ordinality", 2) {
        return Some(vec![as_string(name)?]);
    }
    let mut starts: Vec<usize> = vec![];
    for at in clauses(rest, &["path", "default", "not", "null"]) {
        // Each of these words but NULL takes the token behind it.
        if starts.last() != Some(&(at - 1)) || word_at(rest, at - 1) == "null" {
            starts.push(at);
        }
    }
    starts.push(rest.len());
    let ty = [null(span), vec![keyword("as", Keyword::AS, span)], rest[..starts[0]].to_vec()].concat();
    let mut parts = vec![as_string(name)?, call(keyword("cast", Keyword::CAST, span), ty)];
    for option in starts.windows(2).map(|bounds| &rest[bounds[0]..bounds[1]]) {
        let value = match (word_at(option, 0), word_at(option, 1), option.len()) {
            ("null", _, 1) | ("not", "null", 2) => null(span),
            ("path" | "default", _, 2..) => option[1..].to_vec(),
            _ => return None,
        };
        parts.extend([as_string(&option[0])?, value]);
    }
    Some(parts)
}

/// Returns the positions where one of the words follows an operand. Elsewhere it is an operand itself.
fn clauses(tokens: &[TokenWithSpan], words: &[&str]) -> impl Iterator<Item = usize> {
    let awaits_operand = move |at: usize| {
        matches!(tokens[at].token, Token::Period | Token::Comma | Token::DoubleColon | Token::StringConcat)
            || matches!(word_at(tokens, at), "passing" | "is" | "when" | "then" | "else")
    };
    top_level(tokens, 0, tokens.len())
        .filter(move |at| *at > 0 && words.contains(&word_at(tokens, *at)) && !awaits_operand(at - 1))
}

fn items(tokens: &[TokenWithSpan]) -> Vec<&[TokenWithSpan]> {
    let commas = top_level(tokens, 0, tokens.len()).filter(|at| tokens[*at].token == Token::Comma);
    let mut start = 0;
    commas.chain([tokens.len()]).map(|end| &tokens[std::mem::replace(&mut start, end + 1)..end]).collect()
}

fn as_string(name: &TokenWithSpan) -> Option<Tokens> {
    let Token::Word(word) = &name.token else { return None };
    Some(vec![TokenWithSpan::new(Token::SingleQuotedString(word.value.clone()), name.span)])
}

fn null(span: Span) -> Tokens {
    vec![keyword("null", Keyword::NULL, span)]
}

fn joined(parts: &[Tokens], span: Span) -> Tokens {
    parts.join(&TokenWithSpan::new(Token::Comma, span))
}

fn list(parts: &[Tokens], span: Span) -> Tokens {
    call(mark("list", span), joined(parts, span))
}

fn call(name: TokenWithSpan, inside: Tokens) -> Tokens {
    let [open, close] = [Token::LParen, Token::RParen].map(|token| TokenWithSpan::new(token, name.span));
    [name, open].into_iter().chain(inside).chain([close]).collect()
}
