//! Cursors: their declarations, OPEN, FETCH, MOVE, and loops over them.

use super::compiler::Compiler;
use super::fragments::{between, closing, listed, token, whole, word};
use super::program::{Command, Declared, Direction, FragmentId, Op, QuerySource, Slot, SqlKind};
use super::wrong;
use crate::FetchDirection;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// A cursor that is declared with its query.
#[derive(Clone)]
pub(super) struct BoundCursor {
    slot: Slot,
    args: Vec<Slot>,
    query: FragmentId,
    scroll: Option<bool>,
}

impl Compiler<'_> {
    /// `[[NO] SCROLL] CURSOR [(name type, …)] {FOR | IS} query` after a name, if it appears here.
    pub(super) fn bound_cursor(&mut self, name: &str) -> Result<bool> {
        let start = self.c.at;
        let scroll = self.scroll();
        if !self.c.take(&["cursor"]) {
            self.c.at = start;
            return Ok(false);
        }
        self.enter(Some(name.to_owned()));
        let mut args = vec![];
        if self.c.take_token(&Token::LParen) {
            while args.is_empty() || self.c.take_token(&Token::Comma) {
                let (name, ty) = (self.new_name()?, self.declared()?);
                args.push(self.add(&name, ty));
            }
            self.c.expect_token(&Token::RParen)?;
        }
        if !self.c.take(&["is"]) {
            self.c.expect(&["for"])?;
        }
        let query = whole(&mut self.c, &[])?;
        let query = self.statement(query)?;
        self.leave();
        let slot = self.add(name, Declared::Cursor);
        self.emit(Op::Declare(slot));
        self.cursors.push(BoundCursor { slot, args, query, scroll });
        Ok(true)
    }

    fn scroll(&mut self) -> Option<bool> {
        if self.c.take(&["no", "scroll"]) { Some(false) } else { self.c.take(&["scroll"]).then_some(true) }
    }

    /// Reads the variable of a cursor.
    pub(super) fn cursor(&mut self) -> Result<Slot> {
        let (at, variable) = (self.c.offset(), self.variable()?);
        if !variable.path.is_empty() {
            let message = "cursor variable must be a simple variable";
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).at(at));
        }
        Ok(variable.slot)
    }

    fn bound(&self, slot: Slot) -> Option<BoundCursor> {
        self.cursors.iter().find(|bound| bound.slot == slot).cloned()
    }

    pub(super) fn open(&mut self) -> Result<()> {
        self.is_at("OPEN");
        let cursor = self.cursor()?;
        if let Some(bound) = self.bound(cursor) {
            return self.open_bound(&bound);
        }
        let scroll = self.scroll();
        self.c.expect(&["for"])?;
        let source = self.source(&[])?;
        self.emit(Op::Command(Command::Open { cursor, scroll, source }));
        Ok(())
    }

    /// `cursor [(value, …)]` before the LOOP of FOR, if it appears here.
    pub(super) fn over_cursor(&mut self) -> Result<bool> {
        let (start, at) = (self.c.at, self.c.offset());
        if let Ok(slot) = self.cursor() {
            if let Some(bound) = self.bound(slot) {
                self.is_at("FOR over cursor");
                self.open_bound(&bound)?;
                self.emit(Op::Command(Command::Through(slot)));
                return Ok(true);
            }
            if self.c.word() == Some("loop") {
                return Err(wrong("cursor FOR loop must use a bound cursor variable", at));
            }
        }
        self.c.at = start;
        Ok(false)
    }

    fn open_bound(&mut self, bound: &BoundCursor) -> Result<()> {
        for (slot, value) in bound.args.iter().zip(self.cursor_values(bound)?) {
            self.emit_with(value, Op::Declare(*slot));
        }
        let (cursor, scroll, source) = (bound.slot, bound.scroll, QuerySource::Query(bound.query));
        self.emit(Op::Command(Command::Open { cursor, scroll, source }));
        Ok(())
    }

    /// `( [name :=] value, … )`: a value for each argument of the cursor.
    fn cursor_values(&mut self, bound: &BoundCursor) -> Result<Vec<Option<FragmentId>>> {
        let (name, at) = (self.program.variables[bound.slot].name.clone(), self.c.offset());
        match (self.c.take_token(&Token::LParen), bound.args.len()) {
            (false, 0) => return Ok(vec![]),
            (false, _) => return Err(wrong(format!("cursor \"{name}\" has arguments"), at)),
            (true, 0) => return Err(wrong(format!("cursor \"{name}\" has no arguments"), at)),
            (true, _) => {}
        }
        let end = closing(&self.c, self.c.at)?;
        let mut values = vec![None; bound.args.len()];
        for (mut place, (from, to)) in listed(&self.c, self.c.at, end).into_iter().enumerate() {
            if place == values.len() {
                self.c.at = from - 1;
                return Err(wrong(format!("too many arguments for cursor \"{name}\""), self.c.offset()));
            }
            self.c.at = from;
            let at = self.c.offset();
            let called = |slot: &Slot| self.program.variables[*slot].name.as_str();
            if let (Some(Token::Word(given)), Some(Token::Assignment | Token::RArrow)) =
                (self.c.peek(), token(&self.c, from + 1))
            {
                let unknown = || format!("cursor \"{name}\" has no argument named \"{}\"", given.value);
                let found = bound.args.iter().position(|slot| called(slot) == given.value);
                place = found.ok_or_else(|| wrong(unknown(), at))?;
                self.c.at += 2;
            }
            if values[place].is_some() {
                let own = called(&bound.args[place]);
                let message =
                    format!("value for parameter \"{own}\" of cursor \"{name}\" specified more than once");
                return Err(wrong(message, at));
            }
            let text = between(&self.c, self.c.at, to);
            values[place] = Some(self.expression(text, SqlKind::Expression)?);
        }
        self.c.at = end;
        if values.contains(&None) {
            return Err(wrong(format!("not enough arguments for cursor \"{name}\""), self.c.offset()));
        }
        self.c.at += 1;
        Ok(values)
    }

    /// FETCH, or MOVE, which began at `begin`.
    pub(super) fn fetch(&mut self, moves: bool, begin: usize) -> Result<()> {
        self.is_at(if moves { "MOVE" } else { "FETCH" });
        let direction = self.direction()?;
        if !self.c.take(&["from"]) {
            self.c.take(&["in"]);
        }
        let cursor = self.cursor()?;
        let mut targets = vec![];
        if !moves {
            self.c.expect(&["into"])?;
            targets = self.targets()?;
            let all = [FetchDirection::Forward(None), FetchDirection::Backward(None)].map(Direction::Fixed);
            if matches!(direction, Direction::Forward | Direction::Backward) || all.contains(&direction) {
                let message = "FETCH statement cannot return multiple rows";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(begin));
            }
        }
        self.emit(Op::Command(Command::Fetch { cursor, direction, targets }));
        Ok(())
    }

    fn direction(&mut self) -> Result<Direction> {
        use FetchDirection::{Absolute, Backward, Forward};
        const FIXED: [(&[&str], FetchDirection); 11] = [
            (&["next"], Forward(Some(1))),
            (&["prior"], Backward(Some(1))),
            (&["first"], Absolute(1)),
            (&["last"], Absolute(-1)),
            (&["all"], Forward(None)),
            (&["forward", "all"], Forward(None)),
            (&["backward", "all"], Backward(None)),
            (&["forward", "from"], Forward(Some(1))),
            (&["forward", "in"], Forward(Some(1))),
            (&["backward", "from"], Backward(Some(1))),
            (&["backward", "in"], Backward(Some(1))),
        ];
        const COUNTED: [(&str, Direction); 4] = [
            ("absolute", Direction::Absolute),
            ("relative", Direction::Relative),
            ("forward", Direction::Forward),
            ("backward", Direction::Backward),
        ];
        let is_cursor = word(&self.c, self.c.at + 1) == "into"
            || token(&self.c, self.c.at + 1) == Some(&Token::SemiColon);
        if is_cursor || matches!(self.c.word(), Some("from" | "in")) {
            return Ok(Direction::Fixed(Forward(Some(1))));
        }
        if let Some((_, direction)) = FIXED.iter().find(|(words, _)| self.c.take(words)) {
            return Ok(Direction::Fixed(*direction));
        }
        let counted = COUNTED.iter().find(|(name, _)| self.c.take(&[name])).map(|(_, direction)| *direction);
        if counted.is_none() && token(&self.c, self.c.at + 1) == Some(&Token::Period) {
            // A cursor after a label.
            return Ok(Direction::Fixed(Forward(Some(1))));
        }
        self.operand(&["from", "in"])?;
        Ok(counted.unwrap_or(Direction::Forward))
    }
}
