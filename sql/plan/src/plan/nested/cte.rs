//! WITH queries become subqueries of their readers. A recursive one keeps a WITH of its own there.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{
    Cte, CteBody, Expr, ExprKind, FromEntry, FromKind, MAX_COPIED_NODES, Query, Rewrite, rewrite,
};
use sql_types::Oid;
use sql_types::Result;
use sql_types::types::{Datum, TypeRef};

use crate::plan::key_subquery::readers;

/// Queries that the copies of one statement may have: WITH queries that read each other twice double with each step.
const MAX_COPIED: usize = 256;

/// `false`: some are left, for the batch executor.
pub(super) fn inline_ctes(query: &mut Query, catalog: &CatalogSnapshot) -> Result<bool> {
    let (mut has_ctes, mut modifies) = (false, false);
    query.for_each_query(0, &mut |query, _| {
        has_ctes |= !query.ctes.is_empty() || query.ranges.iter().any(is_reader);
        modifies |= query.ctes.iter().any(|cte| matches!(cte.body, CteBody::Modify(_)));
    });
    if !has_ctes || modifies {
        return Ok(!modifies);
    }
    let mut inliner = Inliner { catalog, frames: vec![], copied: 0, is_complete: true };
    inliner.query(query)?;
    Ok(inliner.is_complete)
}

fn is_reader(entry: &FromEntry) -> bool {
    matches!(entry.kind, FromKind::Cte { .. })
}

struct Inliner<'c> {
    catalog: &'c CatalogSnapshot,
    /// The WITH queries of the queries around, outermost first. They read no others any more.
    frames: Vec<Vec<Cte>>,
    copied: usize,
    is_complete: bool,
}

impl Inliner<'_> {
    fn query(&mut self, query: &mut Query) -> Result<()> {
        sql_types::interrupt::check(1000)?;
        sql_types::stack::check()?;
        let counts: Vec<usize> = (0..query.ctes.len() as u32).map(|index| readers(query, index)).collect();
        self.frames.push(vec![]);
        for (mut cte, readers) in std::mem::take(&mut query.ctes).into_iter().zip(counts) {
            if let (CteBody::Query(body), 1..) = (&mut cte.body, readers) {
                self.query(body)?;
                let can_move = body.properties(Some(self.catalog)).allows(Rewrite::Move);
                self.is_complete &= can_move || readers == 1;
                // Its readers must agree on the rows that a LIMIT picks, and must not change which are locked.
                let is_fenced = !can_move || cte.materialized.unwrap_or(readers > 1);
                if is_fenced && !cte.recursive && body.offset.is_none() {
                    body.offset = Some(Expr::constant(Datum::Int8(0), TypeRef::of(Oid::INT8)));
                }
            }
            self.frames.last_mut().expect("pushed above").push(cte);
        }
        rewrite::query(query, 0, &mut |e, depth| match &mut e.kind {
            ExprKind::Subquery(subquery) if depth == 0 => self.query(&mut subquery.query),
            _ => Ok(()),
        })?;
        for side in query.set_op.iter_mut().flat_map(|set_op| [&mut set_op.left, &mut set_op.right]) {
            self.query(side)?;
        }
        for entry in &mut query.ranges {
            match &mut entry.kind {
                FromKind::Subquery { query, .. } => self.query(query)?,
                FromKind::Cte { .. } => self.replace(entry)?,
                _ => {}
            }
        }
        self.frames.pop();
        Ok(())
    }

    fn replace(&mut self, entry: &mut FromEntry) -> Result<()> {
        let FromKind::Cte { levels_up, index } = entry.kind else { return Ok(()) };
        let frame = self.frames.iter().rev().nth(usize::from(levels_up));
        let found = frame.and_then(|frame| frame.get(index as usize)).filter(|_| self.copied <= MAX_COPIED);
        let Some(Cte { body: CteBody::Query(body), .. }) = found else {
            self.is_complete = false;
            return Ok(());
        };
        let (mut body, recursive) = (body.clone(), found.filter(|cte| cte.recursive));
        body.for_each_query(0, &mut |_, _| self.copied += 1);
        // A large query counts as several.
        self.copied += body.nodes() / MAX_COPIED_NODES;
        rewrite::renew_subqueries(&mut body)?;
        let further = levels_up + u16::from(recursive.is_some());
        rewrite::query(&mut body, 0, &mut |e, depth| {
            if let ExprKind::Column(column) = &mut e.kind
                && column.levels_up > depth
            {
                column.levels_up += further;
            }
            Ok(())
        })?;
        let query = match recursive {
            None => body,
            Some(cte) => {
                let reader = FromEntry { kind: FromKind::Cte { levels_up: 0, index: 0 }, ..entry.clone() };
                let ctes = vec![Cte { body: CteBody::Query(body), ..cte.clone() }];
                Box::new(Query { ctes, ..Query::all_of(reader) })
            }
        };
        entry.kind = FromKind::Subquery { query, lateral: false };
        Ok(())
    }
}
