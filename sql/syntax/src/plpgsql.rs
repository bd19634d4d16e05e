//! From a body's text to its tree.

pub mod ast;
mod cursors;

use crate::Cursor;
use crate::lexer::{end_of, offset_of, tokens};
use crate::words::{Ending, FunctionLanguage};
use ast::{
    Block, CASE_SUBJECT, Command, Condition, Declaration, Declared, Diagnostic, Handler, Into, Loop, Piece,
    Place, Raise, Source, Step, Steps,
};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;
use std::sync::Arc;

/// Reads a body. Fails with 42601 where PostgreSQL would, and with 0A000 for statements that are not
/// built: a body is taken whole or not at all.
pub fn parse(text: &str) -> Result<Block> {
    let text: Arc<str> = text.into();
    let tokens = tokens(&text)?;
    let mut c = Cursor::new(&text, &tokens, text.len());
    let block = block(&mut c, None)?;
    c.take_token(&Token::SemiColon);
    c.finish()?;
    Ok(block)
}

/// The expression of a body that is only `BEGIN RETURN expression; END`.
pub fn only_value(text: &str) -> Result<Option<Piece>> {
    let block = parse(text)?;
    let plain = block.declarations.is_empty() && block.handlers.is_empty();
    Ok(match &block.steps[..] {
        [(_, Step::Return(Some(value)))] if plain => Some(value.clone()),
        _ => None,
    })
}

/// Reads the body of a function.
pub fn parse_function(language: FunctionLanguage, body: &str) -> Result<Block> {
    match language {
        FunctionLanguage::PlPgSql => parse(body),
        FunctionLanguage::Sql => parse_sql(body),
        FunctionLanguage::Internal => Err(SqlError::internal("an internal function has no body")),
    }
}

/// A body in SQL: its statements by number, the last of which gives the value.
fn parse_sql(text: &str) -> Result<Block> {
    let statements = crate::parse(text)?;
    let piece = |s: &crate::Statement| Piece::from(&s.text[s.range.clone()]);
    let mut steps: Steps = (1..).zip(statements.iter().map(|s| Step::Perform(piece(s)))).collect();
    if let Some((number, Step::Perform(last))) = steps.pop() {
        steps.push((number, Step::Answer(last)));
    }
    Ok(Block { steps, ..Block::default() })
}

fn block(c: &mut Cursor<'_>, label: Option<String>) -> Result<Block> {
    let mut block = Block { label, ..Block::default() };
    if c.take(&["declare"]) {
        while c.word() != Some("begin") {
            block.declarations.push(declaration(c)?);
        }
    }
    c.expect(&["begin"])?;
    block.steps = steps(c, &["end", "exception"])?;
    if c.take(&["exception"]) {
        while c.take(&["when"]) {
            let mut conditions = vec![condition(c)?];
            while c.take(&["or"]) {
                conditions.push(condition(c)?);
            }
            c.expect(&["then"])?;
            block.handlers.push(Handler { conditions, steps: steps(c, &["when", "end"])? });
        }
    }
    c.expect(&["end"])?;
    if c.word().is_some() {
        c.label()?;
    }
    Ok(block)
}

/// The line of the body that stands here, from 1.
fn line(c: &Cursor<'_>) -> u32 {
    let before = c.text.get(..c.offset()).unwrap_or_default();
    before.bytes().filter(|b| *b == b'\n').count() as u32 + 1
}

fn declaration(c: &mut Cursor<'_>) -> Result<Declaration> {
    let line = line(c);
    let name = c.label()?;
    let constant = c.take(&["constant"]);
    if c.word() == Some("alias") {
        return Err(SqlError::not_built("ALIAS in PL/pgSQL"));
    }
    if let Some(cursor) = cursors::declared(c)? {
        let ty = Declared::Cursor(Arc::new(cursor));
        return Ok(Declaration { line, name, ty, constant, not_null: false, value: None });
    }
    let ty = declared(c)?;
    let not_null = c.take(&["not", "null"]);
    let has_value = c.take(&["default"]) || c.take_token(&Token::Assignment) || c.take_token(&Token::Eq);
    let value = if has_value { Some(until(c, &[])?) } else { None };
    c.expect_token(&Token::SemiColon)?;
    Ok(Declaration { line, name, ty, constant, not_null, value })
}

fn declared(c: &mut Cursor<'_>) -> Result<Declared> {
    if c.take(&["record"]) {
        return Ok(Declared::Record);
    }
    let start = c.at;
    if let Ok(name) = c.object_name()
        && c.take_token(&Token::Mod)
    {
        if c.take(&["rowtype"]) {
            return Ok(Declared::RowOf(name));
        }
        c.expect(&["type"])?;
        return Ok(Declared::LikeColumn(name));
    }
    c.at = start;
    c.part(|p| p.parse_data_type()).map(Declared::Type)
}

fn condition(c: &mut Cursor<'_>) -> Result<Condition> {
    if c.take(&["others"]) {
        return Ok(Condition::Others);
    }
    if c.take(&["sqlstate"]) {
        return state_of(&c.string()?).map(Condition::State);
    }
    let name = c.label()?;
    state_named(&name).map(Condition::State)
}

fn state_named(name: &str) -> Result<SqlState> {
    let known = SqlState::ALL.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    known.map(|(_, state)| *state).ok_or_else(|| {
        let message = format!("unrecognized exception condition \"{name}\"");
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })
}

pub fn state_of(code: &str) -> Result<SqlState> {
    SqlState::of_user(code).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("unrecognized exception condition \"{code}\""))
    })
}

/// Statements up to one of the words, which stays.
fn steps(c: &mut Cursor<'_>, ends: &[&str]) -> Result<Steps> {
    let mut steps = vec![];
    while !c.word().is_some_and(|word| ends.contains(&word)) {
        if c.at_end() {
            return Err(c.error());
        }
        steps.push((line(c), step(c)?));
        c.expect_token(&Token::SemiColon)?;
    }
    Ok(steps)
}

fn step(c: &mut Cursor<'_>) -> Result<Step> {
    let label = label(c)?;
    if let Some(kind) = loop_kind(c)? {
        let steps = steps(c, &["end"])?;
        c.expect(&["end", "loop"])?;
        if c.word().is_some() {
            c.label()?;
        }
        return Ok(Step::Loop { label, kind, steps });
    }
    if matches!(c.word(), Some("begin" | "declare")) {
        return block(c, label).map(Step::Block);
    }
    match c.word() {
        Some("null") => {
            c.at += 1;
            Ok(Step::Null)
        }
        Some("if") => conditional(c),
        Some(word @ ("exit" | "continue")) => {
            let again = word == "continue";
            c.at += 1;
            let label =
                if matches!(c.word(), Some(word) if word != "when") { Some(c.label()?) } else { None };
            let when = if c.take(&["when"]) { Some(until(c, &[])?) } else { None };
            Ok(Step::Jump { again, label, when })
        }
        Some("return") => {
            c.at += 1;
            if c.take(&["query"]) {
                return source(c, &[]).map(Step::Rows);
            }
            let is_next = c.take(&["next"]);
            let value = if c.peek() == Some(&Token::SemiColon) { None } else { Some(until(c, &[])?) };
            Ok(if is_next { Step::Next(value) } else { Step::Return(value) })
        }
        Some("raise") => raise(c),
        Some("perform") => {
            c.at += 1;
            let query = whole(c, &[])?;
            Ok(Step::Perform(format!("SELECT {query}").into()))
        }
        Some("execute") => execute(c),
        Some("case") => case(c),
        Some("assert") => {
            c.at += 1;
            let condition = until(c, &[])?;
            let message = if c.take_token(&Token::Comma) { Some(until(c, &[])?) } else { None };
            Ok(Step::Assert { condition, message })
        }
        Some("get") => diagnostics(c),
        Some(word @ ("commit" | "rollback")) => {
            let ending = if word == "commit" { Ending::Commit } else { Ending::Rollback };
            c.at += 1;
            if c.take(&["and"]) {
                // The next transaction has the options of this one in any case.
                c.take(&["no"]);
                c.expect(&["chain"])?;
            }
            Ok(Step::End(ending))
        }
        Some("call") => call(c),
        _ if is_assignment(c) => assignment(c),
        Some("open") => cursors::open(c),
        Some("fetch" | "move") => cursors::fetch(c),
        Some("close") => {
            c.at += 1;
            c.label().map(Step::Close)
        }
        _ => sql(c),
    }
}

/// `GET [CURRENT | STACKED] DIAGNOSTICS target = item, …`.
fn diagnostics(c: &mut Cursor<'_>) -> Result<Step> {
    const ITEMS: [(&str, Diagnostic); 11] = [
        ("row_count", Diagnostic::RowCount),
        ("returned_sqlstate", Diagnostic::State),
        ("message_text", Diagnostic::Message),
        ("pg_exception_detail", Diagnostic::Detail),
        ("pg_exception_hint", Diagnostic::Hint),
        ("pg_exception_context", Diagnostic::Context),
        ("schema_name", Diagnostic::Schema),
        ("table_name", Diagnostic::Table),
        ("column_name", Diagnostic::Column),
        ("pg_datatype_name", Diagnostic::DataType),
        ("constraint_name", Diagnostic::Constraint),
    ];
    c.expect(&["get"])?;
    let stacked = c.take(&["stacked"]);
    if !stacked {
        c.take(&["current"]);
    }
    c.expect(&["diagnostics"])?;
    let items = c.list(|c| {
        let target = target(c)?;
        if !c.take_token(&Token::Eq) {
            c.expect_token(&Token::Assignment)?;
        }
        let at = c.offset();
        let name = c.label()?;
        let refused = |place: &str| {
            let message =
                format!("diagnostics item {} is not allowed in GET {place} DIAGNOSTICS", name.to_uppercase());
            Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at))
        };
        match ITEMS.iter().find(|(known, _)| *known == name) {
            Some((_, Diagnostic::RowCount)) if stacked => refused("STACKED"),
            None if name == "pg_context" && stacked => refused("STACKED"),
            None if name == "pg_context" => Err(SqlError::not_built("PG_CONTEXT of GET DIAGNOSTICS")),
            Some((_, item)) if stacked || *item == Diagnostic::RowCount => Ok((target, *item)),
            Some(_) => refused("CURRENT"),
            None => {
                let message = format!("unrecognized GET DIAGNOSTICS item at or near \"{name}\"");
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at))
            }
        }
    })?;
    Ok(Step::Diagnostics { stacked, items })
}

/// `CALL name(value, …)`.
fn call(c: &mut Cursor<'_>) -> Result<Step> {
    let (start, end) = (c.at, find(c, &[])?);
    let open = (start..end).find(|at| c.tokens[*at].token == Token::LParen);
    let args = match open {
        Some(open) => {
            let items = listed(c, open + 1, end - 1).into_iter();
            items.map(|(from, to)| between(c, from, to)).collect::<Result<_>>()?
        }
        None => vec![],
    };
    c.at = start;
    Ok(Step::Call { text: whole(c, &[])?, args })
}

/// Where items with commas between them begin and end.
fn listed(c: &Cursor<'_>, from: usize, to: usize) -> Vec<(usize, usize)> {
    let commas = outside(c, from, to).into_iter().filter(|at| c.tokens[*at].token == Token::Comma);
    let mut start = from;
    let item = |end| (std::mem::replace(&mut start, end + 1), end);
    commas.chain([to]).filter(|_| from < to).map(item).collect()
}

/// `<<label>>`.
fn label(c: &mut Cursor<'_>) -> Result<Option<String>> {
    let mark = |token: Option<&Token>, is: &str| token.is_some_and(|token| token.to_string() == is);
    if !mark(c.peek(), "<<") {
        return Ok(None);
    }
    c.at += 1;
    let label = c.label()?;
    if !mark(c.peek(), ">>") {
        return Err(c.error());
    }
    c.at += 1;
    Ok(Some(label))
}

fn loop_kind(c: &mut Cursor<'_>) -> Result<Option<Loop>> {
    if c.take(&["loop"]) {
        return Ok(Some(Loop::Forever));
    }
    if c.take(&["while"]) {
        let condition = until(c, &["loop"])?;
        c.expect(&["loop"])?;
        return Ok(Some(Loop::While(condition)));
    }
    if c.take(&["foreach"]) {
        let target = target(c)?;
        let slice = if c.take(&["slice"]) { c.integer()?.ok_or_else(|| c.error())? } else { 0 };
        let slice = usize::try_from(slice).map_err(|_| c.error())?;
        c.expect(&["in", "array"])?;
        let array = until(c, &["loop"])?;
        c.expect(&["loop"])?;
        return Ok(Some(Loop::Elements { target, slice, array }));
    }
    if !c.take(&["for"]) {
        return Ok(None);
    }
    let mut targets = vec![target(c)?];
    while c.take_token(&Token::Comma) {
        targets.push(target(c)?);
    }
    c.expect(&["in"])?;
    let reverse = c.take(&["reverse"]);
    let numbers = if c.word() == Some("execute") { None } else { numbers(c)? };
    let kind = match numbers {
        Some((from, to, by)) => {
            let variable = targets.remove(0).join(".");
            Loop::Numbers { variable, from, to, by, reverse }
        }
        None => match cursors::looped(c)? {
            Some((cursor, args)) => Loop::Cursor { variable: targets.remove(0).join("."), cursor, args },
            None => Loop::Rows { targets, source: source(c, &["loop"])? },
        },
    };
    c.expect(&["loop"])?;
    Ok(Some(kind))
}

/// `from .. to [BY step]` up to LOOP; `None`: a query stands there. The second point may begin a number.
fn numbers(c: &mut Cursor<'_>) -> Result<Option<(Piece, Piece, Option<Piece>)>> {
    let end = find(c, &["loop"])?;
    let places = outside(c, c.at, end);
    let start = |at: usize| offset_of(c.tokens[at].span).unwrap_or(c.end);
    let is_range =
        |at: &usize| c.tokens[*at].token == Token::Period && c.text[start(*at)..].starts_with("..");
    let Some(range) = places.iter().copied().find(is_range) else { return Ok(None) };
    let is_by = |at: &usize| {
        *at > range
            && matches!(&c.tokens[*at].token, Token::Word(w) if w.quote_style.is_none() && w.value == "by")
    };
    let by = places.iter().copied().find(is_by);
    let from = Piece::from(&c.text[start(c.at)..start(range)]);
    let to = Piece::from(&c.text[start(range) + 2..start(by.unwrap_or(end))]);
    let by = by.map(|by| Piece::from(&c.text[start(by) + 2..start(end)]));
    c.at = end;
    Ok(Some((from, to, by)))
}

fn conditional(c: &mut Cursor<'_>) -> Result<Step> {
    c.expect(&["if"])?;
    let mut arms = vec![];
    loop {
        let condition = until(c, &["then"])?;
        c.expect(&["then"])?;
        arms.push((condition, steps(c, &["elsif", "elseif", "else", "end"])?));
        if !c.take(&["elsif"]) && !c.take(&["elseif"]) {
            break;
        }
    }
    let otherwise = if c.take(&["else"]) { steps(c, &["end"])? } else { vec![] };
    c.expect(&["end", "if"])?;
    Ok(Step::If { arms, otherwise })
}

fn case(c: &mut Cursor<'_>) -> Result<Step> {
    c.expect(&["case"])?;
    let subject = if c.word() == Some("when") { None } else { Some(until(c, &["when"])?) };
    let mut arms = vec![];
    while c.take(&["when"]) {
        let values = whole(c, &["then"])?;
        c.expect(&["then"])?;
        let condition = match subject {
            Some(_) => format!("\"{CASE_SUBJECT}\" IN ({values})").into(),
            None => values,
        };
        arms.push((condition, steps(c, &["when", "else", "end"])?));
    }
    let otherwise = if c.take(&["else"]) { Some(steps(c, &["end"])?) } else { None };
    c.expect(&["end", "case"])?;
    Ok(Step::Case { subject, arms, otherwise })
}

fn raise(c: &mut Cursor<'_>) -> Result<Step> {
    c.expect(&["raise"])?;
    let mut raise = Raise::default();
    let levels = ["debug", "log", "info", "notice", "warning", "exception"];
    if let Some(at) = levels.iter().position(|level| c.take(&[level])) {
        raise.severity = ["DEBUG", "LOG", "INFO", "NOTICE", "WARNING"].get(at).copied();
    }
    if let Some(Token::SingleQuotedString(_)) = c.peek() {
        raise.format = Some(c.string()?);
        while c.take_token(&Token::Comma) {
            raise.args.push(until(c, &["using"])?);
        }
    } else if c.take(&["sqlstate"]) {
        raise.state = Some(state_of(&c.string()?)?);
    } else if matches!(c.word(), Some(word) if word != "using") {
        raise.state = Some(state_named(&c.label()?)?);
    }
    if c.take(&["using"]) {
        loop {
            let option = c.label()?;
            if !c.take_token(&Token::Eq) {
                c.expect_token(&Token::Assignment)?;
            }
            raise.using.push((option, until(c, &[])?));
            if !c.take_token(&Token::Comma) {
                break;
            }
        }
    }
    Ok(Step::Raise(raise))
}

fn execute(c: &mut Cursor<'_>) -> Result<Step> {
    c.expect(&["execute"])?;
    let text = until(c, &["into", "using"])?;
    let mut into = None;
    let mut using = vec![];
    loop {
        if c.take(&["into"]) {
            into = Some(self::into(c)?);
        } else if c.word() == Some("using") {
            using = self::using(c, &["into"])?;
        } else {
            return Ok(Step::Execute { command: Command { text, using }, into });
        }
    }
}

/// `[USING value, …]` up to one of the words.
fn using(c: &mut Cursor<'_>, ends: &[&str]) -> Result<Vec<Piece>> {
    let mut using = vec![];
    if c.take(&["using"]) {
        using.push(until(c, ends)?);
        while c.take_token(&Token::Comma) {
            using.push(until(c, ends)?);
        }
    }
    Ok(using)
}

/// A query, or EXECUTE of one, up to one of the words.
fn source(c: &mut Cursor<'_>, ends: &[&str]) -> Result<Source> {
    if !c.take(&["execute"]) {
        return whole(c, ends).map(Source::Query);
    }
    let text = until(c, &[&["using"], ends].concat())?;
    Ok(Source::Execute(Command { text, using: using(c, ends)? }))
}

fn into(c: &mut Cursor<'_>) -> Result<Into> {
    let strict = c.take(&["strict"]);
    let mut targets = vec![target(c)?];
    while c.take_token(&Token::Comma) {
        targets.push(target(c)?);
    }
    Ok(Into { strict, single: strict, targets })
}

/// A statement of SQL; its INTO names variables, but that of INSERT.
fn sql(c: &mut Cursor<'_>) -> Result<Step> {
    let start = c.at;
    let modifies = matches!(c.word(), Some("insert" | "update" | "delete"));
    let end = find(c, &[])?;
    let is_into = |at: usize| {
        let before = at.checked_sub(1).map(|before| &c.tokens[before].token);
        let names_table = matches!(before, Some(Token::Word(w)) if w.value == "insert" || w.value == "merge");
        !names_table
            && matches!(&c.tokens[at].token, Token::Word(w) if w.quote_style.is_none() && w.value == "into")
    };
    let Some(at) = outside(c, start, end).into_iter().find(|at| is_into(*at)) else {
        c.at = end;
        return Ok(Step::Sql { text: between(c, start, end)?, into: None });
    };
    c.at = at + 1;
    let mut into = self::into(c)?;
    into.single |= modifies;
    let (head, tail) = (between(c, start, at)?, between(c, c.at, end)?);
    c.at = end;
    Ok(Step::Sql { text: format!("{head} {tail}").into(), into: Some(into) })
}

/// `name[.field]`, a variable.
fn target(c: &mut Cursor<'_>) -> Result<Vec<String>> {
    let mut parts = vec![c.label()?];
    while c.take_token(&Token::Period) {
        parts.push(c.label()?);
    }
    Ok(parts)
}

/// `name[.field][subscript]… := value`.
fn assignment(c: &mut Cursor<'_>) -> Result<Step> {
    let start = c.at;
    let target = target(c)?;
    let mut places = vec![];
    while c.take_token(&Token::LBracket) {
        let end = closing(c, c.at)?;
        places.push(place(c, end)?);
        c.at = end + 1;
    }
    let shown = between(c, start, c.at)?;
    c.at += 1;
    let value = until(c, &[])?;
    Ok(match places.is_empty() {
        true => Step::Assign { target, value },
        false => Step::Store { target, places, shown, value },
    })
}

/// What stands in brackets up to `end`.
fn place(c: &Cursor<'_>, end: usize) -> Result<Place> {
    let colon = outside(c, c.at, end).into_iter().find(|at| c.tokens[*at].token == Token::Colon);
    let Some(colon) = colon else { return between(c, c.at, end).map(Place::Index) };
    let bound = |from, to| Ok::<_, SqlError>(Some(between(c, from, to)?).filter(|bound| !bound.is_empty()));
    Ok(Place::Slice(bound(c.at, colon)?, bound(colon + 1, end)?))
}

/// The place of the parenthesis or bracket that closes what was opened before `from`.
fn closing(c: &Cursor<'_>, from: usize) -> Result<usize> {
    let mut depth = 0_i32;
    let closes = |at: &usize| {
        match &c.tokens[*at].token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth -= 1,
            _ => {}
        }
        depth < 0
    };
    (from..c.tokens.len()).find(closes).ok_or_else(|| c.error())
}

fn is_assignment(c: &Cursor<'_>) -> bool {
    let token = |at: usize| c.tokens.get(at).map(|t| &t.token);
    let is_word = |at: usize| matches!(token(at), Some(Token::Word(_)));
    if !is_word(c.at) {
        return false;
    }
    let mut at = c.at + 1;
    loop {
        match token(at) {
            Some(Token::Assignment | Token::Eq) => return true,
            Some(Token::Period) if is_word(at + 1) => at += 2,
            Some(Token::LBracket) => match closing(c, at + 1) {
                Ok(end) => at = end + 1,
                Err(_) => return false,
            },
            _ => return false,
        }
    }
}

/// Places of tokens outside of parentheses and CASE.
fn outside(c: &Cursor<'_>, start: usize, end: usize) -> Vec<usize> {
    let mut depth = 0_i32;
    let mut places = vec![];
    for at in start..end {
        let word = match &c.tokens[at].token {
            Token::Word(w) if w.quote_style.is_none() => w.value.as_str(),
            _ => "",
        };
        let token = &c.tokens[at].token;
        if matches!(token, Token::RParen | Token::RBracket) || (word == "end" && depth > 0) {
            depth -= 1;
        }
        if depth == 0 {
            places.push(at);
        }
        if matches!(token, Token::LParen | Token::LBracket) || word == "case" {
            depth += 1;
        }
    }
    places
}

/// The place of the first of the words, or of the semicolon.
fn find(c: &Cursor<'_>, words: &[&str]) -> Result<usize> {
    let ends = |at: &usize| match &c.tokens[*at].token {
        Token::SemiColon => true,
        Token::Word(w) => w.quote_style.is_none() && words.contains(&w.value.as_str()),
        _ => false,
    };
    outside(c, c.at, c.tokens.len()).into_iter().find(ends).ok_or_else(|| c.error())
}

fn between(c: &Cursor<'_>, start: usize, end: usize) -> Result<Piece> {
    if start >= end {
        return Ok("".into());
    }
    let (first, last) = (offset_of(c.tokens[start].span), end_of(c.tokens[end - 1].span));
    let text = first.zip(last).and_then(|(first, last)| c.text.get(first..last));
    text.map(Piece::from).ok_or_else(|| SqlError::internal("a body's token without place"))
}

/// Everything up to one of the words or the semicolon.
fn whole(c: &mut Cursor<'_>, words: &[&str]) -> Result<Piece> {
    let end = find(c, words)?;
    let piece = between(c, c.at, end)?;
    c.at = end;
    Ok(piece)
}

/// An expression up to a comma, one of the words, or the semicolon.
fn until(c: &mut Cursor<'_>, words: &[&str]) -> Result<Piece> {
    let end = find(c, words)?;
    let is_comma = |at: &usize| c.tokens[*at].token == Token::Comma;
    let end = outside(c, c.at, end).into_iter().find(is_comma).unwrap_or(end);
    if end == c.at {
        return Err(c.error());
    }
    let piece = between(c, c.at, end)?;
    c.at = end;
    Ok(piece)
}
