//! The members of a document that a path can reach. Only those are decoded for it.

use crate::args::{bytes, text};
use crate::recent;
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonb::Value;
use sql_types::types::jsonpath::{Expr, Method, Path, Step};
use std::collections::BTreeSet;
use std::rc::Rc;

#[derive(Debug)]
pub(in crate::json) struct ProjectedPath {
    pub(in crate::json) path: Path,
    /// `None`: it may need the whole document.
    keys: Option<BTreeSet<String>>,
}

impl ProjectedPath {
    pub(in crate::json) fn parse(text: &str) -> Result<ProjectedPath> {
        let (path, mut keys) = (Path::parse(text)?, BTreeSet::new());
        let keys = collect_keys(&path.root, &mut keys).map(|()| keys);
        Ok(ProjectedPath { path, keys })
    }

    pub(in crate::json) fn of(path: &Datum) -> Result<Rc<ProjectedPath>> {
        recent::parsed(path, || ProjectedPath::parse(text(path)?))
    }

    /// What `$` stands for.
    pub(in crate::json) fn root(&self, document: &Datum) -> Result<Json> {
        Ok(match (Value::of(bytes(document)?), &self.keys) {
            (Value::Object(object), Some(keys)) => {
                let member = |key: &String| Some((key.clone(), object.get(key.as_bytes())?.to_tree()));
                Json::Object(keys.iter().filter_map(member).collect())
            }
            (whole, _) => whole.to_tree(),
        })
    }
}

/// `None`: some `$` is not followed by a key, or `keyvalue()` shows an offset in the document.
fn collect_keys(expr: &Expr, keys: &mut BTreeSet<String>) -> Option<()> {
    match expr {
        Expr::Root => None,
        Expr::Null | Expr::Bool(_) | Expr::Number(_) | Expr::Text(_) => Some(()),
        Expr::Variable(_) | Expr::Current | Expr::Last => Some(()),
        Expr::Binary(_, left, right) => collect_keys(left, keys).and_then(|()| collect_keys(right, keys)),
        Expr::Plus(inner) | Expr::Minus(inner) | Expr::Not(inner) | Expr::IsUnknown(inner) => {
            collect_keys(inner, keys)
        }
        Expr::Exists(inner) | Expr::LikeRegex { value: inner, .. } => collect_keys(inner, keys),
        Expr::Steps(start, steps) => {
            match (&**start, steps.first()) {
                (Expr::Root, Some(Step::Key(key))) => _ = keys.insert(key.clone()),
                _ => collect_keys(start, keys)?,
            }
            steps.iter().try_for_each(|step| collect_keys_of_step(step, keys))
        }
    }
}

fn collect_keys_of_step(step: &Step, keys: &mut BTreeSet<String>) -> Option<()> {
    match step {
        Step::Method(Method::KeyValue) => None,
        Step::Filter(predicate) => collect_keys(predicate, keys),
        Step::Elements(subscripts) => {
            let mut bounds = subscripts.iter().flat_map(|(from, to)| std::iter::once(from).chain(to));
            bounds.try_for_each(|bound| collect_keys(bound, keys))
        }
        Step::Key(_) | Step::AnyKey | Step::AnyElement | Step::AnyLevel(..) | Step::Method(_) => Some(()),
        Step::DateTime(_) | Step::Decimal(_) | Step::Temporal(..) => Some(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_use_of_the_root_counts() {
        let keys = |path| ProjectedPath::parse(path).unwrap().keys.map(|keys| Vec::from_iter(keys).concat());
        assert_eq!(keys("$.b[$.c to $.d] ? (@.x > -$.a && exists($.e.y))").as_deref(), Some("abcde"));
        for whole in ["$", "$.*", "$[0].a", "$ ? (@.a > 1)", "$.a ? (@ == $)", "$.a.keyvalue()", "$.size()"] {
            assert_eq!(keys(whole), None, "{whole}");
        }
    }
}
