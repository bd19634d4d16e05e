//! Joins an action to the rows of the statement that has fired it.
//!
//! These rows become a subquery in the action's FROM. Each OLD and NEW is replaced by the statement's expression for it, over the
//! outputs of that subquery. So a volatile expression runs once for each reference, as in PostgreSQL.

use sql_catalog::catalog::StoredRelation;
use sql_catalog::ir::{
    ColumnRef, CteBody, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, InsertSource, Modify,
    ModifyKind, Query, ReadAs, Target, rewrite,
};
use sql_types::{Result, SqlError, SqlState};

use super::rows::{Rows, read_as, values_entry};
use crate::bind::Binder;
use crate::bind::security::{all_of, both};
use crate::bind::updatable::TARGET;
use crate::bind::view_update::change_exprs;
use crate::bind::written::{Change, Written};

/// The RETURNING of a statement, with the columns that the RETURNING of an action stands for.
pub(super) struct Returning<'r> {
    pub(super) targets: &'r [Target],
    pub(super) relation: &'r StoredRelation,
}

pub(super) struct Splice<'s, 'b> {
    binder: &'s Binder<'b>,
    rows: Rows,
    /// The range that the rows get, and how far its query is inside the action. `None`: out of sight.
    place: Option<(FromIndex, u16)>,
}

pub(super) fn conditional_set_operation() -> SqlError {
    SqlError::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        "conditional UNION/INTERSECT/EXCEPT statements are not implemented",
    )
}

impl<'s, 'b> Splice<'s, 'b> {
    pub(super) fn new(binder: &'s Binder<'b>, rows: Rows) -> Splice<'s, 'b> {
        Splice { binder, rows, place: None }
    }

    /// Makes an action run for the rows that meet a condition.
    pub(super) fn join(
        mut self,
        action: &mut Written,
        condition: Option<Expr>,
        returning: Option<Returning<'_>>,
    ) -> Result<()> {
        let query = match action {
            Written::Query(query) => query,
            Written::Change(change) => return self.join_change(change, condition, returning),
        };
        self.begin(query, 0, condition)?;
        rewrite::query(query, 0, &mut |e, depth| self.replace(e, depth))?;
        self.end(query, 0)?;
        self.hand_over_ctes(query)
    }

    /// A condition over OLD and NEW as one of the UPDATE or DELETE itself.
    pub(super) fn in_statement(self, condition: &mut Expr) -> Result<()> {
        rewrite::expr(condition, 0, &mut |e, depth| {
            if let Some(value) = self.value(e, depth)? {
                *e = value;
            }
            Ok(())
        })
    }

    pub(super) fn join_change(
        mut self,
        change: &mut Change,
        condition: Option<Expr>,
        returning: Option<Returning<'_>>,
    ) -> Result<()> {
        let modify = &mut change.modify;
        match modify.kind {
            ModifyKind::Insert { .. } => self.join_source(modify, condition)?,
            _ => self.begin(&mut modify.query, 0, condition)?,
        }
        change_exprs(modify, &mut |e, depth| self.replace(e, depth))?;
        if let Some(returning) = returning {
            modify.returning = self.returned(&returning, &modify.returning, modify.query.read_as)?;
        }
        // The target stays the first item. The source of an INSERT has the rows already.
        self.end(&mut modify.query, 1)?;
        self.hand_over_ctes(&mut modify.query)
    }

    fn join_source(&mut self, modify: &mut Modify, condition: Option<Expr>) -> Result<()> {
        if self.rows.query.is_some() || condition.is_some() {
            self.select_values(modify)?;
        }
        match &mut modify.kind {
            ModifyKind::Insert { source: InsertSource::Query(query), .. } => {
                self.begin(query, 1, condition)?;
                rewrite::query(query, 1, &mut |e, depth| self.replace(e, depth))?;
                self.end(query, 0)
            }
            ModifyKind::Insert { source: InsertSource::Values(rows), .. } => rows
                .iter_mut()
                .flatten()
                .try_for_each(|e| rewrite::expr(e, 0, &mut |e, depth| self.replace(e, depth))),
            _ => Ok(()),
        }
    }

    /// Turns the VALUES of an INSERT into a query.
    fn select_values(&self, modify: &mut Modify) -> Result<()> {
        let (ModifyKind::Insert { columns, source, .. }, Some(table)) =
            (&mut modify.kind, modify.table.as_table())
        else {
            return Ok(());
        };
        let (given, mut rows) = match source {
            InsertSource::Query(_) => return Ok(()),
            InsertSource::DefaultValues => (vec![], vec![vec![]]),
            InsertSource::Values(rows) => self.binder.without_defaults(&table, columns, rows)?,
        };
        rows.iter_mut().flatten().try_for_each(|e| rewrite::sink(e, 1))?;
        let mut query = match rows.len() {
            1 => Query { targets: rows.remove(0).into_iter().map(Target::of).collect(), ..Query::default() },
            _ => Query::all_of(values_entry(rows)),
        };
        query.targets.truncate(given.len());
        (*columns, *source) = (given, InsertSource::Query(Box::new(query)));
        Ok(())
    }

    /// `query` is to get the rows, and is `depth` levels inside the action.
    fn begin(&mut self, query: &mut Query, depth: u16, condition: Option<Expr>) -> Result<()> {
        if query.set_op.is_some() && (self.rows.query.is_some() || condition.is_some()) {
            return Err(conditional_set_operation());
        }
        if let Some(mut condition) = condition {
            rewrite::sink(&mut condition, depth)?;
            query.filter = Some(both(condition, query.filter.take()));
        }
        self.place = Some((FromIndex(query.ranges.len() as u32), depth));
        Ok(())
    }

    /// Puts the rows at a position of FROM.
    fn end(&mut self, query: &mut Query, position: usize) -> Result<()> {
        let Some(((range, depth), rows)) = self.place.take().zip(self.rows.query.as_ref()) else {
            return Ok(());
        };
        let mut rows = Query { read_as: ReadAs::Checked, ..rows.clone() };
        if rows.targets.is_empty() {
            rows.targets.push(Target::of(all_of(vec![])));
        }
        rewrite::move_ctes(&mut rows, 0, depth as i16 + 1)?;
        query.ranges.iter_mut().try_for_each(make_lateral)?;
        query.ranges.push(FromEntry { alias: "old".to_owned(), ..FromEntry::of_query(rows, false) });
        query.from.insert(position, FromItem::Range(range));
        Ok(())
    }

    /// The statement's WITH queries become those of the action.
    fn hand_over_ctes(mut self, action: &mut Query) -> Result<()> {
        if !self.rows.ctes.is_empty() && !action.ctes.is_empty() {
            return Err(SqlError::not_built("WITH in both a statement and the action of a rule"));
        }
        for cte in &mut self.rows.ctes {
            match &mut cte.body {
                CteBody::Query(query) => query.read_as = ReadAs::Checked,
                CteBody::Modify(modify) => modify.query.read_as = ReadAs::Checked,
            }
        }
        action.ctes.append(&mut self.rows.ctes);
        Ok(())
    }

    /// What a reference to OLD or NEW stands for, over the statement's own ranges. `None`: it is no such reference.
    fn value(&self, e: &Expr, depth: u16) -> Result<Option<Expr>> {
        let ExprKind::Column(column) = e.kind else { return Ok(None) };
        if column.levels_up <= depth {
            return Ok(None);
        }
        let mut value = self.rows.value(self.binder, column.range, column.column, e.ty)?;
        read_as(&mut value, ReadAs::Checked)?;
        rewrite::sink(&mut value, depth)?;
        Ok(Some(value))
    }

    fn replace(&mut self, e: &mut Expr, depth: u16) -> Result<()> {
        let Some(value) = self.value(e, depth)? else { return Ok(()) };
        self.binder.budget.add_copies(&value, 1)?;
        *e = value;
        rewrite::expr(e, depth, &mut |part, depth| self.hand_out(part, depth))
    }

    /// Replaces a column of the statement's own ranges by an output of its rows.
    fn hand_out(&mut self, e: &mut Expr, depth: u16) -> Result<()> {
        let ExprKind::Column(column) = e.kind else { return Ok(()) };
        if column.levels_up != depth {
            return Ok(());
        }
        let Some(((range, inside), rows)) = self.place.zip(self.rows.query.as_mut()) else {
            return Err(SqlError::not_built(
                "reading several rows of a statement in a rule's ON CONFLICT or RETURNING",
            ));
        };
        let own = ColumnRef { levels_up: 0, ..column };
        let known =
            rows.targets.iter().position(|it| matches!(it.expr.kind, ExprKind::Column(c) if c == own));
        let at = known.unwrap_or_else(|| {
            rows.targets.push(Target::of(Expr::new(ExprKind::Column(own), e.ty)));
            rows.targets.len() - 1
        });
        e.kind = ExprKind::Column(ColumnRef { levels_up: depth - inside, range, column: at as i16 + 1 });
        Ok(())
    }

    /// The statement's RETURNING over that of the action, whose relations are read as `owner`.
    fn returned(&mut self, returning: &Returning<'_>, row: &[Target], owner: ReadAs) -> Result<Vec<Target>> {
        let field = |number: i16| {
            let at = returning.relation.columns.iter().position(|(own, _)| *own == number);
            let field = at.and_then(|at| row.get(at)).map(|it| it.expr.clone());
            field.ok_or_else(|| SqlError::not_built("returning a column that the RETURNING of a rule lacks"))
        };
        let table = self.binder.catalog.get(returning.relation.oid).and_then(|it| it.as_table());
        let whole = || {
            table.iter().flat_map(|it| it.live_columns()).map(|it| field(it.number)).collect::<Result<_>>()
        };
        let mut targets = returning.targets.to_vec();
        for target in &mut targets {
            read_as(&mut target.expr, ReadAs::Checked)?;
            rewrite::expr(&mut target.expr, 0, &mut |e, depth| match e.kind {
                ExprKind::Column(ColumnRef { levels_up, range: TARGET, column }) if levels_up == depth => {
                    *e = if column == 0 { Expr::new(ExprKind::Row(whole()?), e.ty) } else { field(column)? };
                    read_as(e, owner)?;
                    rewrite::sink(e, depth)
                }
                _ => self.hand_out(e, depth),
            })?;
        }
        Ok(targets)
    }
}

/// Lets an item of FROM read the rows beside it.
fn make_lateral(entry: &mut FromEntry) -> Result<()> {
    match &mut entry.kind {
        FromKind::Subquery { query, lateral } => *lateral |= query.is_correlated(),
        FromKind::Values(rows) => {
            let mut rows = rows.clone();
            rows.iter_mut().flatten().try_for_each(|e| rewrite::sink(e, 1))?;
            let query = Query::all_of(values_entry(rows));
            if query.is_correlated() {
                entry.kind = FromKind::Subquery { query: Box::new(query), lateral: true };
            }
        }
        _ => {}
    }
    Ok(())
}
