//! What OLD and NEW stand for in one modification.

use sql_catalog::catalog::{Column, Descriptor, TableDescriptor};
use sql_catalog::ir::{
    Cte, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, InsertSource, Modify,
    ModifyKind, Overriding, Query, ReadAs, SubqueryId, rewrite,
};
use sql_catalog::privilege::is_subject;
use sql_syntax::words::PolicyCommand;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Result, SqlError};

use super::OLD;
use crate::bind::Binder;
use crate::bind::security::{all_of, guarded, reads_target, reject_silence};
use crate::bind::updatable::{TARGET, target_column};
use crate::bind::view_update::is_default;

/// The rows that a modification inserts or changes.
#[derive(Clone)]
pub(super) struct Rows {
    /// Its FROM and WHERE, at the level of the modification. `None`: there is exactly one row.
    pub(super) query: Option<Query>,
    /// Its WITH queries, which `query` lacks.
    pub(super) ctes: Vec<Cte>,
    /// The values that it assigns, over `query`.
    pub(super) given: Vec<(i16, Expr)>,
    table: TableDescriptor,
    is_insert: bool,
}

impl Binder<'_> {
    /// `is_read`: OLD or NEW is used. As in PostgreSQL, a target that nothing reads multiplies no action.
    pub(super) fn rows_of(&mut self, modify: &Modify, is_read: bool) -> Result<Rows> {
        let table = modify
            .table
            .as_table()
            .ok_or_else(|| SqlError::internal("a target that is no relation"))?
            .into_owned();
        let is_insert = matches!(modify.kind, ModifyKind::Insert { .. });
        let (query, given) = match &modify.kind {
            ModifyKind::Insert { columns, source, overriding, .. } => {
                let (query, mut given) = self.inserted(&table, columns, source)?;
                let is_identity = |number| table.column(number).is_some_and(|it| it.identity.is_some());
                given.retain(|(number, _)| *overriding != Some(Overriding::User) || !is_identity(*number));
                (query, given)
            }
            ModifyKind::Update { set } => (self.found(modify, is_read)?, set.clone()),
            ModifyKind::Delete | ModifyKind::Merge(_) => (self.found(modify, is_read)?, vec![]),
        };
        Ok(Rows { query, ctes: modify.query.ctes.clone(), given, table, is_insert })
    }

    fn inserted(
        &self,
        table: &TableDescriptor,
        columns: &[i16],
        source: &InsertSource,
    ) -> Result<(Option<Query>, Vec<(i16, Expr)>)> {
        let (columns, entry) = match source {
            InsertSource::DefaultValues => return Ok((None, vec![])),
            InsertSource::Query(query) => (columns.to_vec(), FromEntry::of_query((**query).clone(), false)),
            InsertSource::Values(rows) => match self.without_defaults(table, columns, rows)? {
                (columns, mut rows) if rows.len() == 1 => {
                    return Ok((None, columns.into_iter().zip(rows.remove(0)).collect()));
                }
                (columns, rows) => (columns, values_entry(rows)),
            },
        };
        let mut query = Query::all_of(entry);
        let values = std::mem::take(&mut query.targets).into_iter().map(|target| target.expr);
        let given = columns.into_iter().zip(values).collect();
        Ok((Some(query), given))
    }

    /// Leaves out the columns that are DEFAULT in every row, and puts its value in the place of any other DEFAULT.
    pub(super) fn without_defaults(
        &self,
        table: &TableDescriptor,
        columns: &[i16],
        rows: &[Vec<Expr>],
    ) -> Result<(Vec<i16>, Vec<Vec<Expr>>)> {
        let given: Vec<usize> =
            (0..columns.len()).filter(|at| !rows.iter().all(|row| is_default(&row[*at]))).collect();
        let value = |row: &[Expr], at: usize| match table.column(columns[at]) {
            Some(column) if is_default(&row[at]) => self.default_value(table, column),
            _ => Ok(row[at].clone()),
        };
        let rows =
            rows.iter().map(|row| given.iter().map(|at| value(row, *at)).collect()).collect::<Result<_>>()?;
        Ok((given.iter().map(|at| columns[*at]).collect(), rows))
    }

    fn default_value(&self, table: &TableDescriptor, column: &Column) -> Result<Expr> {
        if let Some(sequence) = column.identity.and_then(|_| self.catalog.identity_sequence(table, column)) {
            return self.column_expression(&format!("nextval('{}'::regclass)", sequence.oid), None, column);
        }
        Ok(self
            .declared_default(column)?
            .unwrap_or_else(|| Expr::constant(Datum::Null, self.base_type(column.ty))))
    }

    /// The query that finds the rows of an UPDATE or a DELETE.
    fn found(&mut self, modify: &Modify, is_read: bool) -> Result<Option<Query>> {
        let mut query = Query { ctes: vec![], ..modify.query.clone() };
        match &*modify.table {
            _ if !is_read && !query.filter.as_ref().is_some_and(reads_target) => {
                query.from.retain(|item| !matches!(item, FromItem::Range(TARGET)));
                query.ranges[0] = FromEntry::vacant();
            }
            Descriptor::View(view) => query.ranges[0].kind = self.view("", view, &modify.table)?.0,
            Descriptor::Table(table) => {
                if let Some(visible) = self.visible_to_rules(modify, table)? {
                    query.filter = Some(guarded(visible, query.filter.take()));
                }
            }
            _ => {}
        }
        Ok(Some(query).filter(|query| !query.from.is_empty() || query.filter.is_some()))
    }

    /// The rows that the statement's role may read, and for an UPDATE also update.
    fn visible_to_rules(&mut self, modify: &Modify, table: &TableDescriptor) -> Result<Option<Expr>> {
        let role = modify.uses.last().map_or(self.role, |used| used.role);
        if !is_subject(self.catalog, role, table) {
            return Ok(None);
        }
        reject_silence(self.catalog, self.session, role, table)?;
        let update = matches!(modify.kind, ModifyKind::Update { .. }).then_some(PolicyCommand::Update);
        let around = std::mem::replace(&mut self.role, role);
        let predicates: Result<Vec<_>> =
            update.into_iter().chain([PolicyCommand::Select]).map(|it| self.visible(table, it)).collect();
        self.role = around;
        let mut visible = all_of(predicates?.concat());
        read_as(&mut visible, ReadAs::Role(role))?;
        Ok(Some(visible))
    }
}

impl Rows {
    /// A column of OLD or NEW, over `query`.
    pub(super) fn value(
        &self,
        binder: &Binder<'_>,
        row: FromIndex,
        number: i16,
        ty: TypeRef,
    ) -> Result<Expr> {
        if number == 0 {
            let field = |column: &Column| self.value(binder, row, column.number, binder.base_type(column.ty));
            return Ok(Expr::new(
                ExprKind::Row(self.table.live_columns().map(field).collect::<Result<_>>()?),
                ty,
            ));
        }
        let Some(column) = self.table.column(number).filter(|_| row != OLD) else {
            return Ok(if self.is_insert {
                Expr::constant(Datum::Null, ty)
            } else {
                Expr::column(TARGET, number, ty)
            });
        };
        if let Some(text) = &column.generated {
            let mut generated = binder.column_expression(text, Some(&self.table), column)?;
            rewrite::replace(&mut generated, &mut |e| {
                target_column(e, 0).map(|it| self.value(binder, row, it, e.ty)).transpose()
            })?;
            return Ok(generated);
        }
        match self.given.iter().find(|(given, _)| *given == number) {
            Some((_, value)) if !is_default(value) => Ok(value.clone()),
            None if !self.is_insert => Ok(Expr::column(TARGET, number, ty)),
            _ => binder.default_value(&self.table, column),
        }
    }
}

/// VALUES as an item of FROM. A row without columns gets one.
pub(super) fn values_entry(mut rows: Vec<Vec<Expr>>) -> FromEntry {
    rows.iter_mut().filter(|row| row.is_empty()).for_each(|row| row.push(all_of(vec![])));
    let column =
        |(number, value): (i16, &Expr)| FromColumn { name: format!("column{number}"), ty: value.ty, number };
    let columns = (1..).zip(rows.iter().take(1).flatten()).map(column).collect();
    FromEntry { kind: FromKind::Values(rows), alias: "*VALUES*".to_owned(), columns }
}

/// Prepares a copy of an expression for a statement of another role.
pub(super) fn read_as(expr: &mut Expr, reader: ReadAs) -> Result<()> {
    rewrite::expr(expr, 0, &mut |e, depth| {
        if let ExprKind::Subquery(subquery) = &mut e.kind {
            // Copies may be over different rows: they are not one value.
            subquery.id = SubqueryId::next();
            if depth == 0 && subquery.query.read_as == ReadAs::Enclosing {
                subquery.query.read_as = reader;
            }
        }
        Ok(())
    })
}
