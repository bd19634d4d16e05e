//! MERGE: its clauses over the target's row and what the source brings.

use sql_catalog::ir::{Expr, ExprKind, FromItem, JoinKind, MatchKind, MergeAction, MergeClause, TABLE_OID};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};

use super::by_query::{Elsewhere, TARGET, is_of_view, over_row};
use super::steps::never_waits;
use super::{
    ColumnSource, ModifyAction, RowCompiler, RowExprs, TargetRows, is_overridden, position, reject_value,
};

/// Tells whether a row of the target has a match.
#[derive(Debug)]
pub struct MergeSource {
    /// Positions among the values that come with the row. All of them are null where the source has no row.
    pub presence: Vec<usize>,
    /// The join condition, for a row that has changed after the snapshot.
    pub on: RowExprs,
}

/// One WHEN clause.
#[derive(Debug)]
pub struct MergeStep {
    pub kind: MatchKind,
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
        let source = match &self.modify.query.from[..] {
            [FromItem::Join { kind: JoinKind::Right | JoinKind::Full, left, on: Some(on), .. }] => {
                Some(MergeSource {
                    presence: self.presence(left, &mut elsewhere)?,
                    on: self.over_found(vec![on.clone()], &mut elsewhere)?,
                })
            }
            _ => None,
        };
        let view_presence = match is_of_view(self.modify) {
            true => self.presence(&FromItem::Range(TARGET), &mut elsewhere)?.pop(),
            false => None,
        };
        let rows = TargetRows::Query(self.target_query(elsewhere)?);
        Ok(ModifyAction::Merge { rows, steps, source, view_presence })
    }

    /// Adds a value for each range of the source that is null only where the range has no row. Returns their positions.
    fn presence(&self, source: &FromItem, elsewhere: &mut Elsewhere) -> Result<Vec<usize>> {
        let value = match source {
            FromItem::Join { left, right, .. } => {
                return Ok([self.presence(left, elsewhere)?, self.presence(right, elsewhere)?].concat());
            }
            FromItem::Range(range) => match self.modify.query.ranges[range.0 as usize].kind.table() {
                Some(_) => Expr::column(*range, TABLE_OID, TypeRef::of(Oid::OID)),
                None => Expr::column(*range, 0, TypeRef::of(Oid::RECORD)),
            },
        };
        elsewhere.add(value)?;
        Ok(vec![elsewhere.columns.len() - 1])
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
        Ok(MergeStep { kind: clause.kind, condition, action })
    }
}

fn is_default(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Default)
}
