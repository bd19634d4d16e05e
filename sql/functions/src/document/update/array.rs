//! The update operators that change arrays. Elements are equal if their keys are.

use crate::args::invalid;
use crate::document::filter::{self, Node};
use crate::document::path::Path;
use crate::document::typed::is_object;
use crate::document::{key, name, sort, unknown};
use rustc_hash::FxHashSet;
use sql_types::Result;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Value};

pub(super) enum ArrayChange {
    Push(Push),
    AddToSet(Vec<Json>),
    PopFirst,
    PopLast,
    PullKeys(FxHashSet<Vec<u8>>),
    /// Elements that pass operators.
    PullPassing(Node),
    /// Objects that match a filter.
    PullMatching(Node),
}

#[derive(Default)]
pub(super) struct Push {
    items: Vec<Json>,
    /// Like `slice`, it counts from the end if it is negative.
    position: Option<i64>,
    /// A path within the elements, and whether it descends.
    sort: Option<(Path, bool)>,
    slice: Option<i64>,
}

impl ArrayChange {
    pub(super) fn push(operand: Value<'_>) -> Result<ArrayChange> {
        let (Value::Object(modifiers), Some(_)) = (operand, operand.member(b"$each")) else {
            return Ok(ArrayChange::Push(Push { items: vec![operand.to_tree()], ..Push::default() }));
        };
        let mut push = Push::default();
        for (modifier, value) in modifiers.iter() {
            match name(modifier) {
                "$each" => push.items = each(value)?,
                "$position" => push.position = Some(integer("$position", value)?),
                "$slice" => push.slice = Some(integer("$slice", value)?),
                "$sort" => push.sort = Some(order(value)?),
                other => return Err(unknown("$push", other)),
            }
        }
        Ok(ArrayChange::Push(push))
    }

    pub(super) fn add_to_set(operand: Value<'_>) -> Result<ArrayChange> {
        Ok(ArrayChange::AddToSet(match (operand, operand.member(b"$each")) {
            (Value::Object(all), Some(_)) if all.len() > 1 => {
                return Err(invalid("$addToSet takes nothing beside $each"));
            }
            (_, Some(list)) => each(list)?,
            _ => vec![operand.to_tree()],
        }))
    }

    pub(super) fn pop(operand: Value<'_>) -> Result<ArrayChange> {
        match integer("$pop", operand)? {
            1 => Ok(ArrayChange::PopLast),
            -1 => Ok(ArrayChange::PopFirst),
            _ => Err(invalid("$pop needs 1 or -1")),
        }
    }

    pub(super) fn pull(operand: Value<'_>) -> Result<ArrayChange> {
        Ok(match operand {
            Value::Object(tests) if is_object(operand) && filter::has_operators(tests) => {
                ArrayChange::PullPassing(filter::of_operators(&Path::default(), tests)?)
            }
            Value::Object(fields) if is_object(operand) => {
                ArrayChange::PullMatching(filter::of_object(fields)?)
            }
            _ => ArrayChange::PullKeys(FxHashSet::from_iter([key::of(operand)])),
        })
    }

    pub(super) fn pull_all(operand: Value<'_>) -> Result<ArrayChange> {
        let Value::Array(items) = operand else { return Err(invalid("$pullAll needs an array")) };
        Ok(ArrayChange::PullKeys(items.iter().map(key::of).collect()))
    }

    /// Whether it makes an array of a missing field.
    pub(super) fn adds(&self) -> bool {
        matches!(self, ArrayChange::Push(_) | ArrayChange::AddToSet(_))
    }

    pub(super) fn apply(&self, items: &mut Vec<Json>) -> Result<()> {
        match self {
            ArrayChange::Push(push) => push.apply(items)?,
            ArrayChange::AddToSet(new) => {
                let mut seen = items.iter().map(key_of).collect::<Result<FxHashSet<_>>>()?;
                for item in new {
                    items.extend(seen.insert(key_of(item)?).then(|| item.clone()));
                }
            }
            ArrayChange::PopFirst => drop(items.drain(..items.len().min(1))),
            ArrayChange::PopLast => drop(items.pop()),
            ArrayChange::PullKeys(keys) => pull(items, |item| Ok(keys.contains(&key::of(item))))?,
            ArrayChange::PullPassing(tests) => pull(items, |item| tests.matches(item))?,
            ArrayChange::PullMatching(filter) => {
                pull(items, |item| Ok(is_object(item) && filter.matches(item)?))?;
            }
        }
        Ok(())
    }
}

impl Push {
    fn apply(&self, items: &mut Vec<Json>) -> Result<()> {
        let at = self.position.map_or(items.len(), |position| place(position, items.len()));
        items.splice(at..at, self.items.iter().cloned());
        if let Some((path, descends)) = &self.sort {
            let keyed = |item: Json| {
                let stored = jsonb::encode(&item)?;
                let root = Some(Value::of(&stored));
                let root = root.filter(|root| path.steps.is_empty() || matches!(root, Value::Object(_)));
                let value =
                    root.and_then(|root| path.steps.iter().try_fold(root, |at, step| step.of_root(at)));
                Ok((key::of(value.unwrap_or(Value::Null)), item))
            };
            let mut keyed = items.drain(..).map(keyed).collect::<Result<Vec<_>>>()?;
            keyed.sort_by(|(a, _), (b, _)| if *descends { b.cmp(a) } else { a.cmp(b) });
            items.extend(keyed.into_iter().map(|(_, item)| item));
        }
        match self.slice {
            Some(count @ 0..) => items.truncate(place(count, items.len())),
            Some(count) => drop(items.drain(..place(count, items.len()))),
            None => {}
        }
        Ok(())
    }
}

fn place(position: i64, len: usize) -> usize {
    let distance = usize::try_from(position.unsigned_abs()).unwrap_or(len).min(len);
    if position < 0 { len - distance } else { distance }
}

fn pull(items: &mut Vec<Json>, is_pulled: impl Fn(Value<'_>) -> Result<bool>) -> Result<()> {
    for item in std::mem::take(items) {
        if !is_pulled(Value::of(&jsonb::encode(&item)?))? {
            items.push(item);
        }
    }
    Ok(())
}

fn key_of(item: &Json) -> Result<Vec<u8>> {
    Ok(key::of(Value::of(&jsonb::encode(item)?)))
}

fn each(list: Value<'_>) -> Result<Vec<Json>> {
    match list.to_tree() {
        Json::Array(items) => Ok(items),
        _ => Err(invalid("$each needs an array")),
    }
}

fn integer(operator: &str, value: Value<'_>) -> Result<i64> {
    let integer = if let Value::Number(number) = value { number.to_integer() } else { None };
    integer.ok_or_else(|| invalid(format!("{operator} needs an integer")))
}

fn order(value: Value<'_>) -> Result<(Path, bool)> {
    match value.to_tree() {
        Json::Object(paths) if paths.len() == 1 => {
            Ok((Path::parse(&paths[0].0)?, sort::descends(&paths[0].1)?))
        }
        // jsonb has lost their order.
        Json::Object(paths) if paths.len() > 1 => {
            Err(sql_types::SqlError::not_built("$sort by several paths"))
        }
        direction => Ok((Path::default(), sort::descends(&direction)?)),
    }
}
