//! A table with those below it: one scan over the members that are not ruled out, each reached in its own way.

use super::Lowerer;
use crate::Result;
use crate::catalog::ColumnMap;
use crate::exec::access::members::read_of;
use crate::exec::batch::scan::{Counts, Family, Member};
use crate::ir::{Expr, ExprKind, FromIndex, Query, rewrite};
use crate::plan::{Access, Pruning, Reached, TableSize, in_member, table_size};
use crate::table::TableCodec;
use std::sync::Arc;

impl Lowerer {
    /// The members that may have rows for `conditions`, which are over `range` alone, and their size together.
    pub(super) fn family(
        &self,
        named: &TableCodec,
        range: FromIndex,
        conditions: &[Expr],
        query: &Query,
    ) -> Result<(Arc<Family>, TableSize)> {
        let env = &self.env;
        let (catalog, store, eval) = (&*env.catalog, &env.session.node.statistics, env.eval(&self.client));
        let pruning = Pruning::new(catalog, named.table.oid, range, &conditions.iter().collect::<Vec<_>>())?;
        let (mut members, mut all, mut scanned) = (vec![], TableSize::default(), 0.0);
        for member in pruning.members(&eval)? {
            env.cancel.check()?;
            let codec = TableCodec::of(catalog, member)?;
            let columns = ColumnMap::between(&named.table, &codec.table)?;
            let own = conditions.iter().map(|e| in_member(e, range, &columns)).collect::<Result<Vec<_>>>()?;
            let Reached { read, bounds, rest } = self.reach(&codec, range, &own)?;
            let size = table_size(store, &env.view, catalog, &read, &own, &eval)?;
            all.add_member(&size, &named.table, &columns);
            if matches!(read.access, Access::Rows(_)) {
                scanned += size.all;
            }
            env.session.members.lock().push(read_of(catalog, member, query.lock_on(range)));
            let read = Arc::new(read);
            members.push(Member { read, columns, size, bounds, rest, counts: Counts::default() });
        }
        all.settle_family(store, catalog, &named.table);
        self.effort.scans(scanned as u64);
        // Parameters that are left stand for the values of a query around this one.
        let varies = conditions.iter().any(|e| rewrite::any(e, &|e| matches!(e.kind, ExprKind::Param(_))));
        Ok((Arc::new(Family::new(members, varies.then_some(pruning), scanned)), all))
    }
}
