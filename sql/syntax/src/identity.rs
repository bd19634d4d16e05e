//! `GENERATED { ALWAYS | BY DEFAULT } AS IDENTITY (…)` in a column's definition: PostgreSQL takes the options of its sequence
//! in any order, `sqlparser` in one. Generation expressions are here too, since `sqlparser` requires STORED after them.

use sqlparser::ast::{
    ColumnOption, Expr, GeneratedAs, GeneratedExpressionMode, Ident, ObjectName, SequenceOptions,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// The GENERATED clause, when one appears here.
pub(super) fn identity(parser: &mut Parser<'_>) -> Result<Option<ColumnOption>, ParserError> {
    use Keyword::{ALWAYS, AS, BY, DEFAULT, GENERATED, IDENTITY, NAME, SEQUENCE};
    let generated_as = if parser.parse_keywords(&[GENERATED, ALWAYS, AS, IDENTITY]) {
        GeneratedAs::Always
    } else if parser.parse_keywords(&[GENERATED, BY, DEFAULT, AS, IDENTITY]) {
        GeneratedAs::ByDefault
    } else if parser.parse_keywords(&[GENERATED, ALWAYS, AS]) {
        return generation(parser).map(Some);
    } else {
        return Ok(None);
    };
    let (mut options, mut name) = (vec![], None);
    if parser.consume_token(&Token::LParen) {
        while !parser.consume_token(&Token::RParen) {
            match parser.parse_keywords(&[SEQUENCE, NAME]) {
                true => name = Some(parser.parse_object_name(false)?),
                false => options.push(option(parser)?),
            }
        }
    }
    Ok(Some(ColumnOption::Generated {
        generated_as,
        sequence_options: Some(options),
        // `sqlparser`'s tree has no place for it; an identity has no expression.
        generation_expr: name.map(|name| Expr::CompoundIdentifier(idents(name))),
        generation_expr_mode: None,
        generated_keyword: true,
    }))
}

/// `( expression ) [ STORED | VIRTUAL ]`.
fn generation(parser: &mut Parser<'_>) -> Result<ColumnOption, ParserError> {
    if parser.peek_token_ref().token != Token::LParen {
        return parser.expected_ref("(", parser.peek_token_ref());
    }
    // Read as a nested expression, its NOT NULL and COLLATE are not taken for options of the column.
    let expr = match parser.parse_prefix()? {
        Expr::Nested(expr) => *expr,
        other => other,
    };
    let mode = match parser.parse_one_of_keywords(&[Keyword::STORED, Keyword::VIRTUAL]) {
        Some(Keyword::STORED) => GeneratedExpressionMode::Stored,
        _ => GeneratedExpressionMode::Virtual,
    };
    Ok(ColumnOption::Generated {
        generated_as: GeneratedAs::Always,
        sequence_options: None,
        generation_expr: Some(expr),
        generation_expr_mode: Some(mode),
        generated_keyword: true,
    })
}

fn idents(name: ObjectName) -> Vec<Ident> {
    name.0.into_iter().filter_map(|part| part.as_ident().cloned()).collect()
}

/// The sequence's name of an identity clause.
pub fn sequence_name(option: &ColumnOption) -> Option<ObjectName> {
    match option {
        ColumnOption::Generated {
            sequence_options: Some(_),
            generation_expr: Some(Expr::CompoundIdentifier(name)),
            ..
        } => Some(ObjectName::from(name.clone())),
        _ => None,
    }
}

fn option(parser: &mut Parser<'_>) -> Result<SequenceOptions, ParserError> {
    use Keyword::{BY, CACHE, CYCLE, INCREMENT, MAXVALUE, MINVALUE, NO, START, WITH};
    Ok(if parser.parse_keyword(INCREMENT) {
        let by = parser.parse_keyword(BY);
        SequenceOptions::IncrementBy(parser.parse_number()?, by)
    } else if parser.parse_keyword(MINVALUE) {
        SequenceOptions::MinValue(Some(parser.parse_number()?))
    } else if parser.parse_keywords(&[NO, MINVALUE]) {
        SequenceOptions::MinValue(None)
    } else if parser.parse_keyword(MAXVALUE) {
        SequenceOptions::MaxValue(Some(parser.parse_number()?))
    } else if parser.parse_keywords(&[NO, MAXVALUE]) {
        SequenceOptions::MaxValue(None)
    } else if parser.parse_keyword(START) {
        let with = parser.parse_keyword(WITH);
        SequenceOptions::StartWith(parser.parse_number()?, with)
    } else if parser.parse_keyword(CACHE) {
        SequenceOptions::Cache(parser.parse_number()?)
    } else if parser.parse_keyword(CYCLE) {
        // `sqlparser` says whether NO comes before the word.
        SequenceOptions::Cycle(false)
    } else if parser.parse_keywords(&[NO, CYCLE]) {
        SequenceOptions::Cycle(true)
    } else {
        return parser.expected_ref("an option of a sequence", parser.peek_token_ref());
    })
}
