//! What PostgreSQL's grammar requires of its own forms and the `sqlparser` crate does not: calls with a grammar of their own,
//! joins, FETCH, windows, MERGE. This module also detects syntax that is not supported and that `sqlparser` cannot read.

use super::keywords::{self, KeywordClass};
use super::lexer::offset_of;
use super::rewrite::{end_of_count, word_at};
use sql_types::{SqlError, SqlState};
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The index of the offending token (the token count if the statement ends too early), and the error if it is not a plain
/// syntax error.
pub(super) struct Fault {
    pub(super) at: usize,
    pub(super) error: Option<SqlError>,
}

/// The first syntax error of a query or modification.
pub(super) fn first_fault(tokens: &[TokenWithSpan]) -> Option<Fault> {
    let form = Form { tokens };
    let plain = |at| Fault { at, error: None };
    let faults = (0..tokens.len()).filter_map(|at| {
        super::cancel::pass_step(tokens.len());
        let labelled = at > 0 && (form.is(at - 1, &Token::Period) || form.word(at - 1) == "as");
        if labelled {
            None
        } else {
            form.special(at).or_else(|| form.call(at).or_else(|| form.subscript_of_value(at)).map(plain))
        }
    });
    let rest = [form.join_without_condition(), form.merge_without_clause()].into_iter().flatten().map(plain);
    faults.chain(rest).min_by_key(|fault| fault.at)
}

struct Form<'t> {
    tokens: &'t [TokenWithSpan],
}

impl Form<'_> {
    fn word(&self, at: usize) -> &str {
        word_at(self.tokens, at)
    }

    fn is(&self, at: usize, token: &Token) -> bool {
        self.tokens.get(at).is_some_and(|t| t.token == *token)
    }

    /// The positions between two parentheses, but not inside further ones; the last is the closing one.
    fn inside(&self, open: usize) -> impl Iterator<Item = usize> {
        let mut depth = 0_usize;
        let ends = (open..self.tokens.len()).find(|at| {
            match self.tokens[*at].token {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ => {}
            }
            depth == 0
        });
        let end = ends.unwrap_or(self.tokens.len());
        let mut depth = 0_usize;
        (open + 1..end + 1).filter(move |at| {
            let token = self.tokens.get(*at).map(|t| &t.token);
            let outer = depth == 0;
            match token {
                Some(Token::LParen | Token::LBracket) => depth += 1,
                Some(Token::RParen | Token::RBracket) => depth = depth.saturating_sub(1),
                _ => {}
            }
            outer
        })
    }

    fn commas(&self, open: usize) -> Vec<usize> {
        self.inside(open).filter(|at| self.is(*at, &Token::Comma)).collect()
    }

    fn closing(&self, open: usize) -> usize {
        self.inside(open).last().unwrap_or(self.tokens.len())
    }

    /// The parenthesis that closes at `close`, and the positions back to it that are not inside further ones.
    fn back_from(&self, close: usize) -> impl Iterator<Item = usize> {
        let mut depth = 0_usize;
        (0..close)
            .rev()
            .map_while(move |at| {
                match self.tokens[at].token {
                    Token::RParen | Token::RBracket => depth += 1,
                    Token::LParen | Token::LBracket if depth == 0 => return None,
                    Token::LParen | Token::LBracket => depth -= 1,
                    _ => {}
                }
                Some((at, depth))
            })
            .filter(|(_, depth)| *depth == 0)
            .map(|(at, _)| at)
    }

    /// Whether two words follow each other before `close`, at its depth.
    fn before(&self, close: usize, first: &str, second: &str) -> bool {
        self.back_from(close)
            .any(|at| self.word(at) == first && (second.is_empty() || self.word(at + 1) == second))
    }

    /// A call whose arguments are not what its own grammar wants.
    fn call(&self, at: usize) -> Option<usize> {
        let open = at + 1;
        let called = self.is(open, &Token::LParen);
        match self.word(at) {
            "nullif" if called => match self.commas(open)[..] {
                [] => Some(self.closing(open)),
                [_] => None,
                [_, second, ..] => Some(second),
            },
            "extract" | "position" if called => self.commas(open).first().copied(),
            "variadic" => self.after_variadic(at),
            "distinct" if at > 0 && self.word(at - 1) == "select" && self.ends_select_list(at + 1) => {
                Some(at + 1)
            }
            "table"
                if matches!(
                    self.tokens.get(at + 1).map(|t| &t.token),
                    Some(Token::SingleQuotedString(_))
                ) =>
            {
                Some(at + 1)
            }
            "all" if at > 1 && self.word(at - 1) == "by" && self.word(at - 2) == "group" => {
                let ends = self.tokens.get(at + 1).is_none_or(|t| t.token == Token::RParen);
                ends.then_some(at + 1)
            }
            "exclude" => self.exclusion_without_frame(at),
            "fetch" if matches!(self.word(at + 1), "first" | "next") => self.fetch(at),
            "window" if self.word(at + 2) == "as" && !self.is(at + 3, &Token::LParen) => Some(at + 3),
            "to" if at > 2 && self.word(at - 2).is_empty() && self.word(at - 3) == "interval" => {
                (!is_span(self.word(at - 1), self.word(at + 1))).then_some(at + 1)
            }
            "from" if at > 0 && self.word(at - 1) != "distinct" => self.reserved_table(at + 1),
            // A table may be called like a type.
            _ if at > 0 && self.word(at - 1) == "into" => None,
            "int" | "integer" | "smallint" | "bigint" | "real" | "boolean" if called => Some(open),
            "char" | "character" | "varchar" | "bit" | "time" | "timestamp" | "float" if called => {
                let number = matches!(self.tokens.get(open + 1).map(|t| &t.token), Some(Token::Number(..)));
                (!number).then_some(open + 1)
            }
            "numeric" | "decimal" | "dec" if called && self.begins_value(at) => {
                let behind = self.closing(open) + 1;
                let text =
                    matches!(self.tokens.get(behind).map(|t| &t.token), Some(Token::SingleQuotedString(_)));
                (!text).then_some(behind)
            }
            _ => None,
        }
    }

    /// `f(x)[1]`, `ARRAY[…][1]`: only columns, parameters and what is in parentheses have subscripts.
    fn subscript_of_value(&self, at: usize) -> Option<usize> {
        let behind_value = at > 0 && matches!(self.tokens[at - 1].token, Token::RBracket | Token::RParen);
        if !self.is(at, &Token::LBracket) || !behind_value {
            return None;
        }
        let open = self.back_from(at - 1).last().unwrap_or(at - 1).checked_sub(1)?;
        let name = open.checked_sub(1)?;
        let value = match self.tokens[at - 1].token {
            Token::RBracket => self.word(name) == "array",
            Token::RParen => {
                let word = self.word(name);
                let before = if name > 0 { self.word(name - 1) } else { "" };
                let is_type = before == "as" || !self.begins_value(name);
                // `ORDER BY (a)[1]`.
                let is_clause = word == "by" && matches!(before, "order" | "group" | "partition");
                let is_name = !word.is_empty() && keywords::class(word) != Some(KeywordClass::Reserved);
                let is_operator = matches!(word, "between" | "like" | "ilike" | "escape" | "zone");
                is_name && !is_type && !is_clause && !is_operator
            }
            _ => false,
        };
        value.then_some(at)
    }

    /// Whether an expression begins here, and not the type of something.
    fn begins_value(&self, at: usize) -> bool {
        match at.checked_sub(1).map(|before| &self.tokens[before].token) {
            Some(Token::DoubleColon) => false,
            Some(Token::Word(_)) => match self.word(at - 1) {
                "returning" => !self.is_in_json_form(at),
                word => keywords::class(word) == Some(KeywordClass::Reserved),
            },
            _ => true,
        }
    }

    /// Whether the innermost parentheses around a position are those of a form of SQL/JSON.
    fn is_in_json_form(&self, at: usize) -> bool {
        let name = self.back_from(at).last().unwrap_or(at).checked_sub(2);
        name.is_some_and(|name| super::json::is_name(self.word(name)))
    }

    /// VARIADIC marks the last argument.
    fn after_variadic(&self, at: usize) -> Option<usize> {
        let open = self.back_from(at).last().unwrap_or(at).checked_sub(1)?;
        self.commas(open).into_iter().find(|comma| *comma > at)
    }

    /// Whether the query that begins here is in parentheses, after a WITH clause, and nothing is joined to it.
    fn is_whole_query(&self, at: usize) -> bool {
        let behind = at > 1 && self.is(at - 1, &Token::LParen) && self.is(at - 2, &Token::RParen);
        behind && !matches!(self.word(self.closing(at - 1) + 1), "union" | "intersect" | "except")
    }

    /// Whether the query whose clause appears here may be in parentheses, with its ORDER BY inside them.
    fn is_enclosed(&self, clause: usize) -> bool {
        !self.before(clause, "select", "") && !self.before(clause, "values", "")
    }

    fn exclusion_without_frame(&self, at: usize) -> Option<usize> {
        let excludes = matches!(
            (self.word(at + 1), self.word(at + 2)),
            ("group" | "ties", _) | ("current", "row") | ("no", "others")
        );
        let framed = ["rows", "range", "groups"].iter().any(|mode| self.before(at, mode, ""));
        (excludes && !framed).then_some(at)
    }

    /// `FETCH FIRST [count] ROWS ONLY`, not after a LIMIT. A count that is computed is in parentheses.
    fn fetch(&self, at: usize) -> Option<usize> {
        if self.before(at, "limit", "") {
            return Some(at);
        }
        let rows = end_of_count(self.tokens, at + 2).unwrap_or(self.tokens.len());
        let computes = |at: &usize| {
            let token = &self.tokens[*at].token;
            matches!(token, Token::Plus | Token::Minus | Token::Mul | Token::Div | Token::Mod | Token::Caret)
        };
        let sign = at + 2;
        if let Some(operator) = self.back_from(rows).take_while(|at| *at > sign).filter(computes).last() {
            return Some(operator);
        }
        let last = rows + 1;
        (!matches!(self.word(last), "only" | "with")).then_some(last)
    }

    fn ends_select_list(&self, at: usize) -> bool {
        const CLAUSES: [&str; 14] = [
            "into",
            "from",
            "where",
            "group",
            "having",
            "window",
            "order",
            "limit",
            "offset",
            "fetch",
            "for",
            "union",
            "intersect",
            "except",
        ];
        self.tokens.get(at).is_none_or(|t| matches!(t.token, Token::RParen | Token::SemiColon))
            || CLAUSES.contains(&self.word(at))
    }

    /// A reserved word where a table's name belongs.
    fn reserved_table(&self, at: usize) -> Option<usize> {
        let word = self.word(at);
        let value = ["only", "lateral", "cast", "user", "session_user", "null", "case", "array", "not"];
        let is_value = value.contains(&word) || word.starts_with("current_") || word.starts_with("localtime");
        match keywords::class(word) {
            Some(KeywordClass::Reserved) if !is_value => Some(at),
            Some(KeywordClass::FunctionOrType) if !is_value => {
                let next = at + 1;
                (!self.is(next, &Token::LParen) && !self.is(next, &Token::Period)).then_some(next)
            }
            _ => None,
        }
    }

    /// Forms with an error of their own: unsupported ones, and clauses that exclude each other.
    fn special(&self, at: usize) -> Option<Fault> {
        let called = self.is(at + 1, &Token::LParen);
        let syntax = |message: &str| Some(SqlError::new(SqlState::SYNTAX_ERROR, message));
        let place = self.tokens.get(at).and_then(|t| offset_of(t.span)).unwrap_or_default();
        let not_built = |what: &str| Some(SqlError::not_built(what).at(place));
        let behind_query = at > 0 && self.is(at - 1, &Token::RParen);
        let error = match (self.word(at), self.word(at + 1), self.word(at + 2)) {
            ("treat", ..) if called => not_built("TREAT"),
            ("with", ..) if self.word(0) == "with" && self.is_whole_query(at) => {
                syntax("multiple WITH clauses not allowed").map(|e| e.at(0))
            }
            ("with", "ties", _) if !self.before(at, "order", "by") && !self.is_enclosed(at) => {
                syntax("WITH TIES cannot be specified without ORDER BY clause")
            }
            ("skip", "locked", _) if self.before(at, "with", "ties") => {
                syntax("SKIP LOCKED and WITH TIES options cannot be used together")
            }
            ("within", "group", _) if behind_query && self.before(at - 1, "order", "by") => {
                syntax("cannot use multiple ORDER BY clauses with WITHIN GROUP").map(|e| e.at(place))
            }
            _ => None,
        };
        error.map(|error| Fault { at, error: Some(error) })
    }

    /// Every join but CROSS and NATURAL ones has ON or USING.
    fn join_without_condition(&self) -> Option<usize> {
        // Joins that wait for their condition, a count for each open parenthesis.
        let mut waiting = vec![0_usize];
        for at in 0..=self.tokens.len() {
            let token = self.tokens.get(at).map(|t| &t.token);
            let open = waiting.last_mut()?;
            let ends = match (self.word(at), token) {
                (_, None | Some(Token::Comma | Token::RParen)) => true,
                ("join", _) => {
                    let before = |n: usize| at.checked_sub(n).map_or("", |at| self.word(at));
                    let natural = (1..=3).any(|n| before(n) == "natural");
                    *open += usize::from(before(1) != "cross" && !natural);
                    false
                }
                ("on" | "using", _) => {
                    *open = open.saturating_sub(1);
                    false
                }
                (
                    "where" | "group" | "having" | "order" | "limit" | "offset" | "fetch" | "union"
                    | "intersect" | "except" | "for" | "window" | "returning" | "set" | "when",
                    _,
                ) => true,
                _ => false,
            };
            if ends && *open > 0 {
                return Some(at);
            }
            match token {
                Some(Token::LParen) => waiting.push(0),
                Some(Token::RParen) if waiting.len() > 1 => drop(waiting.pop()),
                _ => {}
            }
        }
        None
    }

    fn merge_without_clause(&self) -> Option<usize> {
        let is_merge = self.word(0) == "merge";
        let acts = (0..self.tokens.len()).any(|at| self.word(at) == "when");
        (is_merge && !acts).then_some(self.tokens.len())
    }
}

/// The fields that `INTERVAL '…' first TO last` may name.
fn is_span(first: &str, last: &str) -> bool {
    match first {
        "year" => last == "month",
        "day" => matches!(last, "hour" | "minute" | "second"),
        "hour" => matches!(last, "minute" | "second"),
        "minute" => last == "second",
        _ => false,
    }
}
