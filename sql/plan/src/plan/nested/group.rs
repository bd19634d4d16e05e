//! GROUP BY, grouping sets and aggregates in the row executor.
//!
//! A group's row is its first joined row, with the aggregates behind it. With grouping sets, the keys and the number of the set
//! follow, and the query reads nothing else of the first row.

use super::{constant, parameter, sort_keys};
use crate::expr::Compiled;
use crate::plan::grouping::grouping_value;
use crate::plan::order::CallOrder;
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{Expr, ExprKind, Query};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};
use std::ops::Range;

#[derive(Debug)]
pub struct GroupPlan {
    /// Empty: all rows are one group, also when there are none.
    pub keys: Vec<(Compiled, Oid)>,
    /// Grouping sets: whether each of the keys is in the set.
    pub sets: Option<Vec<Vec<bool>>>,
    pub calls: Vec<GroupCall>,
    pub having: Option<Compiled>,
}

/// One aggregate call.
#[derive(Debug)]
pub struct GroupCall {
    pub function: Oid,
    /// The direct arguments of an ordered-set aggregate come first.
    pub args: Vec<Compiled>,
    pub types: Vec<Oid>,
    pub returns: Oid,
    pub distinct: bool,
    pub filter: Option<Compiled>,
    /// ORDER BY inside the call, or WITHIN GROUP.
    pub order: Vec<(Compiled, CallOrder)>,
}

impl GroupPlan {
    /// Takes the aggregates out of a query whose joined rows have their own values at the places `own`. `None`: its grouping sets
    /// need the batch executor.
    pub(super) fn take(query: &mut Query, own: Range<usize>) -> Result<Option<GroupPlan>> {
        let calls = take_calls(query, own.end)?;
        let keys = query.group_by.iter().map(|key| Ok((constant(key)?, key.ty.oid)));
        let keys: Vec<_> = keys.collect::<Result<_>>()?;
        let sets = query.grouping_sets.clone();
        if let Some(sets) = &sets
            && !replace_keys(query, sets, own.clone(), own.end + calls.len())?
        {
            return Ok(None);
        }
        let flags = |set: &Vec<u32>| {
            let mut is_in_set = vec![false; keys.len()];
            set.iter().for_each(|key| is_in_set[*key as usize] = true);
            is_in_set
        };
        let sets = sets.map(|sets| sets.iter().map(flags).collect());
        Ok(Some(GroupPlan { keys, sets, calls, having: query.having.as_ref().map(constant).transpose()? }))
    }

    /// The number of values that a group has behind its first row.
    pub fn width(&self) -> usize {
        self.calls.len() + self.sets.as_ref().map_or(0, |_| self.keys.len() + 1)
    }
}

/// Takes the aggregates out of what is above the groups: their results are parameters behind `known`.
fn take_calls(query: &mut Query, known: usize) -> Result<Vec<GroupCall>> {
    let mut calls = vec![];
    rewrite::query(query, 0, &mut |expr, _| {
        let ExprKind::Aggregate(call) = &expr.kind else { return Ok(()) };
        let args = || call.direct.iter().chain(&call.args);
        calls.push(GroupCall {
            function: call.function,
            args: args().map(constant).collect::<Result<_>>()?,
            types: args().map(|arg| arg.ty.oid).collect(),
            returns: expr.ty.oid,
            distinct: call.distinct,
            filter: call.filter.as_ref().map(constant).transpose()?,
            order: sort_keys(&call.order_by)?,
        });
        expr.kind = parameter(known + calls.len() - 1)?;
        Ok(())
    })?;
    Ok(calls)
}

/// Replaces the keys and the calls of GROUPING with parameters behind `known`. Returns false if that cannot show which keys a set
/// leaves out: one is constant or listed twice, or the query reads the first row, as a subquery does.
fn replace_keys(query: &mut Query, sets: &[Vec<u32>], own: Range<usize>, known: usize) -> Result<bool> {
    let reads_row = |e: &Expr| {
        rewrite::any(
            e,
            &|e| matches!(e.kind, ExprKind::Param(number) if own.contains(&(usize::from(number) - 1))),
        )
    };
    let keys = query.group_by.iter().map(fingerprint).collect::<Result<Vec<_>>>()?;
    let mut fits = query.group_by.iter().all(reads_row)
        && keys.iter().enumerate().all(|(at, key)| !keys[..at].contains(key));
    let set = Expr::new(parameter(known + keys.len())?, TypeRef::of(Oid::INT4));
    let key_of = |e: &Expr| fingerprint(e).map(|print| keys.iter().position(|key| *key == print));
    query.for_each_output(&mut |output| {
        rewrite::replace(output, &mut |e| match &e.kind {
            ExprKind::Grouping(args) if args.iter().all(|arg| matches!(key_of(arg), Ok(Some(_)))) => {
                grouping_value(&e.kind, &keys, Some(&set), Some(sets)).map(Some)
            }
            _ => key_of(e)?.map(|at| Ok(Expr::new(parameter(known + at)?, e.ty))).transpose(),
        })?;
        fits &= !reads_row(output) && !rewrite::any(output, &|e| matches!(e.kind, ExprKind::Grouping(_)));
        Ok(())
    })?;
    Ok(fits)
}
