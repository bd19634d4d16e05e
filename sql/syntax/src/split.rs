//! From a query string to its statements: the token pass, cutting at semicolons, classification.

use super::cursor::Cursor;
use super::dialect::PhantomDialect;
use super::errors::{from_parser, syntax};
use super::lexer::{end_of, offset_of, tokens, tokens_to_parse};
use super::rewrite::{rewritten, word_at};
use super::shape::check_shape;
use super::{
    Body, Statement, access, as_of, backup, cancel, copy, ddl, explain, height, json, session, tablespace,
    verbatim,
};
use sql_types::{Result, SqlError, SqlState, stack};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::sync::Arc;

/// Maximum length of the query string in bytes.
const MAX_TEXT: usize = 256 << 20;

/// The parser takes about this many bytes for a copy of a token and its part of the tree.
const TOKEN_BYTES: usize = 400;

/// `sqlparser` counts some recursions that reach no hook of our dialect, such as that over `ARRAY<ARRAY<…`.
const MAX_PARSER_DEPTH: usize = 4000;

/// Reads a query string: its statements in order, none for an empty string.
///
/// Fails with 42601 at the first syntax error, as PostgreSQL words it, and with 54001 for
/// statements nested too deeply.
pub fn parse(text: &str) -> Result<Vec<Statement>> {
    if text.len() > MAX_TEXT {
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "query string is too long"));
    }
    let text: Arc<str> = text.into();
    let mut statements = Vec::new();
    let mut rest = tokens_to_parse(&text, TOKEN_BYTES)?.into_iter();
    while !rest.as_slice().is_empty() {
        let length = first_length(rest.as_slice());
        // A statement that cannot be parsed for lack of memory is refused before the passes that copy its tokens.
        drop(sql_types::memory::reserve(length * TOKEN_BYTES)?);
        let own: Vec<TokenWithSpan> = rest.by_ref().take(length).collect();
        let end = rest.next().and_then(|semicolon| offset_of(semicolon.span)).unwrap_or(text.len());
        if !own.is_empty() {
            cancel::steps(1);
            statements.push(whole(&text, own, end)?);
        }
    }
    Ok(statements)
}

/// The number of tokens in the first statement, without its semicolon.
fn first_length(tokens: &[TokenWithSpan]) -> usize {
    let mut blocks = ddl::unquoted::OpenBlocks::default();
    let ends = |(at, token): (usize, &TokenWithSpan)| {
        blocks.step(&tokens[..at], token);
        token.token == Token::SemiColon && !blocks.is_in_body()
    };
    tokens.iter().enumerate().position(ends).unwrap_or(tokens.len())
}

/// Reads a lone expression: a default, a check, an index expression, stored as SQL text.
/// Fails as `parse` does.
pub fn expression(text: &str) -> Result<sqlparser::ast::Expr> {
    let text: Arc<str> = text.into();
    with_parser(&text, tokens(&text)?, text.len(), |p| p.parse_expr())
}

/// Reads a lone type's name. Fails as `parse` does.
pub fn data_type(text: &str) -> Result<sqlparser::ast::DataType> {
    let text: Arc<str> = text.into();
    with_parser(&text, tokens(&text)?, text.len(), |p| p.parse_data_type())
}

/// Parses a top-level statement. Only there is AS OF SYSTEM TIME allowed.
fn whole(text: &Arc<str>, mut tokens: Vec<TokenWithSpan>, end: usize) -> Result<Statement> {
    let as_of = as_of::take(text, &mut tokens, end)?;
    Ok(Statement { as_of, ..statement(text, tokens, end)? })
}

/// Reads one statement out of its tokens; it ends at byte `end`.
pub(super) fn statement(text: &Arc<str>, tokens: Vec<TokenWithSpan>, end: usize) -> Result<Statement> {
    let start = tokens.first().and_then(|t| offset_of(t.span)).unwrap_or(end);
    let stop = tokens.last().and_then(|t| end_of(t.span)).unwrap_or(end);
    stack::check()?;
    sql_types::memory::check()?;
    height::check(&tokens)?;
    let body = body(text, tokens, end).map_err(|error| crate::newer::explained(error, text, start..stop))?;
    Ok(Statement { body, text: text.clone(), range: start..stop, as_of: None })
}

/// Reads a statement inside another one, where none may stand that holds statements itself. That is refused before it is read,
/// since each level copies the tokens.
pub(super) fn innermost(text: &Arc<str>, tokens: &[TokenWithSpan], end: usize) -> Result<Statement> {
    match word_at(tokens, 0) {
        "explain" | "prepare" | "declare" | "copy" | "create" => Err(syntax(text, tokens.first(), end)),
        _ => statement(text, tokens.to_vec(), end),
    }
}

fn body(text: &Arc<str>, mut tokens: Vec<TokenWithSpan>, end: usize) -> Result<Body> {
    crate::keys::take(text, &mut tokens, end)?;
    tablespace::take(&mut tokens)?;
    let mut cursor = Cursor::new(text, &tokens, end);
    if let Some(body) = backup::backup(&mut cursor)? {
        return Ok(body);
    }
    match cursor.word() {
        Some("explain") if cursor.word_at(1) == Some("saga") => {
            return ddl::saga::explain(&mut cursor);
        }
        Some("explain") => return Ok(Body::Explain(Box::new(explain::explain(&mut cursor)?))),
        Some("copy") => return Ok(Body::Copy(Box::new(copy::copy(&mut cursor)?))),
        Some("select" | "with") => {
            if let Some(definition) = ddl::select_into(&cursor)? {
                return Ok(Body::OwnDdl(Box::new(definition)));
            }
        }
        Some("values" | "table" | "insert" | "update" | "delete") => {}
        Some(
            "create" | "alter" | "drop" | "truncate" | "comment" | "grant" | "revoke" | "merge" | "set"
            | "call" | "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint" | "release"
            | "reset" | "show" | "prepare" | "execute" | "deallocate" | "declare" | "fetch" | "move"
            | "close" | "discard" | "listen" | "unlisten" | "notify" | "checkpoint" | "vacuum" | "analyze"
            | "analyse" | "do" | "lock" | "cluster" | "reindex" | "refresh" | "load" | "security" | "import"
            | "reassign",
        ) => {
            if let Some(statement) = session::system(&mut cursor)? {
                return Ok(Body::Session(Box::new(statement)));
            }
            if let Some(statement) = access::access(&mut cursor)? {
                return Ok(Body::Access(Box::new(statement)));
            }
            if let Some(definition) = ddl::statement(&mut cursor)? {
                return Ok(Body::OwnDdl(Box::new(definition)));
            }
            if let Some(statement) = session::session(&mut cursor)? {
                return Ok(Body::Session(Box::new(statement)));
            }
        }
        _ if cursor.peek() == Some(&Token::LParen) => {}
        _ => return Err(syntax(text, tokens.first(), end)),
    }
    check_shape(text, &tokens, end)?;
    if word_at(&tokens, 0) == "create" {
        tokens = verbatim::keep_xml(text, &tokens);
    }
    let parsed = with_parser(text, tokens, end, |p| p.parse_statement())?;
    use sqlparser::ast::Statement as S;
    Ok(match parsed {
        S::Query(_) | S::Insert(_) | S::Update(_) | S::Delete(_) | S::Merge(_) | S::Call(_) => {
            Body::Bindable(Box::new(parsed))
        }
        _ => Body::Ddl(Box::new(parsed)),
    })
}

/// Runs the `sqlparser` crate over tokens that it must use up.
pub(super) fn with_parser<T>(
    text: &Arc<str>,
    tokens: Vec<TokenWithSpan>,
    end: usize,
    read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<T> {
    let tokens = rewritten(text, tokens);
    let (parsed, used) = run_parser(text, &tokens, &tokens, end, read)?;
    if used < tokens.len() { Err(syntax(text, tokens.get(used), end)) } else { Ok(parsed) }
}

/// Runs the `sqlparser` crate from the first token on; says how many it used. The tree is one to print, not to bind: see
/// `verbatim`.
pub(super) fn parse_part<T>(
    text: &Arc<str>,
    tokens: &[TokenWithSpan],
    end: usize,
    read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<(T, usize)> {
    run_parser(text, &rewritten(text, verbatim::keep_xml(text, tokens)), tokens, end, read)
}

/// Parses `input`, and reports positions among `tokens`, which cover the same text.
fn run_parser<T>(
    text: &Arc<str>,
    input: &[TokenWithSpan],
    tokens: &[TokenWithSpan],
    end: usize,
    read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<(T, usize)> {
    let _memory = sql_types::memory::reserve(tokens.len() * TOKEN_BYTES)?;
    cancel::steps(1);
    height::check(input)?;
    let dialect = PhantomDialect;
    let mut parser = Parser::new(&dialect)
        .with_recursion_limit(MAX_PARSER_DEPTH)
        .with_tokens_with_locations(json::with_markers(input));
    let parsed = read(&mut parser);
    let current = next_of(&parser, tokens);
    match parsed {
        Ok(parsed) => Ok((parsed, current)),
        Err(error) => Err(from_parser(&error, text, tokens, current, end)),
    }
}

/// Which of the tokens the parser reads next; their number at the end.
fn next_of(parser: &Parser<'_>, tokens: &[TokenWithSpan]) -> usize {
    match offset_of(parser.peek_token_ref().span) {
        Some(next) => tokens.partition_point(|t| offset_of(t.span).is_some_and(|at| at < next)),
        None => tokens.len(),
    }
}
