//! Grouping sets that are computed from the groups of all their keys. Each row is then hashed once, and not once for each set.

use super::{Calls, Made};
use crate::lower::{Lowerer, Rel};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::AggregateUDF;
use sql_catalog::ir::{Aggregate, Expr, ExprKind};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::sync::Arc;

pub(super) struct Merge {
    pub(super) function: Arc<AggregateUDF>,
    is_count: bool,
}

impl Lowerer {
    /// The function that makes a call's result of its results for finer groups.
    pub(super) fn merge_of(&self, call: &Aggregate, returns: TypeRef) -> Option<Merge> {
        let name = Registry::get().proc(call.function).filter(|_| !call.distinct)?.name;
        let function = match (name, returns.oid) {
            ("count" | "sum", Oid::INT8) => sum_udaf(),
            ("sum", Oid::NUMERIC) | ("min" | "max" | "bool_and" | "bool_or" | "every", _) => {
                self.native_call(name, call, &[returns.oid], &[])?.0
            }
            _ => return None,
        };
        call.order_by.is_empty().then_some(Merge { function, is_count: name == "count" })
    }

    /// `finest` has the groups of all keys, and the results of the calls for them.
    pub(super) fn rolled_up(
        &mut self,
        mut rel: Rel,
        finest: Made,
        merges: &[Merge],
        sets: &[Vec<u32>],
    ) -> Result<(Rel, Made)> {
        let mut keys = finest.keys;
        // The row that represents an empty input has a null or a count of 0, which changes no result.
        self.grouping_sets(&mut rel, &mut keys, sets)?;
        let (rel, mut made) = self.aggregate(rel, &keys, Calls::Merged(merges, finest.calls), &[], None)?;
        for (count, _) in made.calls.iter_mut().zip(merges).filter(|(_, merge)| merge.is_count) {
            count.kind = ExprKind::Coalesce(vec![count.clone(), Expr::constant(Datum::Int8(0), count.ty)]);
        }
        Ok((rel, made))
    }
}
