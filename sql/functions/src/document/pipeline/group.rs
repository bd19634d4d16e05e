//! `$group` as `GROUP BY`. An inner query evaluates the key and the operands, and numbers the documents as `n` if their order counts.

use super::{Query, checked, literal};
use crate::args::invalid;
use crate::document::expression::{Expression, field_name};
use crate::document::{name, unknown};
use sql_types::Result;
use sql_types::types::jsonb::Value;

impl Query<'_> {
    pub(super) fn group(&mut self, fields: Value<'_>) -> Result<()> {
        let (Value::Object(fields), Some(id)) = (fields, fields.member(b"_id")) else {
            return Err(invalid("$group needs an object with \"_id\""));
        };
        let own = self.own;
        let mut inputs = vec![format!("{} AS id", group_key(own, id)?)];
        let (mut outputs, mut needs_order) = (vec!["'_id', id".to_owned()], false);
        for (at, (field, accumulator)) in fields.iter().filter(|(field, _)| name(field) != "_id").enumerate()
        {
            let (field, column) = (field_name(name(field))?, format!("v{at}"));
            let (operator, operand) = operator_of(field, accumulator)?;
            outputs.push(format!("{}, {}", literal(field), aggregate(own, operator, &column)?));
            inputs.push(format!("{own}.doc_eval(doc, {}) AS {column}", checked::<Expression>(operand)?));
            needs_order |= matches!(operator, "$first" | "$last" | "$push");
        }
        inputs.extend(needs_order.then(|| format!("row_number() OVER ({}) AS n", self.order().trim_start())));
        self.nest(&inputs.join(", "), " OFFSET 0");
        self.is_sorted = false;
        self.compute(&format!("pg_catalog.jsonb_build_object({})", outputs.join(", ")), " GROUP BY id");
        Ok(())
    }
}

/// As in MongoDB, a missing key counts as null, and so does the missing field of a key that has only one.
fn group_key(own: &str, id: Value<'_>) -> Result<String> {
    let (field, expression) = match only_member(id) {
        Some((field, expression)) if !field.starts_with('$') => (Some(field_name(field)?), expression),
        _ => (None, id),
    };
    let value = format!("coalesce({own}.doc_eval(doc, {}), 'null')", checked::<Expression>(expression)?);
    Ok(match field {
        Some(field) => format!("pg_catalog.jsonb_build_object({}, {value})", literal(field)),
        None => value,
    })
}

fn only_member(value: Value<'_>) -> Option<(&str, Value<'_>)> {
    let Value::Object(members) = value else { return None };
    members.iter().next().filter(|_| members.len() == 1).map(|(key, member)| (name(key), member))
}

fn operator_of<'a>(field: &str, accumulator: Value<'a>) -> Result<(&'a str, Value<'a>)> {
    match only_member(accumulator) {
        Some(("$count", operand)) if !matches!(operand, Value::Object(members) if members.is_empty()) => {
            Err(invalid("the accumulator $count needs an empty object"))
        }
        None | Some((_, Value::Array(_))) => {
            Err(invalid(format!("field \"{field}\" of $group needs one accumulator with one operand")))
        }
        Some(found) => Ok(found),
    }
}

/// `value` is a column, which is NULL for a missing field.
fn aggregate(own: &str, operator: &str, value: &str) -> Result<String> {
    let number = format!("CASE WHEN jsonb_typeof({value}) = 'number' THEN {value}::numeric END");
    let present = format!("FILTER (WHERE {value} IS NOT NULL)");
    // An array has a key of its own only as an element.
    let key = format!("{own}.doc_key(pg_catalog.jsonb_build_object('v', ARRAY[{value}]), 'v')");
    Ok(match operator {
        "$count" => "count(*)".to_owned(),
        "$sum" => format!(
            "CASE WHEN bool_and({own}.doc_double({number}) = {number}) THEN {own}.doc_double(sum({number})) \
             ELSE coalesce(sum({number}), 0) END"
        ),
        "$avg" => format!(
            "{own}.doc_eval(pg_catalog.jsonb_build_object('sum', sum({number}), 'count', count({number})), \
             '{{\"$divide\": [\"$sum\", \"$count\"]}}')"
        ),
        "$min" => extreme("min", &key, &format!("nullif({value}, 'null')")),
        "$max" => extreme("max", &key, &format!("nullif({value}, 'null')")),
        "$first" => extreme("min", "int8send(n)", &format!("coalesce({value}, 'null')")),
        "$last" => extreme("max", "int8send(n)", &format!("coalesce({value}, 'null')")),
        "$push" => format!("coalesce(pg_catalog.jsonb_agg({value} ORDER BY n) {present}, '[]')"),
        "$addToSet" => format!("coalesce(pg_catalog.jsonb_agg(DISTINCT {value}) {present}, '[]')"),
        _ => return Err(unknown("$group", operator)),
    })
}

/// The value with the least or greatest key. It travels behind its key in one text, so a group holds only one value.
fn extreme(function: &str, key: &str, value: &str) -> String {
    format!(
        "ltrim({function}((encode({key}, 'hex') || ' ' || {value}::text) COLLATE \"C\"), '0123456789abcdef')::jsonb"
    )
}
