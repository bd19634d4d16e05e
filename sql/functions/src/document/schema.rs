//! JSON Schema 2020-12 over stored jsonb, with exact numbers. `parse` reads a schema; `$ref` stays within it.

mod parse;

use super::pattern::Pattern;
use super::{key, name};
use rustc_hash::{FxHashMap, FxHashSet};
use sql_types::types::Numeric;
use sql_types::types::jsonb::{Array, Number, Object, Value};
use sql_types::{Result, SqlError, SqlState};
use std::cell::Cell;
use std::cmp::Ordering;

/// Subschemas inside each other, and in all, that one document is checked against. References may loop, or multiply.
const MAX_NESTING: usize = 500;
const MAX_VISITS: usize = 20_000_000;

/// The keywords of each subschema, with their names. The first subschema is the root.
pub(super) struct Schema(Vec<Vec<(String, Keyword)>>);

/// A subschema, by its position.
type Id = usize;

enum Keyword {
    False,
    Type(Vec<String>),
    /// `enum` and `const`, by the keys of their values.
    Among(FxHashSet<Vec<u8>>),
    MultipleOf(Numeric),
    /// A number as text, and the orders to it that fail.
    Limit(Vec<u8>, &'static [Ordering]),
    /// A type, a length or count, and the order to it that fails.
    Size(&'static str, usize, Ordering),
    Pattern(Pattern),
    UniqueItems,
    /// With the property whose presence requires them.
    Required(Option<Vec<u8>>, Vec<Vec<u8>>),
    Items {
        prefix: Vec<Id>,
        rest: Option<Id>,
    },
    Contains {
        schema: Id,
        min: usize,
        max: usize,
    },
    Properties {
        named: FxHashMap<Vec<u8>, Id>,
        patterns: Vec<(Pattern, Id)>,
        rest: Option<Id>,
    },
    PropertyNames(Id),
    /// `allOf`, `$ref` and `dependentSchemas`, with the property that the last depends on.
    Apply(Option<Vec<u8>>, Id),
    /// `anyOf`, `oneOf` and `not`: how many of them have to hold.
    Count(Vec<Id>, std::ops::RangeInclusive<usize>),
    If {
        condition: Id,
        then: Option<Id>,
        otherwise: Option<Id>,
    },
    /// Of arrays or of objects. It comes after the other keywords.
    Unevaluated(&'static str, Id),
}

pub(super) struct Violation {
    /// From the value up to the root.
    steps: Vec<String>,
    reason: String,
}

/// Ends a check.
enum Failure {
    Violation(Violation),
    Error(SqlError),
}

type Checked = Result<(), Failure>;

/// The positions of the elements or members that keywords have looked at.
type Evaluated = Vec<usize>;

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Failure {
        Failure::Error(error)
    }
}

impl Violation {
    pub(super) fn into_error(self) -> SqlError {
        let path = self.steps.iter().rev().fold("$".to_owned(), |path, step| format!("{path}.{step}"));
        SqlError::new(
            SqlState::CHECK_VIOLATION,
            format!("document violates its schema at {path}: {}", self.reason),
        )
    }
}

impl Schema {
    /// The first violation.
    pub(super) fn check(&self, document: Value<'_>) -> Result<Option<Violation>> {
        let validation = Validation { schema: self, nesting: Cell::new(0), visits: Cell::new(0) };
        match validation.subschema(0, document, &mut vec![]) {
            Ok(()) => Ok(None),
            Err(Failure::Violation(violation)) => Ok(Some(violation)),
            Err(Failure::Error(error)) => Err(error),
        }
    }
}

struct Validation<'s> {
    schema: &'s Schema,
    nesting: Cell<usize>,
    visits: Cell<usize>,
}

impl Validation<'_> {
    fn subschema(&self, id: Id, value: Value<'_>, evaluated: &mut Evaluated) -> Checked {
        let nesting = self.nesting.replace(self.nesting.get() + 1);
        if nesting > MAX_NESTING || self.visits.replace(self.visits.get() + 1) > MAX_VISITS {
            let message = "schema is too complex, or its references form a loop";
            return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message).into());
        }
        let mut own = vec![];
        let checked = self.schema.0[id].iter().try_for_each(|(name, keyword)| {
            match self.keyword(keyword, value, &mut own)? {
                true => Ok(()),
                false if matches!(keyword, Keyword::False) => violation("no value is allowed".to_owned()),
                false => violation(format!("the {} fails \"{name}\"", value.type_name())),
            }
        });
        self.nesting.set(nesting);
        checked.map(|()| evaluated.append(&mut own))
    }

    fn holds(&self, id: Id, value: Value<'_>, evaluated: &mut Evaluated) -> Result<bool, Failure> {
        match self.subschema(id, value, evaluated) {
            Err(Failure::Violation(_)) => Ok(false),
            other => other.map(|()| true),
        }
    }

    fn inner(&self, id: Id, step: &dyn std::fmt::Display, value: Value<'_>) -> Checked {
        let mut checked = self.subschema(id, value, &mut vec![]);
        if let Err(Failure::Violation(violation)) = &mut checked {
            violation.steps.push(step.to_string());
        }
        checked
    }

    /// A flat match over the keywords. One that is about another type holds.
    fn keyword(
        &self,
        keyword: &Keyword,
        value: Value<'_>,
        evaluated: &mut Evaluated,
    ) -> Result<bool, Failure> {
        let has =
            |property: &Option<Vec<u8>>| property.as_ref().is_none_or(|key| value.member(key).is_some());
        Ok(match (keyword, value) {
            (Keyword::False, _) => false,
            (Keyword::Type(types), _) => types.iter().any(|ty| has_type(value, ty)),
            (Keyword::Among(keys), _) => keys.contains(&key::of(value)),
            (Keyword::MultipleOf(factor), Value::Number(number)) => {
                number.to_numeric().rem(factor)?.is_zero()
            }
            (Keyword::Limit(limit, fails), Value::Number(number)) => {
                !fails.contains(&number.compare(Number(limit)))
            }
            (Keyword::Size(ty, limit, fails), _) if *ty == value.type_name() => {
                size(value).cmp(limit) != *fails
            }
            (Keyword::Pattern(pattern), Value::String(text)) => pattern.is_match(text)?,
            (Keyword::UniqueItems, Value::Array(items)) => {
                items.iter().map(key::of).collect::<FxHashSet<_>>().len() == items.len()
            }
            (Keyword::Required(condition, keys), Value::Object(object)) if has(condition) => {
                let missing = keys.iter().find(|key| object.get(key).is_none());
                missing
                    .map_or(Ok(()), |key| violation(format!("\"{}\" is required", name(key))))
                    .map(|()| true)?
            }
            (Keyword::Items { prefix, rest }, Value::Array(_)) => {
                self.children(value, evaluated, |at| prefix.get(at).copied().or(*rest)).map(|()| true)?
            }
            (Keyword::Contains { schema, min, max }, Value::Array(items)) => {
                (*min..=*max).contains(&self.contained(*schema, items, evaluated)?)
            }
            (Keyword::Properties { named, patterns, rest }, Value::Object(object)) => {
                self.properties(object, named, patterns, *rest, evaluated).map(|()| true)?
            }
            (Keyword::PropertyNames(id), Value::Object(object)) => object
                .iter()
                .try_for_each(|(key, _)| self.inner(*id, &name(key), Value::String(key)))
                .map(|()| true)?,
            (Keyword::Apply(condition, id), _) if has(condition) => {
                self.subschema(*id, value, evaluated).map(|()| true)?
            }
            (Keyword::Count(all, allowed), _) => {
                let count = |count, id: &Id| {
                    self.holds(*id, value, evaluated).map(|holds| count + usize::from(holds))
                };
                allowed.contains(&all.iter().try_fold(0, count)?)
            }
            (Keyword::If { condition, then, otherwise }, _) => {
                let branch = if self.holds(*condition, value, evaluated)? { then } else { otherwise };
                branch.map_or(Ok(()), |id| self.subschema(id, value, evaluated)).map(|()| true)?
            }
            (Keyword::Unevaluated(ty, id), _) if *ty == value.type_name() => {
                let seen: FxHashSet<usize> = evaluated.iter().copied().collect();
                self.children(value, evaluated, |at| (!seen.contains(&at)).then_some(*id)).map(|()| true)?
            }
            _ => true,
        })
    }

    /// Checks each element or member against the subschema for its position.
    fn children(
        &self,
        value: Value<'_>,
        evaluated: &mut Evaluated,
        id: impl Fn(usize) -> Option<Id>,
    ) -> Checked {
        let mut check = |at: usize, step: &dyn std::fmt::Display, child| {
            id(at).inspect(|_| evaluated.push(at)).map_or(Ok(()), |id| self.inner(id, step, child))
        };
        match value {
            Value::Array(items) => items.iter().enumerate().try_for_each(|(at, item)| check(at, &at, item)),
            Value::Object(object) => {
                object.iter().enumerate().try_for_each(|(at, (key, member))| check(at, &name(key), member))
            }
            _ => Ok(()),
        }
    }

    fn contained(&self, id: Id, items: Array<'_>, evaluated: &mut Evaluated) -> Result<usize, Failure> {
        let before = evaluated.len();
        for (at, item) in items.iter().enumerate() {
            evaluated.extend(self.holds(id, item, &mut vec![])?.then_some(at));
        }
        Ok(evaluated.len() - before)
    }

    fn properties(
        &self,
        object: Object<'_>,
        named: &FxHashMap<Vec<u8>, Id>,
        patterns: &[(Pattern, Id)],
        rest: Option<Id>,
        evaluated: &mut Evaluated,
    ) -> Checked {
        for (at, (key, value)) in object.iter().enumerate() {
            let mut ids: smallvec::SmallVec<Id, 2> = named.get(key).copied().into_iter().collect();
            for (pattern, id) in patterns {
                ids.extend(pattern.is_match(key)?.then_some(*id));
            }
            ids.extend(rest.filter(|_| ids.is_empty()));
            evaluated.extend(ids.first().map(|_| at));
            ids.iter().try_for_each(|id| self.inner(*id, &name(key), value))?;
        }
        Ok(())
    }
}

fn violation(reason: String) -> Checked {
    Err(Failure::Violation(Violation { steps: vec![], reason }))
}

fn has_type(value: Value<'_>, ty: &str) -> bool {
    match value {
        Value::Number(number) if ty == "integer" => number.parts().2.is_empty(),
        _ => value.type_name() == ty,
    }
}

fn size(value: Value<'_>) -> usize {
    match value {
        Value::String(text) => name(text).chars().count(),
        Value::Array(items) => items.len(),
        Value::Object(object) => object.len(),
        _ => 0,
    }
}
