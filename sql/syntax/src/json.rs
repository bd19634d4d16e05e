//! The forms of SQL/JSON: calls whose arguments have keywords between them, and `IS JSON`.
//!
//! Their names are not keywords here, so a call without any such clause stays an ordinary call, and the binder decides
//! whether it means a user-defined function. For the others `marker` puts a marker behind the parenthesis. At the marker
//! the dialect runs `grammar`, which leaves one argument: the `parts` that it has read. They print as SQL again, for stored
//! expressions. The binder calls `form_of`, which runs the same grammar over the parts.

mod grammar;
mod marker;
mod parts;

pub(super) use marker::{is_marker, with_markers};

use super::rewrite::word_at;
use grammar::Grammar;
use parts::{Recorder, Replay, Source};
use sql_types::types::sql_json::{self, Keys, Nulls, QueryFunction, Quotes, Wrapper};
use sqlparser::ast::{DataType, Expr, Function, Ident, JsonKeyUniqueness, JsonPredicateType, OrderByExpr};
use sqlparser::parser::{Parser, ParserError};

const NAMES: [&str; 11] = [
    "json",
    "json_scalar",
    "json_serialize",
    "json_object",
    "json_array",
    "json_objectagg",
    "json_arrayagg",
    "json_exists",
    "json_value",
    "json_query",
    "json_table",
];

/// A call with its clauses.
pub enum Form<'t> {
    Parse(Value<'t>, Keys),
    Scalar(&'t Expr),
    Serialize(Value<'t>, Option<Returning<'t>>),
    Object(Vec<(&'t Expr, Value<'t>)>, Options<'t>),
    Array(Vec<Value<'t>>, Options<'t>),
    /// The query is an `Expr::Subquery`.
    ArrayQuery(&'t Expr, Option<Format<'t>>, Option<Returning<'t>>),
    ObjectAggregate(&'t Expr, Value<'t>, Options<'t>),
    ArrayAggregate(Value<'t>, Vec<OrderByExpr>, Options<'t>),
    Query {
        context: Value<'t>,
        path: &'t Expr,
        passing: Passing<'t>,
        extraction: Extraction<'t>,
    },
    Table {
        context: Value<'t>,
        passing: Passing<'t>,
        root: TablePath<'t>,
        on_error: Option<Behavior<'t>>,
    },
}

/// `FORMAT JSON [ENCODING name]`.
#[derive(Clone, Copy)]
pub struct Format<'t> {
    pub encoding: Option<&'t Ident>,
}

#[derive(Clone, Copy)]
pub struct Value<'t> {
    pub expr: &'t Expr,
    pub format: Option<Format<'t>>,
}

#[derive(Clone, Copy)]
pub struct Returning<'t> {
    pub ty: &'t DataType,
    pub format: Option<Format<'t>>,
}

/// The clauses behind the values of a constructor, with the form's defaults filled in.
#[derive(Clone, Copy)]
pub struct Options<'t> {
    pub nulls: Nulls,
    pub keys: Keys,
    pub returning: Option<Returning<'t>>,
}

pub type Passing<'t> = Vec<(Value<'t>, &'t Ident)>;

/// The clauses of a query function, or of a column of JSON_TABLE.
#[derive(Clone, Copy)]
pub struct Extraction<'t> {
    /// `Value` for every column without EXISTS.
    pub function: QueryFunction,
    pub returning: Option<Returning<'t>>,
    pub wrapper: Option<Wrapper>,
    pub quotes: Option<Quotes>,
    pub on_empty: Option<Behavior<'t>>,
    pub on_error: Option<Behavior<'t>>,
}

#[derive(Clone, Copy)]
pub enum Behavior<'t> {
    Keyword(sql_json::Behavior),
    Default(&'t Expr),
}

/// The row pattern of JSON_TABLE or a NESTED PATH.
pub struct TablePath<'t> {
    pub path: &'t Expr,
    pub name: Option<&'t Ident>,
    pub columns: Vec<TableColumn<'t>>,
}

pub enum TableColumn<'t> {
    Ordinality(&'t Ident),
    Extracted { name: &'t Ident, path: Option<&'t Expr>, extraction: Extraction<'t> },
    Nested(TablePath<'t>),
}

/// Whether an unqualified, unquoted name is that of a form.
pub fn is_name(name: &str) -> bool {
    name.starts_with("json") && NAMES.contains(&name)
}

/// Whether a call has clauses of SQL/JSON, and so cannot be an ordinary one.
pub fn has_clauses(call: &Function) -> bool {
    parts::recorded(call).is_some()
}

/// The call as the form of that name; `None` if its arguments do not fit the form.
pub fn form_of<'t>(name: &str, call: &'t Function) -> Option<Form<'t>> {
    let (source, order) = Replay::of(call)?;
    match (Grammar(source).form(name).ok()?, order) {
        (form, []) => Some(form),
        (Form::ArrayAggregate(value, _, options), order) => {
            Some(Form::ArrayAggregate(value, order.to_vec(), options))
        }
        _ => None,
    }
}

/// Reads from the marker up to the closing parenthesis.
pub(super) fn arguments(parser: &mut Parser) -> Result<Expr, ParserError> {
    let name = word_at(std::slice::from_ref(parser.token_at(parser.index().saturating_sub(2))), 0).to_owned();
    parser.advance_token();
    let mut grammar = Grammar(Recorder::new(parser));
    grammar.form(&name)?;
    Ok(grammar.0.into_argument())
}

/// Reads `IS [NOT] JSON …`, if that follows.
pub(super) fn predicate(parser: &mut Parser, operand: &Expr) -> Option<Expr> {
    let mut words = Grammar(Recorder::new(parser));
    let negated = words.0.is(1, "NOT");
    if !words.take(if negated { &["IS", "NOT", "JSON"] } else { &["IS", "JSON"] }) {
        return None;
    }
    let kind = words.one_of(&[
        (&["VALUE"], JsonPredicateType::Value),
        (&["SCALAR"], JsonPredicateType::Scalar),
        (&["ARRAY"], JsonPredicateType::Array),
        (&["OBJECT"], JsonPredicateType::Object),
    ]);
    let unique_keys = (words.keys() == Keys::Unique).then_some(JsonKeyUniqueness::WithUniqueKeys);
    Some(Expr::IsJson { expr: Box::new(operand.clone()), kind, unique_keys, negated })
}

/// Whether the word that the parser has just read begins `FORMAT JSON`, and so is no alias.
pub(super) fn begins_format(parser: &Parser) -> bool {
    let words = [parser.get_current_token(), parser.peek_token_ref()].map(std::slice::from_ref);
    word_at(words[0], 0) == "format" && word_at(words[1], 0) == "json"
}

#[cfg(test)]
mod tests {
    use crate::expression;

    #[test]
    fn printed_forms_parse_to_the_same_tree() {
        for text in [
            "json_object('a' : b format json, value value c + 1 absent on null with unique returning text)",
            "json_arrayagg(a order by b desc nulls last, c using < null on null) filter (where d)",
            "json_query(a, '$' passing -1 as \"X\" returning int[] with wrapper default - 1 on empty)",
            "exists (select from json_table(a, '$' as p columns (nested int, nested '$' columns (n for ordinality))))",
            "a is not json scalar with unique keys",
        ] {
            let tree = expression(text).unwrap();
            assert_eq!(expression(&tree.to_string()).unwrap(), tree, "{text}");
        }
    }
}
