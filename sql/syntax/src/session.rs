//! The statements that the session executes: transactions, settings, prepared statements, cursors.

use super::cursor::Cursor;
use super::{
    AlterSystem, Body, Discard, FetchDirection, Isolation, LockTable, SessionStatement, SetScope, Statement,
    TransactionModes, VacuumTarget, with_parser,
};
use lock_modes::TableMode;
use sql_types::types::format::OutputFormat;
use sql_types::types::{Io, TypeRef, interval_typmod};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// Statements that are recognized but fail with 0A000, by their first words.
const NOT_BUILT: &[(&[&str], &str)] =
    &[(&["security"], "SECURITY LABEL"), (&["import"], "IMPORT FOREIGN SCHEMA")];

/// Parses a session statement; `None` for any other.
pub(super) fn session(c: &mut Cursor<'_>) -> Result<Option<SessionStatement>> {
    if let Some((_, name)) = NOT_BUILT.iter().find(|(words, _)| starts_with(c, words)) {
        return Ok(Some(SessionStatement::NotBuilt(name)));
    }
    let Some(first) = c.word() else { return Ok(None) };
    let parsed = match first {
        "prepare" if c.take(&["prepare", "transaction"]) => SessionStatement::PrepareTransaction(c.string()?),
        "commit" if c.take(&["commit", "prepared"]) => SessionStatement::CommitPrepared(c.string()?),
        "rollback" if c.take(&["rollback", "prepared"]) => SessionStatement::RollbackPrepared(c.string()?),
        "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint" | "release" => {
            transaction(c)?
        }
        "set" => set(c)?,
        "reset" => {
            c.at += 1;
            SessionStatement::Reset { name: setting_or_all(c)? }
        }
        "show" => {
            c.at += 1;
            SessionStatement::Show { name: setting_or_all(c)? }
        }
        "prepare" => prepare(c)?,
        "execute" => execute(c)?,
        "deallocate" => {
            c.at += 1;
            c.take(&["prepare"]);
            let name = if c.take(&["all"]) { None } else { Some(c.name()?) };
            SessionStatement::Deallocate { name }
        }
        "declare" => declare(c)?,
        "fetch" | "move" => fetch(c)?,
        "close" => {
            c.at += 1;
            let name = if c.take(&["all"]) { None } else { Some(c.name()?) };
            SessionStatement::Close { name }
        }
        "discard" => discard(c)?,
        "listen" => {
            c.at += 1;
            SessionStatement::Listen(c.name()?)
        }
        "unlisten" => {
            c.at += 1;
            let channel = if c.take_token(&Token::Mul) { None } else { Some(c.name()?) };
            SessionStatement::Unlisten(channel)
        }
        "notify" => {
            c.at += 1;
            let channel = c.name()?;
            let payload = if c.take_token(&Token::Comma) { c.string()? } else { String::new() };
            SessionStatement::Notify { channel, payload }
        }
        "lock" => SessionStatement::LockTable(lock_table(c)?),
        "load" => {
            c.at += 1;
            match c.string()?.trim_start_matches("$libdir/") {
                "plpgsql" => SessionStatement::Load,
                _ => SessionStatement::NotBuilt("LOAD"),
            }
        }
        "checkpoint" => {
            c.at += 1;
            SessionStatement::Checkpoint
        }
        "vacuum" | "analyze" | "analyse" => vacuum(c)?,
        _ => return Ok(None),
    };
    c.finish()?;
    Ok(Some(parsed))
}

/// ALTER SYSTEM, which begins like DDL.
pub(super) fn system(c: &mut Cursor<'_>) -> Result<Option<SessionStatement>> {
    c.take(&["alter", "system"]).then(|| alter_system(c).map(SessionStatement::AlterSystem)).transpose()
}

fn alter_system(c: &mut Cursor<'_>) -> Result<AlterSystem> {
    let alter = if c.take(&["reset", "all"]) {
        AlterSystem::ResetAll
    } else if c.take(&["reset"]) {
        AlterSystem::One { name: setting_name(c)?, values: None }
    } else {
        c.expect(&["set"])?;
        let (name, values) = plain_assignment(c)?;
        AlterSystem::One { name, values }
    };
    c.finish()?;
    Ok(alter)
}

fn starts_with(c: &Cursor<'_>, words: &[&str]) -> bool {
    words.iter().enumerate().all(|(i, w)| c.word_at(i) == Some(w))
}

fn transaction(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    let work = |c: &mut Cursor<'_>| c.take(&["work"]) || c.take(&["transaction"]);
    let word = c.label()?;
    Ok(match word.as_str() {
        "begin" => {
            work(c);
            SessionStatement::Begin { modes: modes(c)?, start: false }
        }
        "start" => {
            c.expect(&["transaction"])?;
            SessionStatement::Begin { modes: modes(c)?, start: true }
        }
        "commit" | "end" => {
            work(c);
            SessionStatement::Commit { chain: chain(c)? }
        }
        "savepoint" => SessionStatement::Savepoint(c.name()?),
        "release" => {
            c.take(&["savepoint"]);
            SessionStatement::Release(c.name()?)
        }
        _ => {
            work(c);
            if word == "rollback" && c.take(&["to"]) {
                c.take(&["savepoint"]);
                SessionStatement::RollbackTo(c.name()?)
            } else {
                SessionStatement::Rollback { chain: chain(c)? }
            }
        }
    })
}

fn chain(c: &mut Cursor<'_>) -> Result<bool> {
    if !c.take(&["and"]) {
        return Ok(false);
    }
    let no = c.take(&["no"]);
    c.expect(&["chain"])?;
    Ok(!no)
}

fn modes(c: &mut Cursor<'_>) -> Result<TransactionModes> {
    let mut modes = TransactionModes::default();
    let mut first = true;
    while !c.at_end() {
        if !first {
            c.take_token(&Token::Comma);
        }
        first = false;
        if c.take(&["isolation", "level"]) {
            modes.isolation = Some(isolation(c)?);
        } else if c.take(&["read", "only"]) {
            modes.read_only = Some(true);
        } else if c.take(&["read", "write"]) {
            modes.read_only = Some(false);
        } else if c.take(&["deferrable"]) {
            modes.deferrable = Some(true);
        } else if c.take(&["not", "deferrable"]) {
            modes.deferrable = Some(false);
        } else {
            return Err(c.error());
        }
    }
    Ok(modes)
}

pub(super) fn isolation(c: &mut Cursor<'_>) -> Result<Isolation> {
    Ok(if c.take(&["read", "uncommitted"]) {
        Isolation::ReadUncommitted
    } else if c.take(&["read", "committed"]) {
        Isolation::ReadCommitted
    } else if c.take(&["repeatable", "read"]) {
        Isolation::RepeatableRead
    } else if c.take(&["serializable"]) {
        Isolation::Serializable
    } else {
        if matches!(c.word(), Some("read" | "repeatable")) {
            c.at += 1;
        }
        return Err(c.error());
    })
}

fn set(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    c.expect(&["set"])?;
    if c.take(&["constraints"]) {
        return set_constraints(c);
    }
    if c.take(&["transaction", "snapshot"]) {
        return Ok(SessionStatement::SetSnapshot(c.string()?));
    }
    if c.take(&["transaction"]) {
        return set_modes(c, false);
    }
    if c.take(&["session", "characteristics", "as", "transaction"]) {
        return set_modes(c, true);
    }
    let scope = if c.word() == Some("local")
        && !matches!(c.tokens.get(c.at + 1).map(|t| &t.token), Some(Token::Eq))
    {
        c.at += 1;
        SetScope::Local
    } else {
        let _ = c.word() == Some("session") && c.word_at(1) != Some("authorization") && c.take(&["session"]);
        SetScope::Session
    };
    if scope == SetScope::Local && c.take(&["transaction"]) {
        return set_modes(c, false);
    }
    let (name, values) = assignment(c)?;
    Ok(SessionStatement::Set { scope, name, values })
}

fn set_modes(c: &mut Cursor<'_>, session: bool) -> Result<SessionStatement> {
    if c.at_end() {
        return Err(c.error());
    }
    Ok(SessionStatement::SetTransaction { modes: modes(c)?, session })
}

fn set_constraints(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    let names = if c.take(&["all"]) { None } else { Some(c.list(Cursor::qualified)?) };
    let deferred = c.take(&["deferred"]);
    if !deferred {
        c.expect(&["immediate"])?;
    }
    Ok(SessionStatement::SetConstraints { names, deferred })
}

/// Setting name and values after SET [LOCAL].
pub(super) fn assignment(c: &mut Cursor<'_>) -> Result<(String, Option<Vec<String>>)> {
    if c.take(&["time", "zone"]) {
        let value = if c.take(&["default"]) || c.take(&["local"]) { None } else { Some(time_zone(c)?) };
        return Ok(("timezone".into(), value.map(|v| vec![v])));
    }
    if c.take(&["xml", "option"]) {
        return match c.word() {
            Some("document" | "content") => Ok(("xmloption".into(), Some(vec![c.label()?]))),
            _ => Err(c.error()),
        };
    }
    if c.take(&["names"]) {
        let value = if c.at_end() || c.take(&["default"]) { None } else { Some(vec![c.string()?]) };
        return Ok(("client_encoding".into(), value));
    }
    if c.take(&["session", "authorization"]) {
        let value = if c.take(&["default"]) { None } else { Some(vec![name_or_string(c)?]) };
        return Ok(("session_authorization".into(), value));
    }
    let is_plain = !matches!(c.tokens.get(c.at + 1).map(|t| &t.token), Some(Token::Eq));
    if c.word() == Some("role") && is_plain && c.word_at(1) != Some("to") {
        c.at += 1;
        if c.word() == Some("default") {
            return Err(c.error());
        }
        return Ok(("role".into(), Some(vec![name_or_string(c)?])));
    }
    if c.word() == Some("schema") {
        c.at += 1;
        return Ok(("search_path".into(), Some(vec![c.string()?])));
    }
    plain_assignment(c)
}

/// `name { = | TO } { values | DEFAULT }`.
fn plain_assignment(c: &mut Cursor<'_>) -> Result<(String, Option<Vec<String>>)> {
    let name = setting_name(c)?;
    if !c.take_token(&Token::Eq) {
        c.expect(&["to"])?;
    }
    if c.take(&["default"]) {
        return Ok((name, None));
    }
    // A reserved word, and a value of this setting.
    if name.eq_ignore_ascii_case("phantom.read_from") && c.take(&["any"]) {
        return Ok((name, Some(vec!["any".to_owned()])));
    }
    Ok((name, Some(c.list(setting_value)?)))
}

pub(super) fn setting_name(c: &mut Cursor<'_>) -> Result<String> {
    let mut name = c.name()?;
    while c.take_token(&Token::Period) {
        name.push('.');
        name.push_str(&c.name()?);
    }
    Ok(name)
}

fn name_or_string(c: &mut Cursor<'_>) -> Result<String> {
    match c.peek() {
        Some(Token::SingleQuotedString(_)) => c.string(),
        _ => c.label(),
    }
}

fn setting_value(c: &mut Cursor<'_>) -> Result<String> {
    match c.peek() {
        Some(Token::Minus | Token::Plus | Token::Number(..)) => {
            let sign = if c.take_token(&Token::Minus) { "-" } else { "" };
            c.take_token(&Token::Plus);
            let Some(Token::Number(digits, _)) = c.peek() else { return Err(c.error()) };
            c.at += 1;
            Ok(format!("{sign}{digits}"))
        }
        Some(Token::Word(_)) => match c.word() {
            Some("true" | "false" | "on") => c.label(),
            _ => c.name(),
        },
        _ => c.string(),
    }
}

/// The value of SET TIME ZONE. An interval becomes the text that the setting takes: `INTERVAL '02:00:00'`.
fn time_zone(c: &mut Cursor<'_>) -> Result<String> {
    /// Fields of an interval, as its modifier has them.
    const HOUR: i32 = 1 << 10;
    const MINUTE: i32 = 1 << 11;
    const ALL: i32 = 0x7fff;
    if !c.take(&["interval"]) {
        return setting_value(c);
    }
    let mut precision = None;
    if c.take_token(&Token::LParen) {
        precision = c.integer()?.and_then(|n| i32::try_from(n).ok());
        c.expect_token(&Token::RParen)?;
    }
    let text = c.string()?;
    let at = c.offset();
    let fields = match () {
        () if c.at_end() => ALL,
        () if c.take(&["hour", "to", "minute"]) => HOUR | MINUTE,
        () if c.take(&["hour"]) && c.at_end() => HOUR,
        () if c.take(&["minute"]) && c.at_end() => MINUTE,
        () if matches!(c.word(), Some("year" | "month" | "day" | "second" | "to")) => {
            let message = "time zone interval must be HOUR or HOUR TO MINUTE";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        () => return Err(c.error()),
    };
    let ty = TypeRef::of(Oid::INTERVAL).with_typmod(interval_typmod(fields, precision)?);
    let format = OutputFormat::default();
    let io = Io::new(&format);
    let value = io.input(ty, &text)?;
    Ok(format!("INTERVAL '{}'", io.to_text(Oid::INTERVAL, &value).unwrap_or_default()))
}

pub(super) fn setting_or_all(c: &mut Cursor<'_>) -> Result<Option<String>> {
    Ok(if c.take(&["all"]) {
        None
    } else if c.take(&["time", "zone"]) {
        Some("timezone".into())
    } else if c.take(&["transaction", "isolation", "level"]) {
        Some("transaction_isolation".into())
    } else if c.take(&["session", "authorization"]) {
        Some("session_authorization".into())
    } else {
        Some(setting_name(c)?)
    })
}

/// The statement in the rest of the tokens.
fn rest(c: &mut Cursor<'_>, allowed: fn(&Body) -> bool) -> Result<Box<Statement>> {
    let start = c.at;
    let inner = crate::innermost(c.text, &c.tokens[start..], c.end)?;
    if !allowed(&inner.body) {
        return Err(c.error());
    }
    c.at = c.tokens.len();
    Ok(Box::new(inner))
}

fn prepare(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    c.expect(&["prepare"])?;
    let name = c.name()?;
    let mut types = Vec::new();
    if c.take_token(&Token::LParen) {
        let (inner, end) = in_parentheses(c)?;
        types = with_parser(c.text, inner, end, |p| {
            p.parse_comma_separated(sqlparser::parser::Parser::parse_data_type)
        })?;
    }
    c.expect(&["as"])?;
    let statement = rest(c, |body| matches!(body, Body::Bindable(_)))?;
    Ok(SessionStatement::Prepare { name, types, statement })
}

fn execute(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    c.expect(&["execute"])?;
    let name = c.name()?;
    let has_args = c.peek() == Some(&Token::LParen);
    let args = if has_args { c.list_in_parentheses(|c| c.item(expression_text))? } else { vec![] };
    Ok(SessionStatement::Execute { name, args })
}

fn expression_text(c: &mut Cursor<'_>) -> Result<String> {
    let start = c.offset();
    c.part(|p| p.parse_expr())?;
    Ok(c.text[start..c.offset()].to_owned())
}

/// The tokens up to the parenthesis that closes the one just taken, and that one's offset.
fn in_parentheses(c: &mut Cursor<'_>) -> Result<(Vec<sqlparser::tokenizer::TokenWithSpan>, usize)> {
    let start = c.at;
    let mut depth = 1_u32;
    loop {
        match c.peek() {
            Some(Token::LParen) => depth += 1,
            Some(Token::RParen) => depth -= 1,
            Some(_) => {}
            None => return Err(c.error()),
        }
        if depth == 0 {
            let end = c.offset();
            let inner = c.tokens[start..c.at].to_vec();
            c.at += 1;
            return Ok((inner, end));
        }
        c.at += 1;
    }
}

fn declare(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    c.expect(&["declare"])?;
    let name = c.name()?;
    let (mut binary, mut scroll) = (false, None);
    loop {
        if c.take(&["binary"]) {
            binary = true;
        } else if c.take(&["no", "scroll"]) {
            scroll = Some(false);
        } else if c.take(&["scroll"]) {
            scroll = Some(true);
        } else if !(c.take(&["insensitive"]) || c.take(&["asensitive"])) {
            break;
        }
    }
    c.expect(&["cursor"])?;
    let hold = c.take(&["with", "hold"]);
    if !hold {
        c.take(&["without", "hold"]);
    }
    c.expect(&["for"])?;
    let statement = rest(c, is_query)?;
    Ok(SessionStatement::Declare { name, binary, scroll, hold, statement })
}

fn is_query(body: &Body) -> bool {
    matches!(body, Body::Bindable(s) if matches!(**s, sqlparser::ast::Statement::Query(_)))
}

fn fetch(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    let move_only = c.label()? == "move";
    let direction = direction(c)?;
    let _ = c.take(&["from"]) || c.take(&["in"]);
    let name = c.name()?;
    Ok(SessionStatement::Fetch { name, direction, move_only })
}

fn direction(c: &mut Cursor<'_>) -> Result<FetchDirection> {
    use FetchDirection::{Absolute, Backward, Forward, Relative};
    if let Some(count) = c.integer()? {
        return Ok(counted(count));
    }
    // A word alone, or before a bare name's end, is the cursor's name.
    if c.at + 1 >= c.tokens.len() {
        return Ok(Forward(Some(1)));
    }
    Ok(if c.take(&["next"]) {
        Forward(Some(1))
    } else if c.take(&["prior"]) {
        Backward(Some(1))
    } else if c.take(&["first"]) {
        Absolute(1)
    } else if c.take(&["last"]) {
        Absolute(-1)
    } else if c.take(&["absolute"]) {
        Absolute(c.integer()?.ok_or_else(|| c.error())?)
    } else if c.take(&["relative"]) {
        Relative(c.integer()?.ok_or_else(|| c.error())?)
    } else if c.take(&["all"]) {
        Forward(None)
    } else if c.take(&["forward"]) {
        if c.take(&["all"]) { Forward(None) } else { counted(c.integer()?.unwrap_or(1)) }
    } else if c.take(&["backward"]) {
        if c.take(&["all"]) { Backward(None) } else { counted(c.integer()?.unwrap_or(1).saturating_neg()) }
    } else {
        Forward(Some(1))
    })
}

/// FETCH with a negative count goes backward.
fn counted(count: i64) -> FetchDirection {
    if count < 0 {
        FetchDirection::Backward(Some(count.saturating_neg()))
    } else {
        FetchDirection::Forward(Some(count))
    }
}

fn lock_table(c: &mut Cursor<'_>) -> Result<LockTable> {
    c.expect(&["lock"])?;
    c.take(&["table"]);
    let tables = c.list(|c| {
        let only = c.take(&["only"]);
        let table = c.qualified()?;
        c.take_token(&Token::Mul);
        Ok((table, only))
    })?;
    let mode = if c.take(&["in"]) { lock_mode(c)? } else { TableMode::AccessExclusive };
    Ok(LockTable { tables, mode, nowait: c.take(&["nowait"]) })
}

fn lock_mode(c: &mut Cursor<'_>) -> Result<TableMode> {
    const MODES: [(&[&str], TableMode); 8] = [
        (&["access", "share", "mode"], TableMode::AccessShare),
        (&["row", "share", "mode"], TableMode::RowShare),
        (&["row", "exclusive", "mode"], TableMode::RowExclusive),
        (&["share", "update", "exclusive", "mode"], TableMode::ShareUpdateExclusive),
        (&["share", "mode"], TableMode::Share),
        (&["share", "row", "exclusive", "mode"], TableMode::ShareRowExclusive),
        (&["exclusive", "mode"], TableMode::Exclusive),
        (&["access", "exclusive", "mode"], TableMode::AccessExclusive),
    ];
    if let Some((_, mode)) = MODES.iter().find(|(words, _)| c.take(words)) {
        return Ok(*mode);
    }
    // The error points at the first word that no mode has there.
    (1..4).rev().any(|n| MODES.iter().any(|(words, _)| words.len() > n && c.take(&words[..n])));
    Err(c.error())
}

fn discard(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    c.expect(&["discard"])?;
    let what = match c.word() {
        Some("all") => Discard::All,
        Some("plans") => Discard::Plans,
        Some("sequences") => Discard::Sequences,
        Some("temp" | "temporary") => Discard::Temp,
        _ => return Err(c.error()),
    };
    c.at += 1;
    Ok(SessionStatement::Discard(what))
}

fn vacuum(c: &mut Cursor<'_>) -> Result<SessionStatement> {
    let vacuum = c.label()? == "vacuum";
    let mut analyze = !vacuum;
    if c.take_token(&Token::LParen) {
        let (inner, _) = in_parentheses(c)?;
        analyze |= inner.iter().any(|t| matches!(&t.token, Token::Word(w) if w.value == "analyze"));
    } else {
        loop {
            if c.take(&["analyze"]) || c.take(&["analyse"]) {
                analyze = true;
            } else if !(c.take(&["full"]) || c.take(&["freeze"]) || c.take(&["verbose"])) {
                break;
            }
        }
    }
    let mut tables = Vec::new();
    while !c.at_end() {
        if !tables.is_empty() {
            c.expect_token(&Token::Comma)?;
        }
        let mut table = VacuumTarget { only: c.take(&["only"]), name: c.qualified()?, columns: vec![] };
        if c.take_token(&Token::LParen) {
            table.columns = c.names()?;
            c.expect_token(&Token::RParen)?;
        }
        tables.push(table);
    }
    Ok(SessionStatement::Vacuum { vacuum, analyze, tables })
}
