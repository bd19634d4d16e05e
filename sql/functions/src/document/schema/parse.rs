//! Reads a schema. A keyword that the specification does not have is an annotation, and so is `format`.

use super::{Id, Keyword, Schema};
use crate::args::{bytes, invalid};
use crate::document::pattern::Pattern;
use crate::document::{Compiled, key, name};
use rustc_hash::FxHashMap;
use sql_types::types::Datum;
use sql_types::types::jsonb::{self, Object, Value};
use sql_types::{Result, SqlError};
use std::cmp::Ordering::{Equal, Greater, Less};

const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];
/// They would be ignored, though their writer expects a check: those of other drafts and of MongoDB, and dynamic references.
const REFUSED: [&str; 6] =
    ["$dynamicRef", "$recursiveRef", "$jsonSchema", "additionalItems", "bsonType", "dependencies"];

impl Compiled for Schema {
    const NAME: &'static str = "schema";

    fn parse(source: &Datum) -> Result<Schema> {
        let root = Value::of(bytes(source)?);
        let mut parser = Parser { root, pending: vec![root], references: FxHashMap::default() };
        let mut all = vec![];
        while let Some(next) = parser.pending.get(all.len()).copied() {
            all.push(parser.keywords(next, all.is_empty())?);
        }
        Ok(Schema(all))
    }
}

struct Parser<'a> {
    root: Value<'a>,
    /// All subschemas that have an id so far.
    pending: Vec<Value<'a>>,
    references: FxHashMap<&'a str, Id>,
}

impl<'a> Parser<'a> {
    fn id(&mut self, subschema: Value<'a>) -> Id {
        self.pending.push(subschema);
        self.pending.len() - 1
    }

    fn keywords(&mut self, subschema: Value<'a>, is_root: bool) -> Result<Vec<(String, Keyword)>> {
        let schema = match subschema {
            Value::Bool(true) => return Ok(vec![]),
            Value::Bool(false) => return Ok(vec![(String::new(), Keyword::False)]),
            Value::Object(schema) => schema,
            other => return Err(invalid(format!("a schema must be an object or a boolean, not {other}"))),
        };
        let mut all = vec![];
        for (keyword, value) in schema.iter().map(|(keyword, value)| (name(keyword), value)) {
            let is_other_dialect =
                keyword == "$schema" && !value.as_str().is_some_and(|uri| uri.contains("//json-schema.org/"));
            if REFUSED.contains(&keyword) || is_other_dialect || (keyword == "$id" && !is_root) {
                return Err(SqlError::not_built(format!("the schema keyword \"{keyword}\"")));
            }
            let wrong = || invalid(format!("invalid value for the schema keyword \"{keyword}\""));
            let own = self.keyword(keyword, value, schema)?.ok_or_else(wrong)?;
            all.extend(own.into_iter().map(|own| (keyword.to_owned(), own)));
        }
        all.extend(self.containers(schema)?.map(|own| (String::new(), own)));
        all.sort_by_key(|(_, own)| {
            (matches!(own, Keyword::Unevaluated(..)), !matches!(own, Keyword::Type(_)))
        });
        Ok(all)
    }

    /// A flat match over the keywords. `None`: the value has the wrong form.
    fn keyword(
        &mut self,
        keyword: &str,
        value: Value<'a>,
        schema: Object<'a>,
    ) -> Result<Option<Vec<Keyword>>> {
        let size = |ty, fails| count(value).map(|limit| Keyword::Size(ty, limit, fails));
        let one = match (keyword, value) {
            ("type", _) => {
                let types = strings(value).or_else(|| Some(vec![value.as_str()?]));
                let types = types.filter(|types| types.iter().all(|ty| TYPES.contains(ty)));
                types.map(|types| Keyword::Type(types.into_iter().map(str::to_owned).collect()))
            }
            ("const", _) => Some(Keyword::Among([key::of(value)].into_iter().collect())),
            ("enum", Value::Array(all)) => Some(Keyword::Among(all.iter().map(key::of).collect())),
            ("multipleOf", Value::Number(by)) if by.parts().0 > 0 => {
                Some(Keyword::MultipleOf(by.to_numeric()))
            }
            ("minimum", Value::Number(limit)) => Some(Keyword::Limit(limit.0.to_vec(), &[Less])),
            ("maximum", Value::Number(limit)) => Some(Keyword::Limit(limit.0.to_vec(), &[Greater])),
            ("exclusiveMinimum", Value::Number(limit)) => {
                Some(Keyword::Limit(limit.0.to_vec(), &[Less, Equal]))
            }
            ("exclusiveMaximum", Value::Number(limit)) => {
                Some(Keyword::Limit(limit.0.to_vec(), &[Greater, Equal]))
            }
            ("minLength", _) => size("string", Less),
            ("maxLength", _) => size("string", Greater),
            ("minItems", _) => size("array", Less),
            ("maxItems", _) => size("array", Greater),
            ("minProperties", _) => size("object", Less),
            ("maxProperties", _) => size("object", Greater),
            ("pattern", Value::String(source)) => Some(Keyword::Pattern(Pattern::new(name(source), "")?)),
            ("uniqueItems", Value::Bool(is)) => {
                return Ok(Some(is.then_some(Keyword::UniqueItems).into_iter().collect()));
            }
            ("required", _) => required(None, value),
            ("dependentRequired", Value::Object(all)) => {
                return Ok(all.iter().map(|(key, list)| required(Some(key), list)).collect());
            }
            ("dependentSchemas", Value::Object(all)) => {
                return Ok(Some(
                    all.iter().map(|(key, own)| Keyword::Apply(Some(key.to_vec()), self.id(own))).collect(),
                ));
            }
            ("allOf", Value::Array(all)) => {
                return Ok(Some(all.iter().map(|own| Keyword::Apply(None, self.id(own))).collect()));
            }
            ("anyOf" | "oneOf", Value::Array(all)) => {
                let max = if keyword == "oneOf" { 1 } else { usize::MAX };
                Some(Keyword::Count(all.iter().map(|own| self.id(own)).collect(), 1..=max))
            }
            ("not", _) => Some(Keyword::Count(vec![self.id(value)], 0..=0)),
            ("if", _) => {
                let [then, otherwise] =
                    [&b"then"[..], b"else"].map(|branch| schema.get(branch).map(|it| self.id(it)));
                Some(Keyword::If { condition: self.id(value), then, otherwise })
            }
            ("contains", _) => {
                let min = schema.get(b"minContains").map_or(Some(1), count);
                let max = schema.get(b"maxContains").map_or(Some(usize::MAX), count);
                min.zip(max).map(|(min, max)| Keyword::Contains { schema: self.id(value), min, max })
            }
            ("propertyNames", _) => Some(Keyword::PropertyNames(self.id(value))),
            ("unevaluatedItems", _) => Some(Keyword::Unevaluated("array", self.id(value))),
            ("unevaluatedProperties", _) => Some(Keyword::Unevaluated("object", self.id(value))),
            ("$ref", Value::String(target)) => Some(Keyword::Apply(None, self.reference(name(target))?)),
            ("prefixItems", Value::Array(_)) | ("properties" | "patternProperties", Value::Object(_)) => {
                return Ok(Some(vec![]));
            }
            (
                "enum" | "multipleOf" | "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum"
                | "pattern" | "uniqueItems" | "dependentRequired" | "dependentSchemas" | "allOf" | "anyOf"
                | "oneOf" | "$ref" | "prefixItems" | "properties" | "patternProperties",
                _,
            ) => None,
            _ => return Ok(Some(vec![])),
        };
        Ok(one.map(|one| vec![one]))
    }

    /// The keywords that share out the elements of an array, and the members of an object.
    fn containers(&mut self, schema: Object<'a>) -> Result<impl Iterator<Item = Keyword> + use<>> {
        let members = |keyword: &[u8]| match schema.get(keyword) {
            Some(Value::Object(all)) => all.iter().collect(),
            _ => vec![],
        };
        let prefix: Vec<Id> = match schema.get(b"prefixItems") {
            Some(Value::Array(all)) => all.iter().map(|own| self.id(own)).collect(),
            _ => vec![],
        };
        let rest = schema.get(b"items").map(|own| self.id(own));
        let items = (!prefix.is_empty() || rest.is_some()).then_some(Keyword::Items { prefix, rest });
        let named: FxHashMap<_, _> =
            members(b"properties").into_iter().map(|(key, own)| (key.to_vec(), self.id(own))).collect();
        let patterns = members(b"patternProperties").into_iter();
        let patterns = patterns
            .map(|(key, own)| Ok((Pattern::new(name(key), "")?, self.id(own))))
            .collect::<Result<Vec<_>>>()?;
        let rest = schema.get(b"additionalProperties").map(|own| self.id(own));
        let has_properties = !named.is_empty() || !patterns.is_empty() || rest.is_some();
        Ok(items.into_iter().chain(has_properties.then_some(Keyword::Properties { named, patterns, rest })))
    }

    /// A JSON pointer into this schema. Nothing else is ever read.
    fn reference(&mut self, target: &'a str) -> Result<Id> {
        if let Some(known) = self.references.get(target) {
            return Ok(*known);
        }
        let pointer = target.strip_prefix('#').filter(|it| it.is_empty() || it.starts_with('/'));
        let pointer =
            pointer.ok_or_else(|| SqlError::not_built(format!("the schema reference \"{target}\"")))?;
        if pointer.is_empty() {
            return Ok(0);
        }
        let step = |value, step: &str| jsonb::step(value, &step.replace("~1", "/").replace("~0", "~"));
        let pointer = percent_encoding::percent_decode_str(pointer).decode_utf8_lossy();
        let found = pointer.split('/').skip(1).try_fold(self.root, step);
        let id =
            self.id(found.ok_or_else(|| invalid(format!("schema reference \"{target}\" names nothing")))?);
        self.references.insert(target, id);
        Ok(id)
    }
}

fn count(value: Value<'_>) -> Option<usize> {
    let Value::Number(number) = value else { return None };
    usize::try_from(number.to_integer()?).ok()
}

fn strings(list: Value<'_>) -> Option<Vec<&str>> {
    let Value::Array(items) = list else { return None };
    items.iter().map(Value::as_str).collect()
}

fn required(condition: Option<&[u8]>, list: Value<'_>) -> Option<Keyword> {
    let keys = strings(list)?.into_iter().map(|key| key.as_bytes().to_vec());
    Some(Keyword::Required(condition.map(<[u8]>::to_vec), keys.collect()))
}
