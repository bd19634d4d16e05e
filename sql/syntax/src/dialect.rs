//! Our dialect of the `sqlparser` crate: PostgreSQL's precedence (gram.y), its reserved words, and the expression forms that
//! `sqlparser` reads otherwise.

use super::json;
use super::keywords::{self, KeywordClass};
use super::rewrite::operator_mark;
use sqlparser::ast::{
    BinaryOperator, CastKind, ColumnOption, Expr, Ident, ObjectName, TypedString, UnaryOperator, Value,
    ValueWithSpan,
};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Word};

/// PostgreSQL as its grammar reads it.
#[derive(Debug)]
pub(super) struct PhantomDialect;

// Precedence levels, lowest first, in the order of gram.y.
const OR: u8 = 10;
const AND: u8 = 20;
const NOT: u8 = 30;
const IS: u8 = 40;
const COMPARISON: u8 = 50;
const BETWEEN_LIKE: u8 = 60;
const OTHER_OPERATOR: u8 = 70;
const PLUS_MINUS: u8 = 80;
const MULTIPLY: u8 = 90;
const CARET: u8 = 100;
const AT_TIME_ZONE: u8 = 110;
const COLLATE: u8 = 120;
const UNARY_MINUS: u8 = 125;
const SUBSCRIPT: u8 = 130;
const TYPE_CAST: u8 = 140;
const PERIOD: u8 = 200;

type Parsed = Result<Expr, ParserError>;

impl Dialect for PhantomDialect {
    // Where `sqlparser` checks the dialect by type, ours is PostgreSQL's.
    fn dialect(&self) -> std::any::TypeId {
        std::any::TypeId::of::<PostgreSqlDialect>()
    }

    fn is_identifier_start(&self, c: char) -> bool {
        c.is_ascii_alphabetic() || c == '_' || !c.is_ascii()
    }

    fn is_identifier_part(&self, c: char) -> bool {
        c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii()
    }

    fn identifier_quote_style(&self, _identifier: &str) -> Option<char> {
        Some('"')
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::Period => PERIOD,
            Precedence::DoubleColon => TYPE_CAST,
            Precedence::AtTz => AT_TIME_ZONE,
            Precedence::MulDivModOp => MULTIPLY,
            Precedence::PlusMinus => PLUS_MINUS,
            Precedence::Caret => CARET,
            Precedence::Ampersand
            | Precedence::Pipe
            | Precedence::Colon
            | Precedence::Xor
            | Precedence::PgOther => OTHER_OPERATOR,
            Precedence::Between | Precedence::Like => BETWEEN_LIKE,
            Precedence::Eq => COMPARISON,
            Precedence::Is => IS,
            Precedence::UnaryNot => NOT,
            Precedence::And => AND,
            Precedence::Or => OR,
        }
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        let strength = match &parser.peek_token_ref().token {
            Token::Word(word) if !is_infix_word(word) => self.prec_unknown(),
            Token::Word(word) => match word.keyword {
                Keyword::COLLATE => COLLATE,
                Keyword::NOTNULL | Keyword::NoKeyword => IS,
                Keyword::OPERATOR => OTHER_OPERATOR,
                _ => return None,
            },
            Token::LBracket => SUBSCRIPT,
            Token::Caret => CARET,
            Token::Mul | Token::Div | Token::Mod => MULTIPLY,
            Token::Plus | Token::Minus => PLUS_MINUS,
            token if is_other_operator(token) => OTHER_OPERATOR,
            Token::Colon | Token::Assignment | Token::RArrow => self.prec_unknown(),
            _ => return None,
        };
        Some(Ok(strength))
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Option<Parsed> {
        super::cancel::steps(1);
        if sql_types::stack::check().is_err() {
            // After any other error, `sqlparser` backtracks.
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        prefix(parser)
    }

    fn parse_column_option(
        &self,
        parser: &mut Parser,
    ) -> Result<Option<Result<Option<ColumnOption>, ParserError>>, ParserError> {
        Ok(super::identity::identity(parser)?
            .or_else(|| super::newer::column_option(parser))
            .map(|option| Ok(Some(option))))
    }

    fn parse_infix(&self, parser: &mut Parser, left: &Expr, precedence: u8) -> Option<Parsed> {
        let parsed = infix(parser, left, precedence)?;
        // This hook only borrows the left operand, which may be everything before it, so each of our operators has copied it.
        super::cancel::steps(parser.index());
        Some(parsed)
    }

    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        matches!(class_of(keyword), Some(KeywordClass::Reserved | KeywordClass::FunctionOrType))
    }

    fn is_select_item_alias(&self, explicit: bool, keyword: &Keyword, parser: &mut Parser) -> bool {
        explicit || keywords::is_bare_label(&word_of(*keyword)) && !json::begins_format(parser)
    }

    fn is_column_alias(&self, keyword: &Keyword, _: &mut Parser) -> bool {
        keywords::is_bare_label(&word_of(*keyword))
    }

    // SET is not a reserved word, but `UPDATE t SET` must not take it for an alias.
    fn is_table_alias(&self, keyword: &Keyword, parser: &mut Parser) -> bool {
        *keyword != Keyword::SET && !self.is_reserved_for_identifier(*keyword) && !json::begins_format(parser)
    }

    fn is_table_factor_alias(&self, explicit: bool, keyword: &Keyword, parser: &mut Parser) -> bool {
        if explicit {
            !self.is_reserved_for_identifier(*keyword)
        } else {
            self.is_table_alias(keyword, parser)
        }
    }

    // A reserved word may begin a function, as `current_user` does.
    fn is_table_factor(&self, _: &Keyword, _: &mut Parser) -> bool {
        true
    }

    fn supports_cte_materialization(&self) -> bool {
        true
    }
    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }
    fn supports_group_by_expr(&self) -> bool {
        true
    }
    fn supports_alter_user_as_alter_role(&self) -> bool {
        true
    }
    fn allow_extract_custom(&self) -> bool {
        true
    }
    fn allow_extract_single_quotes(&self) -> bool {
        true
    }
    fn supports_create_index_with_clause(&self) -> bool {
        true
    }
    fn supports_exclude_constraint(&self) -> bool {
        true
    }
    fn supports_bitwise_shift_operators(&self) -> bool {
        true
    }
    fn supports_empty_projections(&self) -> bool {
        true
    }
    fn supports_nested_comments(&self) -> bool {
        true
    }
    fn supports_array_typedef_with_brackets(&self) -> bool {
        true
    }
    fn supports_order_by_using_operator(&self) -> bool {
        true
    }
    fn supports_select_expr_star(&self) -> bool {
        true
    }
    fn supports_interval_options(&self) -> bool {
        true
    }
    fn supports_insert_table_alias(&self) -> bool {
        true
    }
    fn supports_create_table_like_parenthesized(&self) -> bool {
        true
    }
    fn supports_comma_separated_trim(&self) -> bool {
        true
    }
    fn supports_named_fn_args_with_rarrow_operator(&self) -> bool {
        true
    }
    fn supports_named_fn_args_with_assignment_operator(&self) -> bool {
        true
    }
    fn supports_left_associative_joins_without_parens(&self) -> bool {
        false
    }
    fn supports_subquery_as_function_arg(&self) -> bool {
        false
    }
    fn supports_lambda_functions(&self) -> bool {
        false
    }
    fn supports_dictionary_syntax(&self) -> bool {
        false
    }
}

fn word_of(keyword: Keyword) -> String {
    format!("{keyword:?}").to_ascii_lowercase()
}

fn class_of(keyword: Keyword) -> Option<KeywordClass> {
    if keyword == Keyword::NoKeyword { None } else { keywords::class(&word_of(keyword)) }
}

/// Whether a word can continue an expression. No other word gets a precedence.
pub(super) fn is_infix_word(word: &Word) -> bool {
    use Keyword::{
        AND, AT, BETWEEN, COLLATE, ILIKE, IN, IS, LIKE, NOT, NOTNULL, OPERATOR, OR, OVERLAPS, SIMILAR,
    };
    match word.keyword {
        AND | AT | BETWEEN | COLLATE | ILIKE | IN | IS | LIKE | NOT | NOTNULL | OPERATOR | OR | OVERLAPS
        | SIMILAR => true,
        _ => word.value == "isnull" && word.quote_style.is_none(),
    }
}

fn is_other_operator(token: &Token) -> bool {
    matches!(
        token,
        Token::CustomBinaryOperator(_)
            | Token::Tilde
            | Token::TildeAsterisk
            | Token::ExclamationMarkTilde
            | Token::ExclamationMarkTildeAsterisk
            | Token::DoubleTilde
            | Token::DoubleTildeAsterisk
            | Token::ExclamationMarkDoubleTilde
            | Token::ExclamationMarkDoubleTildeAsterisk
    )
}

/// The start of an expression, where `sqlparser`'s own reading differs or is slow; `None`: leave it to `sqlparser`.
fn prefix(parser: &mut Parser) -> Option<Parsed> {
    let token = parser.peek_token_ref().clone();
    let value = match token.token {
        Token::Number(digits, long) => Value::Number(digits, long),
        Token::SingleQuotedString(s) => string_value(s),
        Token::NationalStringLiteral(s) => Value::NationalStringLiteral(s),
        Token::HexStringLiteral(s) => Value::HexStringLiteral(s),
        Token::SingleQuotedByteStringLiteral(s) => Value::SingleQuotedByteStringLiteral(s),
        Token::Placeholder(name) => Value::Placeholder(name),
        Token::Minus => return Some(unary(parser, UnaryOperator::Minus, UNARY_MINUS)),
        Token::Plus => return Some(unary(parser, UnaryOperator::Plus, UNARY_MINUS)),
        Token::Tilde => return Some(unary(parser, UnaryOperator::BitwiseNot, OTHER_OPERATOR)),
        Token::CustomBinaryOperator(ref name) => {
            return Some(match prefix_operator(name) {
                Some(operator) => unary(parser, operator, OTHER_OPERATOR),
                None => {
                    parser.advance_token();
                    named_operator(parser, name, token.span)
                }
            });
        }
        Token::Word(ref word) if json::is_marker(word) => return Some(json::arguments(parser)),
        Token::Word(ref word) => return word_prefix(parser, word, &token),
        Token::LParen if begins_values(parser, 1) || begins_combined_query(parser) => {
            return Some(subquery(parser));
        }
        Token::Colon => return Some(parser.expected_ref("an expression", &token)),
        _ => return None,
    };
    parser.advance_token();
    Some(Ok(Expr::Value(ValueWithSpan { value, span: token.span })))
}

/// Whether `VALUES (` is so many tokens on: `sqlparser` would take it for a call.
fn begins_values(parser: &Parser, ahead: usize) -> bool {
    let token = |n: usize| &parser.token_at(parser.index() + ahead + n).token;
    matches!(token(0), Token::Word(w) if w.keyword == Keyword::VALUES) && *token(1) == Token::LParen
}

/// `((SELECT …) UNION …)`: `sqlparser` takes the second parenthesis for that of an expression.
fn begins_combined_query(parser: &Parser) -> bool {
    // The lexer gives no white space.
    let token = |n: usize| &parser.token_at(parser.index() + n).token;
    let first = (1..).find(|n| *token(*n) != Token::LParen).unwrap_or(1);
    let is_query = |token: &Token| matches!(token, Token::Word(w) if w.keyword == Keyword::SELECT);
    if first == 1 || !is_query(token(first)) {
        return false;
    }
    let mut open = 0;
    for n in 1.. {
        match token(n) {
            Token::LParen => open += 1,
            Token::RParen => open -= 1,
            Token::EOF => return false,
            _ => {}
        }
        if open == 0 {
            let next = [Keyword::UNION, Keyword::INTERSECT, Keyword::EXCEPT, Keyword::ORDER, Keyword::LIMIT];
            return matches!(token(n + 1), Token::Word(w) if next.contains(&w.keyword));
        }
    }
    false
}

fn subquery(parser: &mut Parser) -> Parsed {
    parser.advance_token();
    let query = parser.parse_query()?;
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Subquery(query))
}

fn prefix_operator(name: &str) -> Option<UnaryOperator> {
    Some(match name {
        "@" => UnaryOperator::PGAbs,
        "@@" => UnaryOperator::DoubleAt,
        "@-@" => UnaryOperator::AtDashAt,
        "|/" => UnaryOperator::PGSquareRoot,
        "||/" => UnaryOperator::PGCubeRoot,
        "!!" => UnaryOperator::PGPrefixFactorial,
        "#" => UnaryOperator::Hash,
        "?-" => UnaryOperator::QuestionDash,
        "?|" => UnaryOperator::QuestionPipe,
        _ => return None,
    })
}

/// The operand of a prefix operator that `sqlparser` has no word for.
fn named_operator(parser: &mut Parser, name: &str, span: Span) -> Parsed {
    let value = Box::new(parser.parse_subexpr(OTHER_OPERATOR)?);
    Ok(Expr::Prefixed { prefix: operator_mark(name, span), value })
}

/// `OPERATOR(schema.+) operand`.
fn qualified_operator(parser: &mut Parser, span: Span) -> Parsed {
    parser.advance_token();
    parser.expect_token(&Token::LParen)?;
    let mut name = parser.next_token().token.to_string();
    while parser.consume_token(&Token::Period) {
        let part = parser.next_token().token.to_string();
        name = format!("{name}.{part}");
    }
    parser.expect_token(&Token::RParen)?;
    named_operator(parser, &name, span)
}

fn unary(parser: &mut Parser, op: UnaryOperator, strength: u8) -> Parsed {
    parser.advance_token();
    // The catalog stores what `sqlparser` prints, and it would join two operators: `- -a` as the comment `--a`.
    let next = &parser.peek_token_ref().token;
    let before_operator = matches!(next, Token::Minus | Token::Plus) || is_other_operator(next);
    let operand = Box::new(parser.parse_subexpr(strength)?);
    Ok(Expr::UnaryOp { op, expr: if before_operator { Box::new(Expr::Nested(operand)) } else { operand } })
}

/// A string that prints as it reads. In a plain one `sqlparser` takes `''` and `\'` for quotes that are escaped already.
fn string_value(text: String) -> Value {
    match text.contains("''") || text.contains("\\'") {
        true => Value::EscapedStringLiteral(text),
        false => Value::SingleQuotedString(text),
    }
}

/// An expression that starts with a word: typed literal, special form, call or column.
fn word_prefix(parser: &mut Parser, word: &Word, token: &TokenWithSpan) -> Option<Parsed> {
    let quoted = word.quote_style.is_some();
    let next = parser.peek_nth_token_ref(1).token.clone();
    if !quoted {
        match word.value.as_str() {
            "case" => {
                parser.advance_token();
                return Some(parser.parse_case_expr());
            }
            "cast" if next == Token::LParen => {
                parser.advance_token();
                return Some(parser.parse_cast_expr(CastKind::Cast));
            }
            // Only INSERT and UPDATE may go on to use it: the binder says so.
            "default" => {
                parser.advance_token();
                return Some(Ok(Expr::Identifier(word.clone().into_ident(token.span))));
            }
            // The value of an option: `WITH (autosummarize = on)`.
            "on" if matches!(next, Token::Comma | Token::RParen)
                && parser.get_current_token().token == Token::Eq =>
            {
                parser.advance_token();
                return Some(Ok(Expr::Identifier(word.clone().into_ident(token.span))));
            }
            "variadic" => return Some(variadic(parser, word, token)),
            "operator" if next == Token::LParen => return Some(qualified_operator(parser, token.span)),
            "substring" if next == Token::LParen => {
                return match substring_keyword(parser)? {
                    Keyword::NoKeyword => Some(name_prefix(parser)),
                    Keyword::SIMILAR => Some(substring_similar(parser)),
                    _ => Some(substring_for(parser)),
                };
            }
            "interval" if next == Token::LParen => {
                return parser.maybe_parse(typed_literal).ok().flatten().map(Ok);
            }
            "interval" if matches!(next, Token::SingleQuotedString(_)) => return None,
            "true" | "false" => {
                parser.advance_token();
                let value = Value::Boolean(word.value == "true");
                return Some(Ok(Expr::Value(ValueWithSpan { value, span: token.span })));
            }
            "null" => {
                parser.advance_token();
                return Some(Ok(Expr::Value(ValueWithSpan { value: Value::Null, span: token.span })));
            }
            "timestamp" | "time" | "double" | "character" | "char" | "varchar" | "numeric" | "decimal"
            | "dec" | "bit" | "float" | "nchar" | "national" => {
                if let Ok(Some(literal)) = parser.maybe_parse(typed_literal) {
                    return Some(Ok(literal));
                }
            }
            "row" if next == Token::LParen => return Some(row(parser, word, token)),
            "exists" | "extract" | "position" | "overlay" | "trim" | "array" | "not" | "current_catalog"
            | "current_user" | "session_user" | "user" | "current_timestamp" | "current_time"
            | "current_date" | "localtime" | "localtimestamp" | "xmlconcat" | "xmlelement" | "xmlforest"
            | "normalize" => return None,
            _ => {}
        }
        let class = keywords::class(&word.value);
        let is_session_word = matches!(word.value.as_str(), "current_role" | "current_schema");
        if class == Some(KeywordClass::Reserved) && !is_session_word {
            return Some(parser.expected_ref("an expression", token));
        }
        if class == Some(KeywordClass::FunctionOrType) && next != Token::LParen && !is_session_word {
            return Some(parser.expected_ref("an expression", token));
        }
    }
    Some(name_prefix(parser))
}

/// The SIMILAR or FOR between the arguments of the SUBSTRING that begins here, or `NoKeyword` for the comma of an ordinary
/// call. `sqlparser` reads the other forms.
fn substring_keyword(parser: &Parser) -> Option<Keyword> {
    let token = |n: usize| &parser.token_at(parser.index() + n).token;
    let is_at = |n: usize, keyword: Keyword| matches!(token(n), Token::Word(w) if w.keyword == keyword);
    let mut depth = 0_usize;
    for n in 1.. {
        match token(n) {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket if depth == 1 => return None,
            Token::RParen | Token::RBracket => depth -= 1,
            Token::Comma if depth == 1 => return Some(Keyword::NoKeyword),
            Token::Word(word) if depth == 1 => match word.keyword {
                Keyword::SIMILAR if !is_at(n + 1, Keyword::TO) => return Some(Keyword::SIMILAR),
                Keyword::FOR if !is_at(n - 1, Keyword::COLLATION) => return Some(Keyword::FOR),
                _ => {}
            },
            Token::EOF => return None,
            _ => {}
        }
    }
    None
}

/// `SUBSTRING(text FOR length FROM start)`, with the two clauses in either order.
fn substring_for(parser: &mut Parser) -> Parsed {
    let clause = |parser: &mut Parser, keyword: Keyword| {
        parser.parse_keyword(keyword).then(|| parser.parse_expr().map(Box::new)).transpose()
    };
    parser.advance_token();
    parser.expect_token(&Token::LParen)?;
    let expr = Box::new(parser.parse_expr()?);
    let mut substring_from = clause(parser, Keyword::FROM)?;
    let substring_for = clause(parser, Keyword::FOR)?;
    if substring_from.is_none() {
        substring_from = clause(parser, Keyword::FROM)?;
    }
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Substring { expr, substring_from, substring_for, special: false, shorthand: false })
}

/// As the call `substring(text, pattern, character)`, which it is.
fn substring_similar(parser: &mut Parser) -> Parsed {
    parser.advance_token();
    parser.expect_token(&Token::LParen)?;
    let text = parser.parse_subexpr(BETWEEN_LIKE)?;
    parser.expect_keyword_is(Keyword::SIMILAR)?;
    let pattern = parser.parse_subexpr(BETWEEN_LIKE)?;
    parser.expect_keyword_is(Keyword::ESCAPE)?;
    let escape = parser.parse_expr()?;
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Substring {
        expr: Box::new(text),
        substring_from: Some(Box::new(pattern)),
        substring_for: Some(Box::new(escape)),
        special: true,
        shorthand: false,
    })
}

fn typed_literal(parser: &mut Parser) -> Parsed {
    let data_type = parser.parse_data_type()?;
    let token = parser.next_token();
    let Token::SingleQuotedString(text) = token.token else {
        return parser.expected("a string", token);
    };
    let value = ValueWithSpan { value: string_value(text), span: token.span };
    Ok(Expr::TypedString(TypedString { data_type, value, uses_odbc_syntax: false }))
}

/// `VARIADIC array` as the last argument of a call: stored as a prefixed expression.
fn variadic(parser: &mut Parser, word: &Word, token: &TokenWithSpan) -> Parsed {
    parser.advance_token();
    let value = Box::new(parser.parse_expr()?);
    Ok(Expr::Prefixed { prefix: word.clone().into_ident(token.span), value })
}

/// `ROW(a, b)`, stored as a prefixed tuple.
fn row(parser: &mut Parser, word: &Word, token: &TokenWithSpan) -> Parsed {
    parser.advance_token();
    parser.expect_token(&Token::LParen)?;
    let fields = if parser.peek_token_ref().token == Token::RParen {
        Vec::new()
    } else {
        parser.parse_comma_separated(Parser::parse_expr)?
    };
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Prefixed { prefix: word.clone().into_ident(token.span), value: Box::new(Expr::Tuple(fields)) })
}

/// A possibly qualified name: column, call, or `type 'literal'`.
fn name_prefix(parser: &mut Parser) -> Parsed {
    let mut parts: Vec<Ident> = Vec::with_capacity(2);
    loop {
        let token = parser.next_token();
        let Token::Word(word) = token.token else { return parser.expected("an identifier", token) };
        parts.push(word.into_ident(token.span));
        let more = parser.peek_token_ref().token == Token::Period
            && matches!(parser.peek_nth_token_ref(1).token, Token::Word(_));
        if !more {
            break;
        }
        parser.advance_token();
    }
    match &parser.peek_token_ref().token {
        Token::LParen => parser.parse_function(ObjectName::from(parts)),
        Token::SingleQuotedString(text) => {
            let value = string_value(text.clone());
            let span = parser.next_token().span;
            Ok(Expr::TypedString(TypedString {
                data_type: sqlparser::ast::DataType::Custom(ObjectName::from(parts), Vec::new()),
                value: ValueWithSpan { value, span },
                uses_odbc_syntax: false,
            }))
        }
        _ if parts.len() == 1 => Ok(Expr::Identifier(parts.remove(0))),
        _ => Ok(Expr::CompoundIdentifier(parts)),
    }
}

/// What may follow an expression, where `sqlparser`'s own reading differs.
fn infix(parser: &mut Parser, left: &Expr, precedence: u8) -> Option<Parsed> {
    let token = parser.peek_token_ref();
    if precedence == COMPARISON && is_comparison(left) {
        return Some(parser.expected_ref("no second comparison", token));
    }
    if precedence == IS && matches!(left, Expr::IsDistinctFrom(..) | Expr::IsNotDistinctFrom(..)) {
        return Some(parser.expected_ref("no second test", token));
    }
    if token.token == Token::LBracket && !takes_subscript(left) {
        return Some(parser.expected_ref("no subscript", token));
    }
    if let Some(quantified) = quantified(parser, left) {
        return Some(quantified);
    }
    let token = parser.peek_token_ref();
    let Token::Word(word) = &token.token else { return None };
    if precedence == BETWEEN_LIKE && is_pattern_or_range(left) {
        return Some(parser.expected_ref("no second range or pattern test", token));
    }
    match word.keyword {
        Keyword::NoKeyword => {
            parser.advance_token();
            Some(Ok(Expr::IsNull(Box::new(left.clone()))))
        }
        Keyword::NOTNULL => {
            parser.advance_token();
            Some(Ok(Expr::IsNotNull(Box::new(left.clone()))))
        }
        Keyword::COLLATE => {
            parser.advance_token();
            let collated = |collation| Expr::Collate { expr: Box::new(left.clone()), collation };
            Some(parser.parse_object_name(false).map(collated))
        }
        Keyword::IS => json::predicate(parser, left).map(Ok),
        Keyword::BETWEEN | Keyword::NOT => between_symmetric(parser, left),
        _ => None,
    }
}

/// `left op ANY (…)` and its relatives where `sqlparser` does not take them: with operators of symbols without a word of its
/// own, with `OPERATOR(schema.op)`, and before a query that begins with a parenthesis.
fn quantified(parser: &mut Parser, left: &Expr) -> Option<Parsed> {
    let token = |n: usize| &parser.token_at(parser.index() + n).token;
    let custom = BinaryOperator::PGCustomBinaryOperator;
    let (compare_op, behind) = match token(0) {
        Token::Eq => (BinaryOperator::Eq, 1),
        Token::Neq => (BinaryOperator::NotEq, 1),
        Token::Lt => (BinaryOperator::Lt, 1),
        Token::Gt => (BinaryOperator::Gt, 1),
        Token::LtEq => (BinaryOperator::LtEq, 1),
        Token::GtEq => (BinaryOperator::GtEq, 1),
        Token::Tilde => (BinaryOperator::PGRegexMatch, 1),
        Token::TildeAsterisk => (BinaryOperator::PGRegexIMatch, 1),
        Token::ExclamationMarkTilde => (BinaryOperator::PGRegexNotMatch, 1),
        Token::ExclamationMarkTildeAsterisk => (BinaryOperator::PGRegexNotIMatch, 1),
        Token::DoubleTilde => (BinaryOperator::PGLikeMatch, 1),
        Token::DoubleTildeAsterisk => (BinaryOperator::PGILikeMatch, 1),
        Token::ExclamationMarkDoubleTilde => (BinaryOperator::PGNotLikeMatch, 1),
        Token::ExclamationMarkDoubleTildeAsterisk => (BinaryOperator::PGNotILikeMatch, 1),
        Token::Mod => (custom(vec!["%".to_owned()]), 1),
        Token::CustomBinaryOperator(name) => (custom(vec![name.clone()]), 1),
        Token::Word(word) if word.keyword == Keyword::OPERATOR && *token(1) == Token::LParen => {
            let close =
                (2..).take_while(|n| *token(*n) != Token::EOF).find(|n| *token(*n) == Token::RParen)?;
            let parts = (2..close).map(token).filter(|part| **part != Token::Period);
            (custom(parts.map(ToString::to_string).collect()), close + 1)
        }
        _ => return None,
    };
    let all = match token(behind) {
        Token::Word(word) if word.quote_style.is_none() => match word.value.as_str() {
            "all" => true,
            "any" | "some" => false,
            _ => return None,
        },
        _ => return None,
    };
    let is_own = matches!(compare_op, BinaryOperator::PGCustomBinaryOperator(_));
    let is_ours = is_own || *token(behind + 2) == Token::LParen || begins_values(parser, behind + 2);
    if *token(behind + 1) != Token::LParen || !is_ours {
        return None;
    }
    for _ in 0..behind + 2 {
        parser.advance_token();
    }
    let left = Box::new(left.clone());
    Some(quantified_values(parser).map(|right| match all {
        true => Expr::AllOp { left, compare_op, right },
        false => Expr::AnyOp { left, compare_op, right, is_some: false },
    }))
}

/// What is in the parentheses of ANY and ALL: a query, or an array.
fn quantified_values(parser: &mut Parser) -> Result<Box<Expr>, ParserError> {
    let values =
        if is_whole_query(parser) { Expr::Subquery(parser.parse_query()?) } else { parser.parse_expr()? };
    parser.expect_token(&Token::RParen)?;
    Ok(Box::new(values))
}

/// Whether a query follows, and not an expression that only begins with one. Parsing it both ways would double the time at each
/// level of nesting.
fn is_whole_query(parser: &Parser) -> bool {
    const CLAUSES: [&str; 8] = ["union", "intersect", "except", "order", "limit", "offset", "fetch", "for"];
    let token = |n: usize| &parser.token_at(parser.index() + n).token;
    let is_among = |n: usize, words: &[&str]| matches!(token(n), Token::Word(word) if word.quote_style.is_none() && words.contains(&word.value.as_str()));
    let mut at = (0..).find(|n| *token(*n) != Token::LParen).unwrap_or(0);
    if !is_among(at, &["select", "with", "table"]) && !begins_values(parser, at) {
        return false;
    }
    let (mut leading, mut inner) = (at, 0_usize);
    while leading > 0 {
        at += 1;
        match token(at) {
            Token::LParen => inner += 1,
            Token::RParen if inner > 0 => inner -= 1,
            Token::RParen if *token(at + 1) == Token::RParen || is_among(at + 1, &CLAUSES) => leading -= 1,
            Token::RParen | Token::EOF => return false,
            _ => {}
        }
    }
    true
}

/// `[NOT] BETWEEN SYMMETRIC`, as both ranges joined.
fn between_symmetric(parser: &mut Parser, left: &Expr) -> Option<Parsed> {
    let word_at = |n: usize, want: &str| match &parser.peek_nth_token_ref(n).token {
        Token::Word(w) => w.quote_style.is_none() && w.value == want,
        _ => false,
    };
    let negated = word_at(0, "not");
    let first = usize::from(negated);
    if !word_at(first, "between") {
        return None;
    }
    let symmetric = word_at(first + 1, "symmetric");
    if !symmetric && !word_at(first + 1, "asymmetric") {
        return None;
    }
    for _ in 0..first + 2 {
        parser.advance_token();
    }
    Some(symmetric_bounds(parser, left, negated, symmetric))
}

fn symmetric_bounds(parser: &mut Parser, left: &Expr, negated: bool, symmetric: bool) -> Parsed {
    let low = parser.parse_subexpr(BETWEEN_LIKE)?;
    parser.expect_keyword_is(Keyword::AND)?;
    let high = parser.parse_subexpr(BETWEEN_LIKE)?;
    let between = |low: &Expr, high: &Expr| Expr::Between {
        expr: Box::new(left.clone()),
        negated,
        low: Box::new(low.clone()),
        high: Box::new(high.clone()),
    };
    if !symmetric {
        return Ok(between(&low, &high));
    }
    // The operands are copied, so each level of nesting doubles the ranges inside them.
    const MAX_NESTED_RANGES: usize = 256;
    if format!("{left} {low} {high}").matches(" BETWEEN ").count() > MAX_NESTED_RANGES {
        return Err(ParserError::RecursionLimitExceeded);
    }
    Ok(Expr::Nested(Box::new(Expr::BinaryOp {
        left: Box::new(between(&low, &high)),
        op: if negated { BinaryOperator::And } else { BinaryOperator::Or },
        right: Box::new(between(&high, &low)),
    })))
}

/// Columns, parameters and what is in parentheses.
fn takes_subscript(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Identifier(_)
            | Expr::CompoundIdentifier(_)
            | Expr::CompoundFieldAccess { .. }
            | Expr::Nested(_)
            | Expr::Subquery(_)
            | Expr::Value(ValueWithSpan { value: Value::Placeholder(_), .. })
    )
}

fn is_comparison(expr: &Expr) -> bool {
    use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    matches!(expr, Expr::BinaryOp { op: Eq | NotEq | Lt | LtEq | Gt | GtEq, .. })
}

fn is_pattern_or_range(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Between { .. }
            | Expr::In { .. }
            | Expr::Like { .. }
            | Expr::ILike { .. }
            | Expr::SimilarTo { .. }
    )
}
