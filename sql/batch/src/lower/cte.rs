//! WITH queries: planned where they are read, or once for all their readers.

use super::effects::is_lazy;
use super::{Cte, Lowered, Lowerer, Rel};
use crate::leaf::{LeafInput, PlanColumn};
use crate::shared::{Label, SharedPlan};
use sql_catalog::ir::{CteBody, ExprKind, FromIndex, FromKind, Properties, Query, Rewrite};
use sql_plan::plan::key_subquery;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// NOT MATERIALIZED queries that read each other multiply their copies. Beyond this factor they are shared all the same.
const MAX_CTE_COPIES: usize = 16;
/// Planning a shared query takes as much stack as this many operators do.
const MIN_CTE_DEPTH: u32 = 12;

impl Lowerer {
    /// CTEs that are read more than once, or declared MATERIALIZED, become shared results. A volatile one runs once, however it
    /// is declared.
    pub(super) fn ctes(&mut self, query: &Query) -> Result<()> {
        let here = self.frames.len() - 1;
        for (index, cte) in query.ctes.iter().enumerate() {
            let CteBody::Query(body) = &cte.body else {
                return Err(SqlError::not_built("INSERT, UPDATE or DELETE in WITH"));
            };
            let readers = readers(query, index as u32);
            let properties = self.query_properties(body);
            let is_shared = match properties.allows(Rewrite::Move) {
                false => readers > 1 || !is_read_once(query, 0, index as u32),
                true if cte.recursive => readers > 1,
                true => match cte.materialized {
                    Some(false) => !self.admit_copies(body, key_subquery::readers(query, index as u32)),
                    Some(true) => true,
                    None => readers > 1,
                },
            };
            let properties =
                Properties { may_be_endless: cte.recursive || self.reads_recursive(body), ..properties };
            let depth_around = self.read_depth.swap(0, Relaxed);
            let planned = if readers == 0 {
                None
            } else if cte.recursive && is_shared {
                let lowered = self.recursive(body, index)?;
                Some(self.shared(&cte.name, lowered, body, properties)?)
            } else if cte.recursive {
                Some(Cte::Recursive(Arc::new((**body).clone()), here + 1))
            } else if is_shared {
                // Any of its readers may show its order.
                let is_seen = std::mem::replace(&mut self.order_is_seen, true);
                let lowered = self.query(body)?;
                self.order_is_seen = is_seen;
                Some(self.shared(&cte.name, lowered, body, properties)?)
            } else {
                Some(Cte::Inline(Arc::new((**body).clone()), here + 1))
            };
            self.read_depth.store(depth_around, Relaxed);
            self.frames[here].push(planned);
        }
        Ok(())
    }

    /// Counts the copies of a CTE that is planned for each of its readers; `false`: they would be too many.
    fn admit_copies(&mut self, body: &Query, readers: usize) -> bool {
        let mut reads_ctes = false;
        body.for_each_query(0, &mut |query, _| {
            reads_ctes |= query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::Cte { .. }));
        });
        if !reads_ctes || readers < 2 {
            return true;
        }
        self.cte_copies = self.cte_copies.saturating_mul(readers);
        self.cte_copies <= MAX_CTE_COPIES
    }

    /// Whether a query may read a recursive CTE that is defined outside of it.
    pub(super) fn reads_recursive(&self, body: &Query) -> bool {
        let is_recursive = |cte: &Cte| {
            matches!(cte, Cte::Recursive(..) | Cte::Shared(.., Properties { may_be_endless: true, .. }))
        };
        self.frames.iter().flatten().flatten().any(is_recursive) && reads_outer_cte(body)
    }

    /// Inside a recursive term, what reads other CTEs is recomputed in every round.
    fn shared(&self, name: &str, lowered: Lowered, body: &Query, properties: Properties) -> Result<Cte> {
        let depth = self.checked_depth(super::height(&lowered.plan).max(MIN_CTE_DEPTH))?;
        let label = Some(Label { name: name.to_owned(), depth });
        let reads_ctes = reads_outer_cte(body);
        let around = self.frames.iter().flatten().filter_map(|cte| match cte {
            Some(Cte::Work(table, _)) if reads_ctes => Some(table.clone()),
            _ => None,
        });
        let properties = Properties { is_ordered: lowered.is_ordered, ..properties };
        let plan = SharedPlan::new(label, lowered.plan, self.env.clone(), around.collect(), properties);
        Ok(Cte::Shared(plan, lowered.columns, properties))
    }

    /// A WITH query as an item of FROM.
    pub(super) fn cte(&mut self, range: FromIndex, levels_up: u16, index: u32, query: &Query) -> Result<Rel> {
        let frame = (self.frames.len() - 1).checked_sub(usize::from(levels_up));
        let found = frame.and_then(|f| self.frames[f].get(index as usize)).cloned().flatten();
        let is_recursive = matches!(found, Some(Cte::Recursive(..)));
        let (mut rel, properties) = match found
            .ok_or_else(|| SqlError::internal("reference to a WITH query that is not there"))?
        {
            Cte::Inline(body, frames) | Cte::Recursive(body, frames) => {
                let around = self.frames.split_off(frames);
                let lowered = match is_recursive {
                    true => self.recursive(&body, index as usize),
                    false => self.query(&body),
                };
                self.frames.extend(around);
                (self.derived(range, lowered?, query)?, self.query_properties(&body))
            }
            Cte::Shared(shared, columns, properties) => {
                self.read_depth.fetch_max(shared.label.as_ref().map_or(0, |label| label.depth), Relaxed);
                let mut rel = self.leaf(range, LeafInput::Shared(shared), self.renamed(&columns), query)?;
                rel.scope.is_ordered = properties.is_ordered && self.order_is_seen;
                if rel.scope.is_ordered {
                    self.cost_class.stay_single();
                }
                (rel, properties)
            }
            Cte::Work(table, columns) => {
                return self.leaf(range, LeafInput::WorkTable(table), self.renamed(&columns), query);
            }
        };
        // A volatile WITH query runs as it is written, without the predicates of its reader.
        if !properties.allows(Rewrite::Move) {
            if !is_lazy(&rel.plan) {
                rel = self.input_for(rel, properties)?;
            }
            rel = self.with_barrier(rel)?;
        }
        Ok(rel)
    }

    fn renamed(&self, columns: &[PlanColumn]) -> Vec<PlanColumn> {
        columns.iter().map(|c| PlanColumn { name: self.name("c"), ty: c.ty }).collect()
    }
}

/// Whether a CTE is read in a place that runs once for each run of `query`.
fn is_read_once(query: &Query, depth: u16, wanted: u32) -> bool {
    query.ranges.iter().any(|entry| match &entry.kind {
        FromKind::Cte { levels_up, index } => (*levels_up, *index) == (depth, wanted),
        FromKind::Subquery { query, lateral: false } => is_read_once(query, depth + 1, wanted),
        _ => false,
    })
}

/// How many places read a CTE of this query.
fn readers(query: &Query, index: u32) -> usize {
    count_readers(query, 0, index)
}

fn count_readers(query: &Query, depth: u16, wanted: u32) -> usize {
    let mut count = 0;
    for entry in &query.ranges {
        match &entry.kind {
            FromKind::Cte { levels_up, index } if *levels_up == depth && *index == wanted => count += 1,
            FromKind::Subquery { query, .. } => count += count_readers(query, depth + 1, wanted),
            _ => {}
        }
    }
    for cte in &query.ctes {
        if let CteBody::Query(body) = &cte.body {
            count += count_readers(body, depth + 1, wanted);
        }
    }
    if let Some(set_op) = &query.set_op {
        count +=
            count_readers(&set_op.left, depth + 1, wanted) + count_readers(&set_op.right, depth + 1, wanted);
    }
    // A subquery in an expression may run many times: it counts twice.
    query.for_each_expr(&mut |e| {
        e.walk(&mut |e| {
            if let ExprKind::Subquery(subquery) = &e.kind {
                count += 2 * count_readers(&subquery.query, depth + 1, wanted).min(1);
            }
        });
    });
    count
}

/// Whether a query reads a WITH query that is defined outside of it.
pub(crate) fn reads_outer_cte(body: &Query) -> bool {
    let mut reads_ctes = false;
    body.for_each_query(0, &mut |query, depth| {
            reads_ctes |= query.ranges.iter().any(|entry| {
                matches!(entry.kind, FromKind::Cte { levels_up, .. } | FromKind::WorkTable { levels_up, .. } if levels_up > depth)
            });
        });
    reads_ctes
}
