//! ltxtquery: labels with `&`, `|`, `!` and parentheses: `Europe & (Russia* | !Asia@)`.

use super::{Wanted, is_letter, reject_long};
use crate::types::io::is_space;
use crate::types::textsearch::query::too_deep;
use crate::{Result, SqlError, SqlState};
use std::fmt::{Display, Formatter};

/// Maximum number of operators and parentheses inside each other: each takes some of the stack.
const DEEPEST: usize = 1000;

pub enum Condition {
    Label(Wanted),
    Not(Box<Condition>),
    All(Vec<Condition>),
    Any(Vec<Condition>),
}

impl Condition {
    pub fn holds(&self, labels: &[&str]) -> bool {
        match self {
            Condition::Label(wanted) => labels.iter().any(|label| wanted.finds(label)),
            Condition::Not(inner) => !inner.holds(labels),
            Condition::All(parts) => parts.iter().all(|part| part.holds(labels)),
            Condition::Any(parts) => parts.iter().any(|part| part.holds(labels)),
        }
    }

    fn write(&self, f: &mut Formatter<'_>, is_whole: bool) -> std::fmt::Result {
        match self {
            Condition::Label(wanted) => write!(f, "{wanted}"),
            Condition::Not(inner) => {
                let is_label = matches!(**inner, Condition::Label(_));
                f.write_str(if is_label { "!" } else { "!( " })?;
                inner.write(f, true)?;
                f.write_str(if is_label { "" } else { " )" })
            }
            Condition::All(parts) => parts.iter().enumerate().try_for_each(|(at, part)| {
                f.write_str(if at > 0 { " & " } else { "" })?;
                part.write(f, false)
            }),
            // Two by two: `( a | b ) | c`.
            Condition::Any(parts) => {
                let pairs = parts.len() - usize::from(is_whole) - 1;
                f.write_str(&"( ".repeat(pairs))?;
                for (at, part) in parts.iter().enumerate() {
                    f.write_str(if at > 0 { " | " } else { "" })?;
                    part.write(f, false)?;
                    f.write_str(if (1..=pairs).contains(&at) { " )" } else { "" })?;
                }
                Ok(())
            }
        }
    }
}

impl Display for Condition {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        self.write(f, true)
    }
}

pub fn parse(text: &str) -> Result<Condition> {
    let mut parser = Parser { rest: text, depth: 0 };
    let condition = parser.any()?;
    if parser.next().is_some() {
        return Err(rejected("syntax error"));
    }
    Ok(condition)
}

struct Parser<'t> {
    rest: &'t str,
    depth: usize,
}

fn rejected(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

impl Parser<'_> {
    /// The next character that is not a blank.
    fn next(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start_matches(is_space);
        self.rest.chars().next()
    }

    fn takes(&mut self, wanted: char) -> bool {
        let found = self.next() == Some(wanted);
        if found {
            self.rest = &self.rest[1..];
        }
        found
    }

    /// One level deeper.
    fn inside<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        if self.depth > DEEPEST {
            return Err(too_deep());
        }
        let parsed = parse(self)?;
        self.depth -= 1;
        Ok(parsed)
    }

    fn any(&mut self) -> Result<Condition> {
        let mut parts = vec![self.all()?];
        while self.takes('|') {
            parts.push(self.all()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Condition::Any(parts) })
    }

    fn all(&mut self) -> Result<Condition> {
        let mut parts = vec![self.one()?];
        while self.takes('&') {
            parts.push(self.one()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Condition::All(parts) })
    }

    fn one(&mut self) -> Result<Condition> {
        if self.takes('!') {
            return self.inside(|parser| parser.one().map(|inner| Condition::Not(Box::new(inner))));
        }
        if self.takes('(') {
            let inner = self.inside(Parser::any)?;
            return if self.takes(')') { Ok(inner) } else { Err(rejected("syntax error")) };
        }
        if !self.next().is_some_and(is_letter) {
            return Err(rejected("operand syntax error"));
        }
        let mut wanted = Wanted::default();
        while let Some(next) =
            self.rest.chars().next().filter(|c| is_letter(*c) || matches!(c, '@' | '*' | '%'))
        {
            self.rest = &self.rest[1..];
            if !wanted.modify(next) {
                if wanted.is_modified() {
                    return Err(rejected("modifiers syntax error"));
                }
                wanted.label.push(next);
            }
        }
        reject_long(wanted.label.len(), wanted.label.len())?;
        Ok(Condition::Label(wanted))
    }
}
