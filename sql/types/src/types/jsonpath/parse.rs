//! Reads a jsonpath: a lexer and a parser by precedence. `number`: numeric literals; `method`: item methods.

mod method;
mod number;

use super::{Expr, Operator, Path, Step};
use crate::types::Numeric;
use crate::types::io::{invalid_syntax, is_space};
use crate::{Result, SqlError, SqlState, interrupt};

/// Deepest nesting of an expression.
const MAX_DEPTH: usize = 500;
/// Maximum number of operators other than comparisons: chains of them nest to the left.
const MAX_JOINED: usize = 1000;

#[derive(Clone, Debug, PartialEq)]
enum Token {
    /// A word without quotes: a key or a keyword.
    Word(String),
    Text(String),
    Variable(String),
    Number(String),
    /// An operator or a bracket.
    Sign(&'static str),
}

/// Two characters before one.
const SIGNS: [&str; 26] = [
    "&&", "||", "==", "!=", "<>", "<=", ">=", "**", "<", ">", "!", "(", ")", "[", "]", "{", "}", ",", ".",
    "?", "@", "$", "+", "-", "*", "/",
];

fn too_deep() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
}

fn wrong(near: Option<&str>) -> SqlError {
    let place = match near {
        Some(near) => format!("at or near \"{near}\""),
        None => "at end".to_owned(),
    };
    SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error {place} of jsonpath input"))
}

pub(super) fn parse(text: &str) -> Result<Path> {
    let tokens = Lexer { text, at: 0 }.tokens()?;
    if tokens.is_empty() {
        return Err(invalid_syntax("jsonpath", text));
    }
    let mut parser = Parser { text, tokens, at: 0, filters: 0, subscripts: 0, depth: 0, joined: 0 };
    let lax = match parser.peek() {
        Some(Token::Word(word)) if word == "strict" || word == "lax" => {
            let lax = word == "lax";
            parser.at += 1;
            lax
        }
        _ => true,
    };
    let root = parser.expr(0)?;
    if parser.at < parser.tokens.len() {
        return Err(parser.unexpected());
    }
    Ok(Path { lax, root: root.expr })
}

struct Lexer<'t> {
    text: &'t str,
    at: usize,
}

impl Lexer<'_> {
    /// Every token with the place where it begins.
    fn tokens(mut self) -> Result<Vec<(Token, usize)>> {
        let mut tokens = Vec::new();
        loop {
            interrupt::checkpoint(1);
            let rest = &self.text[self.at..];
            let trimmed = rest.trim_start_matches(is_space);
            self.at += rest.len() - trimmed.len();
            if let Some(comment) = trimmed.strip_prefix("/*") {
                let end = comment.find("*/").ok_or_else(|| {
                    SqlError::new(
                        SqlState::SYNTAX_ERROR,
                        "unexpected end of comment at end of jsonpath input",
                    )
                })?;
                self.at += end + 4;
                continue;
            }
            let Some(first) = trimmed.chars().next() else { return Ok(tokens) };
            let start = self.at;
            let token = self.token(first)?;
            tokens.push((token, start));
        }
    }

    fn token(&mut self, first: char) -> Result<Token> {
        let rest = &self.text[self.at..];
        if first == '"' {
            return self.quoted().map(Token::Text);
        }
        if first.is_ascii_digit() || (first == '.' && rest[1..].starts_with(|c: char| c.is_ascii_digit())) {
            return self.number();
        }
        if let Some(after) = rest.strip_prefix('$') {
            if after.starts_with('"') {
                self.at += 1;
                return self.quoted().map(Token::Variable);
            }
            if after.starts_with(is_word) {
                self.at += 1;
                return self.word().map(Token::Variable);
            }
        }
        if rest.starts_with('%') {
            self.at += 1;
            return Ok(Token::Sign("%"));
        }
        if let Some(sign) = SIGNS.iter().find(|sign| rest.starts_with(**sign)) {
            self.at += sign.len();
            return Ok(Token::Sign(sign));
        }
        if !is_word(first) {
            return Err(wrong(Some(&rest[..first.len_utf8()])));
        }
        self.word().map(Token::Word)
    }

    fn word(&mut self) -> Result<String> {
        let mut out = String::new();
        while let Some(c) = self.text[self.at..].chars().next().filter(|c| is_word(*c)) {
            self.at += c.len_utf8();
            if c == '\\' { self.escape(&mut out)? } else { out.push(c) }
        }
        Ok(out)
    }

    fn quoted(&mut self) -> Result<String> {
        self.at += 1;
        let mut out = String::new();
        loop {
            let Some(c) = self.text[self.at..].chars().next() else {
                return Err(SqlError::new(
                    SqlState::SYNTAX_ERROR,
                    "unterminated quoted string at end of jsonpath input",
                ));
            };
            self.at += c.len_utf8();
            match c {
                '"' => return Ok(out),
                '\\' => self.escape(&mut out)?,
                c => out.push(c),
            }
        }
    }

    fn escape(&mut self, out: &mut String) -> Result<()> {
        let Some(c) = self.text[self.at..].chars().next() else { return Err(wrong(Some("\\"))) };
        self.at += c.len_utf8();
        out.push(match c {
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            'x' => self.hex(2)?,
            'u' if self.text[self.at..].starts_with('{') => {
                let end = self.text[self.at..].find('}').ok_or_else(|| wrong(Some("\\u{")))?;
                let digits = &self.text[self.at + 1..self.at + end];
                self.at += end + 1;
                u32::from_str_radix(digits, 16)
                    .ok()
                    .and_then(char::from_u32)
                    .ok_or_else(|| wrong(Some("\\u{")))?
            }
            'u' => self.hex(4)?,
            c => c,
        });
        Ok(())
    }

    fn hex(&mut self, count: usize) -> Result<char> {
        let invalid = || {
            SqlError::new(
                SqlState::SYNTAX_ERROR,
                "invalid Unicode escape sequence at or near \"\\u\" of jsonpath input",
            )
        };
        let unit =
            |from: usize| -> Option<u32> { u32::from_str_radix(self.text.get(from..from + count)?, 16).ok() };
        let mut code = unit(self.at).ok_or_else(invalid)?;
        self.at += count;
        let unpaired = || {
            SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type jsonpath")
                .with_detail("Unicode low surrogate must follow a high surrogate.")
        };
        if (0xd800..0xdc00).contains(&code) && self.text[self.at..].starts_with("\\u") {
            let low = unit(self.at + 2).ok_or_else(invalid)?;
            if !(0xdc00..0xe000).contains(&low) {
                return Err(unpaired());
            }
            code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
            self.at += 2 + count;
        }
        if code == 0 {
            return Err(SqlError::new(
                SqlState::UNTRANSLATABLE_CHARACTER,
                "unsupported Unicode escape sequence",
            )
            .with_detail("\\u0000 cannot be converted to text."));
        }
        char::from_u32(code).ok_or_else(unpaired)
    }
}

fn is_word(c: char) -> bool {
    !is_space(c) && !"?%$.[]{}()|&!=<>@#,*:-+/\"".contains(c)
}

/// What was read, and whether it is a predicate, which not every place takes.
struct Found {
    expr: Expr,
    predicate: bool,
    /// Written in parentheses.
    closed: bool,
}

struct Parser<'t> {
    text: &'t str,
    tokens: Vec<(Token, usize)>,
    at: usize,
    /// How many filters, and subscripts, are open around.
    filters: usize,
    subscripts: usize,
    depth: usize,
    /// Operators other than comparisons so far.
    joined: usize,
}

impl Parser<'_> {
    fn peek(&self) -> Option<&Token> {
        interrupt::checkpoint(1);
        self.tokens.get(self.at).map(|(token, _)| token)
    }

    fn sign(&self, sign: &str) -> bool {
        matches!(self.peek(), Some(Token::Sign(own)) if *own == sign)
    }

    fn eat(&mut self, sign: &str) -> bool {
        let found = self.sign(sign);
        self.at += usize::from(found);
        found
    }

    fn expect(&mut self, sign: &str) -> Result<()> {
        if self.eat(sign) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// A keyword in any case.
    fn eat_word(&mut self, word: &str) -> bool {
        let found = matches!(self.peek(), Some(Token::Word(own)) if own.eq_ignore_ascii_case(word));
        self.at += usize::from(found);
        found
    }

    fn unexpected(&self) -> SqlError {
        match self.tokens.get(self.at) {
            None => wrong(None),
            Some((_, start)) => {
                let end = self.tokens.get(self.at + 1).map_or(self.text.len(), |(_, next)| *next);
                wrong(Some(self.text[*start..end].trim_end()))
            }
        }
    }

    /// An expression whose operators bind at least as tightly as `min`.
    fn expr(&mut self, min: u8) -> Result<Found> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(too_deep());
        }
        let mut left = self.unary()?;
        while let Some(operator) = self.operator(min) {
            left = self.binary(left, operator)?;
        }
        if min <= 2 && !left.predicate && self.eat_word("like_regex") {
            left = self.like_regex(left)?;
            while let Some(operator) = self.operator(min) {
                left = self.binary(left, operator)?;
            }
        }
        self.depth -= 1;
        Ok(left)
    }

    fn operator(&mut self, min: u8) -> Option<Operator> {
        let operator = match self.peek()? {
            Token::Sign(sign) => match *sign {
                "||" => Operator::Or,
                "&&" => Operator::And,
                "==" => Operator::Equal,
                "!=" | "<>" => Operator::NotEqual,
                "<" => Operator::Less,
                ">" => Operator::Greater,
                "<=" => Operator::LessOrEqual,
                ">=" => Operator::GreaterOrEqual,
                "+" => Operator::Add,
                "-" => Operator::Subtract,
                "*" => Operator::Multiply,
                "/" => Operator::Divide,
                "%" => Operator::Modulo,
                _ => return None,
            },
            Token::Word(word) if word.eq_ignore_ascii_case("starts") => Operator::StartsWith,
            _ => return None,
        };
        if operator.binding() < min {
            return None;
        }
        self.at += 1;
        Some(operator)
    }

    fn binary(&mut self, left: Found, operator: Operator) -> Result<Found> {
        let logical = matches!(operator, Operator::Or | Operator::And);
        if left.predicate != logical {
            self.at -= 1;
            return Err(self.unexpected());
        }
        if operator == Operator::StartsWith && !self.eat_word("with") {
            return Err(self.unexpected());
        }
        let start = self.at;
        let right = self.expr(operator.binding() + 1)?;
        let initial = matches!(right.expr, Expr::Text(_) | Expr::Variable(_));
        if right.predicate != logical || (operator == Operator::StartsWith && !initial) {
            self.at = start;
            return Err(self.unexpected());
        }
        self.joined += usize::from(operator.binding() != 2);
        if self.joined > MAX_JOINED {
            return Err(too_deep());
        }
        let predicate = operator.binding() <= 2;
        let expr = Expr::Binary(operator, Box::new(left.expr), Box::new(right.expr));
        Ok(Found { expr, predicate, closed: false })
    }

    fn like_regex(&mut self, left: Found) -> Result<Found> {
        let Some(Token::Text(pattern)) = self.peek().cloned() else { return Err(self.unexpected()) };
        self.at += 1;
        let mut flags = String::new();
        if self.eat_word("flag") {
            let Some(Token::Text(letters)) = self.peek().cloned() else { return Err(self.unexpected()) };
            self.at += 1;
            flags = checked_flags(&letters)?;
        }
        crate::regex::like_regex(Default::default(), &pattern, &flags, "")?;
        let expr = Expr::LikeRegex { value: Box::new(left.expr), pattern, flags };
        Ok(Found { expr, predicate: true, closed: false })
    }

    fn unary(&mut self) -> Result<Found> {
        let value = |expr| Found { expr, predicate: false, closed: false };
        if self.sign("+") || self.sign("-") {
            let minus = self.sign("-");
            self.at += 1;
            let inner = self.expr(5)?;
            if inner.predicate {
                return Err(self.unexpected());
            }
            // A sign before a number belongs to it.
            return Ok(value(match (minus, inner.expr) {
                (true, Expr::Number(number)) => Expr::Number(number.negate()),
                (false, Expr::Number(number)) => Expr::Number(number),
                (true, inner) => Expr::Minus(Box::new(inner)),
                (false, inner) => Expr::Plus(Box::new(inner)),
            }));
        }
        if self.eat("!") {
            let start = self.at;
            let inner = self.primary()?;
            if !inner.predicate || !inner.closed {
                self.at = start;
                return Err(self.unexpected());
            }
            return Ok(Found { expr: Expr::Not(Box::new(inner.expr)), predicate: true, closed: false });
        }
        let head = self.primary()?;
        if head.predicate && head.closed && self.eat_word("is") {
            if !self.eat_word("unknown") {
                return Err(self.unexpected());
            }
            return Ok(Found { expr: Expr::IsUnknown(Box::new(head.expr)), predicate: true, closed: false });
        }
        let steps = self.steps()?;
        if steps.is_empty() {
            return Ok(head);
        }
        Ok(value(match head.expr {
            Expr::Steps(inner, mut own) => {
                own.extend(steps);
                Expr::Steps(inner, own)
            }
            expr => Expr::Steps(Box::new(expr), steps),
        }))
    }

    fn primary(&mut self) -> Result<Found> {
        let value = |expr| Ok(Found { expr, predicate: false, closed: false });
        if self.eat("(") {
            let inner = self.expr(0)?;
            self.expect(")")?;
            return Ok(Found { closed: true, ..inner });
        }
        let Some(token) = self.peek().cloned() else { return Err(self.unexpected()) };
        let start = self.at;
        self.at += 1;
        let expr = match token {
            Token::Text(text) => Expr::Text(text),
            Token::Variable(name) => Expr::Variable(name),
            Token::Number(number) => Expr::Number(Numeric::parse(&number)?),
            Token::Sign("$") => Expr::Root,
            Token::Sign("@") if self.filters > 0 => Expr::Current,
            Token::Sign("@") => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "@ is not allowed in root expressions"));
            }
            Token::Word(word) => match word.as_str() {
                "null" => Expr::Null,
                "true" => Expr::Bool(true),
                "false" => Expr::Bool(false),
                word if word.eq_ignore_ascii_case("last") && self.subscripts > 0 => Expr::Last,
                word if word.eq_ignore_ascii_case("last") => {
                    let message = "LAST is allowed only in array subscripts";
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
                word if word.eq_ignore_ascii_case("exists") => {
                    self.expect("(")?;
                    let inner = self.expr(0)?;
                    self.expect(")")?;
                    let expr = Expr::Exists(Box::new(inner.expr));
                    return Ok(Found { expr, predicate: true, closed: true });
                }
                _ => {
                    self.at = start;
                    return Err(self.unexpected());
                }
            },
            Token::Sign(_) => {
                self.at = start;
                return Err(self.unexpected());
            }
        };
        value(expr)
    }

    fn steps(&mut self) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        loop {
            if self.eat(".") {
                steps.push(self.member()?);
            } else if self.eat("[") {
                self.subscripts += 1;
                steps.push(self.elements()?);
                self.subscripts -= 1;
            } else if self.eat("?") {
                self.expect("(")?;
                self.filters += 1;
                let filter = self.expr(0)?;
                self.filters -= 1;
                if !filter.predicate {
                    return Err(self.unexpected());
                }
                self.expect(")")?;
                steps.push(Step::Filter(filter.expr));
            } else {
                return Ok(steps);
            }
        }
    }

    /// What follows a dot.
    fn member(&mut self) -> Result<Step> {
        if self.eat("*") {
            return Ok(Step::AnyKey);
        }
        if self.eat("**") {
            return self.levels();
        }
        let key = match self.peek().cloned() {
            Some(Token::Word(word)) => word,
            Some(Token::Text(text)) => {
                self.at += 1;
                return Ok(Step::Key(text));
            }
            _ => return Err(self.unexpected()),
        };
        self.at += 1;
        if !self.sign("(") {
            return Ok(Step::Key(key));
        }
        self.method(&key)
    }

    fn levels(&mut self) -> Result<Step> {
        if !self.eat("{") {
            return Ok(Step::AnyLevel(0, u32::MAX));
        }
        let first = self.level()?;
        let last = if self.eat_word("to") { self.level()? } else { first };
        self.expect("}")?;
        Ok(Step::AnyLevel(first, last))
    }

    fn level(&mut self) -> Result<u32> {
        if self.eat_word("last") {
            return Ok(u32::MAX);
        }
        match self.peek() {
            Some(Token::Number(number)) => {
                let level = number.parse().map_err(|_| self.unexpected())?;
                self.at += 1;
                Ok(level)
            }
            _ => Err(self.unexpected()),
        }
    }

    fn elements(&mut self) -> Result<Step> {
        if self.eat("*") {
            self.expect("]")?;
            return Ok(Step::AnyElement);
        }
        let mut items = Vec::new();
        loop {
            let from = self.expr(3)?.expr;
            let to = if self.eat_word("to") { Some(self.expr(3)?.expr) } else { None };
            items.push((from, to));
            if !self.eat(",") {
                self.expect("]")?;
                return Ok(Step::Elements(items));
            }
        }
    }
}

/// The flags in PostgreSQL's order, each once.
fn checked_flags(letters: &str) -> Result<String> {
    if let Some(unknown) = letters.chars().find(|c| !"ismxq".contains(*c)) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid input syntax for type jsonpath")
            .with_detail(format!("Unrecognized flag character \"{unknown}\" in LIKE_REGEX predicate.")));
    }
    Ok("ismxq".chars().filter(|c| letters.contains(*c)).collect())
}
