//! Filters, updates, sort keys and projections. An invalid field or value fails the call that uses the result.

use serde::Serialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::ops::Not;

/// JSON text, or why there is none.
pub(super) type Json = Result<String, String>;

pub(super) fn encode(value: impl Serialize) -> Json {
    serde_json::to_string(&value).map_err(|error| error.to_string())
}

/// The members keep their order.
pub(super) fn object<'a>(members: impl IntoIterator<Item = (&'a str, Json)>) -> Json {
    let members = members.into_iter().map(|(key, value)| Ok(format!("{}:{}", encode(key)?, value?)));
    Ok(format!("{{{}}}", join(members)?))
}

pub(super) fn array(elements: impl IntoIterator<Item = Json>) -> Json {
    Ok(format!("[{}]", join(elements)?))
}

fn join(parts: impl IntoIterator<Item = Json>) -> Json {
    Ok(parts.into_iter().collect::<Result<Vec<_>, _>>()?.join(","))
}

pub(super) fn check(path: &str) -> Result<(), String> {
    match path.split('.').any(|name| name.starts_with('$')) {
        true => Err(format!("a field name must not begin with $: {path:?}")),
        false => Ok(()),
    }
}

/// Selects documents. [`field`](super::field()) makes one, and `!` negates it. The default matches all documents.
#[derive(Clone, Debug)]
#[must_use]
pub struct Filter(pub(super) Json);

impl Filter {
    /// Takes MongoDB's syntax unchecked, such as a `json!` value. No part of it may come from a user.
    pub fn trusted(syntax: impl Serialize) -> Filter {
        Filter(encode(syntax))
    }

    /// Matches if all of the filters do.
    pub fn all(filters: impl IntoIterator<Item = Filter>) -> Filter {
        Filter::combine("$and", filters).unwrap_or_default()
    }

    /// Matches if one of the filters does.
    pub fn any(filters: impl IntoIterator<Item = Filter>) -> Filter {
        Filter::combine("$or", filters).unwrap_or_else(|| super::field("_id").is_in([(); 0]))
    }

    /// Matches if both do.
    pub fn and(self, other: Filter) -> Filter {
        Filter::all([self, other])
    }

    /// Matches if either does.
    pub fn or(self, other: Filter) -> Filter {
        Filter::any([self, other])
    }

    /// `None` without filters.
    pub(super) fn combine(operator: &str, filters: impl IntoIterator<Item = Filter>) -> Option<Filter> {
        let mut operands = filters.into_iter().map(|filter| filter.0).peekable();
        operands.peek()?;
        Some(Filter(object([(operator, array(operands))])))
    }
}

impl Default for Filter {
    fn default() -> Filter {
        Filter(object([]))
    }
}

impl Not for Filter {
    type Output = Filter;

    fn not(self) -> Filter {
        Filter(object([("$nor", array([self.0]))]))
    }
}

/// Changes a document. [`field`](super::field()) makes one.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Update(Vec<Operation>);

#[derive(Clone, Debug)]
struct Operation {
    operator: String,
    path: String,
    operand: Json,
}

impl Update {
    /// Takes MongoDB's syntax unchecked, such as a `json!` value. No part of it may come from a user.
    pub fn trusted(syntax: impl Serialize) -> Update {
        type Operators = BTreeMap<String, BTreeMap<String, Box<RawValue>>>;
        let operators =
            match serde_json::to_string(&syntax).and_then(|text| serde_json::from_str::<Operators>(&text)) {
                Ok(operators) => operators,
                Err(error) => return Update::new("", "", Err(error.to_string())),
            };
        let updates = operators.iter().flat_map(|(operator, operands)| {
            operands.iter().map(|(path, operand)| Update::new(operator, path, encode(operand)))
        });
        updates.fold(Update::default(), Update::and)
    }

    /// Makes both changes.
    pub fn and(mut self, other: Update) -> Update {
        self.0.extend(other.0);
        self
    }

    pub(super) fn new(operator: &str, path: &str, operand: Json) -> Update {
        Update(vec![Operation { operator: operator.to_owned(), path: path.to_owned(), operand }])
    }

    /// Moves the changes to the elements of an array that a positional operator selects.
    pub(super) fn within(mut self, array: &str, step: &str) -> Update {
        for Operation { path, operand, .. } in self.0.iter_mut().filter(|it| it.operator != "$arrayFilters") {
            *path =
                if path.is_empty() { format!("{array}.{step}") } else { format!("{array}.{step}.{path}") };
            if let Err(problem) = check(array) {
                *operand = Err(problem);
            }
        }
        self
    }

    /// Whether the server needs the filter or the time for it.
    pub(super) fn needs_context(&self) -> bool {
        self.0.iter().any(|it| it.operator == "$currentDate" || it.path.contains(".$"))
    }

    pub(super) fn syntax(&self) -> Json {
        let mut operators = BTreeMap::<&str, BTreeMap<&str, Json>>::new();
        for Operation { operator, path, operand } in &self.0 {
            if operators.entry(operator).or_default().insert(path, operand.clone()).is_some() {
                return Err(format!("the update has {operator} twice for the field {path:?}"));
            }
        }
        object(operators.into_iter().map(|(operator, operands)| (operator, object(operands))))
    }
}

/// A stage of an aggregation pipeline.
#[derive(Clone, Debug)]
#[must_use]
pub struct Stage(pub(super) Json);

impl Stage {
    /// Takes MongoDB's syntax unchecked, such as a `$group`. No part of it may come from a user.
    pub fn trusted(syntax: impl Serialize) -> Stage {
        Stage(encode(syntax))
    }

    /// Keeps the documents that match.
    pub fn filter(filter: Filter) -> Stage {
        Stage(object([("$match", filter.0)]))
    }

    /// Orders the documents. A `json!` value would lose the order of the keys.
    pub fn sort(keys: &[Key]) -> Stage {
        Stage(object([("$sort", keys_syntax(keys))]))
    }

    /// Drops the first documents.
    pub fn skip(count: u64) -> Stage {
        Stage(object([("$skip", encode(count))]))
    }

    /// Keeps the first documents.
    pub fn limit(count: u64) -> Stage {
        Stage(object([("$limit", encode(count))]))
    }
}

/// A key of a sort or an index. [`field`](super::field()) makes one.
#[derive(Clone, Debug)]
pub struct Key {
    pub(super) path: String,
    pub(super) direction: i8,
}

pub(super) fn keys_syntax(keys: &[Key]) -> Json {
    object(keys.iter().map(|key| (&*key.path, check(&key.path).and(encode(key.direction)))))
}

pub(super) fn projection_syntax(include: &[String], exclude: &[String]) -> Json {
    let flags = include.iter().map(|path| (path, 1)).chain(exclude.iter().map(|path| (path, 0)));
    object(flags.map(|(path, flag)| (&**path, check(path).and(encode(flag)))))
}
