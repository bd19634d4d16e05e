//! The positional operators. `$` is the element that the filter has matched, `$[]` every element, and `$[name]` each one that
//! matches the array filter of that name. All of them look at the document as it was before the update.

use super::{Change, Found, Update, find, reject_overlap};
use crate::args::invalid;
use crate::document::filter::{self, Filter, Node, Test};
use crate::document::path::{Path, Step};
use crate::document::{Budget, name};
use sql_types::Result;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Object, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Reads `$arrayFilters`, which must define exactly the names that the paths use.
pub(super) fn array_filters(
    given: Option<Object<'_>>,
    changes: &[(Path, Change)],
) -> Result<BTreeMap<String, Node>> {
    let names = changes.iter().flat_map(|(path, _)| &path.steps).filter_map(Step::identifier);
    let mut undefined: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
    let mut filters = BTreeMap::new();
    for (key, value) in given.into_iter().flat_map(Object::iter) {
        let key = name(key);
        let Value::Object(object) = value else { return Err(invalid("an array filter must be an object")) };
        let filter = filter::of_object(object)?;
        if !filter.all_paths(&|path| path.steps.first().is_some_and(|first| first.key == key)) {
            return Err(invalid(format!("the paths in the array filter \"{key}\" must begin with its name")));
        }
        if !undefined.remove(key) {
            return Err(invalid(format!("the update does not use the array filter \"{key}\"")));
        }
        filters.insert(key.to_owned(), filter);
    }
    match undefined.first() {
        Some(key) => Err(invalid(format!("the update has no array filter \"{key}\""))),
        None => Ok(filters),
    }
}

/// The update's changes with positions in place of the operators, in the order of their paths.
pub(super) fn resolve<'u>(
    update: &'u Update,
    document: &mut Json,
    filter: Option<&Filter>,
) -> Result<Vec<(Path, &'u Change)>> {
    let mut pending: Vec<_> = update.changes.iter().map(|(path, change)| (path.clone(), change)).collect();
    let (mut resolved, mut budget) = (vec![], Budget::new("a positional update"));
    while let Some((path, change)) = pending.pop() {
        let Some(at) = path.steps.iter().position(Step::is_positional) else {
            resolved.push((path, change));
            continue;
        };
        let Found::Value(Json::Array(items)) = find(document, &path.steps[..at]) else {
            return Err(invalid(format!("path \"{path}\" needs an array before its positional operator")));
        };
        let positions = match path.steps[at].identifier() {
            Some(name) => selected(items, name, update.array_filters.get(name))?,
            None => vec![matched(items, &path.steps[..at], filter)?],
        };
        budget.spend(positions.len() * bytes_per_element(&path, change)?)?;
        for position in positions {
            let mut path = path.clone();
            path.steps[at] = Step::of_position(position);
            pending.push((path, change));
        }
    }
    reject_overlap(resolved.iter().map(|(path, _)| path).collect(), "an update")?;
    resolved.sort_unstable_by(|(a, _), (b, _)| a.steps.cmp(&b.steps));
    Ok(resolved)
}

/// Each element gets a copy of the path and of the operand, and perhaps the nulls before a position.
fn bytes_per_element(path: &Path, change: &Change) -> Result<usize> {
    let operand = match change {
        Change::Add(number, _) | Change::Multiply(number, _) => number.to_string().len(),
        Change::Unset | Change::CurrentDate | Change::RenameFrom(_) => 0,
        _ => jsonb::encode(&change.initial(path)?.unwrap_or(Json::Null))?.len(),
    };
    let steps: usize = path.steps.iter().map(|step| size_of::<Step>() + step.key.len()).sum();
    let behind = path.steps.iter().skip_while(|step| !step.is_positional());
    let padding: usize = behind.filter_map(|step| Some(step.position?.min(super::MAX_PADDING))).sum();
    Ok(operand + steps + padding * size_of::<Json>())
}

fn selected(items: &[Json], name: &str, filter: Option<&Node>) -> Result<Vec<usize>> {
    let Some(filter) = filter else { return Ok((0..items.len()).collect()) };
    let mut positions = vec![];
    for (position, item) in items.iter().enumerate() {
        let named = jsonb::object_of(&[(name.as_bytes(), Value::of(&jsonb::encode(item)?))]);
        positions.extend(filter.matches(Value::of(&named))?.then_some(position));
    }
    Ok(positions)
}

/// The first element that meets all of the filter's conditions on the elements of the array.
fn matched(items: &[Json], array: &[Step], filter: Option<&Filter>) -> Result<usize> {
    let mut tests = vec![];
    if let Some(filter) = filter {
        filter.0.for_each_conjunct(&mut |node| {
            if let Node::Test(path, test) = node
                && let Some(rest) = path.steps.strip_prefix(array)
                && !(rest.is_empty() && matches!(test, Test::Size(_)))
            {
                tests.push((test, Path { steps: rest.to_vec() }));
            }
        });
    }
    for (position, item) in items.iter().enumerate() {
        let (item, mut meets_all) = (jsonb::encode(item)?, !tests.is_empty());
        for (test, rest) in &tests {
            meets_all = meets_all && test.is_met_by(Value::of(&item), rest)?;
        }
        if meets_all {
            return Ok(position);
        }
    }
    Err(invalid("the positional operator \"$\" needs a filter that matches an element of its array")
        .with_hint("Put several conditions on one element under $elemMatch."))
}
