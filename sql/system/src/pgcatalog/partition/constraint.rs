//! The partition constraint, as SQL in the shape that PostgreSQL gives it. Rows are checked by `PartitionConstraint`, not by this
//! text.

use sql_catalog::catalog::{CatalogSnapshot, Partition, PartitionBound, RangeEdge, TableDescriptor};
use sql_types::Result;
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::{self, Io};
use std::cmp::Ordering;

/// Over all levels, the highest first; `None`: any row may be there.
pub fn partition_constraint_text(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
) -> Result<Option<String>> {
    let mut levels = vec![];
    let mut below = table;
    for above in catalog.partitioned_above(table) {
        if let Some(Partition { bound, .. }) = &below.partition {
            levels.push(predicates(catalog, above, bound)?);
        }
        below = above;
    }
    let all: Vec<String> = levels.into_iter().rev().flatten().collect();
    Ok((!all.is_empty()).then(|| all.join(" AND ")))
}

/// The conjuncts of one level.
fn predicates(
    catalog: &CatalogSnapshot,
    parent: &TableDescriptor,
    bound: &PartitionBound,
) -> Result<Vec<String>> {
    let parts = parent.partitioned.iter().flat_map(|key| &key.columns);
    let key: Vec<String> = parts
        .map(|part| {
            part.expr
                .as_ref()
                .map_or_else(|| quote_identifier(&part.plain_name(parent)), |text| format!("({text})"))
        })
        .collect();
    Ok(match bound {
        PartitionBound::Default => {
            of_others(catalog, parent, &key)?.map(|others| format!("NOT {others}")).into_iter().collect()
        }
        PartitionBound::List(values) => among(&key[0], values),
        PartitionBound::Range { from, to } => present(&key).chain(between(&key, from, to)).collect(),
        PartitionBound::Hash { modulus, remainder } => {
            vec![format!(
                "satisfies_hash_partition('{}'::oid, {modulus}, {remainder}, {})",
                parent.oid,
                key.join(", ")
            )]
        }
    })
}

fn joined(predicates: &[String], word: &str) -> String {
    format!("({})", predicates.join(&format!(" {word} ")))
}

fn present(key: &[String]) -> impl Iterator<Item = String> {
    key.iter().map(|part| format!("{part} IS NOT NULL"))
}

/// The predicate that a row belongs to a non-default partition. `None` if there is no such partition.
fn of_others(catalog: &CatalogSnapshot, parent: &TableDescriptor, key: &[String]) -> Result<Option<String>> {
    let (mut values, mut has_null, mut ranges) = (vec![], false, vec![]);
    for partition in catalog.children(parent.oid).filter_map(|child| child.partition.as_ref()) {
        match &partition.bound {
            PartitionBound::List(list) => {
                has_null |= list.contains(&None);
                values.extend(
                    list.iter().flatten().map(|value| (vec![RangeEdge::Value(value.clone())], value)),
                );
            }
            PartitionBound::Range { from, to } => ranges.push((from.clone(), between(key, from, to))),
            PartitionBound::Default | PartitionBound::Hash { .. } => {}
        }
    }
    let all = if !ranges.is_empty() {
        let each = ascending(catalog, parent, ranges)?.into_iter();
        let each = each.map(|limits| if limits.is_empty() { present(key).collect() } else { limits });
        let each: Vec<String> = each.map(|limits| joined(&limits, "AND")).collect();
        present(key).chain([joined(&each, "OR")]).collect()
    } else if has_null || !values.is_empty() {
        let values = ascending(catalog, parent, values)?.into_iter().cloned().map(Some);
        among(&key[0], &values.chain(has_null.then_some(None)).collect::<Vec<_>>())
    } else {
        return Ok(None);
    };
    Ok(Some(joined(&all, "AND")))
}

/// Sorts items by where they begin in a table's key.
fn ascending<T>(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    items: Vec<(Vec<RangeEdge>, T)>,
) -> Result<Vec<T>> {
    let parts = table.partitioned.iter().flat_map(|key| &key.columns);
    let key: Vec<_> = parts.filter_map(|part| Some(catalog.base_type(part.type_in(table)?))).collect();
    let io = Io { fmt: &Default::default(), lookup: catalog, now: None };
    let mut placed = vec![];
    for (edges, item) in items {
        let values = key.iter().zip(&edges).map(|(ty, edge)| match edge {
            RangeEdge::Lowest => Ok((Ordering::Less, None)),
            RangeEdge::Value(text) => io.input(*ty, text).map(|value| (Ordering::Equal, Some(value))),
            RangeEdge::Highest => Ok((Ordering::Greater, None)),
        });
        placed.push((values.collect::<Result<Vec<_>>>()?, item));
    }
    placed.sort_by(|(a, _), (b, _)| {
        let mut orders = key.iter().zip(a).zip(b).map(|((ty, a), b)| match (&a.1, &b.1) {
            (Some(a), Some(b)) => types::compare(ty.oid, a, b),
            _ => a.0.cmp(&b.0),
        });
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    });
    Ok(placed.into_iter().map(|(_, item)| item).collect())
}

fn among(key: &str, values: &[Option<String>]) -> Vec<String> {
    let given: Vec<String> = values.iter().flatten().map(|value| quote_literal(value)).collect();
    let equal = match &given[..] {
        [] => return vec![format!("{key} IS NULL")],
        [one] => format!("{key} = {one}"),
        all => format!("{key} IN ({})", all.join(", ")),
    };
    match values.contains(&None) {
        true => vec![format!("({key} IS NULL OR {equal})")],
        false => vec![format!("{key} IS NOT NULL"), equal],
    }
}

/// The first columns, in which both ends agree, have just that value; the others lie between the ends.
fn between(key: &[String], from: &[RangeEdge], to: &[RangeEdge]) -> Vec<String> {
    let fixed = from.iter().zip(to).map_while(|pair| match pair {
        (RangeEdge::Value(lower), RangeEdge::Value(upper)) if lower == upper => Some(quote_literal(lower)),
        _ => None,
    });
    let mut all: Vec<String> =
        key.iter().zip(fixed).map(|(part, value)| format!("{part} = {value}")).collect();
    let open = all.len();
    all.extend(limit(&key[open..], &from[open..], |next| {
        if matches!(next, None | Some(RangeEdge::Lowest)) { ">=" } else { ">" }
    }));
    all.extend(limit(&key[open..], &to[open..], |next| {
        if matches!(next, Some(RangeEdge::Highest)) { "<=" } else { "<" }
    }));
    all
}

/// The comparison with one end, column by column; `operator`: by the edge that follows a value.
fn limit(
    key: &[String],
    end: &[RangeEdge],
    operator: fn(Option<&RangeEdge>) -> &'static str,
) -> Option<String> {
    let (mut equal, mut disjuncts) = (vec![], vec![]);
    for (at, (part, edge)) in key.iter().zip(end).enumerate() {
        let RangeEdge::Value(value) = edge else { break };
        let value = quote_literal(value);
        let decides = format!("{part} {} {value}", operator(end.get(at + 1)));
        disjuncts.push(joined(&[&equal[..], &[decides]].concat(), "AND"));
        equal.push(format!("{part} = {value}"));
    }
    (!disjuncts.is_empty()).then(|| joined(&disjuncts, "OR"))
}
