//! Scans of virtual tables: their predicates are evaluated before rows become columns.

use super::from::FromCx;
use super::{Lowerer, Rel, Scope};
use crate::leaf::{Leaf, LeafInput, PlanColumn};
use crate::virtual_table::VirtualRead;
use sql_catalog::catalog::builtin::PG_CLASS;
use sql_catalog::ir::{Expr, ExprKind, FromIndex, Query, rewrite};
use sql_plan::plan::{CatalogRead, has_subquery, has_volatile, ranges_read};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

impl Lowerer {
    pub(super) fn virtual_table(
        &mut self,
        range: FromIndex,
        relation: Oid,
        filterable: bool,
        query: &Query,
        cx: &mut FromCx,
    ) -> Result<Rel> {
        let mut taken = vec![];
        if filterable {
            let mine = |e: &Expr| {
                ranges_read(e) == [range] && !has_subquery(e) && !has_volatile(e) && !reads_system_column(e)
            };
            (taken, cx.conjuncts) = std::mem::take(&mut cx.conjuncts).into_iter().partition(|e| mine(e));
        }
        let read = CatalogRead::choose(relation, range, taken)?;
        let numbers = cx.wanted.get(&range).cloned().unwrap_or_default();
        let columns: Vec<PlanColumn> = numbers
            .iter()
            .map(|number| Ok(PlanColumn { name: self.name("c"), ty: column_type(query, range, *number)? }))
            .collect::<Result<_>>()?;
        let mut scope = Scope::default();
        for (number, c) in numbers.iter().zip(&columns) {
            scope.add(range, *number, &c.name, c.ty);
            let entry = &query.ranges[range.0 as usize];
            if let Some(own) = entry.columns.iter().find(|own| own.number == *number) {
                self.env.notes.note_label(&c.name, &entry.alias, &own.name);
            }
        }
        let lock = query.lock_on(range).copied().filter(|_| relation == PG_CLASS);
        let read = VirtualRead { read, columns: numbers, lock, reads: Default::default() };
        let source = LeafInput::Virtual(Arc::new(read));
        let plan = self.scan(Leaf { source, columns, env: self.env.clone() })?;
        Ok(Rel { plan, scope })
    }
}

fn reads_system_column(e: &Expr) -> bool {
    rewrite::any(e, &|e| matches!(&e.kind, ExprKind::Column(c) if c.column < 1))
}

fn column_type(query: &Query, range: FromIndex, number: i16) -> Result<TypeRef> {
    if let Some(ty) = sql_bind::bind::system_column_type(number) {
        return Ok(ty);
    }
    let columns = &query.ranges[range.0 as usize].columns;
    let column = columns.iter().find(|c| c.number == number);
    column.map(|c| c.ty).ok_or_else(|| SqlError::not_built("a whole-row reference to a system catalog"))
}
