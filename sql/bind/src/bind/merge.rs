//! MERGE: the source joined to the target, and what happens to each kind of row.

use super::coerce::place;
use super::dml::{Parts, check_width, overriding_of};
use super::scope::Clause;
use super::updatable::Command;
use super::{Binder, system_column_name};
use sql_catalog::catalog::{Descriptor, TableDescriptor};
use sql_catalog::ir::{
    Expr, ExprKind, FromItem, InsertSource, JoinKind, MatchKind, MergeAction, MergeClause, ModifyKind,
    Offset, TABLE_OID, Target,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::{DEFAULT_VALUES, mark_of};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{self, MergeClauseKind, MergeInsertKind, MergeUpdateKind, Spanned, TableFactor};

impl Binder<'_> {
    pub(super) fn merge(&mut self, merge: &ast::Merge) -> Result<Parts> {
        let TableFactor::Table { name, alias, .. } = &merge.table else {
            return Err(SqlError::not_built("MERGE into something other than a table"));
        };
        let descriptor = self.modified(name, alias.as_ref(), Command::Merge)?;
        let Descriptor::Table(table) = &*descriptor else { return Err(SqlError::internal("not a table")) };
        let source = ast::TableWithJoins { relation: merge.source.clone(), joins: Vec::new() };
        let source = self.from_tree(&source)?;
        let on = self.condition(Clause::JoinOn, "JOIN/ON", &merge.on)?;
        let clauses = merge
            .clauses
            .iter()
            .map(|clause| self.merge_clause(table, clause))
            .collect::<Result<Vec<_>>>()?;
        check_reachable(&clauses)?;
        let returning = self.merge_returning(merge.output.as_ref())?;
        // Rows without a match are only looked for when a clause wants them.
        let has = |kind: MatchKind| clauses.iter().any(|clause| clause.kind == kind);
        let kind = match (has(MatchKind::NotMatchedByTarget), has(MatchKind::NotMatchedBySource)) {
            (false, false) => JoinKind::Inner,
            (true, false) => JoinKind::Left,
            (false, true) => JoinKind::Right,
            (true, true) => JoinKind::Full,
        };
        let from = &mut self.level().query.from;
        let target = from.drain(..).next().ok_or_else(|| SqlError::internal("MERGE lost its target"))?;
        let (left, right) = (Box::new(source), Box::new(target));
        from.push(FromItem::Join { kind, left, right, on: Some(on), range: None });
        Ok(Parts {
            table: descriptor.clone(),
            kind: ModifyKind::Merge(clauses),
            returning,
            current_of: None,
            inference: None,
        })
    }

    fn merge_returning(&mut self, output: Option<&ast::OutputClause>) -> Result<Vec<Target>> {
        let items = match output {
            None => return Ok(Vec::new()),
            Some(ast::OutputClause::Returning { select_items, .. }) => select_items,
            Some(ast::OutputClause::Output { .. }) => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"OUTPUT\""));
            }
        };
        // `*` lists the source's columns before the target's.
        self.level().items.rotate_left(1);
        self.level().returns_merged = true;
        self.returning(Some(items))
    }

    fn merge_clause(&mut self, table: &TableDescriptor, clause: &ast::MergeClause) -> Result<MergeClause> {
        let (kind, absent) = match clause.clause_kind {
            MergeClauseKind::Matched => (MatchKind::Matched, 0..0),
            MergeClauseKind::NotMatched | MergeClauseKind::NotMatchedByTarget => {
                (MatchKind::NotMatchedByTarget, 0..1)
            }
            MergeClauseKind::NotMatchedBySource => {
                (MatchKind::NotMatchedBySource, 1..self.level().items.len())
            }
        };
        // The side without a row cannot be looked at.
        self.level().items[absent.clone()].iter_mut().for_each(|item| item.lateral_only = true);
        let bound = self.merge_action(table, kind, clause);
        self.level().items[absent].iter_mut().for_each(|item| item.lateral_only = false);
        bound
    }

    fn merge_action(
        &mut self,
        table: &TableDescriptor,
        kind: MatchKind,
        clause: &ast::MergeClause,
    ) -> Result<MergeClause> {
        let condition = match &clause.predicate {
            Some(tree) => Some(self.condition(Clause::MergeWhen, "WHEN", tree)?),
            None => None,
        };
        condition.iter().try_for_each(reject_system_columns)?;
        let action = match &clause.action {
            ast::MergeAction::DoNothing { .. } => MergeAction::Nothing,
            ast::MergeAction::Delete { .. } => MergeAction::Delete,
            ast::MergeAction::Update(update)
                if update.update_predicate.is_some() || update.delete_predicate.is_some() =>
            {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"WHERE\""));
            }
            ast::MergeAction::Update(update) => match &update.kind {
                MergeUpdateKind::Set(assignments) => {
                    MergeAction::Update { set: self.assignments(table, assignments)? }
                }
                MergeUpdateKind::Wildcard => return Err(SqlError::not_built("UPDATE SET *")),
            },
            ast::MergeAction::Insert(insert) => self.merge_insert(table, insert)?,
        };
        Ok(MergeClause { kind, condition, action })
    }

    fn merge_insert(
        &mut self,
        table: &TableDescriptor,
        insert: &ast::MergeInsertExpr,
    ) -> Result<MergeAction> {
        if insert.insert_predicate.is_some() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"WHERE\""));
        }
        let MergeInsertKind::Values(values) = &insert.kind else {
            return Err(SqlError::not_built("this form of INSERT in MERGE"));
        };
        let (named, overriding) = overriding_of(&insert.columns);
        let given = self.insert_columns(table, named)?;
        let row = match values.rows.as_slice() {
            [row] => &row.content,
            _ => {
                let message = "MERGE inserts one row for each row of the source";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
        };
        if let [ast::Expr::Identifier(name)] = row.as_slice()
            && mark_of(name) == Some(DEFAULT_VALUES)
        {
            return Ok(MergeAction::Insert { columns: Vec::new(), values: Vec::new(), overriding });
        }
        let places: Vec<Offset> = named.iter().map(|c| offset_of(c.span())).collect();
        let more_at = row.get(given.len()).and_then(|e| offset_of(e.span()));
        check_width(row.len(), given.len(), &places, more_at)?;
        let values = row
            .iter()
            .zip(&given)
            .map(|(tree, column)| self.assigned_value(Clause::Values, tree, column))
            .collect::<Result<Vec<_>>>()?;
        let columns: Vec<i16> = given.iter().take(values.len()).map(|c| c.number).collect();
        self.check_generated(table, &columns, &InsertSource::Values(vec![values.clone()]), overriding)?;
        Ok(MergeAction::Insert { columns, values, overriding })
    }
}

/// Of the system columns a WHEN may read `tableoid` alone.
fn reject_system_columns(condition: &Expr) -> Result<()> {
    let mut found = None;
    condition.walk(&mut |e| {
        if let ExprKind::Column(column) = &e.kind
            && column.column != TABLE_OID
            && let Some(name) = system_column_name(column.column)
        {
            found.get_or_insert((name, e.at));
        }
    });
    let Some((name, at)) = found else { return Ok(()) };
    let message = format!("cannot use system column \"{name}\" in MERGE WHEN condition");
    Err(place(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message), at))
}

/// A clause without a predicate ends the list of its kind.
fn check_reachable(clauses: &[MergeClause]) -> Result<()> {
    for (i, clause) in clauses.iter().enumerate() {
        if clauses[..i].iter().any(|before| before.kind == clause.kind && before.condition.is_none()) {
            let message = "unreachable WHEN clause specified after unconditional WHEN clause";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), None));
        }
    }
    Ok(())
}
