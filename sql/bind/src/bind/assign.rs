//! Binds the values that SET and INSERT assign to columns.

use super::Binder;
use super::coerce::place;
use super::row::row_fields;
use super::scope::Clause;
use super::subfield::is_part;
use sql_catalog::catalog::{Column, Identity, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind, Offset};
use sql_syntax::lexer::offset_of;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{self, Assignment, AssignmentTarget, Spanned};
use std::borrow::Cow;

/// What SET assigns to one target.
pub(super) enum SetValue<'t> {
    Written(Cow<'t, ast::Expr>),
    /// It is a column of the subquery in `(a, b) = (SELECT …)`.
    Selected(Expr),
}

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
                AssignmentTarget::ColumnName(name) => {
                    vec![(name, SetValue::Written(Cow::Borrowed(&assignment.value)))]
                }
                AssignmentTarget::Tuple(names) => {
                    names.iter().zip(self.several(names.len(), &assignment.value)?).collect()
                }
            };
            for (name, value) in values {
                if is_part(name) {
                    self.set_part(table, (name, value), &mut set, &mut in_parts)?;
                    continue;
                }
                let (number, value) = self.assignment(table, name, value)?;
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
    fn several(&mut self, targets: usize, value: &ast::Expr) -> Result<Vec<SetValue<'static>>> {
        let at = offset_of(value.span()).map(|at| self.opening(at));
        let check_count = |count: usize| match count == targets {
            true => Ok(()),
            false => {
                let message = "number of columns does not match number of values";
                Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at))
            }
        };
        if let ast::Expr::Subquery(query) = value {
            let fields = self.row_of_query(query)?;
            check_count(fields.len())?;
            return Ok(fields.into_iter().map(SetValue::Selected).collect());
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
        Ok(values.iter().map(|value| SetValue::Written(Cow::Owned(ast::Expr::clone(value)))).collect())
    }

    fn assignment(
        &mut self,
        table: &TableDescriptor,
        name: &ast::ObjectName,
        value: SetValue<'_>,
    ) -> Result<(i16, Expr)> {
        let ident = name.0.first().and_then(|part| part.as_ident());
        let ident = ident.ok_or_else(|| SqlError::internal("a column name is empty"))?;
        let column = named_column(table, &ident.value, offset_of(ident.span))?;
        if !matches!(&value, SetValue::Written(tree) if is_default(tree)) {
            reject_update(column)?;
        }
        let value = match value {
            SetValue::Written(tree) => self.assigned_value(Clause::Update, &tree, column)?,
            SetValue::Selected(field) => self.assign(field, column.ty, Some(&column.name))?,
        };
        Ok((column.number, value))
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
