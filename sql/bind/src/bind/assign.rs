//! Binds the values that SET and INSERT assign to columns.

use super::Binder;
use super::coerce::place;
use super::row::row_fields;
use super::scope::Clause;
use super::subfield::is_part;
use crate::catalog::{Column, Identity, TableDescriptor};
use crate::ir::{Expr, ExprKind, Offset};
use crate::syntax::lexer::offset_of;
use crate::{Result, SqlError, SqlState};
use sqlparser::ast::{self, Assignment, AssignmentTarget, Spanned};

impl Binder<'_> {
    /// SET: column numbers with their values.
    pub(super) fn assignments(
        &mut self,
        table: &TableDescriptor,
        assignments: &[Assignment],
    ) -> Result<Vec<(i16, Expr)>> {
        let mut set: Vec<(i16, Expr)> = Vec::with_capacity(assignments.len());
        let mut in_parts: Vec<&Column> = vec![];
        for assignment in assignments {
            let values = match &assignment.target {
                AssignmentTarget::ColumnName(name) if is_part(name) => {
                    self.set_part(table, (name, &assignment.value), &mut set, &mut in_parts)?;
                    continue;
                }
                AssignmentTarget::ColumnName(name) => {
                    vec![(name, self.assignment(table, name, &assignment.value)?)]
                }
                AssignmentTarget::Tuple(names) => self.several(table, names, &assignment.value)?,
            };
            for (name, (number, value)) in values {
                if set.iter().any(|(n, _)| *n == number) {
                    return Err(assigned_twice(name));
                }
                set.push((number, value));
            }
        }
        for (number, value) in &mut set {
            if let Some(column) = in_parts.iter().find(|column| column.number == *number) {
                *value = self.put_together(value.clone(), column)?;
            }
        }
        Ok(set)
    }

    /// Domain constraints are checked on the whole value, after its parts are assigned.
    pub(super) fn put_together(&mut self, value: Expr, column: &Column) -> Result<Expr> {
        match self.catalog.domain(column.ty.oid) {
            Some(_) => self.assign(value, column.ty, Some(&column.name)),
            None => Ok(value),
        }
    }

    /// `(a, b) = (1, 2)`, `(a, b) = (SELECT …)`.
    fn several<'n>(
        &mut self,
        table: &TableDescriptor,
        names: &'n [ast::ObjectName],
        value: &ast::Expr,
    ) -> Result<Vec<(&'n ast::ObjectName, (i16, Expr))>> {
        let at = offset_of(value.span()).map(|at| self.opening(at));
        let check_count = |count: usize| match count == names.len() {
            true => Ok(()),
            false => {
                let message = "number of columns does not match number of values";
                Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at))
            }
        };
        if let ast::Expr::Subquery(query) = value {
            let fields = self.row_of_query(query)?;
            check_count(fields.len())?;
            let assign = |(name, field)| {
                let column = self.assigned_column(table, name)?;
                Ok((name, (column.number, self.assign(field, column.ty, Some(&column.name))?)))
            };
            return names.iter().zip(fields).map(assign).collect();
        }
        let values = match row_fields(value) {
            Some(fields) => self.spread(fields)?,
            None => {
                let message =
                    "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
            }
        };
        check_count(values.len())?;
        let assign = |(name, value)| Ok((name, self.assignment(table, name, value)?));
        names.iter().zip(values.iter()).map(assign).collect()
    }

    fn assignment(
        &mut self,
        table: &TableDescriptor,
        name: &ast::ObjectName,
        value: &ast::Expr,
    ) -> Result<(i16, Expr)> {
        let column = self.assigned_column(table, name)?;
        if !is_default(value) {
            reject_update(column)?;
        }
        Ok((column.number, self.assigned_value(Clause::Update, value, column)?))
    }

    fn assigned_column<'t>(&self, table: &'t TableDescriptor, name: &ast::ObjectName) -> Result<&'t Column> {
        let parts: Vec<&ast::Ident> = name.0.iter().filter_map(|p| p.as_ident()).collect();
        let [ident] = parts.as_slice() else {
            let at = parts.first().and_then(|p| offset_of(p.span));
            return Err(place(SqlError::not_built("assignment to fields of several columns"), at));
        };
        named_column(table, &ident.value, offset_of(ident.span))
    }

    /// A value for a column: DEFAULT, or an expression coerced to the column's type.
    pub(super) fn assigned_value(
        &mut self,
        clause: Clause,
        tree: &ast::Expr,
        column: &Column,
    ) -> Result<Expr> {
        if is_default(tree) {
            return Ok(Expr::new(ExprKind::Default, column.ty).with_at(offset_of(tree.span())));
        }
        let expr = self.expr_in(clause, tree)?;
        self.assign(expr, column.ty, Some(&column.name))
    }
}

/// 428C9 for a column that takes nothing but DEFAULT.
pub(super) fn reject_update(column: &Column) -> Result<()> {
    let detail = if column.generated.is_some() {
        format!("Column \"{}\" is a generated column.", column.name)
    } else if column.identity == Some(Identity::Always) {
        format!("Column \"{}\" is an identity column defined as GENERATED ALWAYS.", column.name)
    } else {
        return Ok(());
    };
    let message = format!("column \"{}\" can only be updated to DEFAULT", column.name);
    Err(SqlError::new(SqlState::GENERATED_ALWAYS, message).with_detail(detail))
}

fn assigned_twice(name: &ast::ObjectName) -> SqlError {
    let shown = name.0.last().map(ToString::to_string).unwrap_or_default();
    SqlError::new(SqlState::SYNTAX_ERROR, format!("multiple assignments to same column \"{shown}\""))
}

/// The keyword DEFAULT in a value's place.
pub(super) fn is_default(tree: &ast::Expr) -> bool {
    matches!(tree, ast::Expr::Identifier(name) if name.quote_style.is_none() && name.value == "default")
}

fn missing_column(table: &TableDescriptor, name: &str, at: Offset) -> SqlError {
    let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
    place(SqlError::new(SqlState::UNDEFINED_COLUMN, message), at)
}

pub(super) fn named_column<'t>(table: &'t TableDescriptor, name: &str, at: Offset) -> Result<&'t Column> {
    table.column_named(name).ok_or_else(|| missing_column(table, name, at))
}
