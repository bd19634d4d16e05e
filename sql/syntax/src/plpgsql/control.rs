//! Control flow: IF, CASE, loops, EXIT, CONTINUE and RETURN.

use super::compiler::Compiler;
use super::fragments::{find, outside, token, whole, word};
use super::program::{Command, Declared, Failure, Op, Reading, ReturnKind, SqlKind, Target};
use super::wrong;
use crate::lexer::offset_of;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

/// The variable that a CASE compares.
const SUBJECT: &str = "__case__";

impl Compiler<'_> {
    pub(super) fn conditional(&mut self) -> Result<()> {
        self.is_at("IF");
        let mut ends = vec![];
        loop {
            let condition = self.value(&["then"])?;
            self.c.expect(&["then"])?;
            let skip = self.emit_with(Some(condition), Op::Unless(0));
            self.steps(&["elsif", "elseif", "else", "end"])?;
            if self.c.word() != Some("end") {
                ends.push(self.jump(None));
            }
            self.land([skip]);
            if !self.c.take(&["elsif"]) && !self.c.take(&["elseif"]) {
                break;
            }
        }
        if self.c.take(&["else"]) {
            self.steps(&["end"])?;
        }
        self.land(ends);
        self.c.expect(&["end", "if"])
    }

    pub(super) fn case(&mut self) -> Result<()> {
        self.is_at("CASE");
        self.enter(None);
        let has_subject = self.c.word() != Some("when");
        if has_subject {
            let value = self.value(&["when"])?;
            let slot = self.add(SUBJECT, Declared::Given);
            self.emit_with(Some(value), Op::Subject(slot));
        }
        let mut ends = vec![];
        while self.c.take(&["when"]) {
            let values = whole(&mut self.c, &["then"])?;
            let condition = if has_subject { format!("\"{SUBJECT}\" IN ({values})") } else { values.into() };
            let condition = self.expression(&condition, SqlKind::Expression)?;
            self.c.expect(&["then"])?;
            let skip = self.emit_with(Some(condition), Op::Unless(0));
            self.steps(&["when", "else", "end"])?;
            ends.push(self.jump(None));
            self.land([skip]);
        }
        if self.c.take(&["else"]) {
            self.steps(&["end"])?;
        } else {
            self.emit(Op::Fail(Failure::NoCase));
        }
        self.land(ends);
        self.leave();
        self.c.expect(&["end", "case"])
    }

    /// A loop of any kind, from its first word on.
    pub(super) fn repeat(&mut self, label: Option<String>) -> Result<()> {
        self.enter(label);
        let mut head = self.here();
        if self.c.take(&["while"]) {
            self.is_at("WHILE");
            let condition = self.value(&["loop"])?;
            let end = self.emit_with(Some(condition), Op::Unless(0));
            self.scope().exits.push(end);
        }
        let targets = match self.c.word() {
            Some("for") => Some(self.over_values()?),
            Some("foreach") => Some(self.over_elements()?),
            _ => None,
        };
        let iteration = targets.map(|targets| {
            self.depth += 1;
            head = self.here();
            self.emit(Op::Iterate { targets, end: 0 })
        });
        self.scope().body_depth = Some(self.depth);
        self.c.expect(&["loop"])?;
        self.steps(&["end"])?;
        self.c.expect(&["end", "loop"])?;
        let continues = std::mem::take(&mut self.scope().continues);
        self.land(continues);
        self.emit(Op::Repeat(head));
        self.land(iteration);
        self.end_scope()
    }

    /// `FOREACH targets [SLICE n] IN ARRAY value`.
    fn over_elements(&mut self) -> Result<Vec<Target>> {
        self.c.at += 1;
        self.is_at("FOREACH over array");
        let targets = self.targets()?;
        let slice = if self.c.take(&["slice"]) { self.c.integer()? } else { Some(0) };
        let slice = slice.and_then(|slice| usize::try_from(slice).ok()).ok_or_else(|| self.c.error())?;
        self.c.expect(&["in", "array"])?;
        let array = self.value(&["loop"])?;
        self.emit_with(Some(array), Op::Elements { slice, first: targets[0].clone() });
        Ok(targets)
    }

    /// `FOR targets IN …`. What comes after IN indicates whether the loop has a variable of its own.
    fn over_values(&mut self) -> Result<Vec<Target>> {
        self.c.at += 1;
        let (first, at) = (self.c.at, self.c.offset());
        let parts = self.dotted()?;
        let is_one = self.c.word() == Some("in");
        self.c.at = find(&self.c, &["in"])?;
        self.c.expect(&["in"])?;
        let own = if self.over_numbers()? {
            Some((Oid::INT4, "integer"))
        } else {
            self.over_cursor()?.then_some((Oid::RECORD, "cursor"))
        };
        if let Some((ty, kind)) = own {
            if !is_one {
                return Err(wrong(format!("{kind} FOR loop must have only one target variable"), at));
            }
            return Ok(vec![Target::of(self.add(&parts.join("."), Declared::Builtin(ty)))]);
        }
        if self.resolved(&parts).is_none() {
            let message =
                "loop variable of loop over rows must be a record variable or list of scalar variables";
            return Err(wrong(message, at));
        }
        let query = std::mem::replace(&mut self.c.at, first);
        let targets = self.targets()?;
        self.c.at = query;
        if self.c.word() == Some("reverse") {
            return Err(wrong("cannot specify REVERSE in query FOR loop", self.c.offset()));
        }
        let is_dynamic = self.c.word() == Some("execute");
        self.is_at(if is_dynamic { "FOR over EXECUTE statement" } else { "FOR over SELECT rows" });
        let source = self.source(&["loop"])?;
        self.emit(Op::Command(Command::Rows(source)));
        Ok(targets)
    }

    /// `[REVERSE] from .. to [BY step]` up to LOOP, if it appears here. The second point may begin a number.
    fn over_numbers(&mut self) -> Result<bool> {
        let c = &self.c;
        let (text, end) = (c.text, find(c, &["loop"])?);
        let start = |at: usize| offset_of(c.tokens[at].span).unwrap_or(c.end);
        let is_range =
            |at: &usize| token(c, *at) == Some(&Token::Period) && text[start(*at)..].starts_with("..");
        let Some(range) = outside(c, c.at, end).find(is_range) else { return Ok(false) };
        let by = outside(c, range, end).find(|at| word(c, *at) == "by");
        let reverse = c.word() == Some("reverse");
        let from = start(c.at + usize::from(reverse))..start(range);
        let to = start(range) + 2..start(by.unwrap_or(end));
        let step = by.map(|by| start(by) + 2..start(end));
        self.c.at = end;
        self.is_at("FOR with integer loop variable");
        for bound in [from, to].into_iter().chain(step) {
            self.push(text[bound].trim())?;
        }
        self.emit(Op::Count { reverse });
        Ok(true)
    }

    /// EXIT, and with `is_continue` CONTINUE.
    pub(super) fn exit(&mut self, is_continue: bool, begin: usize) -> Result<()> {
        self.is_at(if is_continue { "CONTINUE" } else { "EXIT" });
        let at = self.c.offset();
        let is_labelled = matches!(self.c.peek(), Some(Token::Word(_))) && self.c.word() != Some("when");
        let label = if is_labelled { Some(self.c.label()?) } else { None };
        let when = if self.c.take(&["when"]) { Some(self.value(&[])?) } else { None };
        // The function's name is no label to leave.
        let found = self.scopes.iter().skip(1).rposition(|scope| match label {
            Some(_) => scope.label == label,
            None => scope.body_depth.is_some(),
        });
        let Some(scope) = found.map(|at| at + 1) else {
            return Err(match label {
                Some(label) => wrong(
                    format!(
                        "there is no label \"{label}\" attached to any block or loop enclosing this statement"
                    ),
                    at,
                ),
                None if is_continue => wrong("CONTINUE cannot be used outside a loop", begin),
                None => wrong("EXIT cannot be used outside a loop, unless it has a label", begin),
            });
        };
        let depth = if is_continue { self.scopes[scope].body_depth } else { Some(self.scopes[scope].depth) };
        let Some(depth) = depth else {
            let label = label.unwrap_or_default();
            return Err(wrong(format!("block label \"{label}\" cannot be used in CONTINUE"), at));
        };
        let jump = self.emit_with(when, Op::Leave { depth, to: 0 });
        let scope = &mut self.scopes[scope];
        let jumps = if is_continue { &mut scope.continues } else { &mut scope.exits };
        jumps.push(jump);
        Ok(())
    }

    /// RETURN in its forms, which began at `begin`.
    pub(super) fn give_back(&mut self, begin: usize) -> Result<()> {
        let mismatch = |message: &str, at| SqlError::new(SqlState::DATATYPE_MISMATCH, message).at(at);
        let (kind, is_set) = (self.c.word(), matches!(self.gives, ReturnKind::Set | ReturnKind::SetOfOuts));
        let kind = match kind.filter(|kind| is_set || self.find(None, kind).is_none()) {
            Some("next") => "RETURN NEXT",
            Some("query") => "RETURN QUERY",
            _ => "RETURN",
        };
        self.is_at(kind);
        if kind != "RETURN" {
            if !is_set {
                return Err(mismatch(&format!("cannot use {kind} in a non-SETOF function"), begin));
            }
            self.c.at += 1;
        }
        if kind == "RETURN QUERY" {
            let source = self.source(&[])?;
            self.emit(Op::Command(Command::ReturnRows(source)));
            return Ok(());
        }
        let (at, is_next) = (self.c.offset(), kind == "RETURN NEXT");
        let rejected = |place: &str| mismatch(&format!("{kind} cannot have a parameter in {place}"), at);
        let value = match (self.gives, is_next) {
            (ReturnKind::Value | ReturnKind::Trigger, _) | (ReturnKind::Set, true) => Some(self.value(&[])?),
            _ if self.c.peek() == Some(&Token::SemiColon) => None,
            (ReturnKind::Outs | ReturnKind::Void, false) if self.reading == Reading::ToRun => {
                self.value(&[]).map(|_| None)?
            }
            (ReturnKind::Set | ReturnKind::SetOfOuts, false) => {
                return Err(rejected("function returning set").with_hint("Use RETURN NEXT or RETURN QUERY."));
            }
            (ReturnKind::Outs | ReturnKind::SetOfOuts, _) => {
                return Err(rejected("function with OUT parameters"));
            }
            (ReturnKind::Void, _) => return Err(rejected("function returning void")),
            (ReturnKind::Procedure, _) => {
                return Err(wrong("RETURN cannot have a parameter in a procedure", at));
            }
        };
        self.emit_with(value, if is_next { Op::Next } else { Op::Return });
        Ok(())
    }
}
