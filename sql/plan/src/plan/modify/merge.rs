//! MERGE: its clauses over the target's row and what the source brings.

use super::by_query::{Elsewhere, over_row};
use super::steps::never_waits;
use super::{
    ColumnSource, ModifyAction, RowCompiler, RowExprs, TargetRows, is_overridden, position, reject_value,
};
use crate::Result;
use crate::ir::{Expr, ExprKind, MergeAction, MergeClause};

/// One WHEN clause.
#[derive(Debug)]
pub struct MergeStep {
    pub matched: bool,
    pub condition: Option<RowExprs>,
    pub action: MergeStepAction,
}

#[derive(Debug)]
pub enum MergeStepAction {
    Nothing,
    Delete,
    /// `values` for `columns`, in order.
    Update {
        columns: Vec<usize>,
        values: RowExprs,
    },
    /// `columns` take from the row that `values` make.
    Insert {
        columns: Vec<(usize, ColumnSource)>,
        values: Vec<ColumnSource>,
    },
}

impl RowCompiler<'_> {
    pub(super) fn merge(&self, clauses: &[MergeClause], mut elsewhere: Elsewhere) -> Result<ModifyAction> {
        let steps =
            clauses.iter().map(|clause| self.step(clause, self.moved(self.given(clause)?, &mut elsewhere)?));
        let steps = steps.collect::<Result<_>>()?;
        Ok(ModifyAction::Merge { rows: TargetRows::Query(self.target_query(elsewhere)?), steps })
    }

    /// The expressions of a clause: its condition, then its values that are not DEFAULT.
    fn given(&self, clause: &MergeClause) -> Result<Vec<Expr>> {
        let mut exprs: Vec<Expr> = clause.condition.iter().cloned().collect();
        match &clause.action {
            MergeAction::Nothing | MergeAction::Delete => {}
            MergeAction::Update { set } => exprs.extend(self.assignments(set)?.1),
            MergeAction::Insert { values, .. } => {
                exprs.extend(values.iter().filter(|e| !is_default(e)).cloned())
            }
        }
        Ok(exprs)
    }

    fn step(&self, clause: &MergeClause, mut exprs: Vec<Expr>) -> Result<MergeStep> {
        let values = exprs.split_off(usize::from(clause.condition.is_some()));
        let condition = match exprs.is_empty() {
            true => None,
            false => Some(self.row_exprs(exprs)?),
        };
        let action = match &clause.action {
            MergeAction::Nothing => MergeStepAction::Nothing,
            MergeAction::Delete => MergeStepAction::Delete,
            MergeAction::Update { set } => {
                MergeStepAction::Update { columns: self.assignments(set)?.0, values: self.row_exprs(values)? }
            }
            MergeAction::Insert { columns, values: written, overriding } => {
                let mut given = vec![];
                for (number, expr) in columns.iter().zip(written).filter(|(_, e)| !is_default(e)) {
                    reject_value(self.column(*number)?, *overriding)?;
                    given.push((*number, expr));
                }
                let live = self.table.live_columns().filter(|c| c.generated.is_none());
                let sources = live.map(|column| {
                    let input = given.iter().position(|(number, _)| *number == column.number);
                    let source = match input {
                        Some(at) if !is_overridden(column, *overriding) => ColumnSource::Input(at),
                        _ => self.default_source(column)?,
                    };
                    Ok((position(column), source))
                });
                let value = |expr: Expr| match never_waits(&expr, &self.cx.catalog) {
                    true => over_row(&expr).map(ColumnSource::Expr),
                    false => self.source_in_steps(expr),
                };
                MergeStepAction::Insert {
                    columns: sources.collect::<Result<_>>()?,
                    values: values.into_iter().map(value).collect::<Result<_>>()?,
                }
            }
        };
        Ok(MergeStep { matched: clause.matched, condition, action })
    }
}

fn is_default(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Default)
}
