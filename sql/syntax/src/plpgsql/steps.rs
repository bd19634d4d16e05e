//! Statements: which one appears here, and those that neither branch nor have to do with cursors.

use super::compiler::Compiler;
use super::fragments::{
    between, closing, find, item, listed, near, outside, take_assignment, token, whole, word,
};
use super::program::{
    Command, Diagnostic, Failure, Into, Op, Part, QuerySource, Raise, Reading, SELECT, SourceLocation,
    SqlKind, Target,
};
use super::wrong;
use crate::lexer::offset_of;
use crate::words::Ending;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

const DIAGNOSTICS: [(&str, Diagnostic); 11] = [
    ("pg_routine_oid", Diagnostic::RoutineOid),
    ("row_count", Diagnostic::RowCount),
    ("returned_sqlstate", Diagnostic::State),
    ("message_text", Diagnostic::Message),
    ("pg_exception_detail", Diagnostic::Detail),
    ("pg_exception_hint", Diagnostic::Hint),
    ("schema_name", Diagnostic::Schema),
    ("table_name", Diagnostic::Table),
    ("column_name", Diagnostic::Column),
    ("pg_datatype_name", Diagnostic::DataType),
    ("constraint_name", Diagnostic::Constraint),
];

const RAISE_OPTIONS: [&str; 9] =
    ["errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema"];

impl Compiler<'_> {
    /// Statements up to one of the words, which stays.
    pub(super) fn steps(&mut self, ends: &[&str]) -> Result<()> {
        sql_types::stack::check()?;
        let around = self.place;
        while !self.c.word().is_some_and(|word| ends.contains(&word)) {
            self.step()?;
            self.c.expect_token(&Token::SemiColon)?;
        }
        self.place = around;
        Ok(())
    }

    /// A flat match over the first words.
    fn step(&mut self) -> Result<()> {
        let label = self.label()?;
        self.place = SourceLocation::Step(self.line(), "LOOP");
        let (first, begin) = (self.c.word().unwrap_or_default(), self.c.offset());
        match first {
            "begin" | "declare" => return self.block(label),
            "loop" | "while" | "for" | "foreach" => return self.repeat(label),
            "end" | "else" | "elsif" | "when" | "then" => return Err(self.c.error()),
            _ if label.is_some() || self.c.at_end() => return Err(self.c.error()),
            _ if self.is_assignment() => return self.assignment(),
            _ => self.c.at += 1,
        }
        match first {
            "null" => Ok(()),
            "if" => self.conditional(),
            "case" => self.case(),
            "exit" | "continue" => self.exit(first == "continue", begin),
            "return" => self.give_back(begin),
            "raise" => self.raise(),
            "assert" => self.assertion(),
            "get" => self.diagnostics(begin),
            "perform" => self.perform(),
            "execute" => self.execute(),
            "call" => self.call(),
            "commit" => self.end(Ending::Commit, "COMMIT"),
            "rollback" => self.end(Ending::Rollback, "ROLLBACK"),
            "open" => self.open(),
            "fetch" | "move" => self.fetch(first == "move", begin),
            "close" => {
                self.is_at("CLOSE");
                let cursor = self.cursor()?;
                self.command(Command::Close(cursor))
            }
            _ => self.sql(),
        }
    }

    fn command(&mut self, command: Command) -> Result<()> {
        self.emit(Op::Command(command));
        Ok(())
    }

    fn is_assignment(&self) -> bool {
        let c = &self.c;
        if !matches!(c.peek(), Some(Token::Word(_) | Token::Placeholder(_))) {
            return false;
        }
        let mut at = c.at + 1;
        loop {
            match token(c, at) {
                Some(Token::Assignment | Token::Eq) => return true,
                Some(Token::Period) if matches!(token(c, at + 1), Some(Token::Word(_))) => at += 2,
                Some(Token::LBracket) => match closing(c, at + 1) {
                    Ok(end) => at = end + 1,
                    Err(_) => return false,
                },
                _ => return false,
            }
        }
    }

    /// `variable{.field | [subscript]}… := value`.
    fn assignment(&mut self) -> Result<()> {
        self.is_at("assignment");
        let start = self.c.at;
        let mut target = self.target()?;
        while !take_assignment(&mut self.c) {
            if self.c.take_token(&Token::Period) {
                target.path.push(Part::Field(self.c.label()?));
                continue;
            }
            let letter = self.subscript()?;
            match target.path.last_mut() {
                Some(Part::Subscripts(shape)) => shape.push(letter),
                _ => target.path.push(Part::Subscripts(letter.into())),
            }
        }
        let shown = SqlKind::Assignment(between(&self.c, start, self.c.at - 1).to_owned());
        let value = whole(&mut self.c, &[])?;
        let value = self.expression(value, shown)?;
        self.emit_with(Some(value), Op::Assign(target));
        Ok(())
    }

    /// `[index]` or `[lower:upper]`, whose values become operands; its letter.
    fn subscript(&mut self) -> Result<char> {
        self.c.expect_token(&Token::LBracket)?;
        let (from, end) = (self.c.at, closing(&self.c, self.c.at)?);
        let colon = outside(&self.c, from, end).find(|at| token(&self.c, *at) == Some(&Token::Colon));
        self.c.at = end + 1;
        let Some(colon) = colon else { return self.push(between(&self.c, from, end)).map(|()| 'i') };
        let bounds = [between(&self.c, from, colon), between(&self.c, colon + 1, end)];
        bounds.iter().filter(|bound| !bound.is_empty()).try_for_each(|bound| self.push(bound))?;
        Ok(match bounds.map(str::is_empty) {
            [false, false] => 's',
            [false, true] => 'l',
            [true, false] => 'u',
            [true, true] => ':',
        })
    }

    fn raise(&mut self) -> Result<()> {
        self.is_at("RAISE");
        let mut raise = Raise::default();
        let levels = ["debug", "log", "info", "notice", "warning", "exception"];
        if let Some(at) = levels.iter().position(|level| self.c.take(&[level])) {
            raise.severity = ["DEBUG", "LOG", "INFO", "NOTICE", "WARNING"].get(at).copied();
            if self.c.peek() == Some(&Token::SemiColon) {
                return Err(self.c.error());
            }
        }
        if let Some(Token::SingleQuotedString(_)) = self.c.peek() {
            raise.format = around_arguments(&self.c.string()?);
            let mut given = 0;
            while self.c.take_token(&Token::Comma) {
                self.operand(&["using"])?;
                given += 1;
            }
            if given != raise.format.len() - 1 && self.reading == Reading::ToRun {
                let rest = raise.format.split_off(given.min(raise.format.len())).join("%");
                raise.format.resize(given, String::new());
                raise.format.push(rest);
            } else if given != raise.format.len() - 1 {
                let count = if given < raise.format.len() { "few" } else { "many" };
                let message = format!("too {count} parameters specified for RAISE");
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
        } else if matches!(self.c.word(), Some(word) if word != "using") {
            raise.state = Some(self.state()?);
        }
        let mut has_more = self.c.take(&["using"]);
        while has_more {
            if !self.c.word().is_some_and(|word| RAISE_OPTIONS.contains(&word)) {
                return Err(near(&self.c, "unrecognized RAISE statement option"));
            }
            raise.options.push(self.c.label()?);
            if !take_assignment(&mut self.c) {
                return Err(near(&self.c, "syntax error, expected \"=\""));
            }
            self.operand(&[])?;
            has_more = self.c.take_token(&Token::Comma);
        }
        self.emit(Op::Raise(raise));
        Ok(())
    }

    fn assertion(&mut self) -> Result<()> {
        self.is_at("ASSERT");
        let off = self.emit(Op::Asserting(0));
        let condition = item(&mut self.c, &[])?;
        let condition = self.expression(condition, SqlKind::Expression)?;
        let holds = self.jump(Some(condition));
        let message = if self.c.take_token(&Token::Comma) { Some(self.value(&[])?) } else { None };
        self.emit_with(message, Op::Fail(Failure::Assertion));
        self.land([off, holds]);
        Ok(())
    }

    /// `GET [CURRENT | STACKED] DIAGNOSTICS target = item, …`.
    fn diagnostics(&mut self, begin: usize) -> Result<()> {
        let stacked = !self.c.take(&["current"]) && self.c.take(&["stacked"]);
        self.is_at(if stacked { "GET STACKED DIAGNOSTICS" } else { "GET DIAGNOSTICS" });
        self.c.expect(&["diagnostics"])?;
        loop {
            let target = self.target()?;
            if !take_assignment(&mut self.c) {
                return Err(self.c.error());
            }
            let name = self.c.word().unwrap_or_default();
            let op = match DIAGNOSTICS.iter().find(|(known, _)| *known == name) {
                Some((_, item)) => Op::Diagnostic(target, *item),
                None if matches!(name, "pg_context" | "pg_exception_context") => {
                    Op::Command(Command::Context { target, stacked: name != "pg_context" })
                }
                None => return Err(near(&self.c, "unrecognized GET DIAGNOSTICS item")),
            };
            // The context of the running statement may be requested in both forms.
            if name != "pg_context" && stacked == matches!(name, "row_count" | "pg_routine_oid") {
                let (name, form) = (name.to_uppercase(), if stacked { "STACKED" } else { "CURRENT" });
                return Err(wrong(
                    format!("diagnostics item {name} is not allowed in GET {form} DIAGNOSTICS"),
                    begin,
                ));
            }
            self.c.at += 1;
            self.emit(op);
            if !self.c.take_token(&Token::Comma) {
                return Ok(());
            }
        }
    }

    fn perform(&mut self) -> Result<()> {
        self.is_at("PERFORM");
        let query = whole(&mut self.c, &[])?;
        let fragment = self.statement(&format!("{SELECT}{query}"))?;
        self.command(Command::Perform(fragment))
    }

    fn execute(&mut self) -> Result<()> {
        self.is_at("EXECUTE");
        let text = whole(&mut self.c, &["into", "using"])?;
        self.push(text)?;
        let mut into = if self.c.take(&["into"]) { Some(self.receivers()?) } else { None };
        self.using(&["into"])?;
        if into.is_none() && self.c.take(&["into"]) {
            into = Some(self.receivers()?);
        }
        self.command(Command::Run { source: QuerySource::Execute, into })
    }

    /// `[USING value, …]` up to one of the words.
    fn using(&mut self, ends: &[&str]) -> Result<()> {
        let mut has_more = self.c.take(&["using"]);
        while has_more {
            self.operand(ends)?;
            has_more = self.c.take_token(&Token::Comma);
        }
        Ok(())
    }

    /// A query, or EXECUTE of one, up to one of the words.
    pub(super) fn source(&mut self, ends: &[&str]) -> Result<QuerySource> {
        if !self.c.take(&["execute"]) {
            let query = whole(&mut self.c, ends)?;
            return self.statement(query).map(QuerySource::Query);
        }
        let text = whole(&mut self.c, &[&["using"], ends].concat())?;
        self.push(text)?;
        self.using(ends).map(|()| QuerySource::Execute)
    }

    /// `[STRICT] target, …` after INTO.
    fn receivers(&mut self) -> Result<Into> {
        let strict = self.c.take(&["strict"]);
        Ok(Into { strict, single: strict, targets: self.targets()? })
    }

    /// `CALL name(value, …)`.
    fn call(&mut self) -> Result<()> {
        self.is_at("CALL");
        let (start, end) = (self.c.at - 1, find(&self.c, &[])?);
        let open = (start..end).find(|at| token(&self.c, *at) == Some(&Token::LParen));
        let items = open.map(|open| listed(&self.c, open + 1, end - 1)).unwrap_or_default();
        let args = items.into_iter().map(|(from, to)| self.given_variable(from, to)).collect();
        self.c.at = end;
        let fragment = self.statement(between(&self.c, start, end))?;
        self.command(Command::Call { fragment, args })
    }

    /// The variable that the tokens of `[name =>] value` are.
    fn given_variable(&mut self, from: usize, to: usize) -> Option<Target> {
        let is_named = matches!(token(&self.c, from + 1), Some(Token::RArrow | Token::Assignment));
        self.c.at = if is_named { from + 2 } else { from };
        self.variable().ok().filter(|_| self.c.at == to)
    }

    fn end(&mut self, ending: Ending, kind: &'static str) -> Result<()> {
        self.is_at(kind);
        if self.c.take(&["and"]) {
            // The next transaction has the options of this one in any case.
            self.c.take(&["no"]);
            self.c.expect(&["chain"])?;
        }
        self.command(Command::End(ending))
    }

    /// A statement of SQL; its INTO names variables, except in INSERT and MERGE.
    fn sql(&mut self) -> Result<()> {
        self.is_at("SQL statement");
        self.c.at -= 1;
        let (c, start, end) = (&self.c, self.c.at, find(&self.c, &[])?);
        let is_into = |at: &usize| word(c, *at) == "into" && !matches!(word(c, at - 1), "insert" | "merge");
        let modifies = outside(c, start, end).any(|at| word(c, at) == "returning");
        let found = outside(c, start, end).find(is_into);
        let (text, into) = match found {
            None => (between(c, start, end).to_owned(), None),
            Some(at) => {
                self.c.at = at + 1;
                let mut into = self.receivers()?;
                into.single |= modifies;
                // Blanks in its place keep the positions of errors.
                let place = |at: usize| offset_of(self.c.tokens[at].span).unwrap_or_default();
                let (head, blanks) = (&self.c.text[place(start)..place(at)], place(self.c.at) - place(at));
                let text = format!("{head}{}{}", " ".repeat(blanks), between(&self.c, self.c.at, end));
                (text.trim_end().to_owned(), Some(into))
            }
        };
        self.c.at = end;
        let source = QuerySource::Query(self.statement(&text)?);
        self.command(Command::Run { source, into })
    }
}

/// The texts around each `%` of a message; `%%` is one percent sign.
fn around_arguments(format: &str) -> Vec<String> {
    let (mut texts, mut text) = (vec![], String::new());
    let mut chars = format.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '%' if chars.next_if_eq(&'%').is_none() => texts.push(std::mem::take(&mut text)),
            c => text.push(c),
        }
    }
    texts.push(text);
    texts
}
