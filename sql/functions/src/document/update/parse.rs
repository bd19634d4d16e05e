//! Reads an update.

use super::array::ArrayChange;
use super::{Change, Precision, Update, positional, reject_overlap};
use crate::args::{bytes, invalid};
use crate::document::path::{Path, Step};
use crate::document::{Compiled, name, unknown};
use sql_types::types::Datum;
use sql_types::types::jsonb::{Object, Value};
use sql_types::{Result, SqlError};
use std::cmp::Ordering;

/// Makes a change of an operand.
type Reader = fn(Value<'_>) -> Result<Change>;

/// These members of an update are options of its operators.
const ARRAY_FILTERS: &[u8] = b"$arrayFilters";
const AS_DOUBLE: &[u8] = b"$asDouble";

const OPERATORS: [(&str, Reader); 14] = [
    ("$set", |operand| Ok(Change::Set(operand.to_tree()))),
    ("$setOnInsert", |operand| Ok(Change::SetOnInsert(operand.to_tree()))),
    ("$unset", |_| Ok(Change::Unset)),
    ("$currentDate", current_date),
    ("$inc", |operand| number("$inc", operand).map(|amount| Change::Add(amount, Precision::Exact))),
    ("$mul", |operand| number("$mul", operand).map(|factor| Change::Multiply(factor, Precision::Exact))),
    ("$min", |operand| Ok(Change::SetIf(Ordering::Less, operand.to_bytes()))),
    ("$max", |operand| Ok(Change::SetIf(Ordering::Greater, operand.to_bytes()))),
    ("$rename", |operand| {
        Path::parse(operand.as_str().ok_or_else(|| invalid("$rename needs a string"))?)
            .map(Change::RenameFrom)
    }),
    ("$push", |operand| ArrayChange::push(operand).map(Change::Array)),
    ("$addToSet", |operand| ArrayChange::add_to_set(operand).map(Change::Array)),
    ("$pop", |operand| ArrayChange::pop(operand).map(Change::Array)),
    ("$pull", |operand| ArrayChange::pull(operand).map(Change::Array)),
    ("$pullAll", |operand| ArrayChange::pull_all(operand).map(Change::Array)),
];

impl Compiled for Update {
    const NAME: &'static str = "update";

    fn parse(source: &Datum) -> Result<Update> {
        let operators = match Value::of(bytes(source)?) {
            Value::Object(operators) if !operators.is_empty() => operators,
            _ => return Err(invalid("an update must be an object with operators")),
        };
        let mut changes = vec![];
        let doubles = option(operators, AS_DOUBLE)?;
        for (operator, fields) in
            operators.iter().filter(|(key, _)| ![ARRAY_FILTERS, AS_DOUBLE].contains(key))
        {
            let (operator, read) = (name(operator), reader(name(operator))?);
            let Value::Object(fields) = fields else {
                return Err(invalid(format!("{operator} needs an object")));
            };
            for (path, operand) in fields.iter() {
                let mut change = read(operand)?;
                if let Change::Add(_, precision) | Change::Multiply(_, precision) = &mut change
                    && matches!(doubles.and_then(|paths| paths.get(path)), Some(Value::Bool(true)))
                {
                    *precision = Precision::Double;
                }
                changes.push(match (Path::of_update(name(path))?, change) {
                    (source, Change::RenameFrom(_)) if source.steps.iter().any(Step::is_positional) => {
                        return Err(invalid("$rename takes no positional operator"));
                    }
                    // The field names the source, and the change happens at the destination.
                    (source, Change::RenameFrom(destination)) => (destination, Change::RenameFrom(source)),
                    change => change,
                });
            }
        }
        let sources = changes.iter().filter_map(|(_, change)| match change {
            Change::RenameFrom(source) => Some(source),
            _ => None,
        });
        reject_overlap(changes.iter().map(|(path, _)| path).chain(sources).collect(), "an update")?;
        changes.sort_unstable_by(|(a, _), (b, _)| a.steps.cmp(&b.steps));
        let array_filters = positional::array_filters(option(operators, ARRAY_FILTERS)?, &changes)?;
        Ok(Update { changes, array_filters })
    }
}

fn option<'a>(update: Object<'a>, key: &[u8]) -> Result<Option<Object<'a>>> {
    match update.get(key) {
        Some(Value::Object(members)) => Ok(Some(members)),
        Some(_) => Err(invalid(format!("{} needs an object", name(key)))),
        None => Ok(None),
    }
}

fn current_date(operand: Value<'_>) -> Result<Change> {
    match (operand, operand.member(b"$type").and_then(Value::as_str)) {
        (Value::Bool(_), _) | (_, Some("date")) => Ok(Change::CurrentDate),
        (_, Some("timestamp")) => Err(SqlError::not_built("$currentDate with the type \"timestamp\"")),
        _ => Err(invalid("$currentDate needs true, or the $type \"date\"")),
    }
}

fn reader(operator: &str) -> Result<Reader> {
    match OPERATORS.iter().find(|(known, _)| *known == operator) {
        Some((_, read)) => Ok(*read),
        None if operator.starts_with('$') => Err(unknown("update", operator)),
        None => Err(invalid(format!("expected an update operator, but found the field \"{operator}\""))
            .with_hint("Use $set, or assign the whole document.")),
    }
}

fn number(operator: &str, operand: Value<'_>) -> Result<sql_types::types::Numeric> {
    match operand {
        Value::Number(number) => Ok(number.to_numeric()),
        _ => Err(invalid(format!("{operator} needs a number"))),
    }
}
