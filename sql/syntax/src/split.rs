//! From a query string to its statements: the token pass, cutting at semicolons, classification.

use super::cursor::Cursor;
use super::dialect::PhantomDialect;
use super::errors::{from_parser, syntax, too_deep};
use super::lexer::{end_of, offset_of, tokens};
use super::rewrite::{rewritten, word_at};
use super::shape::check_shape;
use super::{
    Body, Statement, access, as_of, backup, cancel, copy, ddl, explain, json, session, tablespace, verbatim,
};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::sync::Arc;

/// Maximum length of the query string in bytes.
const MAX_TEXT: usize = 256 << 20;

/// Deepest nesting that is read at all; beyond it 54001.
const MAX_NESTING: usize = 1000;

/// Longest chain of operators in one expression (`a + b + …`, `x OR y OR …`); beyond it 54001: its
/// tree must also be dropped on an ordinary stack.
const MAX_CHAIN: usize = 5000;

/// Operators of a chain that need as much stack as a level of nesting.
const CHAIN_PER_LEVEL: usize = 8;

/// From this nesting on, trees are built and walked on a stack of their own.
const SHALLOW: usize = 16;

/// Stack for the deepest statement: about 32 KiB a level.
const DEEP_STACK: usize = 64 << 20;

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
    let mut current = Vec::new();
    let mut blocks = ddl::unquoted::OpenBlocks::default();
    for token in tokens(&text)? {
        blocks.step(&current, &token);
        if token.token == Token::SemiColon && !blocks.is_in_body() {
            let end = offset_of(token.span).unwrap_or(text.len());
            if !current.is_empty() {
                statements.push(whole(&text, std::mem::take(&mut current), end)?);
            }
        } else {
            current.push(token);
        }
    }
    if !current.is_empty() {
        statements.push(whole(&text, current, text.len())?);
    }
    Ok(statements)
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

/// Reads a lone expression, and runs `work` on it with stack enough for its tree. Fails as `parse` does.
pub fn with_expression<T: Send>(
    text: &str,
    work: impl FnOnce(&sqlparser::ast::Expr) -> Result<T> + Send,
) -> Result<T> {
    let text: Arc<str> = text.into();
    let tokens = tokens(&text)?;
    let nesting = nesting(&tokens);
    let tree = with_parser(&text, tokens, text.len(), |p| p.parse_expr())?;
    with_deep_stack(nesting, || work(&tree))
}

/// Runs `work` with stack enough for trees of that nesting.
pub fn with_deep_stack<T: Send>(nesting: usize, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    if nesting < SHALLOW {
        return work();
    }
    let check = cancel::current();
    std::thread::scope(|scope| {
        std::thread::Builder::new()
            .name("deep-statement".into())
            .stack_size(DEEP_STACK)
            .spawn_scoped(scope, || cancel::with_check(check, work))
            .map_err(|e| SqlError::internal(format!("cannot start a thread for a deep statement: {e}")))?
            .join()
            .unwrap_or_else(|_| Err(SqlError::internal("a deep statement failed")))
    })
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
    let nesting = nesting(&tokens);
    if nesting > MAX_NESTING {
        return Err(too_deep());
    }
    let body = body(text, tokens, end).map_err(|error| crate::newer::explained(error, text, start..stop))?;
    Ok(Statement { body, text: text.clone(), range: start..stop, as_of: None, nesting })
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
pub(super) fn with_parser<T: Send>(
    text: &Arc<str>,
    tokens: Vec<TokenWithSpan>,
    end: usize,
    read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError> + Send,
) -> Result<T> {
    let tokens = rewritten(text, tokens);
    let (parsed, used) = run_parser(text, &tokens, &tokens, end, read)?;
    if used < tokens.len() { Err(syntax(text, tokens.get(used), end)) } else { Ok(parsed) }
}

/// Runs the `sqlparser` crate from the first token on; says how many it used. The tree is one to print, not to bind: see
/// `verbatim`.
pub(super) fn parse_part<T: Send>(
    text: &Arc<str>,
    tokens: &[TokenWithSpan],
    end: usize,
    read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError> + Send,
) -> Result<(T, usize)> {
    run_parser(text, &rewritten(text, verbatim::keep_xml(text, tokens)), tokens, end, read)
}

/// Parses `input`, and reports positions among `tokens`, which cover the same text.
fn run_parser<T: Send>(
    text: &Arc<str>,
    input: &[TokenWithSpan],
    tokens: &[TokenWithSpan],
    end: usize,
    read: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError> + Send,
) -> Result<(T, usize)> {
    /// The parser takes about this much for a copy of a token and its part of the tree.
    const TOKEN_BYTES: usize = 400;
    let _memory = sql_types::memory::reserve(tokens.len() * TOKEN_BYTES)?;
    with_deep_stack(nesting(input), move || {
        let dialect = PhantomDialect;
        let mut parser = Parser::new(&dialect)
            .with_recursion_limit(4 * MAX_NESTING)
            .with_tokens_with_locations(json::with_markers(input));
        let parsed = read(&mut parser);
        let current = next_of(&parser, tokens);
        match parsed {
            Ok(parsed) => Ok((parsed, current)),
            Err(error) => Err(from_parser(&error, text, tokens, current, end)),
        }
    })
}

/// Which of the tokens the parser reads next; their number at the end.
fn next_of(parser: &Parser<'_>, tokens: &[TokenWithSpan]) -> usize {
    match offset_of(parser.peek_token_ref().span) {
        Some(next) => tokens.partition_point(|t| offset_of(t.span).is_some_and(|at| at < next)),
        None => tokens.len(),
    }
}

/// How deep the trees of these tokens get: nesting of parentheses, brackets, CASE and prefixes, and
/// chains of operators, whose trees lean left and are cheap to a level.
fn nesting(tokens: &[TokenWithSpan]) -> usize {
    let (mut deepest, mut prefixes, mut longest) = (0_usize, 0_usize, 0_usize);
    // Operators since the last comma, a count for each open parenthesis.
    let mut chains = vec![0_usize];
    for token in tokens {
        let word = match &token.token {
            Token::Word(w) if w.quote_style.is_none() => w.value.as_str(),
            _ => "",
        };
        let opens = matches!(token.token, Token::LParen | Token::LBracket) || word == "case";
        let closes = matches!(token.token, Token::RParen | Token::RBracket) || word == "end";
        let is_operator =
            is_operator(&token.token) || matches!(word, "and" | "or" | "not" | "union" | "join");
        if opens {
            chains.push(0);
        } else if closes && chains.len() > 1 {
            chains.pop();
        } else if let Some(chain) = chains.last_mut() {
            match token.token {
                Token::Comma => *chain = 0,
                _ if is_operator => *chain += 1,
                _ => {}
            }
            longest = longest.max(*chain);
        }
        prefixes = if is_operator { prefixes + 1 } else { 0 };
        deepest = deepest.max(chains.len() - 1 + prefixes);
    }
    if longest > MAX_CHAIN { usize::MAX } else { deepest.max(longest / CHAIN_PER_LEVEL) }
}

fn is_operator(token: &Token) -> bool {
    matches!(
        token,
        Token::Minus
            | Token::Plus
            | Token::Mul
            | Token::Div
            | Token::Mod
            | Token::Caret
            | Token::Tilde
            | Token::DoubleColon
            | Token::CustomBinaryOperator(_)
    )
}
