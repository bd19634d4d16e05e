//! Cursors: their declarations, OPEN, FETCH, MOVE, and loops over them.

use super::ast::{BoundCursor, Direction, Given, Piece, Step};
use super::{between, closing, into, listed, source, whole};
use crate::Cursor;
use sql_types::Result;
use sqlparser::ast::DataType;
use sqlparser::tokenizer::Token;

/// `[[NO] SCROLL] CURSOR [(name type, …)] {FOR | IS} query;` behind a name; `None`: another declaration.
pub(super) fn declared(c: &mut Cursor<'_>) -> Result<Option<BoundCursor>> {
    let no_scroll = c.take(&["no", "scroll", "cursor"]);
    if !no_scroll && !c.take(&["scroll", "cursor"]) && !c.take(&["cursor"]) {
        return Ok(None);
    }
    let arg = |c: &mut Cursor<'_>| Ok((c.label()?, c.part(|p| p.parse_data_type())?));
    let args: Vec<(String, DataType)> =
        if c.peek() == Some(&Token::LParen) { c.items_in_parentheses(arg)? } else { vec![] };
    if !c.take(&["is"]) {
        c.expect(&["for"])?;
    }
    let query = whole(c, &[])?;
    c.expect_token(&Token::SemiColon)?;
    Ok(Some(BoundCursor { args, query, no_scroll }))
}

pub(super) fn open(c: &mut Cursor<'_>) -> Result<Step> {
    c.expect(&["open"])?;
    let cursor = c.label()?;
    let no_scroll = c.take(&["no", "scroll"]);
    if !no_scroll {
        c.take(&["scroll"]);
    }
    let source = if c.take(&["for"]) { Some(source(c, &[])?) } else { None };
    let args = if source.is_none() { given(c)? } else { vec![] };
    Ok(Step::Open { cursor, no_scroll, source, args })
}

/// `( [name :=] value, … )`, if it stands here.
fn given(c: &mut Cursor<'_>) -> Result<Vec<Given>> {
    if !c.take_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let end = closing(c, c.at)?;
    let one = |(from, to): (usize, usize)| {
        let token = |at: usize| c.tokens.get(at).map(|t| &t.token);
        Ok(match (token(from), token(from + 1)) {
            (Some(Token::Word(name)), Some(Token::Assignment)) => {
                (Some(name.value.clone()), between(c, from + 2, to)?)
            }
            _ => (None, between(c, from, to)?),
        })
    };
    let args = listed(c, c.at, end).into_iter().map(one).collect::<Result<_>>()?;
    c.at = end + 1;
    Ok(args)
}

/// `cursor [(value, …)] LOOP` in FOR; `None`: a query stands there.
pub(super) fn looped(c: &mut Cursor<'_>) -> Result<Option<(String, Vec<Given>)>> {
    let start = c.at;
    let is_name = match c.word() {
        Some(word) => {
            !["select", "with", "values", "table", "execute", "insert", "update", "delete"].contains(&word)
        }
        None => matches!(c.peek(), Some(Token::Word(_))),
    };
    if is_name {
        let (name, args) = (c.label()?, given(c)?);
        if c.word() == Some("loop") {
            return Ok(Some((name, args)));
        }
        c.at = start;
    }
    Ok(None)
}

/// FETCH and MOVE.
pub(super) fn fetch(c: &mut Cursor<'_>) -> Result<Step> {
    let moves = c.take(&["move"]);
    if !moves {
        c.expect(&["fetch"])?;
    }
    let direction = direction(c)?;
    if !c.take(&["from"]) {
        c.take(&["in"]);
    }
    let cursor = c.label()?;
    let into = if moves {
        None
    } else {
        c.expect(&["into"])?;
        Some(into(c)?)
    };
    Ok(Step::Fetch { cursor, direction, into })
}

fn direction(c: &mut Cursor<'_>) -> Result<Direction> {
    let one = || Piece::from("1");
    let count = |c: &mut Cursor<'_>| whole(c, &["from", "in"]);
    Ok(if c.take(&["next"]) {
        Direction::Forward(Some(one()))
    } else if c.take(&["prior"]) {
        Direction::Backward(Some(one()))
    } else if c.take(&["first"]) {
        Direction::Absolute(one())
    } else if c.take(&["last"]) {
        Direction::Absolute("-1".into())
    } else if c.take(&["absolute"]) {
        Direction::Absolute(count(c)?)
    } else if c.take(&["relative"]) {
        Direction::Relative(count(c)?)
    } else if c.take(&["all"]) || c.take(&["forward", "all"]) {
        Direction::Forward(None)
    } else if c.take(&["backward", "all"]) {
        Direction::Backward(None)
    } else if c.take(&["forward"]) {
        Direction::Forward(Some(if matches!(c.word(), Some("from" | "in")) { one() } else { count(c)? }))
    } else if c.take(&["backward"]) {
        Direction::Backward(Some(if matches!(c.word(), Some("from" | "in")) { one() } else { count(c)? }))
    } else {
        Direction::Forward(Some(one()))
    })
}
