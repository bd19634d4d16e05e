//! Dotted paths such as `items.0.price`, and the values that one reaches in a document.

use super::MAX_DEPTH;
use super::typed::is_object;
use crate::args::invalid;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{Array, Value};
use sql_types::{Result, SqlError, SqlState};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Path {
    pub(super) steps: Vec<Step>,
}

/// Numbers sort by their value, and before names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step {
    is_name: bool,
    /// The element that it names in an array.
    pub(super) position: Option<usize>,
    pub(super) key: String,
}

/// What is tested of an array at the end of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Leaves {
    WithElements,
    Whole,
}

/// Gets `None` where the path is missing.
pub(super) type Visitor<'v, 'a> = &'v mut dyn FnMut(Option<Value<'a>>) -> Result<bool>;

impl Path {
    /// Any text is the path of a filter.
    pub(super) fn of_filter(text: &str) -> Result<Path> {
        if text.split('.').nth(MAX_DEPTH).is_some() {
            let message = format!("path is too long: the limit is {MAX_DEPTH} steps");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let step = |key: &str| {
            let is_number =
                key.bytes().all(|byte| byte.is_ascii_digit()) && (key == "0" || !key.starts_with('0'));
            let position = key.parse().ok().filter(|_| is_number);
            Step { is_name: position.is_none(), position, key: key.to_owned() }
        };
        Ok(Path { steps: text.split('.').map(step).collect() })
    }

    /// That of a projection, sort or index.
    pub fn parse(text: &str) -> Result<Path> {
        Path::with_operators(text, |_| false)
    }

    /// That of an update, which may have positional operators behind its first field.
    pub(super) fn of_update(text: &str) -> Result<Path> {
        Path::with_operators(text, |step| !text.starts_with('$') && step.is_positional())
    }

    fn with_operators(text: &str, is_allowed: impl Fn(&Step) -> bool) -> Result<Path> {
        let path = Path::of_filter(text)?;
        if let Some(step) = path.steps.iter().find(|step| step.key.starts_with('$') && !is_allowed(step)) {
            return Err(super::unknown("path", &step.key));
        }
        match path.steps.iter().any(|step| step.key.is_empty()) {
            true => Err(invalid(format!("path \"{text}\" has an empty field name"))),
            false => Ok(path),
        }
    }

    pub fn is_id(&self) -> bool {
        matches!(&self.steps[..], [only] if only.key == "_id")
    }

    pub(super) fn has_position(&self) -> bool {
        self.steps.iter().any(|step| step.position.is_some())
    }

    /// Whether both may lead through the same array.
    pub fn shares_start(&self, other: &Path) -> bool {
        self.steps.first() == other.steps.first()
    }

    /// The values at the path, with the elements in place of an array at its end.
    pub(super) fn values(&self, document: Value<'_>) -> Result<Vec<Json>> {
        let mut all = vec![];
        self.any(document, Leaves::Whole, &mut |found| {
            match found.map(Value::to_tree) {
                Some(Json::Array(items)) => all.extend(items),
                other => all.extend(other),
            }
            Ok(false)
        })?;
        Ok(all)
    }

    /// Whether `visit` accepts one of the values at the path. An array as `root` is an object with numbers for keys.
    pub(super) fn any<'a>(&self, root: Value<'a>, leaves: Leaves, visit: Visitor<'_, 'a>) -> Result<bool> {
        let Some((first, rest)) = self.steps.split_first() else { return below(root, &[], leaves, visit) };
        match first.of_root(root) {
            Some(value) => below(value, rest, leaves, visit),
            None => visit(None),
        }
    }
}

impl std::fmt::Display for Path {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.steps.iter().map(|step| &step.key[..]).collect::<Vec<_>>().join("."))
    }
}

impl Step {
    pub(super) fn of_position(position: usize) -> Step {
        Step { is_name: false, position: Some(position), key: position.to_string() }
    }

    /// Whether it is `$`, `$[]` or `$[name]`.
    pub(super) fn is_positional(&self) -> bool {
        self.key == "$" || self.identifier().is_some()
    }

    /// The name in `$[name]`, which is empty in `$[]`.
    pub(super) fn identifier(&self) -> Option<&str> {
        self.key.strip_prefix("$[")?.strip_suffix(']')
    }

    pub(super) fn of_root<'a>(&self, root: Value<'a>) -> Option<Value<'a>> {
        match root {
            Value::Array(items) => items.iter().nth(self.position?),
            _ => root.member(self.key.as_bytes()),
        }
    }
}

fn below<'a>(mut value: Value<'a>, steps: &[Step], leaves: Leaves, visit: Visitor<'_, 'a>) -> Result<bool> {
    for (at, step) in steps.iter().enumerate() {
        if let Value::Array(items) = value {
            return through(items, &steps[at..], leaves, visit);
        }
        let Some(member) = value.member(step.key.as_bytes()) else { return visit(None) };
        value = member;
    }
    if let (Value::Array(items), Leaves::WithElements) = (value, leaves) {
        for item in items.iter() {
            if visit(Some(item))? {
                return Ok(true);
            }
        }
    }
    visit(Some(value))
}

/// A date, bytes or a UUID is a scalar, unless a filter asks for the member that spells it, as in `ids.$uuid`.
fn has_fields(item: Value<'_>, steps: &[Step]) -> bool {
    is_object(item)
        || (matches!(item, Value::Object(_)) && steps.first().is_some_and(|step| step.key.starts_with('$')))
}

/// The steps go on in every object of an array, and in the element that the first of them names.
fn through<'a>(items: Array<'a>, steps: &[Step], leaves: Leaves, visit: Visitor<'_, 'a>) -> Result<bool> {
    for (at, item) in items.iter().enumerate() {
        if has_fields(item, steps) && below(item, steps, leaves, visit)? {
            return Ok(true);
        }
        let is_found = match &steps[1..] {
            _ if steps[0].position != Some(at) => false,
            [] => visit(Some(item))?,
            rest => {
                (has_fields(item, rest) || matches!(item, Value::Array(_)))
                    && below(item, rest, leaves, visit)?
            }
        };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}
