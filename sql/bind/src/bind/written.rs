//! Statements as they were written: rules, the views that they change and policies have not rewritten them yet. Definitions
//! are checked and shown in this form.

use super::Binder;
use super::conflict::Inference;
use super::subfield::AssignedParts;
use super::updatable::TARGET;
use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::{
    ConflictAction, Expr, FromEntry, InsertSource, Modify, ModifyKind, OnConflict, Query, Target,
};
use sql_types::Result;
use sqlparser::ast::{SetExpr, Statement};
use std::sync::Arc;

#[derive(Clone)]
pub enum Written {
    Query(Query),
    Change(Box<Change>),
}

/// A modification on its way to the table that it changes.
#[derive(Clone)]
pub struct Change {
    pub modify: Modify,
    /// The target of ON CONFLICT, whose index is one of that table.
    pub inference: Option<Inference>,
    pub parts: AssignedParts,
    /// The last view that it has gone through.
    pub(super) view: Option<Arc<Descriptor>>,
    /// One of those views has a cascaded check option.
    pub(super) cascades: bool,
}

/// A statement of a view, a function or a rule.
#[derive(Clone)]
pub struct Definition {
    /// Of a rule: the query around the statement, whose ranges are OLD and NEW.
    pub rule_rows: Option<Query>,
    pub statement: Written,
}

impl Binder<'_> {
    pub(super) fn written(&mut self, tree: &Statement) -> Result<Written> {
        let change = match tree {
            Statement::Query(query) => match &*query.body {
                SetExpr::Insert(inner)
                | SetExpr::Update(inner)
                | SetExpr::Delete(inner)
                | SetExpr::Merge(inner) => self.change(inner, query.with.as_ref())?,
                _ => {
                    let mut bound = self.query(query)?;
                    self.finish_unknown_targets(&mut bound);
                    return Ok(Written::Query(bound));
                }
            },
            other => self.change(other, None)?,
        };
        Ok(Written::Change(Box::new(change)))
    }
}

impl Written {
    /// A query that has all its expressions and columns, to be searched and not run.
    pub(super) fn outline(&self) -> Query {
        let Change { modify, inference, .. } = match self {
            Written::Query(query) => return query.clone(),
            Written::Change(change) => &**change,
        };
        let (mut query, mut exprs) = (modify.query.clone(), vec![]);
        modify.for_each_expr(&mut |e| exprs.push(e.clone()));
        exprs.extend(inference.iter().flat_map(|it| it.keys.iter().chain(&it.condition)).cloned());
        let assigned = assigned_columns(&modify.kind);
        let columns = query.ranges[0].columns.iter().filter(|column| assigned.contains(&column.number));
        exprs.extend(columns.map(|column| Expr::column(TARGET, column.number, column.ty)));
        query.targets = exprs.into_iter().map(Target::of).collect();
        if let ModifyKind::Insert { source: InsertSource::Query(source), .. } = &modify.kind {
            query.ranges.push(FromEntry::of_query((**source).clone(), false));
        }
        query
    }
}

impl Definition {
    /// As `Written::outline`. That of a plain query is the query.
    pub(super) fn into_outline(self) -> Query {
        let statement = match self.statement {
            Written::Query(query) => query,
            change => change.outline(),
        };
        let Some(mut around) = self.rule_rows else { return statement };
        around.join(FromEntry::of_query(statement, true));
        around
    }
}

fn assigned_columns(kind: &ModifyKind) -> Vec<i16> {
    let (inserted, set) = match kind {
        ModifyKind::Insert {
            columns,
            on_conflict: Some(OnConflict { action: ConflictAction::Update { set, .. }, .. }),
            ..
        } => (&columns[..], &set[..]),
        ModifyKind::Insert { columns, .. } => (&columns[..], &[][..]),
        ModifyKind::Update { set } => (&[][..], &set[..]),
        ModifyKind::Delete | ModifyKind::Merge(_) => return vec![],
    };
    inserted.iter().copied().chain(set.iter().map(|(number, _)| *number)).collect()
}
