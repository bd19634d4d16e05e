//! The keys that a document has at several paths: one tuple for each element of an array on the way.
//!
//! Paths through the same array take their values from the same element. Paths through different arrays are refused, as in
//! MongoDB: their tuples would multiply.

use super::key::{self, EMPTY_ARRAY};
use super::order::NULL;
use super::path::{Path, Step};
use crate::args::invalid;
use sql_types::Result;
use sql_types::types::jsonb::{Array, Value};

#[derive(Default)]
pub struct Keys {
    /// One at least, each with a key for every path. They may repeat.
    pub tuples: Vec<Vec<Vec<u8>>>,
    /// By path: whether it leads to or through an array.
    pub is_multikey: Vec<bool>,
}

/// How far a path has been followed.
#[derive(Clone)]
enum Place<'a, 'p> {
    Key(Vec<u8>),
    /// These steps go on in each element.
    Elements(Array<'a>, &'p [Step]),
}

pub fn of(document: Value<'_>, paths: &[Path]) -> Result<Keys> {
    let start = |path| start(document, path);
    let mut keys = Keys { tuples: vec![], is_multikey: vec![false; paths.len()] };
    keys.expand(paths.iter().map(start).collect::<Result<_>>()?, paths)?;
    Ok(keys)
}

fn start<'a, 'p>(document: Value<'a>, path: &'p Path) -> Result<Place<'a, 'p>> {
    match path.steps.split_first() {
        Some((first, rest)) => follow(first.of_root(document), rest),
        None => follow(Some(document), &[]),
    }
}

fn follow<'a, 'p>(value: Option<Value<'a>>, steps: &'p [Step]) -> Result<Place<'a, 'p>> {
    match (value, steps) {
        (None, _) => Ok(Place::Key(vec![NULL])),
        (Some(Value::Array(items)), [Step { position: Some(at), key, .. }, rest @ ..]) => {
            if items.iter().any(|item| item.member(key.as_bytes()).is_some()) {
                return Err(invalid(format!(
                    "\"{key}\" is both a position in an array and a field of its elements"
                )));
            }
            follow(items.iter().nth(*at), rest)
        }
        (Some(Value::Array(items)), _) => Ok(Place::Elements(items, steps)),
        (Some(value), []) => Ok(Place::Key(key::of(value))),
        (Some(value), [step, rest @ ..]) => follow(value.member(step.key.as_bytes()), rest),
    }
}

/// `item` is `None` for an empty array.
fn in_element<'a, 'p>(place: &Place<'a, 'p>, item: Option<Value<'a>>) -> Result<Place<'a, 'p>> {
    match (place, item) {
        (Place::Key(_), _) => Ok(place.clone()),
        (Place::Elements(_, []), _) => Ok(Place::Key(item.map_or(vec![EMPTY_ARRAY], key::of))),
        (Place::Elements(_, steps), _) => follow(item.filter(|item| matches!(item, Value::Object(_))), steps),
    }
}

impl Keys {
    fn expand(&mut self, places: Vec<Place<'_, '_>>, paths: &[Path]) -> Result<()> {
        let mut shared: Option<(usize, Array<'_>)> = None;
        for (at, place) in places.iter().enumerate() {
            let Place::Elements(items, _) = place else { continue };
            self.is_multikey[at] = true;
            let (first, array) = *shared.get_or_insert((at, *items));
            if !array.is(*items) {
                let (first, second) = (&paths[first], &paths[at]);
                return Err(invalid(format!(
                    "cannot index or sort by the parallel arrays \"{first}\" and \"{second}\""
                )));
            }
        }
        let Some((_, items)) = shared else {
            let key = |place| if let Place::Key(key) = place { Some(key) } else { None };
            self.tuples.push(places.into_iter().filter_map(key).collect());
            return Ok(());
        };
        for item in items.iter().map(Some).chain(items.is_empty().then_some(None)) {
            self.expand(places.iter().map(|place| in_element(place, item)).collect::<Result<_>>()?, paths)?;
        }
        Ok(())
    }
}
