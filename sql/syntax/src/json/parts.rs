//! The two inputs of the grammar: the parser's tokens, and the parts that were recorded from them.
//!
//! `sqlparser`'s trees have no node for a sequence of keywords and expressions, so each part is an expression that prints as
//! it was written:
//!
//! | part | expression |
//! |---|---|
//! | keyword, punctuation | an unquoted identifier in upper case, which the lexer never makes |
//! | name | an identifier |
//! | type | a typed string without the string |
//! | the sequence | a balanced tree of operators without a name, behind an empty prefix |

use crate::keywords::{self, KeywordClass};
use sqlparser::ast::{
    BinaryOperator, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, Ident, OrderByExpr, TimezoneInfo, TypedString, Value, ValueWithSpan,
};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token};
use std::sync::LazyLock;

pub(super) type Parsed<T> = Result<T, ParserError>;

/// A subquery prints in parentheses, where JSON_ARRAY would take it for one value. Between these words it is a query again.
const AROUND_QUERY: [&str; 2] = ["SELECT * FROM", "AS Q"];

/// What the grammar reads. Keywords are in upper case.
pub(super) trait Source<'t> {
    /// Whether a keyword or punctuation comes so many parts on.
    fn is(&self, ahead: usize, word: &str) -> bool;
    fn is_string(&self, ahead: usize) -> bool;
    fn is_at_end(&self) -> bool;
    /// Passes a word that `is` has found.
    fn skip(&mut self, word: &str);
    fn expr(&mut self) -> Parsed<&'t Expr>;
    fn data_type(&mut self) -> Parsed<&'t DataType>;
    /// Any word.
    fn label(&mut self) -> Parsed<&'t Ident>;
    /// A word that is not reserved.
    fn name(&mut self) -> Parsed<&'t Ident>;
    /// A query without parentheses, as `Expr::Subquery`, if one begins here.
    fn query(&mut self) -> Parsed<Option<&'t Expr>>;
    fn unexpected<T>(&self) -> Parsed<T>;
}

/// Reads tokens and keeps the parts. The grammar gets placeholders, since its form is not used.
pub(super) struct Recorder<'p, 'd> {
    parser: &'p mut Parser<'d>,
    parts: Vec<Expr>,
}

static NO_NAME: LazyLock<Ident> = LazyLock::new(|| Ident::new(""));
static NO_EXPR: Expr = Expr::Tuple(Vec::new());
static NO_TYPE: DataType = DataType::Unspecified;
static COMMA: LazyLock<Expr> = LazyLock::new(|| keyword(","));

fn keyword(word: &str) -> Expr {
    Expr::Identifier(Ident::new(word))
}

impl<'p, 'd> Recorder<'p, 'd> {
    pub(super) fn new(parser: &'p mut Parser<'d>) -> Recorder<'p, 'd> {
        Recorder { parser, parts: vec![] }
    }

    pub(super) fn into_argument(self) -> Expr {
        Expr::Prefixed { prefix: Ident::new(""), value: Box::new(joined(self.parts)) }
    }

    fn token(&self, ahead: usize) -> &Token {
        &self.parser.token_at(self.parser.index() + ahead).token
    }

    fn begins_query(&self) -> bool {
        if !self.is(0, "(") {
            return ["SELECT", "WITH", "TABLE"].iter().any(|word| self.is(0, word))
                || self.is(0, "VALUES") && self.is(1, "(");
        }
        let mut depth = 0_usize;
        let closes = |ahead: &usize| {
            match self.token(*ahead) {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                Token::EOF => depth = 0,
                _ => {}
            }
            depth == 0
        };
        let behind = (0..).find(closes).map_or(0, |close| close + 1);
        ["UNION", "INTERSECT", "EXCEPT"].iter().any(|word| self.is(behind, word))
    }
}

impl Source<'static> for Recorder<'_, '_> {
    fn is(&self, ahead: usize, word: &str) -> bool {
        match (self.token(ahead), word) {
            (Token::Word(own), _) => own.quote_style.is_none() && own.value.eq_ignore_ascii_case(word),
            (Token::Comma, ",") | (Token::Colon, ":") | (Token::LParen, "(") | (Token::RParen, ")") => true,
            (Token::Lt, "<") | (Token::Gt, ">") => true,
            _ => false,
        }
    }

    fn is_string(&self, ahead: usize) -> bool {
        matches!(self.token(ahead), Token::SingleQuotedString(_))
    }

    fn is_at_end(&self) -> bool {
        self.is(0, ")")
    }

    fn skip(&mut self, word: &str) {
        self.parser.advance_token();
        self.parts.push(keyword(word));
    }

    fn expr(&mut self) -> Parsed<&'static Expr> {
        self.parts.push(self.parser.parse_expr()?);
        Ok(&NO_EXPR)
    }

    fn data_type(&mut self) -> Parsed<&'static DataType> {
        // `sqlparser` expects TIME ZONE after these two words.
        let has_wrapper = (self.is(1, "WITH") || self.is(1, "WITHOUT")) && !self.is(2, "TIME");
        let bare = [
            ("TIMESTAMP", DataType::Timestamp(None, TimezoneInfo::None)),
            ("TIME", DataType::Time(None, TimezoneInfo::None)),
        ];
        let data_type = match bare.into_iter().find(|(word, _)| has_wrapper && self.is(0, word)) {
            Some((_, data_type)) => {
                self.parser.advance_token();
                data_type
            }
            None => self.parser.parse_data_type()?,
        };
        let value = ValueWithSpan { value: Value::Placeholder(String::new()), span: Span::empty() };
        self.parts.push(Expr::TypedString(TypedString { data_type, value, uses_odbc_syntax: false }));
        Ok(&NO_TYPE)
    }

    fn label(&mut self) -> Parsed<&'static Ident> {
        let Token::Word(word) = self.token(0).clone() else { return self.unexpected() };
        self.parts.push(Expr::Identifier(word.into_ident(self.parser.next_token().span)));
        Ok(&NO_NAME)
    }

    fn name(&mut self) -> Parsed<&'static Ident> {
        let class = match self.token(0) {
            Token::Word(word) if word.quote_style.is_none() => keywords::class(&word.value),
            _ => None,
        };
        match class {
            Some(KeywordClass::Reserved | KeywordClass::FunctionOrType) => self.unexpected(),
            _ => self.label(),
        }
    }

    fn query(&mut self) -> Parsed<Option<&'static Expr>> {
        if !self.begins_query() {
            return Ok(None);
        }
        let [before, behind] = AROUND_QUERY.map(keyword);
        self.parts.extend([before, Expr::Subquery(self.parser.parse_query()?), behind]);
        Ok(Some(&NO_EXPR))
    }

    fn unexpected<T>(&self) -> Parsed<T> {
        self.parser.expected_ref("a clause of SQL/JSON", self.parser.peek_token_ref())
    }
}

/// Balanced, so that a long list makes no deep tree.
fn joined(mut parts: Vec<Expr>) -> Expr {
    if parts.len() < 2 {
        return parts.pop().unwrap_or_else(|| keyword(""));
    }
    let right = Box::new(joined(parts.split_off(parts.len() / 2)));
    Expr::BinaryOp { left: Box::new(joined(parts)), op: BinaryOperator::Custom(String::new()), right }
}

fn flatten<'t>(tree: &'t Expr, parts: &mut Vec<&'t Expr>) {
    match tree {
        Expr::BinaryOp { left, op: BinaryOperator::Custom(name), right } if name.is_empty() => {
            flatten(left, parts);
            flatten(right, parts);
        }
        part => parts.push(part),
    }
}

/// The tree of a call's parts, if they were recorded.
pub(super) fn recorded(call: &Function) -> Option<&Expr> {
    let FunctionArguments::List(list) = &call.args else { return None };
    match list.args.first()? {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Prefixed { prefix, value }))
            if prefix.value.is_empty() =>
        {
            Some(value)
        }
        _ => None,
    }
}

/// Reads recorded parts, or the arguments of an ordinary call.
pub(super) struct Replay<'t> {
    parts: Vec<&'t Expr>,
    at: usize,
}

impl<'t> Replay<'t> {
    /// With the ORDER BY of an ordinary call. `None` for DISTINCT, VARIADIC, `*` and named arguments, which no form has.
    pub(super) fn of(call: &'t Function) -> Option<(Replay<'t>, &'t [OrderByExpr])> {
        let FunctionArguments::List(list) = &call.args else { return None };
        let mut parts = vec![];
        if let Some(tree) = recorded(call) {
            flatten(tree, &mut parts);
            return Some((Replay { parts, at: 0 }, &[]));
        }
        for arg in &list.args {
            let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = arg else { return None };
            if matches!(value, Expr::Prefixed { prefix, .. } if prefix.value == "variadic") {
                return None;
            }
            parts.extend([&*COMMA, value]);
        }
        let order = match (&list.clauses[..], list.duplicate_treatment) {
            ([], None) => &[][..],
            ([FunctionArgumentClause::OrderBy(keys)], None) => keys,
            _ => return None,
        };
        Some((Replay { parts, at: 1 }, order))
    }

    fn part(&self, ahead: usize) -> Option<&'t Expr> {
        self.parts.get(self.at + ahead).copied()
    }
}

impl<'t> Source<'t> for Replay<'t> {
    fn is(&self, ahead: usize, word: &str) -> bool {
        matches!(self.part(ahead), Some(Expr::Identifier(own)) if own.quote_style.is_none() && own.value == word)
    }

    fn is_string(&self, ahead: usize) -> bool {
        matches!(self.part(ahead), Some(Expr::Value(_) | Expr::BinaryOp { .. } | Expr::Cast { .. }))
    }

    fn is_at_end(&self) -> bool {
        self.part(0).is_none()
    }

    fn skip(&mut self, _: &str) {
        self.at += 1;
    }

    fn expr(&mut self) -> Parsed<&'t Expr> {
        let Some(part) = self.part(0) else { return self.unexpected() };
        self.at += 1;
        Ok(part)
    }

    fn data_type(&mut self) -> Parsed<&'t DataType> {
        match self.expr()? {
            Expr::TypedString(typed) => Ok(&typed.data_type),
            _ => self.unexpected(),
        }
    }

    fn label(&mut self) -> Parsed<&'t Ident> {
        match self.expr()? {
            Expr::Identifier(name) => Ok(name),
            _ => self.unexpected(),
        }
    }

    fn name(&mut self) -> Parsed<&'t Ident> {
        self.label()
    }

    fn query(&mut self) -> Parsed<Option<&'t Expr>> {
        let query = self.part(1).filter(|_| self.is(0, AROUND_QUERY[0]));
        self.at += query.map_or(0, |_| 1 + AROUND_QUERY.len());
        Ok(query)
    }

    fn unexpected<T>(&self) -> Parsed<T> {
        Err(ParserError::ParserError("not a form of SQL/JSON".into()))
    }
}
