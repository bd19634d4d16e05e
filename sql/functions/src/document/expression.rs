//! The expressions of a pipeline, such as `{"$multiply": ["$price", "$quantity"]}`. `operators` has those that evaluate all their
//! operands. The value `None` is a missing field.

mod operators;

use super::path::{Path, Step};
use super::typed::is_object;
use super::{Budget, Compiled, is_operator, name, unknown};
use crate::args::{bytes, invalid};
use operators::{OPERATORS, Operator, is_true};
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Value};
use sql_types::{Result, SqlError};

pub(super) enum Expression {
    Constant(Vec<u8>),
    Missing,
    Field(Path),
    Array(Vec<Expression>),
    Object(Vec<(String, Expression)>),
    /// `$and` and `$or` end at the first operand with this truth value.
    Until(bool, Vec<Expression>),
    Condition(Box<[Expression; 3]>),
    IfNull(Vec<Expression>),
    Call(&'static Operator, Vec<Expression>),
}

impl Compiled for Expression {
    const NAME: &'static str = "expression";

    fn parse(source: &Datum) -> Result<Expression> {
        Expression::read(Value::of(bytes(source)?))
    }
}

impl Expression {
    pub(super) fn read(source: Value<'_>) -> Result<Expression> {
        let member = |(key, value): (&[u8], Value<'_>)| {
            Ok((field_name(name(key))?.to_owned(), Expression::read(value)?))
        };
        match source {
            Value::String([b'$', path @ ..]) => reference(name(path)),
            Value::Array(_) => operands(source).map(Expression::Array),
            Value::Object(object) if is_object(source) => match object.iter().next() {
                Some((key, operand)) if object.len() == 1 && is_operator(key) => call(name(key), operand),
                _ => object.iter().map(member).collect::<Result<_>>().map(Expression::Object),
            },
            _ => Ok(Expression::Constant(source.to_bytes())),
        }
    }

    pub(super) fn evaluate(&self, root: Value<'_>, budget: &mut Budget) -> Result<Option<Json>> {
        budget.spend(size_of::<Json>())?;
        Ok(match self {
            Expression::Constant(value) => budget.spend(value.len()).map(|()| Some(jsonb::decode(value)))?,
            Expression::Missing => None,
            Expression::Field(path) => field(root, &path.steps, budget)?,
            Expression::Array(items) => {
                let items = items.iter().map(|item| Ok(item.evaluate(root, budget)?.unwrap_or(Json::Null)));
                Some(Json::Array(items.collect::<Result<_>>()?))
            }
            Expression::Object(members) => {
                let mut present = vec![];
                for (key, member) in members {
                    budget.spend(key.len())?;
                    present.extend(member.evaluate(root, budget)?.map(|value| (key.clone(), value)));
                }
                Some(Json::Object(present))
            }
            Expression::Until(decisive, parts) => {
                for part in parts {
                    if is_true(&part.evaluate(root, budget)?) == *decisive {
                        return Ok(Some(Json::Bool(*decisive)));
                    }
                }
                Some(Json::Bool(!decisive))
            }
            Expression::Condition(parts) => {
                let [condition, then, otherwise] = &**parts;
                let taken = if is_true(&condition.evaluate(root, budget)?) { then } else { otherwise };
                taken.evaluate(root, budget)?
            }
            Expression::IfNull(parts) => parts.iter().try_fold(None, |found, part| match found {
                None | Some(Json::Null) => part.evaluate(root, budget),
                found => Ok(found),
            })?,
            Expression::Call(operator, parts) => {
                let values = parts.iter().map(|part| part.evaluate(root, budget));
                operator.apply(&values.collect::<Result<Vec<_>>>()?)?
            }
        })
    }
}

/// Checks the name of a computed field.
pub(super) fn field_name(key: &str) -> Result<&str> {
    match key.is_empty() || key.starts_with('$') || key.contains('.') {
        true => Err(invalid(format!("\"{key}\" cannot be the name of a computed field"))),
        false => Ok(key),
    }
}

/// `text` follows the first `$`.
fn reference(text: &str) -> Result<Expression> {
    let (first, rest) = text.split_once('.').map_or((text, None), |(first, rest)| (first, Some(rest)));
    match first {
        "$ROOT" | "$CURRENT" => rest.map_or(Ok(Path::default()), Path::parse).map(Expression::Field),
        "$REMOVE" => Ok(Expression::Missing),
        _ if first.starts_with('$') => Err(SqlError::not_built(format!("the variable \"${first}\""))),
        _ => Path::parse(text).map(Expression::Field),
    }
}

fn call(operator: &str, operand: Value<'_>) -> Result<Expression> {
    let miscounted = || invalid(format!("{operator} has the wrong number of operands"));
    let parts = || match operator {
        "$cond" if is_object(operand) => named_operands(operator, operand, &["if", "then", "else"]),
        "$dateToString" => named_operands(operator, operand, &["date", "format"]),
        _ => operands(operand),
    };
    match operator {
        "$literal" => Ok(Expression::Constant(operand.to_bytes())),
        "$and" | "$or" => Ok(Expression::Until(operator == "$or", parts()?)),
        "$cond" => parts()?.try_into().map(Expression::Condition).map_err(|_| miscounted()),
        "$ifNull" => {
            Some(parts()?).filter(|all| all.len() > 1).map(Expression::IfNull).ok_or_else(miscounted)
        }
        _ => {
            let known = OPERATORS.iter().find(|known| known.name == operator);
            let (known, parts) = (known.ok_or_else(|| unknown("expression", operator))?, parts()?);
            let fits = known.arity.is_none_or(|arity| arity == parts.len());
            if fits { Ok(Expression::Call(known, parts)) } else { Err(miscounted()) }
        }
    }
}

fn operands(operand: Value<'_>) -> Result<Vec<Expression>> {
    match operand {
        Value::Array(items) => items.iter().map(Expression::read).collect(),
        only => Ok(vec![Expression::read(only)?]),
    }
}

fn named_operands(operator: &str, operand: Value<'_>, names: &[&str]) -> Result<Vec<Expression>> {
    super::check_options(operator, operand, names)?;
    let read = |key: &&str| match operand.member(key.as_bytes()) {
        Some(value) => Expression::read(value),
        None => Err(invalid(format!("{operator} needs \"{key}\""))),
    };
    names.iter().map(read).collect()
}

/// A path through an array gives the array of what its objects have there. A number is a field's name, not a position.
fn field(value: Value<'_>, steps: &[Step], budget: &mut Budget) -> Result<Option<Json>> {
    match (value, steps) {
        (_, []) => budget.spend(value.to_bytes().len()).map(|()| Some(value.to_tree())),
        (Value::Array(items), _) => {
            let mut found = vec![];
            for item in items.iter().filter(|item| is_object(*item)) {
                budget.spend(1)?;
                found.extend(field(item, steps, budget)?);
            }
            Ok(Some(Json::Array(found)))
        }
        (_, [step, rest @ ..]) => {
            value.member(step.key.as_bytes()).map_or(Ok(None), |member| field(member, rest, budget))
        }
    }
}
