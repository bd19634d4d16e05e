//! Updates such as `{"$inc": {"total": 1}}`. `parse` reads them; `array` has the operators that change arrays;
//! `positional` turns `$`, `$[]` and `$[name]` into positions.

mod array;
mod parse;
mod positional;

use super::filter::{Comparison, Filter, Node, Test};
use super::order::compare;
use super::path::{Path, Step};
use super::typed;
use crate::args::invalid;
use array::ArrayChange;
use sql_types::types::Numeric;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Value};
use sql_types::{Result, SqlError, SqlState};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Nulls that an update may add before an element, as in MongoDB.
const MAX_PADDING: usize = 1_500_000;

pub(super) struct Update {
    /// They are in the order of their paths, none of which begins with another.
    changes: Vec<(Path, Change)>,
    /// The filter for each name in a `$[name]`.
    array_filters: BTreeMap<String, Node>,
}

/// What some operators need beside the document.
#[derive(Clone, Copy)]
pub(super) struct Context<'f> {
    /// The filter that has matched the document, for `$`.
    pub(super) filter: Option<&'f Filter>,
    /// The `timestamptz` of `$currentDate`.
    pub(super) now: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Precision {
    Exact,
    /// A field that holds a double still holds one afterwards.
    Double,
}

enum Change {
    Set(Json),
    SetOnInsert(Json),
    Unset,
    CurrentDate,
    Add(Numeric, Precision),
    Multiply(Numeric, Precision),
    /// `$min` and `$max`: the operand replaces a value to which it has this order.
    SetIf(Ordering, Vec<u8>),
    RenameFrom(Path),
    Array(ArrayChange),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Existing,
    /// By an upsert.
    Inserted,
}

/// What a path meets in a document.
enum Found<'j> {
    Value(&'j mut Json),
    Missing,
    /// A step cannot be taken: from a scalar, or by name from an array.
    Blocked,
}

impl Update {
    pub(super) fn apply(&self, mut document: Json, target: Target, cx: Context<'_>) -> Result<Json> {
        if !matches!(document, Json::Object(_)) {
            return Err(invalid("a document must be an object"));
        }
        if self.changes.iter().any(|(path, _)| path.steps.iter().any(Step::is_positional)) {
            for (path, change) in positional::resolve(self, &mut document, cx.filter)? {
                change.apply_at(&mut document, &path, target, cx)?;
            }
        } else {
            for (path, change) in &self.changes {
                change.apply_at(&mut document, path, target, cx)?;
            }
        }
        Ok(document)
    }
}

impl Precision {
    fn round(self, before: &Numeric, exact: Numeric) -> Result<Numeric> {
        match self == Precision::Double && !typed::is_double(&exact) && typed::fits_double(before) {
            true => typed::to_double(&exact),
            false => Ok(exact),
        }
    }
}

impl Change {
    fn apply_at(&self, document: &mut Json, path: &Path, target: Target, cx: Context<'_>) -> Result<()> {
        match self {
            Change::SetOnInsert(_) if target == Target::Existing => {}
            Change::Unset => drop(remove(document, path)),
            Change::RenameFrom(source) => rename(document, source, path)?,
            Change::CurrentDate => {
                let now = cx.now.ok_or_else(|| invalid("$currentDate needs the argument \"now\""))?;
                // MongoDB and JavaScript have milliseconds, so a finer date would not survive a round trip.
                put(document, path, typed::date(now.saturating_sub(now.rem_euclid(1000)))?)?;
            }
            _ => match find(document, &path.steps) {
                Found::Value(value) => self.apply(value, path)?,
                Found::Blocked => return Err(blocked(path)),
                Found::Missing => {
                    self.initial(path)?.map(|value| put(document, path, value)).transpose()?;
                }
            },
        }
        Ok(())
    }

    /// The value of a field that was missing; `None`: it stays so.
    fn initial(&self, path: &Path) -> Result<Option<Json>> {
        let mut value = match self {
            Change::Add(..) | Change::Multiply(..) => Json::Number(Numeric::zero(0)),
            Change::SetIf(_, operand) => return Ok(Some(jsonb::decode(operand))),
            Change::Array(change) if !change.adds() => return Ok(None),
            _ => Json::Array(vec![]),
        };
        self.apply(&mut value, path)?;
        Ok(Some(value))
    }

    fn apply(&self, value: &mut Json, path: &Path) -> Result<()> {
        match (self, &mut *value) {
            (Change::Set(new) | Change::SetOnInsert(new), _) => *value = new.clone(),
            (Change::Add(operand, precision), Json::Number(number)) => {
                *number = precision.round(number, number.add(operand)?)?
            }
            (Change::Multiply(operand, precision), Json::Number(number)) => {
                *number = precision.round(number, number.mul(operand)?)?
            }
            (Change::SetIf(order, operand), _) => {
                if compare(Value::of(operand), Value::of(&jsonb::encode(value)?)) == *order {
                    *value = jsonb::decode(operand);
                }
            }
            (Change::Array(change), Json::Array(items)) => change.apply(items)?,
            (Change::Array(_), _) => return Err(invalid(format!("field \"{path}\" is not an array"))),
            _ => return Err(invalid(format!("field \"{path}\" is not a number"))),
        }
        Ok(())
    }
}

/// The document that an upsert begins with: the equalities of its filter.
pub(super) fn seed(filter: &Filter) -> Result<Json> {
    let mut equalities = vec![];
    filter.0.for_each_conjunct(&mut |node| match node {
        Node::Test(path, Test::Compare(Comparison::Eq, value)) => equalities.push((path, value)),
        Node::Test(path, Test::In(list)) if list.len() == 1 => equalities.push((path, &list[0])),
        _ => {}
    });
    // MongoDB has simplified such a filter before it looks for them.
    if filter.0.constant() == Some(false) {
        equalities.clear();
    }
    reject_overlap(equalities.iter().map(|(path, _)| *path).collect(), "the filter of an upsert")?;
    let mut document = Json::Object(vec![]);
    for (path, value) in equalities {
        put(&mut document, path, jsonb::decode(value))?;
    }
    Ok(document)
}

fn reject_overlap(mut paths: Vec<&Path>, within: &str) -> Result<()> {
    paths.sort_unstable_by_key(|path| &path.steps);
    match paths.windows(2).find(|pair| pair[1].steps.starts_with(&pair[0].steps)) {
        Some(pair) => Err(invalid(format!("paths \"{}\" and \"{}\" conflict in {within}", pair[0], pair[1]))),
        None => Ok(()),
    }
}

fn blocked(path: &Path) -> SqlError {
    invalid(format!("path \"{path}\" leads through a value that cannot have such a field"))
}

fn search(members: &[(String, Json)], step: &Step) -> Result<usize, usize> {
    members.binary_search_by(|(key, _)| jsonb::key_order(key, &step.key))
}

fn find<'j>(value: &'j mut Json, steps: &[Step]) -> Found<'j> {
    let Some((step, rest)) = steps.split_first() else { return Found::Value(value) };
    let inner = match (value, step.position) {
        (Json::Object(members), _) if !typed::is_scalar(members) => {
            search(members, step).ok().map(|at| &mut members[at].1)
        }
        (Json::Array(items), Some(at)) => items.get_mut(at),
        _ => return Found::Blocked,
    };
    inner.map_or(Found::Missing, |inner| find(inner, rest))
}

/// Makes objects of what is missing on the way.
fn put(mut place: &mut Json, path: &Path, value: Json) -> Result<()> {
    for step in &path.steps {
        place = match (place, step.position) {
            (Json::Object(members), _) if !typed::is_scalar(members) => {
                let at = search(members, step).unwrap_or_else(|at| {
                    members.insert(at, (step.key.clone(), Json::Object(vec![])));
                    at
                });
                &mut members[at].1
            }
            (Json::Array(items), Some(at)) => {
                if at.saturating_sub(items.len()) > MAX_PADDING {
                    let message = format!("path \"{path}\" lies too far behind the end of its array");
                    return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
                }
                if at >= items.len() {
                    items.resize(at, Json::Null);
                    items.push(Json::Object(vec![]));
                }
                &mut items[at]
            }
            _ => return Err(blocked(path)),
        };
    }
    *place = value;
    Ok(())
}

/// An element becomes null, so that the others keep their positions.
fn remove(document: &mut Json, path: &Path) -> Option<Json> {
    let (last, before) = path.steps.split_last()?;
    match find(document, before) {
        Found::Value(Json::Object(members)) => search(members, last).ok().map(|at| members.remove(at).1),
        Found::Value(Json::Array(items)) => {
            Some(std::mem::replace(items.get_mut(last.position?)?, Json::Null))
        }
        _ => None,
    }
}

fn rename(document: &mut Json, source: &Path, destination: &Path) -> Result<()> {
    match find(document, &source.steps) {
        Found::Missing => return Ok(()),
        Found::Blocked => return Err(blocked(source)),
        Found::Value(_) => {}
    }
    for path in [source, destination] {
        let mut is_array = |len| matches!(find(document, &path.steps[..len]), Found::Value(Json::Array(_)));
        if (1..path.steps.len()).any(&mut is_array) {
            return Err(invalid(format!("$rename cannot take \"{path}\", which lies in an array")));
        }
    }
    remove(document, source).map_or(Ok(()), |value| put(document, destination, value))
}
