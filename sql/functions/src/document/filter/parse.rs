//! Reads a filter. An operand of `$eq`, `$ne`, `$in` and the other comparisons is always a value, whatever it looks like.

use super::{Comparison, Filter, Node, Test};
use crate::args::{bytes, invalid};
use crate::document::order::compare;
use crate::document::path::Path;
use crate::document::pattern::Pattern;
use crate::document::typed::{Type, is_object};
use crate::document::{Compiled, is_operator, name, unknown};
use sql_types::types::Datum;
use sql_types::types::jsonb::{Array, Object, Value};
use sql_types::{Result, SqlError};

/// The names and numbers of the BSON types that a document can have. All numbers have one type.
const TYPES: [(&str, Option<i64>, Type); 8] = [
    ("number", None, Type::Number),
    ("string", Some(2), Type::String),
    ("object", Some(3), Type::Object),
    ("array", Some(4), Type::Array),
    ("binData", Some(5), Type::Binary),
    ("bool", Some(8), Type::Bool),
    ("date", Some(9), Type::Date),
    ("null", Some(10), Type::Null),
];

impl Compiled for Filter {
    const NAME: &'static str = "filter";

    fn parse(source: &Datum) -> Result<Filter> {
        of_object(object("a filter", Value::of(bytes(source)?))?).map(Filter)
    }
}

pub(in crate::document) fn of_object(filter: Object<'_>) -> Result<Node> {
    let mut all = vec![];
    for (key, value) in filter.iter() {
        let key = name(key);
        all.push(match (key, value) {
            ("$and", _) => Node::All(filters(key, value)?),
            ("$or", _) => Node::Any(filters(key, value)?),
            ("$nor", _) => not(Node::Any(filters(key, value)?)),
            ("$comment", _) => continue,
            _ if key.starts_with('$') => return Err(unknown("top-level filter", key)),
            (_, Value::Object(tests))
                if is_object(value) && tests.iter().any(|(key, _)| is_operator(key)) =>
            {
                of_operators(&Path::of_filter(key)?, tests)?
            }
            _ => Node::Test(Path::of_filter(key)?, Test::Compare(Comparison::Eq, value.to_bytes())),
        });
    }
    Ok(conjunction(all))
}

fn filters(operator: &str, list: Value<'_>) -> Result<Vec<Node>> {
    let list = array(operator, list)?;
    if list.is_empty() {
        return Err(invalid(format!("{operator} needs an array that is not empty")));
    }
    list.iter().map(|filter| of_object(object("a filter", filter)?)).collect()
}

/// Whether an object tests a value, as `{"$gt": 1}` does, and not the fields of a document.
pub(in crate::document) fn has_operators(object: Object<'_>) -> bool {
    object
        .iter()
        .any(|(key, _)| is_operator(key) && !matches!(name(key), "$and" | "$or" | "$nor" | "$comment"))
}

pub(in crate::document) fn of_operators(path: &Path, tests: Object<'_>) -> Result<Node> {
    let mut all = vec![];
    for (operator, operand) in tests.iter() {
        let (operator, test) = (name(operator), |test| Node::Test(path.clone(), test));
        let compared = |comparison| test(Test::Compare(comparison, operand.to_bytes()));
        all.push(match operator {
            "$eq" => compared(Comparison::Eq),
            "$ne" => not(compared(Comparison::Eq)),
            "$lt" => compared(Comparison::Lt),
            "$lte" => compared(Comparison::Lte),
            "$gt" => compared(Comparison::Gt),
            "$gte" => compared(Comparison::Gte),
            "$in" => test(among(operator, operand)?),
            "$nin" => not(test(among(operator, operand)?)),
            "$exists" if is_true(operand) => test(Test::Exists),
            "$exists" => not(test(Test::Exists)),
            "$type" => test(types(operand)?),
            "$regex" => test(regex(operand, tests.get(b"$options"))?),
            "$options" if tests.get(b"$regex").is_some() => continue,
            "$options" => return Err(invalid("$options needs a $regex")),
            "$mod" => test(modulo(operand)?),
            "$size" => test(size(operand)?),
            "$all" => contains_all(path, array(operator, operand)?)?,
            "$elemMatch" => test(element(object("the operand of $elemMatch", operand)?)?),
            "$not" => match object("the operand of $not", operand)? {
                inner if inner.is_empty() => return Err(invalid("$not needs an operator")),
                inner => not(of_operators(path, inner)?),
            },
            "$date" | "$bytes" | "$uuid" => {
                return Err(invalid(format!(
                    "expected an operator, but found a misplaced or misspelled {operator}"
                ))
                .with_hint(
                    "A date is spelled as doc_date() returns it. Hexadecimal digits are in lower case.",
                ));
            }
            _ if operator.starts_with('$') => return Err(unknown("filter", operator)),
            _ => return Err(invalid(format!("expected an operator, but found the field \"{operator}\""))),
        });
    }
    Ok(conjunction(all))
}

fn among(operator: &str, list: Value<'_>) -> Result<Test> {
    let mut items: Vec<Value<'_>> = array(operator, list)?.iter().collect();
    items.sort_unstable_by(|a, b| compare(*a, *b));
    items.dedup_by(|a, b| compare(*a, *b).is_eq());
    Ok(Test::In(items.into_iter().map(Value::to_bytes).collect()))
}

fn is_true(value: Value<'_>) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Number(number) => number.parts().0 != 0,
        _ => true,
    }
}

fn types(operand: Value<'_>) -> Result<Test> {
    let named = |ty: Value<'_>| {
        let is_named = |(name, number, _): &&(&str, Option<i64>, Type)| match ty {
            Value::Number(own) => number.is_some() && own.to_integer() == *number,
            _ => ty.as_str() == Some(name),
        };
        let known = TYPES.iter().find(is_named).map(|(.., known)| *known);
        known.ok_or_else(|| SqlError::not_built(format!("$type {ty}")))
    };
    Ok(Test::Type(match operand {
        Value::Array(list) if list.is_empty() => return Err(invalid("$type needs a type")),
        Value::Array(list) => list.iter().map(named).collect::<Result<_>>()?,
        one => vec![named(one)?],
    }))
}

fn regex(source: Value<'_>, options: Option<Value<'_>>) -> Result<Test> {
    let texts = source.as_str().zip(options.map_or(Some(""), Value::as_str));
    let (source, options) = texts.ok_or_else(|| invalid("$regex and $options need strings"))?;
    Ok(Test::Regex(Box::new(Pattern::new(source, options)?)))
}

fn modulo(operand: Value<'_>) -> Result<Test> {
    match array("$mod", operand)?.iter().take(3).collect::<Vec<_>>()[..] {
        [Value::Number(divisor), Value::Number(remainder)] if !divisor.parts().1.is_empty() => {
            Ok(Test::Mod {
                divisor: divisor.to_numeric().trunc(0),
                remainder: remainder.to_numeric().trunc(0),
            })
        }
        _ => Err(invalid("$mod needs a divisor other than 0 and a remainder")),
    }
}

fn size(operand: Value<'_>) -> Result<Test> {
    let size = if let Value::Number(size) = operand { size.to_integer() } else { None };
    let size = size.and_then(|size| usize::try_from(size).ok());
    size.map(Test::Size).ok_or_else(|| invalid("$size needs an integer that is not negative"))
}

fn contains_all(path: &Path, list: Array<'_>) -> Result<Node> {
    let matchers = list.iter().filter(|item| item.member(b"$elemMatch").is_some()).count();
    if matchers > 0 && matchers < list.len() {
        return Err(invalid("$all cannot have both values and $elemMatch"));
    }
    let test = |item: Value<'_>| match item.member(b"$elemMatch") {
        Some(operand) => element(object("the operand of $elemMatch", operand)?),
        None => Ok(Test::Compare(Comparison::Eq, item.to_bytes())),
    };
    let all = list.iter().map(|item| Ok(Node::Test(path.clone(), test(item)?))).collect::<Result<_>>()?;
    Ok(if list.is_empty() { Node::Any(all) } else { Node::All(all) })
}

fn element(operand: Object<'_>) -> Result<Test> {
    Ok(match has_operators(operand) {
        true => Test::Element(Box::new(of_operators(&Path::default(), operand)?)),
        false => Test::ElementDocument(Box::new(of_object(operand)?)),
    })
}

fn not(node: Node) -> Node {
    Node::Not(Box::new(node))
}

fn conjunction(mut all: Vec<Node>) -> Node {
    if all.len() == 1 { all.remove(0) } else { Node::All(all) }
}

fn array<'a>(operator: &str, value: Value<'a>) -> Result<Array<'a>> {
    match value {
        Value::Array(items) => Ok(items),
        _ => Err(invalid(format!("{operator} needs an array"))),
    }
}

fn object<'a>(what: &str, value: Value<'a>) -> Result<Object<'a>> {
    match value {
        Value::Object(object) => Ok(object),
        _ => Err(invalid(format!("{what} must be an object"))),
    }
}
