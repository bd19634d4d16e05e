//! MERGE: its clauses over the target's row and what the source brings.

use super::by_query::{Elsewhere, expanded, target_query};
use super::{
    ColumnSource, ModifyAction, RowCompiler, RowExprs, TargetRows, is_overridden, position, refuse_value,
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
        values: RowExprs,
    },
}

impl RowCompiler<'_> {
    pub(super) fn merge(&self, clauses: &[MergeClause], mut elsewhere: Elsewhere) -> Result<ModifyAction> {
        let mut own: Vec<Vec<Expr>> = vec![];
        for clause in clauses {
            let mut exprs = expanded(self.modify, self.given(clause)?)?;
            exprs.iter_mut().try_for_each(|e| elsewhere.take(e))?;
            own.push(exprs);
        }
        let columns = elsewhere.columns.clone();
        let steps = clauses.iter().zip(own).map(|(clause, exprs)| self.step(clause, exprs, &columns));
        let steps = steps.collect::<Result<_>>()?;
        let rows = TargetRows::Query(Box::new(target_query(self.modify, elsewhere, self.around)));
        Ok(ModifyAction::Merge { rows, steps })
    }

    /// The expressions of a clause: its condition, then its values that are not DEFAULT.
    fn given(&self, clause: &MergeClause) -> Result<Vec<Expr>> {
        let mut exprs: Vec<Expr> = clause.condition.iter().cloned().collect();
        match &clause.action {
            MergeAction::Nothing | MergeAction::Delete => {}
            MergeAction::Update { set } => {
                for (number, expr) in set {
                    exprs.push(match expr.kind {
                        ExprKind::Default => self.default_tree(self.column(*number)?)?,
                        _ => expr.clone(),
                    });
                }
            }
            MergeAction::Insert { values, .. } => {
                exprs.extend(values.iter().filter(|e| !is_default(e)).cloned())
            }
        }
        Ok(exprs)
    }

    fn step(&self, clause: &MergeClause, mut exprs: Vec<Expr>, elsewhere: &[Expr]) -> Result<MergeStep> {
        let values = exprs.split_off(usize::from(clause.condition.is_some()));
        let condition = match exprs.is_empty() {
            true => None,
            false => Some(self.row_exprs(exprs, elsewhere)?),
        };
        let action = match &clause.action {
            MergeAction::Nothing => MergeStepAction::Nothing,
            MergeAction::Delete => MergeStepAction::Delete,
            MergeAction::Update { set } => MergeStepAction::Update {
                columns: set.iter().map(|(number, _)| *number as usize - 1).collect(),
                values: self.row_exprs(values, elsewhere)?,
            },
            MergeAction::Insert { columns, values: written, overriding } => {
                let mut given = vec![];
                for (number, expr) in columns.iter().zip(written).filter(|(_, e)| !is_default(e)) {
                    refuse_value(self.column(*number)?, *overriding)?;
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
                MergeStepAction::Insert {
                    columns: sources.collect::<Result<_>>()?,
                    values: self.row_exprs(values, elsewhere)?,
                }
            }
        };
        Ok(MergeStep { matched: clause.matched, condition, action })
    }
}

fn is_default(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Default)
}
