//! Filters, and whether a document matches one. `parse` reads them.

mod parse;

pub(super) use parse::{has_operators, of_object, of_operators};

use super::order::compare;
use super::path::{Leaves, Path};
use super::pattern::Pattern;
use super::typed::{Type, is_object};
use sql_types::Result;
use sql_types::types::Numeric;
use sql_types::types::jsonb::Value;
use std::cmp::Ordering;

#[derive(Debug)]
pub struct Filter(pub(super) Node);

#[derive(Debug)]
pub(super) enum Node {
    All(Vec<Node>),
    Any(Vec<Node>),
    Not(Box<Node>),
    /// One of the values at the path passes.
    Test(Path, Test),
}

/// A stored jsonb value.
pub(super) type Operand = Vec<u8>;

#[derive(Debug)]
pub(super) enum Test {
    /// Only values of the operand's type pass.
    Compare(Comparison, Operand),
    /// Ascending.
    In(Vec<Operand>),
    Exists,
    Type(Vec<Type>),
    Regex(Box<Pattern>),
    Mod {
        divisor: Numeric,
        remainder: Numeric,
    },
    Size(usize),
    /// `$elemMatch` with operators: an element passes all of them. Their paths are empty.
    Element(Box<Node>),
    /// `$elemMatch` with a filter: an element matches it.
    ElementDocument(Box<Node>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Eq,
    Lt,
    Lte,
    Gt,
    Gte,
}

impl Filter {
    pub fn matches(&self, document: Value<'_>) -> Result<bool> {
        self.0.matches(document)
    }
}

impl Node {
    pub(super) fn matches(&self, document: Value<'_>) -> Result<bool> {
        self.holds(&|path, test| test.passes_at(path, document))
    }

    fn holds(&self, leaf: &impl Fn(&Path, &Test) -> Result<bool>) -> Result<bool> {
        match self {
            Node::All(parts) => any(parts, |part| Ok(!part.holds(leaf)?)).map(|fails| !fails),
            Node::Any(parts) => any(parts, |part| part.holds(leaf)),
            Node::Not(inner) => Ok(!inner.holds(leaf)?),
            Node::Test(path, test) => leaf(path, test),
        }
    }

    /// What it says of every document, if empty lists decide that.
    pub(super) fn constant(&self) -> Option<bool> {
        let (parts, decisive) = match self {
            Node::All(parts) => (parts, false),
            Node::Any(parts) => (parts, true),
            Node::Not(inner) => return inner.constant().map(|holds| !holds),
            Node::Test(_, test) => return matches!(test, Test::In(list) if list.is_empty()).then_some(false),
        };
        let known: Vec<Option<bool>> = parts.iter().map(Node::constant).collect();
        if known.contains(&Some(decisive)) {
            Some(decisive)
        } else {
            (!known.contains(&None)).then_some(!decisive)
        }
    }

    /// Whether the path of each test is accepted.
    pub(super) fn all_paths(&self, accepts: &dyn Fn(&Path) -> bool) -> bool {
        match self {
            Node::All(parts) | Node::Any(parts) => parts.iter().all(|part| part.all_paths(accepts)),
            Node::Not(inner) => inner.all_paths(accepts),
            Node::Test(path, _) => accepts(path),
        }
    }

    /// Visits the parts that all have to hold.
    pub(super) fn for_each_conjunct<'n>(&'n self, visit: &mut dyn FnMut(&'n Node)) {
        match self {
            Node::All(parts) => parts.iter().for_each(|part| part.for_each_conjunct(visit)),
            Node::Any(parts) if parts.len() == 1 => parts[0].for_each_conjunct(visit),
            _ => visit(self),
        }
    }
}

impl Test {
    fn passes_at(&self, path: &Path, document: Value<'_>) -> Result<bool> {
        let is_of_array = matches!(self, Test::Size(_) | Test::Element(_) | Test::ElementDocument(_));
        let leaves = if is_of_array { Leaves::Whole } else { Leaves::WithElements };
        path.any(document, leaves, &mut |value| self.passes(value))
    }

    /// Whether an element makes its array pass. `rest` is the part of the test's path behind the array.
    pub(super) fn is_met_by(&self, item: Value<'_>, rest: &Path) -> Result<bool> {
        match self {
            _ if !rest.steps.is_empty() => Ok(is_object(item) && self.passes_at(rest, item)?),
            Test::Element(tests) => tests.holds(&|_, test| test.passes(Some(item))),
            Test::ElementDocument(filter) => {
                Ok(matches!(Type::of(item), Type::Object | Type::Array) && filter.matches(item)?)
            }
            _ => self.passes(Some(item)),
        }
    }

    /// A missing value compares as null.
    fn passes(&self, found: Option<Value<'_>>) -> Result<bool> {
        let value = found.unwrap_or(Value::Null);
        Ok(match (self, value) {
            (Test::Compare(comparison, operand), _) => {
                let operand = Value::of(operand);
                Type::of(value) == Type::of(operand) && comparison.accepts(compare(value, operand))
            }
            (Test::In(list), _) => list.binary_search_by(|item| compare(Value::of(item), value)).is_ok(),
            (Test::Exists, _) => found.is_some(),
            (Test::Type(types), _) => found.is_some() && types.contains(&Type::of(value)),
            (Test::Regex(pattern), Value::String(text)) => pattern.is_match(text)?,
            (Test::Mod { divisor, remainder }, Value::Number(number)) => {
                number.to_numeric().trunc(0).rem(divisor)?.compare(remainder).is_eq()
            }
            (Test::Size(size), Value::Array(items)) => items.len() == *size,
            (Test::Element(_) | Test::ElementDocument(_), Value::Array(items)) => {
                any(items.iter(), |item| self.is_met_by(item, &Path::default()))?
            }
            _ => false,
        })
    }
}

impl Comparison {
    pub(super) fn accepts(self, order: Ordering) -> bool {
        match self {
            Comparison::Eq => order.is_eq(),
            Comparison::Lt => order.is_lt(),
            Comparison::Lte => order.is_le(),
            Comparison::Gt => order.is_gt(),
            Comparison::Gte => order.is_ge(),
        }
    }
}

fn any<T>(items: impl IntoIterator<Item = T>, test: impl Fn(T) -> Result<bool>) -> Result<bool> {
    for item in items {
        if test(item)? {
            return Ok(true);
        }
    }
    Ok(false)
}
