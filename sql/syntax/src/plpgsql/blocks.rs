//! Blocks: their labels, declarations and handlers.

use super::compiler::Compiler;
use super::fragments::{near, take_assignment, take_mark, token};
use super::program::{Address, Condition, Declared, Op, Part, Reading, Slot, SourceLocation, Target};
use super::{state_of, wrong};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;

impl Compiler<'_> {
    /// `#name value`, before the outermost block.
    pub(super) fn options(&mut self) -> Result<()> {
        while take_mark(&mut self.c, "#") {
            let option = self.c.label()?;
            match (option.as_str(), self.c.word().unwrap_or_default()) {
                ("variable_conflict", value @ ("error" | "use_variable" | "use_column")) => {
                    self.program.conflict = Some(value.to_owned());
                }
                ("print_strict_params", value @ ("on" | "off")) => {
                    self.program.prints_params = Some(value == "on");
                }
                ("option", "dump") => {}
                _ => return Err(self.c.error()),
            }
            self.c.at += 1;
        }
        Ok(())
    }

    /// `<<label>>`.
    pub(super) fn label(&mut self) -> Result<Option<String>> {
        if !take_mark(&mut self.c, "<<") {
            return Ok(None);
        }
        let label = self.c.label()?;
        if take_mark(&mut self.c, ">>") { Ok(Some(label)) } else { Err(self.c.error()) }
    }

    /// The label after the END of the innermost scope, which ends.
    pub(super) fn end_scope(&mut self) -> Result<()> {
        if let Some(Token::Word(_)) = self.c.peek() {
            let (at, end) = (self.c.offset(), self.c.label()?);
            let message = match &self.scope().label {
                None => Some(format!("end label \"{end}\" specified for unlabeled block")),
                Some(own) if *own == end => None,
                Some(own) => Some(format!("end label \"{end}\" differs from block's label \"{own}\"")),
            };
            if let Some(message) = message {
                return Err(wrong(message, at));
            }
        }
        self.leave();
        Ok(())
    }

    pub(super) fn block(&mut self, label: Option<String>) -> Result<()> {
        self.enter(label);
        if self.c.take(&["declare"]) {
            while self.c.word() != Some("begin") {
                if !self.c.take(&["declare"]) {
                    self.declaration()?;
                }
            }
        }
        self.place = SourceLocation::Step(self.line(), "statement block");
        self.c.expect(&["begin"])?;
        // Whether there are handlers is known only after the statements.
        let entry = self.emit(Op::Try { handlers: vec![], state: 0 });
        self.depth += 1;
        self.steps(&["end", "exception"])?;
        // The end of a block visits the code of all blocks inside it.
        crate::cancel::steps(1);
        match self.c.take(&["exception"]) {
            true => self.handlers(entry)?,
            false => self.without_region(entry),
        }
        self.c.expect(&["end"])?;
        self.end_scope()
    }

    /// A block has no handlers: what has been emitted in it has one region less around it.
    fn without_region(&mut self, entry: Address) {
        self.depth -= 1;
        self.program.code[entry].op = Op::Leave { depth: self.depth, to: entry + 1 };
        for instruction in &mut self.program.code[entry + 1..] {
            if let Op::Leave { depth, .. } = &mut instruction.op
                && *depth > self.depth
            {
                *depth -= 1;
            }
        }
    }

    fn handlers(&mut self, entry: Address) -> Result<()> {
        let [state, _] = ["sqlstate", "sqlerrm"].map(|name| {
            let slot = self.add(name, Declared::Builtin(Oid::TEXT));
            self.program.variables[slot].constant = true;
            slot
        });
        let (mut handlers, mut ends) = (vec![], vec![]);
        while self.c.take(&["when"]) {
            ends.push(self.jump(None));
            let mut conditions = self.conditions()?;
            while self.c.take(&["or"]) {
                conditions.extend(self.conditions()?);
            }
            self.c.expect(&["then"])?;
            handlers.push((conditions, self.here()));
            self.steps(&["when", "end"])?;
        }
        self.land(ends);
        self.program.code[entry].op = Op::Try { handlers, state };
        Ok(())
    }

    /// One condition of a handler. A name catches all the codes that have it.
    fn conditions(&mut self) -> Result<Vec<Condition>> {
        if self.c.take(&["others"]) {
            return Ok(vec![Condition::Others]);
        }
        let (state, written) = self.state()?;
        Ok(std::iter::once(state).chain(SqlState::named(&written).skip(1)).map(Condition::State).collect())
    }

    /// `SQLSTATE 'code'` or the name of a condition: the code, and what is written.
    pub(super) fn state(&mut self) -> Result<(SqlState, String)> {
        if !self.c.take(&["sqlstate"]) {
            let name = self.c.label()?;
            return Ok((state_of(&name)?, name));
        }
        let invalid = near(&self.c, "invalid SQLSTATE code");
        let code = self.c.string()?;
        Ok((SqlState::of_user(&code).ok_or(invalid)?, code))
    }

    fn declaration(&mut self) -> Result<()> {
        self.place = SourceLocation::Declaration(self.line());
        let name = self.new_name()?;
        if self.c.take(&["alias", "for"]) {
            self.alias(name)?;
        } else if !self.bound_cursor(&name)? {
            self.typed_variable(&name)?;
        }
        self.c.expect_token(&Token::SemiColon)
    }

    /// The name of a variable that the innermost scope does not have yet.
    pub(super) fn new_name(&mut self) -> Result<String> {
        if let Some(Token::Word(word)) = self.c.peek()
            && self.scope().names.iter().any(|(known, _)| *known == word.value)
            && self.reading == Reading::ToCheck
        {
            return Err(near(&self.c, "duplicate declaration"));
        }
        let name = self.c.label()?;
        if self.find(None, &name).is_some() {
            self.program.shadowing.push(name.clone());
        }
        Ok(name)
    }

    fn alias(&mut self, name: String) -> Result<()> {
        let (at, parts) = (self.c.offset(), self.dotted()?);
        let Some(target) = self.resolved(&parts).filter(|target| target.path.is_empty()) else {
            let message = format!("variable \"{}\" does not exist", parts.join("."));
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message).at(at));
        };
        self.scope().names.push((name, target.slot));
        Ok(())
    }

    /// `[CONSTANT] type [COLLATE name] [NOT NULL] [:= value]`. The value may speak of a variable of the same name further out.
    fn typed_variable(&mut self, name: &str) -> Result<()> {
        let constant = self.c.take(&["constant"]);
        let ty = self.declared()?;
        let collation = self.c.take(&["collate"]).then(|| self.c.object_name()).transpose()?;
        let at = self.c.offset();
        let not_null = self.c.take(&["not", "null"]);
        let has_value = self.c.take(&["default"]) || take_assignment(&mut self.c);
        let value = if has_value { Some(self.value(&[])?) } else { None };
        if not_null && value.is_none() {
            let message =
                format!("variable \"{name}\" must have a default value, since it's declared NOT NULL");
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message).at(at));
        }
        let slot = self.add(name, ty);
        let variable = &mut self.program.variables[slot];
        (variable.constant, variable.not_null, variable.collation) = (constant, not_null, collation);
        self.emit_with(value, Op::Declare(slot));
        Ok(())
    }

    pub(super) fn declared(&mut self) -> Result<Declared> {
        let element = self.named_type()?;
        let mut is_array = self.c.take(&["array"]);
        while self.c.take_token(&Token::LBracket) {
            self.c.integer()?;
            self.c.expect_token(&Token::RBracket)?;
            is_array = true;
        }
        Ok(if is_array { Declared::ArrayOf(Box::new(element)) } else { element })
    }

    fn named_type(&mut self) -> Result<Declared> {
        let (start, at) = (self.c.at, self.c.offset());
        if let Ok(parts) = self.dotted()
            && self.c.take_token(&Token::Mod)
        {
            let is_row = self.c.take(&["rowtype"]);
            if !is_row {
                self.c.expect(&["type"])?;
            }
            match self.resolved(&parts).filter(|_| !is_row) {
                Some(Target { slot, path }) => match &path[..] {
                    [] => return Ok(Declared::Like(slot, None)),
                    [Part::Field(field)] if self.may_be_row(slot) => {
                        return Ok(Declared::Like(slot, Some(field.clone())));
                    }
                    _ => {}
                },
                None if !is_row && parts.len() == 1 => {
                    return Err(wrong(format!("invalid type name \"{}%type\"", parts[0]), at));
                }
                None => {}
            }
            let end = std::mem::replace(&mut self.c.at, start);
            let name = self.c.object_name()?;
            self.c.at = end;
            return Ok(if is_row { Declared::RowOf(name) } else { Declared::LikeColumn(name) });
        }
        self.c.at = start;
        if self.c.word() == Some("record") && token(&self.c, start + 1) != Some(&Token::LBracket) {
            self.c.at += 1;
            return Ok(Declared::Builtin(Oid::RECORD));
        }
        self.c.item(|c| c.part(|p| p.parse_data_type())).map(Declared::Type)
    }

    /// Whether `name.column%TYPE` means the variable, and not a table that is called as it is.
    fn may_be_row(&self, slot: Slot) -> bool {
        slot >= self.program.numbered
            && matches!(
                self.program.variables[slot].ty,
                Declared::RowOf(_) | Declared::Builtin(Oid::RECORD) | Declared::Given
            )
    }
}
