//! Compiler state: the program so far, and the names in scope.

use super::cursors::BoundCursor;
use super::fragments::{self, near};
use super::program::{
    Address, Declared, FragmentId, Header, Instruction, Op, Part, Program, Reading, ReturnKind, SELECT, Slot,
    SourceLocation, Sql, SqlKind, Target, Variable, qualified,
};
use super::wrong;
use crate::Cursor;
use crate::lexer::{end_of, offset_of, tokens};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

pub(super) struct Compiler<'a> {
    pub(super) c: Cursor<'a>,
    pub(super) program: Program,
    pub(super) gives: ReturnKind,
    pub(super) reading: Reading,
    /// That of the next instruction.
    pub(super) place: SourceLocation,
    /// The function's first, the innermost last.
    pub(super) scopes: Vec<Scope>,
    /// Regions that are open.
    pub(super) depth: usize,
    pub(super) cursors: Vec<BoundCursor>,
    /// A position in the text, and its line.
    counted: (usize, u32),
}

/// A block or a loop.
#[derive(Default)]
pub(super) struct Scope {
    pub(super) label: Option<String>,
    pub(super) names: Vec<(String, Slot)>,
    /// Regions that are open around it.
    pub(super) depth: usize,
    /// Of a loop: the regions that are open in its body.
    pub(super) body_depth: Option<usize>,
    /// Jumps to its end, and to its next iteration.
    pub(super) exits: Vec<Address>,
    pub(super) continues: Vec<Address>,
}

impl<'a> Compiler<'a> {
    pub(super) fn new(c: Cursor<'a>, header: &Header<'_>) -> Compiler<'a> {
        let mut compiler = Compiler {
            c,
            program: Program { numbered: header.numbered, ..Program::default() },
            gives: header.gives,
            reading: header.reading,
            place: SourceLocation::Function,
            scopes: vec![],
            depth: 0,
            cursors: vec![],
            counted: (0, 1),
        };
        compiler.enter(Some(header.name.to_owned()));
        for name in &header.given {
            compiler.add(name, Declared::Given);
        }
        compiler.program.found = compiler.add("found", Declared::Builtin(Oid::BOOL));
        compiler
    }

    /// The current line, from 1. The cursor never moves back before a position whose line was computed.
    pub(super) fn line(&mut self) -> u32 {
        let ((from, line), to) = (self.counted, self.c.offset());
        let passed = self.c.text.get(from..to).unwrap_or_default();
        self.counted = (to, line + passed.bytes().filter(|b| *b == b'\n').count() as u32);
        self.counted.1
    }

    /// What follows is a statement of that kind, which begins where the last one did.
    pub(super) fn is_at(&mut self, kind: &'static str) {
        if let SourceLocation::Step(_, named) = &mut self.place {
            *named = kind;
        }
    }

    pub(super) fn here(&self) -> Address {
        self.program.code.len()
    }

    pub(super) fn emit(&mut self, op: Op) -> Address {
        self.emit_with(None, op)
    }

    pub(super) fn emit_with(&mut self, value: Option<FragmentId>, op: Op) -> Address {
        self.program.code.push(Instruction { place: self.place, value, op });
        self.here() - 1
    }

    /// A jump inside the open regions, whose target `land` sets.
    pub(super) fn jump(&mut self, when: Option<FragmentId>) -> Address {
        self.emit_with(when, Op::Leave { depth: self.depth, to: 0 })
    }

    /// Patches the jumps to target the next instruction.
    pub(super) fn land(&mut self, jumps: impl IntoIterator<Item = Address>) {
        let here = self.here();
        for jump in jumps {
            if let Op::Unless(to) | Op::Leave { to, .. } | Op::Iterate { end: to, .. } | Op::Asserting(to) =
                &mut self.program.code[jump].op
            {
                *to = here;
            }
        }
    }

    pub(super) fn enter(&mut self, label: Option<String>) {
        self.scopes.push(Scope { label, depth: self.depth, ..Scope::default() });
    }

    pub(super) fn scope(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("the function's scope stays")
    }

    /// Ends the innermost scope, with its regions.
    pub(super) fn leave(&mut self) {
        let Some(Scope { depth, mut exits, .. }) = self.scopes.pop() else { return };
        if std::mem::replace(&mut self.depth, depth) > depth {
            exits.push(self.jump(None));
        }
        self.land(exits);
    }

    /// A new variable of the innermost scope.
    pub(super) fn add(&mut self, name: &str, ty: Declared) -> Slot {
        let slot = self.program.variables.len();
        self.program.variables.push(Variable {
            name: name.to_owned(),
            ty,
            collation: None,
            constant: false,
            not_null: false,
        });
        self.scope().names.push((name.to_owned(), slot));
        slot
    }

    /// The variable of a name or a `$n`; with a label, of that scope.
    pub(super) fn find(&self, label: Option<&str>, name: &str) -> Option<Slot> {
        if let Some(n) = number(name).filter(|n| (1..=self.program.numbered).contains(n)) {
            return Some(n - 1);
        }
        let scopes = self.scopes.iter().rev().filter(|s| label.is_none() || s.label.as_deref() == label);
        let mut names = scopes.flat_map(|scope| scope.names.iter().rev());
        names.find(|(known, _)| known == name).map(|(_, slot)| *slot)
    }

    /// `name[.name]…`, of which the first may be a `$n`.
    pub(super) fn dotted(&mut self) -> Result<Vec<String>> {
        let mut parts = match self.c.peek() {
            Some(Token::Placeholder(name)) => {
                self.c.at += 1;
                vec![name.clone()]
            }
            _ => vec![self.c.label()?],
        };
        while self.c.take_token(&Token::Period) {
            parts.push(self.c.label()?);
        }
        Ok(parts)
    }

    /// What `[label.]variable[.field]…` means.
    pub(super) fn resolved(&self, parts: &[String]) -> Option<Target> {
        let labelled = match parts {
            [label, name, rest @ ..] => self.find(Some(label), name).map(|slot| (slot, rest)),
            _ => None,
        };
        let (slot, fields) = labelled.or_else(|| Some((self.find(None, parts.first()?)?, &parts[1..])))?;
        Some(Target { slot, path: fields.iter().cloned().map(Part::Field).collect() })
    }

    /// Reads a variable, or a field of one.
    pub(super) fn variable(&mut self) -> Result<Target> {
        let at = self.c.offset();
        let parts = self.dotted()?;
        let unknown = || wrong(format!("\"{}\" is not a known variable", parts.join(".")), at);
        self.resolved(&parts).ok_or_else(unknown)
    }

    /// As `variable`, for one that is to change.
    pub(super) fn target(&mut self) -> Result<Target> {
        let at = self.c.offset();
        let target = self.variable()?;
        let variable = &self.program.variables[target.slot];
        if variable.constant {
            let message = format!("variable \"{}\" is declared CONSTANT", variable.name);
            return Err(SqlError::new(SqlState::ERROR_IN_ASSIGNMENT, message).at(at));
        }
        Ok(target)
    }

    pub(super) fn targets(&mut self) -> Result<Vec<Target>> {
        let mut targets = vec![self.target()?];
        while self.c.take_token(&Token::Comma) {
            targets.push(self.target()?);
        }
        Ok(targets)
    }

    pub(super) fn statement(&mut self, text: &str) -> Result<FragmentId> {
        if text.is_empty() {
            return Err(near(&self.c, "missing SQL statement"));
        }
        self.fragment(text, SqlKind::Statement)
    }

    pub(super) fn expression(&mut self, text: &str, kind: SqlKind) -> Result<FragmentId> {
        if text.trim().is_empty() {
            return Err(near(&self.c, "missing expression"));
        }
        self.fragment(&format!("{SELECT}{text}"), kind)
    }

    /// Reads an expression up to one of the words or the semicolon.
    pub(super) fn value(&mut self, ends: &[&str]) -> Result<FragmentId> {
        let text = fragments::whole(&mut self.c, ends)?;
        self.expression(text, SqlKind::Expression)
    }

    /// Emits an instruction that pushes an expression as an operand.
    pub(super) fn push(&mut self, text: &str) -> Result<()> {
        let value = self.expression(text, SqlKind::Expression)?;
        self.emit_with(Some(value), Op::Push);
        Ok(())
    }

    /// Reads an operand up to a comma, one of the words or the semicolon.
    pub(super) fn operand(&mut self, ends: &[&str]) -> Result<()> {
        let text = fragments::item(&mut self.c, ends)?;
        self.push(text)
    }

    fn fragment(&mut self, text: &str, kind: SqlKind) -> Result<FragmentId> {
        let tokens = tokens(text)?;
        let token = |at: usize| tokens.get(at).map(|t| &t.token);
        let name = |at: usize| match token(at) {
            Some(Token::Word(word)) => Some(word.value.as_str()),
            _ => None,
        };
        let mut sql = Sql { text: text.into(), kind, names: vec![], numbers: vec![], current_of: None };
        for (at, here) in tokens.iter().enumerate() {
            if let Token::Placeholder(written) = &here.token {
                sql.numbers.extend(number(written));
            }
            let Some(word) = name(at) else { continue };
            let slot = self.find(None, word);
            sql.names.extend(slot.map(|slot| (word.to_owned(), slot)));
            if let Some(behind) = name(at + 2).filter(|_| token(at + 1) == Some(&Token::Period)) {
                sql.names.extend(self.find(Some(word), behind).map(|slot| (qualified(word, behind), slot)));
            }
            if at >= 2 && (name(at - 2), name(at - 1)) == (Some("current"), Some("of")) {
                let place = offset_of(here.span).zip(end_of(here.span));
                sql.current_of = place.map(|(from, to)| from..to).zip(slot);
            }
        }
        sql.names.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
        sql.names.dedup();
        self.program.fragments.push(sql);
        Ok(self.program.fragments.len() - 1)
    }
}

fn number(written: &str) -> Option<usize> {
    written.strip_prefix('$')?.parse().ok()
}
