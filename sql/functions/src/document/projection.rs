//! Projections: `{"a.b": 1}` keeps fields, `{"a": 0}` drops them. `_id` stays unless it is dropped.

use super::path::Path;
use super::typed::is_object;
use super::{Compiled, is_operator, name, unknown};
use crate::args::{bytes, invalid};
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{Object, Value};
use sql_types::{Result, SqlError};
use std::collections::BTreeMap;

pub(super) struct Projection {
    named: Fields,
    /// Whether the named fields are those that stay.
    includes: bool,
}

/// A field without inner ones is named as a whole.
#[derive(Default)]
struct Fields(BTreeMap<String, Fields>);

impl Compiled for Projection {
    const NAME: &'static str = "projection";

    fn parse(source: &Datum) -> Result<Projection> {
        let Value::Object(object) = Value::of(bytes(source)?) else {
            return Err(invalid("a projection must be an object"));
        };
        let mut paths = vec![];
        flatten(object, "", &mut paths)?;
        let id = paths.extract_if(.., |(path, _)| path.is_id()).last().map(|(_, stays)| stays);
        let includes = paths.first().map(|(_, stays)| *stays).or(id).unwrap_or(false);
        let mut named = Fields::default();
        for (path, stays) in &paths {
            if *stays != includes {
                return Err(invalid("a projection cannot both include and exclude fields"));
            }
            named.add(path)?;
        }
        if id.unwrap_or(true) == includes {
            named.0.entry("_id".to_owned()).or_default();
        }
        Ok(Projection { named, includes })
    }
}

/// `{"a": {"b": 1}}` is `{"a.b": 1}`.
fn flatten(object: Object<'_>, prefix: &str, paths: &mut Vec<(Path, bool)>) -> Result<()> {
    for (key, value) in object.iter() {
        let path = format!("{prefix}{}", name(key));
        match value {
            _ if is_operator(key) => return Err(unknown("projection", name(key))),
            Value::Bool(stays) => paths.push((Path::parse(&path)?, stays)),
            Value::Number(number) => paths.push((Path::parse(&path)?, number.parts().0 != 0)),
            Value::Object(inner) if !inner.is_empty() => flatten(inner, &format!("{path}."), paths)?,
            _ => return Err(SqlError::not_built(format!("the computed field \"{path}\" in a projection"))),
        }
    }
    Ok(())
}

impl Fields {
    fn add(&mut self, path: &Path) -> Result<()> {
        let (mut fields, mut is_new) = (self, false);
        for step in &path.steps {
            is_new = !fields.0.contains_key(&step.key);
            fields = fields.0.entry(step.key.clone()).or_default();
            if !is_new && fields.0.is_empty() {
                break;
            }
        }
        if is_new {
            Ok(())
        } else {
            Err(invalid(format!("path \"{path}\" overlaps another in the projection")))
        }
    }
}

impl Projection {
    pub(super) fn apply(&self, document: Value<'_>) -> Json {
        self.of_value(document, &self.named).unwrap_or(Json::Object(vec![]))
    }

    fn of_value(&self, value: Value<'_>, named: &Fields) -> Option<Json> {
        let member = |(key, value): (&[u8], Value<'_>)| {
            let kept = match named.0.get(name(key)) {
                Some(inner) if !inner.0.is_empty() => self.of_value(value, inner),
                whole => (whole.is_some() == self.includes).then(|| value.to_tree()),
            };
            Some((name(key).to_owned(), kept?))
        };
        match value {
            Value::Object(object) if is_object(value) => {
                Some(Json::Object(object.iter().filter_map(member).collect()))
            }
            Value::Array(items) => {
                Some(Json::Array(items.iter().filter_map(|item| self.of_value(item, named)).collect()))
            }
            scalar => (!self.includes).then(|| scalar.to_tree()),
        }
    }
}
