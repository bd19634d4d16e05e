//! Statements with data-modifying CTEs. All parts see one snapshot; each modification runs once and to
//! its end, whether its rows are read or not.
//!
//! A part's rows are handed to the parts behind it. Modifications that nobody reads come after the
//! statement itself, as in PostgreSQL: `WITH d AS (DELETE …) INSERT …` does not free a key for the INSERT.

use super::PlanKind;
use super::choose::plan_query;
use super::modify::{Around, given, plan_modify};
use super::prepare::PlanContext;
use crate::Result;
use crate::ir::{
    Bound, ColumnRef, Cte, CteBody, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind,
    OutputColumn, Query, Target,
};
use crate::plan::BatchPlan;

/// The parts in their order, the statement itself among them.
#[derive(Debug)]
pub struct PartsPlan {
    pub parts: Vec<Part>,
}

#[derive(Debug)]
pub struct Part {
    /// The WITH query that this is; `None`: the statement itself.
    pub index: Option<u32>,
    /// Of the WITH query.
    pub name: Option<String>,
    pub kind: PlanKind,
}

/// Plans a statement with data-modifying CTEs; `None`: it has none.
pub(super) fn plan_parts(
    cx: &PlanContext,
    bound: &mut Bound,
) -> Result<Option<(PartsPlan, Option<Vec<OutputColumn>>)>> {
    let query = match &*bound {
        Bound::Query(query) => query,
        Bound::Modify(modify) => &modify.query,
    };
    if !query.ctes.iter().any(|cte| matches!(cte.body, CteBody::Modify(_))) {
        return Ok(None);
    }
    let read: Vec<bool> = (0..query.ctes.len() as u32).map(|index| is_read(bound, index)).collect();
    let ctes = query.ctes.clone();
    let handed: Vec<Cte> = (0..).zip(&ctes).map(|(index, cte)| given(cte, index)).collect();
    let (mut parts, mut unread) = (vec![], vec![]);
    for (index, (cte, read)) in ctes.iter().zip(read).enumerate() {
        let before = &handed[..index];
        let kind = match &cte.body {
            CteBody::Modify(modify) => {
                let (plan, _) = plan_modify(cx, modify, Around(Some(before)))?;
                PlanKind::Modify(Box::new(plan))
            }
            CteBody::Query(_) if !read => continue,
            CteBody::Query(_) => PlanKind::Batch(Box::new(BatchPlan::new(all_of(before, cte.clone())))),
        };
        let part = Part { index: Some(index as u32), name: Some(cte.name.clone()), kind };
        if read { parts.push(part) } else { unread.push(part) }
    }
    let (kind, columns) = match bound {
        Bound::Query(query) => {
            query.ctes = handed;
            let columns = super::prepare::output_columns(&query.targets);
            (plan_query(cx, std::mem::take(query))?, Some(columns))
        }
        Bound::Modify(modify) => {
            modify.query.ctes = handed;
            let (plan, columns) = plan_modify(cx, modify, Around::default())?;
            (PlanKind::Modify(Box::new(plan)), columns)
        }
    };
    parts.push(Part { index: None, name: None, kind });
    parts.extend(unread.into_iter().rev());
    Ok(Some((PartsPlan { parts }, columns)))
}

/// The rows of one WITH query, after those before it.
fn all_of(before: &[Cte], cte: Cte) -> Query {
    let columns: Vec<FromColumn> = (1..)
        .zip(&cte.columns)
        .map(|(number, (name, ty))| FromColumn { name: name.clone(), ty: *ty, number })
        .collect();
    let range = FromIndex(0);
    let targets = columns.iter().map(|c| {
        let column = ColumnRef { levels_up: 0, range, column: c.number };
        Target::of(Expr::new(ExprKind::Column(column), c.ty))
    });
    let kind = FromKind::Cte { levels_up: 0, index: before.len() as u32 };
    Query {
        targets: targets.collect(),
        ranges: vec![FromEntry { kind, alias: cte.name.clone(), columns }],
        from: vec![FromItem::Range(range)],
        ctes: before.iter().cloned().chain([cte]).collect(),
        ..Query::default()
    }
}

/// Whether anything in the statement reads the WITH query of that index.
fn is_read(bound: &Bound, wanted: u32) -> bool {
    let mut read = false;
    let mut visit = |query: &Query, depth: u16| {
        read |= query.ranges.iter().any(|entry| {
            matches!(entry.kind, FromKind::Cte { levels_up, index } if levels_up == depth && index == wanted)
        });
    };
    match bound {
        Bound::Query(query) => query.for_each_query(0, &mut visit),
        Bound::Modify(modify) => modify.for_each_query(0, &mut visit),
    }
    read
}

impl PartsPlan {
    /// The statement's own command in PostgreSQL's messages.
    pub(crate) fn command(&self) -> &'static str {
        match self.parts.iter().find(|part| part.index.is_none()).map(|part| &part.kind) {
            Some(PlanKind::Modify(modify)) => modify.command(),
            _ => "SELECT",
        }
    }
}
