//! FOR VALUES: the bounds of a new partition, and whether there is room for them.

use super::invalid;
use crate::ddl::binding::{ExprSite, bind_text, check_place};
use crate::ddl::column::neutral_text;
use crate::ddl::names::fold;
use crate::ddl::partition_tree::rejected;
use crate::ddl::stored::{granted_text, spelling};
use rustc_hash::FxHashSet;
use sql_bind::bind::Names;
use sql_catalog::catalog::{IndexColumn, PartitionBound, PartitionStrategy, RangeEdge, TableDescriptor};
use sql_plan::expr::{EvalContext, compile};
use sql_plan::table::{Bounds, KeyRange, Partitions};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{BoundValues, ForValues, Placed};
use sql_system::pgcatalog::partition::range_end;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Expr;
use std::collections::BTreeMap;

/// The bounds as they are stored: their expressions are computed now.
pub(super) fn read(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    given: &ForValues,
) -> Result<PartitionBound> {
    let key = parent.partitioned.as_ref().ok_or_else(|| SqlError::internal("bounds without a key"))?;
    match (key.strategy, &given.values) {
        (PartitionStrategy::Hash, BoundValues::Default) => {
            Err(rejected("a hash-partitioned table may not have a default partition"))
        }
        (_, BoundValues::Default) => Ok(PartitionBound::Default),
        (PartitionStrategy::Hash, &BoundValues::Hash { modulus, remainder }) => match modulus {
            0 => Err(rejected("modulus for hash partition must be an integer value greater than zero")),
            _ if remainder >= modulus => {
                Err(rejected("remainder for hash partition must be less than modulus"))
            }
            _ => Ok(PartitionBound::Hash { modulus, remainder }),
        },
        (PartitionStrategy::List, BoundValues::List(values)) => {
            let values = values.iter().map(|value| constant(cx, parent, &key.columns[0], value));
            let mut values = values.collect::<Result<Vec<_>>>()?;
            let mut seen = FxHashSet::default();
            values.retain(|value| seen.insert(value.clone()));
            Ok(PartitionBound::List(values))
        }
        (PartitionStrategy::Range, BoundValues::Range { from, to }) => {
            if let Some((word, _)) =
                [("FROM", from), ("TO", to)].iter().find(|(_, end)| end.len() != key.columns.len())
            {
                return Err(rejected(format!(
                    "{word} must specify exactly one value per partitioning column"
                )));
            }
            let end = |given: &[Placed]| edges(cx, parent, &key.columns, given);
            Ok(PartitionBound::Range { from: end(from)?, to: end(to)? })
        }
        (strategy, _) => {
            let strategy = strategy.word().to_lowercase();
            Err(rejected(format!("invalid bound specification for a {strategy} partition")).at(given.at))
        }
    }
}

fn edges(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    key: &[IndexColumn],
    given: &[Placed],
) -> Result<Vec<RangeEdge>> {
    let mut edges: Vec<RangeEdge> = vec![];
    for (part, value) in key.iter().zip(given) {
        let edge = match &value.expr {
            Expr::Identifier(word) if fold(word) == "minvalue" => RangeEdge::Lowest,
            Expr::Identifier(word) if fold(word) == "maxvalue" => RangeEdge::Highest,
            _ => {
                let text = constant(cx, parent, part, value)?;
                RangeEdge::Value(text.ok_or_else(|| invalid("cannot specify NULL in range bound"))?)
            }
        };
        if let Some(before) =
            edges.last().filter(|last| !matches!(last, RangeEdge::Value(_)) && **last != edge)
        {
            let word = if *before == RangeEdge::Lowest { "MINVALUE" } else { "MAXVALUE" };
            let message = format!("every bound following {word} must also be {word}");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).at(value.at));
        }
        edges.push(edge);
    }
    Ok(edges)
}

/// The neutral text of an expression as a value of a part of the key; `None`: null.
fn constant(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    part: &IndexColumn,
    value: &Placed,
) -> Result<Option<String>> {
    let ty = part.type_in(parent).ok_or_else(|| SqlError::internal("a partition key without type"))?;
    let here = |error: SqlError| error.unplaced().at(value.at);
    let text = granted_text(cx, value.expr.to_string(), None)?;
    check_place(cx, ExprSite::Bound, &text, None).map_err(here)?;
    let expr = bind_text(cx, &text, None, ty).map_err(|error| {
        if error.code() != SqlState::DATATYPE_MISMATCH {
            return here(error);
        }
        let ty = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.format_type(ty.oid, -1);
        let name =
            part.expr.as_ref().map_or_else(|| part.plain_name(parent), |text| spelling(cx, parent, text));
        let message = format!("specified value cannot be cast to type {ty} for column \"{name}\"");
        here(SqlError::new(SqlState::DATATYPE_MISMATCH, message))
    })?;
    let value = compile(&expr, &|_| None)?.eval(&EvalContext { call: cx.call(), params: &[] }, &[])?;
    neutral_text(cx, ty, &value)
}

/// Reports 42P17 for bounds that take no key, or one that another partition takes.
pub(super) fn reject_overlap(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    name: &str,
    bound: &PartitionBound,
    given: &ForValues,
) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let partitions = Partitions::of(catalog, parent.oid)?;
    let other = match (bound, &partitions.bounds, &given.values) {
        (PartitionBound::Default, ..) => {
            let Some(other) = partitions.default else { return Ok(()) };
            let other = name_of(cx, other);
            let message =
                format!("partition \"{name}\" conflicts with existing default partition \"{other}\"");
            return Err(invalid(message).at(given.at));
        }
        (PartitionBound::List(values), _, BoundValues::List(written)) => {
            let place = |at: usize| written.get(at).map_or(given.at, |value| value.at);
            first_taken(cx, &partitions, values)?.map(|(other, at)| (other, place(at)))
        }
        (
            PartitionBound::Range { from, to },
            Bounds::Range(ranges),
            BoundValues::Range { from: lower, to: upper },
        ) => {
            let parts = &partitions.parts;
            let (start, end) = (KeyRange::end(parts, from, catalog)?, KeyRange::end(parts, to, catalog)?);
            let place = |written: &[Placed], a: &[RangeEdge<Datum>], b: &[RangeEdge<Datum>]| {
                let differs = |length: &usize| KeyRange::compare(&parts[..*length], a, b).is_ne();
                written[(1..=parts.len()).find(differs).map_or(0, |length| length - 1)].at
            };
            if KeyRange::compare(parts, &start, &end).is_ge() {
                return Err(empty_range(parent, name, from, to).at(place(lower, &start, &end)));
            }
            let next = ranges.partition_point(|range| KeyRange::compare(parts, &range.to, &start).is_le());
            let met = ranges.get(next).filter(|range| KeyRange::compare(parts, &range.from, &end).is_lt());
            met.map(|range| match KeyRange::compare(parts, &range.from, &start).is_le() {
                true => (range.partition, place(lower, &range.from, &start)),
                false => (range.partition, place(upper, &range.from, &end)),
            })
        }
        (&PartitionBound::Hash { modulus, remainder }, Bounds::Hash { partitions, .. }, _) => {
            reject_modulus(cx, partitions, modulus, remainder)?;
            let meets = |(m, r): (u32, u32)| r % m.min(modulus) == remainder % m.min(modulus);
            let met = partitions.iter().filter(|(slot, _)| meets(**slot)).min_by_key(|((_, r), _)| *r);
            met.map(|(_, other)| (*other, given.at))
        }
        _ => return Err(SqlError::internal("a bound of another kind than its table's key")),
    };
    let Some((other, at)) = other else { return Ok(()) };
    Err(invalid(format!("partition \"{name}\" would overlap partition \"{}\"", name_of(cx, other))).at(at))
}

fn name_of(cx: &ExecContext<'_>, table: Oid) -> String {
    cx.txn.catalog().snapshot().table(table).map_or_else(String::new, |table| table.name.clone())
}

/// The partition that has one of the values in its list, and which of them that is.
fn first_taken(
    cx: &ExecContext<'_>,
    partitions: &Partitions,
    values: &[Option<String>],
) -> Result<Option<(Oid, usize)>> {
    for (at, text) in values.iter().enumerate() {
        let value = match text {
            Some(text) => partitions.parts[0].value(text, cx.txn.catalog().snapshot())?,
            None => Datum::Null,
        };
        if let Some(other) =
            partitions.find(None, &[value])?.filter(|other| Some(*other) != partitions.default)
        {
            return Ok(Some((other, at)));
        }
    }
    Ok(None)
}

fn empty_range(parent: &TableDescriptor, name: &str, from: &[RangeEdge], to: &[RangeEdge]) -> SqlError {
    let (from, to) = (range_end(parent, from), range_end(parent, to));
    invalid(format!("empty range bound specified for partition \"{name}\""))
        .with_detail(format!("Specified lower bound {from} is greater than or equal to upper bound {to}."))
}

/// Each modulus divides the next greater one: so two partitions either have the same hashes in common or none.
fn reject_modulus(
    cx: &ExecContext<'_>,
    others: &BTreeMap<(u32, u32), Oid>,
    modulus: u32,
    remainder: u32,
) -> Result<()> {
    let new = (modulus, remainder);
    let before = others.range(..=new).next_back().filter(|((less, _), _)| !modulus.is_multiple_of(*less));
    let after = others
        .range(new..)
        .find(|(slot, _)| **slot != new)
        .filter(|((more, _), _)| !more.is_multiple_of(modulus));
    let (relation, ((existing, _), other)) = match (before, after) {
        (Some(before), _) => ("divisible by", before),
        (_, Some(after)) => ("a factor of", after),
        _ => return Ok(()),
    };
    Err(invalid("every hash partition modulus must be a factor of the next larger modulus").with_detail(format!(
        "The new modulus {modulus} is not {relation} {existing}, the modulus of existing partition \"{}\".",
        name_of(cx, *other)
    )))
}
