//! The stages that make one document of each: `$project`, `$addFields`, `$set`, `$unset`, `$replaceRoot` and `$replaceWith`.

use super::expression::Expression;
use super::path::{Path, Step};
use super::projection::Projection;
use super::typed::{is_object, is_scalar};
use super::{Budget, Compiled, check_options, is_operator, name};
use crate::args::{bytes, invalid};
use sql_types::types::Datum;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{self, Object, Value};
use sql_types::{Result, SqlError};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

pub(super) enum Reshape {
    /// Nothing is computed.
    Project(Projection),
    Compute(Fields, Others),
    Replace(Expression),
}

/// What becomes of the fields that a stage does not name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Others {
    Kept,
    Dropped,
}

#[derive(Default)]
pub(super) struct Fields(BTreeMap<String, Field>);

enum Field {
    Included,
    Excluded,
    Computed(Expression),
    Nested(Fields),
}

impl Compiled for Reshape {
    const NAME: &'static str = "stage";

    fn parse(source: &Datum) -> Result<Reshape> {
        let stage = match Value::of(bytes(source)?) {
            Value::Object(stage) if stage.len() == 1 => stage.iter().next(),
            _ => None,
        };
        let (stage, operand) = stage.ok_or_else(|| invalid("a stage must be an object with one member"))?;
        match (name(stage), operand) {
            ("$project", Value::Object(fields)) if !fields.is_empty() => project(fields),
            ("$addFields" | "$set", Value::Object(fields)) => {
                Ok(Reshape::Compute(Fields::read(fields, Others::Kept)?, Others::Kept))
            }
            (stage @ ("$project" | "$addFields" | "$set"), _) => {
                Err(invalid(format!("{stage} needs an object with fields")))
            }
            ("$unset", Value::Array(paths)) if !paths.is_empty() => unset(paths.iter()),
            ("$unset", path) => unset(std::iter::once(path)),
            ("$replaceWith", root) => Expression::read(root).map(Reshape::Replace),
            ("$replaceRoot", options) => {
                check_options("$replaceRoot", options, &["newRoot"])?;
                let root =
                    options.member(b"newRoot").ok_or_else(|| invalid("$replaceRoot needs \"newRoot\""))?;
                Expression::read(root).map(Reshape::Replace)
            }
            (stage, _) => Err(SqlError::not_built(format!("the stage \"{stage}\""))),
        }
    }
}

fn project(source: Object<'_>) -> Result<Reshape> {
    let mut fields = Fields::read(source, Others::Dropped)?;
    if !fields.computes() {
        return Projection::parse(&Datum::Bytes(Value::Object(source).to_bytes().into()))
            .map(Reshape::Project);
    }
    if matches!(fields.0.entry("_id".to_owned()).or_insert(Field::Included), Field::Excluded) {
        fields.0.remove("_id");
    }
    match fields.any(|field| matches!(field, Field::Excluded)) {
        true => Err(invalid("a projection cannot both compute and exclude fields")),
        false => Ok(Reshape::Compute(fields, Others::Dropped)),
    }
}

fn unset<'a>(paths: impl Iterator<Item = Value<'a>>) -> Result<Reshape> {
    let members: Option<Vec<_>> =
        paths.map(|path| Some((path.as_str()?.to_owned(), Json::Bool(false)))).collect();
    let members = jsonb::sort_members(members.ok_or_else(|| invalid("$unset needs one or more paths"))?);
    Projection::parse(&Datum::Bytes(jsonb::encode(&Json::Object(members))?)).map(Reshape::Project)
}

impl Reshape {
    pub(super) fn apply(&self, document: Value<'_>) -> Result<Json> {
        let budget = &mut Budget::new("a stage");
        match self {
            Reshape::Project(projection) => Ok(projection.apply(document)),
            Reshape::Compute(fields, others) => fields.of_object(document, *others, document, budget),
            Reshape::Replace(root) => match root.evaluate(document, budget)? {
                Some(Json::Object(members)) if !is_scalar(&members) => Ok(Json::Object(members)),
                _ => Err(invalid("the new root of a document must be an object")),
            },
        }
    }
}

impl Fields {
    fn read(source: Object<'_>, others: Others) -> Result<Fields> {
        let mut fields = Fields::default();
        fields.add_all(source, "", others).map(|()| fields)
    }

    fn add_all(&mut self, source: Object<'_>, prefix: &str, others: Others) -> Result<()> {
        for (key, value) in source.iter() {
            let path = format!("{prefix}{}", name(key));
            let flag = |stays| if stays { Field::Included } else { Field::Excluded };
            let field = match (value, others) {
                (Value::Bool(stays), Others::Dropped) => flag(stays),
                (Value::Number(number), Others::Dropped) => flag(number.parts().0 != 0),
                (Value::Object(inner), Others::Dropped) if inner.is_empty() => {
                    return Err(invalid(format!("the projection of \"{path}\" is empty")));
                }
                (Value::Object(inner), _) if inner.iter().any(|(key, _)| !is_operator(key)) => {
                    self.add_all(inner, &format!("{path}."), others)?;
                    continue;
                }
                _ => Field::Computed(Expression::read(value)?),
            };
            if !self.add(&Path::parse(&path)?.steps, field) {
                return Err(invalid(format!("path \"{path}\" overlaps another in the stage")));
            }
        }
        Ok(())
    }

    /// Returns whether the path was free.
    fn add(&mut self, steps: &[Step], field: Field) -> bool {
        let Some((step, rest)) = steps.split_first() else { return false };
        match self.0.entry(step.key.clone()) {
            Entry::Vacant(place) if rest.is_empty() => {
                place.insert(field);
                true
            }
            place => match place.or_insert_with(|| Field::Nested(Fields::default())) {
                Field::Nested(inner) => inner.add(rest, field),
                _ => false,
            },
        }
    }

    fn any(&self, test: fn(&Field) -> bool) -> bool {
        self.0
            .values()
            .any(|field| if let Field::Nested(inner) = field { inner.any(test) } else { test(field) })
    }

    fn computes(&self) -> bool {
        self.any(|field| matches!(field, Field::Computed(_)))
    }

    /// Each element of an array gets the fields. A scalar becomes an object if it gets a computed one.
    fn of_value(
        &self,
        value: Value<'_>,
        others: Others,
        root: Value<'_>,
        budget: &mut Budget,
    ) -> Result<Option<Json>> {
        match value {
            Value::Array(items) => {
                let items =
                    items.iter().filter_map(|item| self.of_value(item, others, root, budget).transpose());
                Ok(Some(Json::Array(items.collect::<Result<_>>()?)))
            }
            _ if is_object(value) || self.computes() => self.of_object(value, others, root, budget).map(Some),
            _ => Ok(None),
        }
    }

    fn of_object(
        &self,
        value: Value<'_>,
        others: Others,
        root: Value<'_>,
        budget: &mut Budget,
    ) -> Result<Json> {
        let mut members = vec![];
        if let (Value::Object(object), Others::Kept, true) = (value, others, is_object(value)) {
            let unnamed = object.iter().filter(|(key, _)| !self.0.contains_key(name(key)));
            members.extend(unnamed.map(|(key, member)| (name(key).to_owned(), member.to_tree())));
        }
        for (key, field) in &self.0 {
            budget.spend(size_of::<Json>() + key.len())?;
            let old = value.member(key.as_bytes());
            let new = match field {
                Field::Included => old.map(Value::to_tree),
                Field::Excluded => None,
                Field::Computed(expression) => expression.evaluate(root, budget)?,
                Field::Nested(inner) => inner.of_value(old.unwrap_or(Value::Null), others, root, budget)?,
            };
            members.extend(new.map(|new| (key.clone(), new)));
        }
        Ok(Json::Object(jsonb::sort_members(members)))
    }
}

/// Sets a field as `$lookup` does: whatever is not an object on the way becomes one.
pub(super) fn put(document: Json, steps: &[Step], value: Json) -> Json {
    let Some((step, rest)) = steps.split_first() else { return value };
    let mut members = match document {
        Json::Object(members) if !is_scalar(&members) => members,
        _ => vec![],
    };
    let old = members.iter().position(|(key, _)| *key == step.key).map(|at| members.remove(at).1);
    members.push((step.key.clone(), put(old.unwrap_or(Json::Null), rest, value)));
    Json::Object(jsonb::sort_members(members))
}
