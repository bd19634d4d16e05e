//! The terms of the documents that `@?` and `@@` are true of: those of the equalities in a jsonpath.

use sql_types::types::json::Json;
use sql_types::types::jsonpath::{Expr, Operator, Step};

use super::Search;
use super::json::scalar_term;
use super::term::{Hashed, Tag};

/// What holds wherever a predicate is true. `current`: the members that lead to `@`, if they are known.
pub(super) fn of_predicate(column: u8, predicate: &Expr, current: Option<Hashed>) -> Search {
    let both = |left, right| [left, right].map(|side| of_predicate(column, side, current));
    match predicate {
        Expr::Binary(Operator::And, left, right) => Search::all(both(left, right)),
        Expr::Binary(Operator::Or, left, right) => Search::any(both(left, right)),
        Expr::Binary(Operator::Equal, left, right) => match (literal(left), literal(right)) {
            (None, Some(value)) => of_items(column, left, current, Some(&value)),
            (Some(value), None) => of_items(column, right, current, Some(&value)),
            _ => Search::Everything,
        },
        Expr::Exists(items) => of_items(column, items, current, None),
        _ => Search::Everything,
    }
}

/// What holds wherever an expression has an item, or one that equals `value`.
pub(super) fn of_items(column: u8, items: &Expr, current: Option<Hashed>, value: Option<&Json>) -> Search {
    let mut all = vec![];
    let path = follow(column, items, current, &mut all);
    all.extend(
        path.zip(value).and_then(|(path, value)| scalar_term(value, path)).map(|it| Search::Term(column, it)),
    );
    Search::all(all)
}

/// The members that lead to the items, if they are known. Adds what the filters on the way need.
fn follow(column: u8, items: &Expr, current: Option<Hashed>, filters: &mut Vec<Search>) -> Option<Hashed> {
    match items {
        Expr::Root => Some(Hashed::EMPTY),
        Expr::Current => current,
        Expr::Steps(start, steps) => {
            let start = follow(column, start, current, filters);
            steps.iter().fold(start, |path, step| match step {
                Step::Key(key) => Some(path?.and(Tag::Member, key.as_bytes())),
                Step::AnyElement | Step::Elements(_) => path,
                Step::Filter(predicate) => {
                    filters.push(of_predicate(column, predicate, path));
                    path
                }
                _ => None,
            })
        }
        _ => None,
    }
}

fn literal(operand: &Expr) -> Option<Json> {
    Some(match operand {
        Expr::Null => Json::Null,
        Expr::Bool(value) => Json::Bool(*value),
        Expr::Number(number) => Json::Number(number.clone()),
        Expr::Text(text) => Json::String(text.clone()),
        _ => return None,
    })
}
