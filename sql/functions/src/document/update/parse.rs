//! Reads an update.

use super::array::ArrayChange;
use super::{Change, Update, reject_overlap};
use crate::args::{bytes, invalid};
use crate::document::path::Path;
use crate::document::{Compiled, name, unknown};
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::jsonb::Value;
use std::cmp::Ordering;

/// Makes a change of an operand.
type Reader = fn(Value<'_>) -> Result<Change>;

const OPERATORS: [(&str, Reader); 13] = [
    ("$set", |operand| Ok(Change::Set(operand.to_tree()))),
    ("$setOnInsert", |operand| Ok(Change::SetOnInsert(operand.to_tree()))),
    ("$unset", |_| Ok(Change::Unset)),
    ("$inc", |operand| number("$inc", operand).map(Change::Add)),
    ("$mul", |operand| number("$mul", operand).map(Change::Multiply)),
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
        for (operator, fields) in operators.iter() {
            let (operator, read) = (name(operator), reader(name(operator))?);
            let Value::Object(fields) = fields else {
                return Err(invalid(format!("{operator} needs an object")));
            };
            for (path, operand) in fields.iter() {
                changes.push(match (Path::parse(name(path))?, read(operand)?) {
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
        Ok(Update(changes))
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
