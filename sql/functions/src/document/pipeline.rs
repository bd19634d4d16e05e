//! Translates an aggregation pipeline into one SQL query, so that the planner picks its indexes and the executors sort, group and
//! spill. `group` translates `$group`.
//!
//! Each stage is a query over the one before, with the column `doc`. From a `$sort` to the next `$group` it also has the column
//! `key`, a `bytea` that carries the order. Every part of the pipeline enters the text through `literal`.

mod group;

use super::expression::field_name;
use super::reshape::Reshape;
use super::{Compiled, Filter, Path, Sort, check_options, within_limits};
use crate::args::invalid;
use sql_types::types::Datum;
use sql_types::types::json::{self, Json};
use sql_types::types::jsonb::{self, Value};
use sql_types::{Result, SqlError, SqlState};

/// Each stage nests the query up to two levels deeper.
const MAX_STAGES: usize = 32;

struct Query<'s> {
    /// The quoted schema of the extension.
    own: &'s str,
    /// The FROM item that the stages so far amount to.
    source: String,
    is_sorted: bool,
    /// Whether the documents are still those of the collection.
    is_stored: bool,
}

/// `collection` and `own`, the extension's schema, are quoted SQL names. All stages are checked, even if no document reaches them.
pub(super) fn to_sql(collection: &str, pipeline: &str, own: &str) -> Result<String> {
    within_limits("pipeline", &jsonb::from_text(pipeline)?)?;
    let Json::Array(stages) = json::parse(pipeline)? else {
        return Err(invalid("a pipeline must be an array of stages"));
    };
    if stages.len() > MAX_STAGES {
        let message = format!("pipeline is too long: the limit is {MAX_STAGES} stages");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let mut query = Query { own, source: collection.to_owned(), is_sorted: false, is_stored: true };
    stages.iter().try_for_each(|stage| query.add(stage))?;
    Ok(format!("SELECT doc FROM {} AS s{}", query.source, query.order()))
}

impl Query<'_> {
    fn add(&mut self, stage: &Json) -> Result<()> {
        let members = if let Json::Object(members) = stage { &members[..] } else { &[] };
        let [(name, written)] = members else {
            return Err(invalid("a stage must be an object with one member"));
        };
        let (own, stored) = (self.own, jsonb::encode(&jsonb::canonical(written.clone())?)?);
        let operand = Value::of(&stored);
        match name.as_str() {
            "$match" => {
                self.select("doc", &format!(" WHERE {own}.doc_match(doc, {})", checked::<Filter>(operand)?))
            }
            "$sort" => self.sort(written)?,
            "$skip" => self.select("doc", &format!("{} OFFSET {}", self.order(), count(name, operand, 0)?)),
            "$limit" => self.select("doc", &format!("{} LIMIT {}", self.order(), count(name, operand, 1)?)),
            "$count" => self.count(operand)?,
            "$group" => self.group(operand)?,
            "$unwind" => self.unwind(operand)?,
            "$lookup" => self.lookup(operand)?,
            _ => {
                let stage = checked::<Reshape>(Value::of(&jsonb::object_of(&[(name.as_bytes(), operand)])))?;
                self.compute(&format!("{own}.doc_reshape(doc, {stage})"), "");
            }
        }
        Ok(())
    }

    fn order(&self) -> &'static str {
        if self.is_sorted { " ORDER BY key" } else { "" }
    }

    fn nest(&mut self, columns: &str, clauses: &str) {
        self.source = format!("(SELECT {columns} FROM {} AS s{clauses})", self.source);
    }

    fn select(&mut self, document: &str, clauses: &str) {
        self.nest(&format!("{document} AS doc{}", if self.is_sorted { ", key" } else { "" }), clauses);
    }

    /// `OFFSET 0` keeps the planner from copying the expression to each place where a later stage reads `doc`.
    fn compute(&mut self, document: &str, clauses: &str) {
        self.select(document, &format!("{clauses} OFFSET 0"));
        self.is_stored = false;
    }

    fn sort(&mut self, keys: &Json) -> Result<()> {
        let mut keys = if let Json::Object(keys) = keys { keys.clone() } else { vec![] };
        let last = keys.last().cloned().ok_or_else(|| invalid("$sort needs an object with paths"))?;
        // A last `_id` is compared as a whole, but a computed one may be an array, which sorts by an element.
        keys.extend((last.0 == "_id" && !self.is_stored).then_some(last));
        let mut text = vec![];
        jsonb::print(&Json::Object(keys), &mut text);
        let text = super::name(&text);
        Sort::parse(&Datum::text(text))?;
        self.nest(&format!("doc, {}.doc_sort_key(doc, {}::json) AS key", self.own, literal(text)), "");
        self.is_sorted = true;
        Ok(())
    }

    fn count(&mut self, field: Value<'_>) -> Result<()> {
        let field = literal(field_name(field.as_str().ok_or_else(|| invalid("$count needs a string"))?)?);
        self.is_sorted = false;
        self.compute(&format!("pg_catalog.jsonb_build_object({field}, count(*))"), " HAVING count(*) > 0");
        Ok(())
    }

    fn unwind(&mut self, options: Value<'_>) -> Result<()> {
        check_options("$unwind", options, &["path", "includeArrayIndex", "preserveNullAndEmptyArrays"])?;
        let path =
            options.member(b"path").unwrap_or(options).as_str().and_then(|path| path.strip_prefix('$'));
        let path = Path::parse(path.ok_or_else(|| invalid("$unwind needs a path that begins with $"))?)?;
        let steps: Vec<String> = path.steps.iter().map(|step| literal(&step.key)).collect();
        let (value, path) =
            (format!("s.doc -> {}", steps.join(" -> ")), format!("ARRAY[{}]", steps.join(", ")));
        let is_array = format!("jsonb_typeof({value}) = 'array'");

        let mut document = format!(
            "CASE WHEN e.n IS NOT NULL THEN jsonb_set(s.doc, {path}, e.item, true) \
             WHEN {is_array} THEN s.doc #- {path} ELSE s.doc END"
        );
        if options.member(b"includeArrayIndex").is_some() {
            let index = path_option("$unwind", options, "includeArrayIndex")?;
            document = format!(
                "{}.doc_put({document}, {index}, coalesce(pg_catalog.to_jsonb(e.n - 1), 'null'))",
                self.own
            );
        }
        let kept = match options.member(b"preserveNullAndEmptyArrays") {
            Some(Value::Bool(true)) => String::new(),
            None | Some(Value::Bool(false)) => {
                format!(" WHERE e.n IS NOT NULL OR jsonb_typeof({value}) NOT IN ('array', 'null')")
            }
            _ => return Err(invalid("\"preserveNullAndEmptyArrays\" must be true or false")),
        };
        let key = if self.is_sorted { ", s.key || int8send(coalesce(e.n, 0)) AS key" } else { "" };
        let elements = format!("jsonb_array_elements(CASE WHEN {is_array} THEN {value} END) WITH ORDINALITY");
        self.nest(
            &format!("{document} AS doc{key}"),
            &format!(" LEFT JOIN LATERAL {elements} AS e (item, n) ON true{kept} OFFSET 0"),
        );
        self.is_stored = false;
        Ok(())
    }

    /// `doc_lookup` plans a query for each document, so that it can use a path index.
    fn lookup(&mut self, options: Value<'_>) -> Result<()> {
        check_options("$lookup", options, &["from", "localField", "foreignField", "as"])?;
        let from = literal(&format!("\"{}\"", text_option("$lookup", options, "from")?.replace('"', "\"\"")));
        let path = |option| path_option("$lookup", options, option);
        let (own, local, foreign, output) =
            (self.own, path("localField")?, path("foreignField")?, path("as")?);
        let found = format!("{own}.doc_lookup({from}::regclass, {foreign}, {own}.doc_values(doc, {local}))");
        self.compute(&format!("{own}.doc_put(doc, {output}, {found})"), "");
        Ok(())
    }
}

/// A string constant that means the same, whatever `standard_conforming_strings` is.
fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// The `jsonb` constant of a filter, stage or expression that is well formed.
fn checked<T: Compiled>(source: Value<'_>) -> Result<String> {
    T::parse(&Datum::Bytes(source.to_bytes().into()))?;
    Ok(format!("{}::jsonb", literal(&source.to_string())))
}

fn count(stage: &str, operand: Value<'_>, min: i64) -> Result<i64> {
    let count = if let Value::Number(count) = operand { count.to_integer() } else { None };
    count
        .filter(|count| *count >= min)
        .ok_or_else(|| invalid(format!("{stage} needs an integer of at least {min}")))
}

fn text_option<'a>(stage: &str, options: Value<'a>, option: &str) -> Result<&'a str> {
    let text = options.member(option.as_bytes()).and_then(Value::as_str);
    text.ok_or_else(|| invalid(format!("{stage} needs a string as \"{option}\"")))
}

fn path_option(stage: &str, options: Value<'_>, option: &str) -> Result<String> {
    let path = text_option(stage, options, option)?;
    Path::parse(path).map(|_| literal(path))
}
