//! `doc_sort_key`: bytes that order documents as a sort such as `{"total": -1}` does.
//!
//! They are the `key` of each path, complemented if it descends, and last that of `_id`, in the direction of the path before it.
//! Of the tuples that arrays give, the one that sorts first counts.

use super::path::Path;
use super::{Compiled, id, key, keys};
use crate::args::{invalid, text};
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::json::{self, Json};
use sql_types::types::jsonb::Value;

/// As many as an index has columns.
const MAX_PATHS: usize = 32;

#[derive(Debug)]
pub struct Sort {
    pub paths: Vec<Path>,
    /// For each path, and then for `_id`.
    pub descends: Vec<bool>,
}

impl Compiled for Sort {
    const NAME: &'static str = "sort";

    /// The argument is json: jsonb would lose the order of the paths.
    fn parse(source: &Datum) -> Result<Sort> {
        let Json::Object(members) = json::parse(text(source)?)? else {
            return Err(invalid("a sort must be an object"));
        };
        if members.len() > MAX_PATHS {
            return Err(invalid(format!("a sort has at most {MAX_PATHS} paths")));
        }
        let paths = members.iter().map(|(path, _)| Path::parse(path)).collect::<Result<Vec<_>>>()?;
        let descends = members.iter().map(|(_, direction)| descends(direction)).collect::<Result<_>>()?;
        let mut sort = Sort { paths, descends };
        if sort.paths.pop_if(|last| last.is_id()).is_none() {
            sort.descends.push(sort.descends.last() == Some(&true));
        }
        Ok(sort)
    }
}

pub(super) fn descends(direction: &Json) -> Result<bool> {
    match direction {
        Json::Number(number) if number.abs().compare(&sql_types::types::Numeric::from_i64(1)).is_eq() => {
            Ok(number.signum() < 0)
        }
        _ => Err(invalid("a sort direction must be 1 or -1")),
    }
}

impl Sort {
    pub(super) fn key(&self, document: Value<'_>) -> Result<Vec<u8>> {
        let id = key::of(document.member(b"_id").unwrap_or(Value::Null));
        let joined = |tuple: Vec<Vec<u8>>| {
            let mut all = vec![];
            for (key, descends) in tuple.iter().chain([&id]).zip(&self.descends) {
                let start = all.len();
                all.extend_from_slice(key);
                if *descends {
                    key::complement(&mut all[start..]);
                }
            }
            all
        };
        Ok(keys::of(document, &self.paths)?.tuples.into_iter().map(joined).min().unwrap_or_default())
    }

    /// The keys of the paths and the `_id` that a result of `key` is made of. `None`: it is no such result.
    pub fn split(&self, mut whole: &[u8]) -> Option<(Vec<Vec<u8>>, String)> {
        let (mut keys, mut last) = (vec![], None);
        for descends in &self.descends {
            let mut own = whole.to_vec();
            if *descends {
                key::complement(&mut own);
            }
            let mut rest = &own[..];
            last = Some(key::read(&mut rest)?);
            own.truncate(own.len() - rest.len());
            whole = &whole[own.len()..];
            keys.push(own);
        }
        keys.pop();
        Some((keys, id::to_text(last?).ok()?))
    }
}
