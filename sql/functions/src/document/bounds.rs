//! The `keys` that a document must have to match a filter.

use super::filter::{Comparison, Filter, Node, Test};
use super::id;
use super::key::{self, EMPTY_ARRAY};
use super::order::{NULL, NUMBER, OBJECT, STRING, rank};
use super::path::Path;
use sql_types::types::json::Json;
use sql_types::types::jsonb::Value;

/// `$or`s of one filter that are tried, and the arms that one may have.
const MAX_ALTERNATIVES: usize = 4;
const MAX_ARMS: usize = 256;

/// The keys from `lo` up to but without `hi`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Interval {
    pub lo: Vec<u8>,
    pub hi: Vec<u8>,
}

/// Ascending and apart.
pub type Intervals = Vec<Interval>;

/// What predicates that all have to hold say of a document.
#[derive(Debug, Default)]
pub struct Bounds {
    /// The document has a key at the path in the intervals. With an array, each of these may be met by another key.
    keys: Vec<(Path, Intervals)>,
    /// For each `$or`, the bounds of its arms.
    pub alternatives: Vec<Vec<Bounds>>,
}

impl Interval {
    /// All keys.
    pub fn whole() -> Interval {
        Interval { lo: vec![EMPTY_ARRAY], hi: vec![u8::MAX] }
    }

    fn point(key: Vec<u8>) -> Interval {
        Interval { hi: behind(&key), lo: key }
    }

    pub fn is_point(&self) -> bool {
        self.hi.strip_suffix(&[0]) == Some(&self.lo[..])
    }

    /// The primary keys that its `_id`s lie between, both included; `None` at an open end. `None` as a whole: it has no `_id`.
    pub fn ids(&self) -> Option<[Option<String>; 2]> {
        let string = |key: &[u8]| {
            let text = std::str::from_utf8(key.strip_prefix(&[STRING])?).ok()?;
            Some(text.trim_end_matches('\0').to_owned())
        };
        let integer = |mut key: &[u8], open: i64| match key::read(&mut key) {
            Some(Json::Number(number)) => id::of_integer(number.trunc(0).to_i64().unwrap_or(open)),
            _ => id::of_integer(open),
        };
        let uuid = |mut key: &[u8]| id::to_text(key::read(&mut key)?).ok();
        match *self.lo.first()? {
            STRING => Some([string(&self.lo), string(&self.hi)]),
            NUMBER => Some([Some(integer(&self.lo, i64::MIN)), Some(integer(&self.hi, i64::MAX))]),
            OBJECT => Some([uuid(&self.lo).or_else(|| Some(id::UUID.to_string())), uuid(&self.hi)]),
            _ => None,
        }
    }
}

/// The keys that are in both.
pub fn intersection(a: &[Interval], b: &[Interval]) -> Intervals {
    let (mut both, mut i, mut j) = (vec![], 0, 0);
    while let Some((a, b)) = a.get(i).zip(b.get(j)) {
        let (lo, hi) = ((&a.lo).max(&b.lo), (&a.hi).min(&b.hi));
        both.extend((lo < hi).then(|| Interval { lo: lo.clone(), hi: hi.clone() }));
        if a.hi <= b.hi { i += 1 } else { j += 1 }
    }
    both
}

impl Bounds {
    pub fn add_filter(&mut self, filter: &Filter) {
        self.add(&filter.0, &Path::default());
    }

    /// What each predicate on a path allows.
    pub fn of<'b>(&'b self, path: &'b Path) -> impl Iterator<Item = &'b Intervals> {
        self.keys.iter().filter(move |(own, _)| own == path).map(|(_, intervals)| intervals)
    }

    /// `within`: the array whose element the node is about.
    fn add(&mut self, node: &Node, within: &Path) {
        node.for_each_conjunct(&mut |conjunct| match conjunct {
            // In an element that is an array itself, a position means something else than in the whole path.
            Node::Test(path, _) if path.has_position() && !within.steps.is_empty() => {}
            Node::Test(path, test) => {
                let path = Path { steps: [&within.steps[..], &path.steps].concat() };
                if let Test::ElementDocument(inner) = test {
                    return self.add(inner, &path);
                }
                // A position also counts as a field that the elements lack, and they have no key for that.
                let is_usable =
                    |keys: &Intervals| !path.has_position() || keys.iter().all(|it| it.lo != [NULL]);
                let keys = intervals(test).filter(is_usable);
                self.keys.extend(keys.map(|keys| (path, keys)));
            }
            Node::Any(arms) if self.alternatives.len() < MAX_ALTERNATIVES && arms.len() <= MAX_ARMS => {
                let of_arm = |arm| {
                    let mut bounds = Bounds::default();
                    bounds.add(arm, within);
                    bounds
                };
                self.alternatives.push(arms.iter().map(of_arm).collect());
            }
            _ => {}
        });
    }
}

/// `None`: any key may pass.
fn intervals(test: &Test) -> Option<Intervals> {
    match test {
        Test::Compare(Comparison::Eq, operand) => Some(points(std::slice::from_ref(operand))),
        Test::In(list) => Some(points(list)),
        Test::Compare(comparison, operand) => range(*comparison, Value::of(operand)),
        Test::Regex(pattern) => {
            let mut end = pattern.prefix.clone();
            let last = end.pop()?;
            end.push((last..=char::MAX).nth(1)?);
            let key = |text: &str| [&[STRING], text.as_bytes()].concat();
            Some(vec![Interval { lo: key(&pattern.prefix), hi: key(&end) }])
        }
        Test::Element(tests) => {
            let mut all: Option<Intervals> = None;
            tests.for_each_conjunct(&mut |node| {
                // The elements of an element have no keys.
                if let Node::Test(_, test @ (Test::Compare(..) | Test::In(_) | Test::Regex(_))) = node
                    && let Some(own) = intervals(test)
                {
                    all = Some(all.as_ref().map_or_else(|| own.clone(), |all| intersection(all, &own)));
                }
            });
            all
        }
        _ => None,
    }
}

/// An array equals an element of the document's, or the whole of it: then the document has the key of its first element.
fn points(operands: &[Vec<u8>]) -> Intervals {
    let mut keys = vec![];
    for operand in operands.iter().map(|operand| Value::of(operand)) {
        keys.push(key::of(operand));
        if let Value::Array(items) = operand {
            keys.push(items.iter().next().map_or(vec![EMPTY_ARRAY], key::of));
        }
    }
    keys.sort_unstable();
    keys.dedup();
    keys.into_iter().map(Interval::point).collect()
}

fn range(comparison: Comparison, operand: Value<'_>) -> Option<Intervals> {
    if matches!(operand, Value::Array(_)) {
        return None;
    }
    let (key, first, end) = (key::of(operand), vec![rank(operand)], vec![rank(operand) + 1]);
    let (lo, hi) = match comparison {
        Comparison::Eq => (key.clone(), behind(&key)),
        Comparison::Lt => (first, key),
        Comparison::Lte => (first, behind(&key)),
        Comparison::Gt => (behind(&key), end),
        Comparison::Gte => (key, end),
    };
    Some((lo < hi).then_some(Interval { lo, hi }).into_iter().collect())
}

fn behind(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
