//! Assignments to fields of a column: `SET home.zip = …`, `INSERT INTO t (home.zip) …`. The column gets a new
//! row, made of its old fields and the new one.

use super::Binder;
use super::assign::{is_default, named_column};
use super::coerce::place;
use super::dml::{check_width, only_values};
use super::scope::Clause;
use crate::catalog::{Column, TableDescriptor};
use crate::ir::{ColumnRef, Expr, ExprKind, FromIndex, InsertSource, Offset};
use crate::parse::lexer::offset_of;
use crate::registry::CastContext;
use crate::types::{Datum, TypeRef};
use crate::{Result, SqlError, SqlState};
use sqlparser::ast::{self, Ident, ObjectName, Spanned};

/// A column by name, and the way to one of its fields; no way: the column itself.
struct Place<'a, 't> {
    column: &'t Column,
    path: Vec<&'a Ident>,
}

fn place_of<'a, 't>(table: &'t TableDescriptor, name: &'a ObjectName) -> Result<Place<'a, 't>> {
    let mut path: Vec<&Ident> = name.0.iter().filter_map(|part| part.as_ident()).collect();
    if path.is_empty() {
        return Err(SqlError::internal("a column name is empty"));
    }
    let first = path.remove(0);
    Ok(Place { column: named_column(table, &first.value, offset_of(first.span))?, path })
}

/// Whether a name in SET or a column list means a field.
pub(super) fn is_field(name: &ObjectName) -> bool {
    name.0.len() > 1
}

impl Binder<'_> {
    /// `SET column.field = value`; the column. Several fields of one column make one new row.
    pub(super) fn set_field<'t>(
        &mut self,
        table: &'t TableDescriptor,
        name: &ObjectName,
        value: &ast::Expr,
        set: &mut Vec<(i16, Expr)>,
    ) -> Result<&'t Column> {
        let Place { column, path } = place_of(table, name)?;
        let before = set.iter().position(|(number, _)| *number == column.number);
        let old = match before {
            Some(at) => set.remove(at).1,
            None => {
                let own = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.number };
                Expr::new(ExprKind::Column(own), self.base_type(column.ty))
            }
        };
        // A whole row that was assigned before is no row of fields.
        if before.is_some() && !matches!(&old.kind, ExprKind::Row(fields) if fields.iter().any(is_kept)) {
            let message = format!("multiple assignments to same column \"{}\"", column.name);
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let at = offset_of(name.span());
        let new = self.with_field(old, &column.name, &path, value, Clause::Update, at)?;
        set.push((column.number, new));
        Ok(column)
    }

    /// A row with another value in one field; `at`: where the column is named.
    fn with_field(
        &mut self,
        old: Expr,
        owner: &str,
        path: &[&Ident],
        value: &ast::Expr,
        clause: Clause,
        at: Offset,
    ) -> Result<Expr> {
        let Some((name, rest)) = path.split_first() else {
            return Err(SqlError::internal("an assignment to no field"));
        };
        let refuse = |state, because: String| {
            let field = &name.value;
            let message =
                format!("cannot assign to field \"{field}\" of column \"{owner}\" because {because}");
            Err(place(SqlError::new(state, message), at))
        };
        let ty = self.type_label(old.ty.oid);
        let Some(shape) = self.catalog.row_shape(old.ty.oid) else {
            return refuse(SqlState::DATATYPE_MISMATCH, format!("its type {ty} is not a composite type"));
        };
        let Some(index) = shape.names.iter().position(|known| *known == name.value) else {
            let because = format!("there is no such column in data type {ty}");
            return refuse(SqlState::UNDEFINED_COLUMN, because);
        };
        let mut fields: Vec<Expr> = match old.kind {
            ExprKind::Row(fields) => fields,
            _ => {
                let field = |(number, field): (i16, &crate::types::RowField)| {
                    Expr::new(ExprKind::Field { arg: Box::new(old.clone()), field: number }, field.base)
                };
                (1..).zip(&shape.fields).map(field).collect()
            }
        };
        fields[index] = match rest {
            [] => self.field_value(value, &name.value, shape.fields[index].ty, clause)?,
            _ => self.with_field(fields[index].clone(), &name.value, rest, value, clause, at)?,
        };
        Ok(Expr::new(ExprKind::Row(fields), TypeRef { typmod: shape.modifier(), ..old.ty }))
    }

    fn field_value(&mut self, value: &ast::Expr, name: &str, ty: TypeRef, clause: Clause) -> Result<Expr> {
        if is_default(value) {
            let message = "cannot set a subfield to DEFAULT";
            return Err(place(
                SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message),
                offset_of(value.span()),
            ));
        }
        let value = self.expr_in(clause, value)?;
        let (from, to) = (value.ty.oid, self.base_type(ty).oid);
        if self.can_coerce(from, to, CastContext::Assignment) {
            return self.assign(value, ty, Some(name));
        }
        let (to, from) = (self.type_label(ty.oid), self.type_label(from));
        let message = format!("subfield \"{name}\" is of type {to} but expression is of type {from}");
        let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            .with_hint("You will need to rewrite or cast the expression.");
        Err(place(error, value.at))
    }

    /// The rows of an INSERT that names fields.
    pub(super) fn insert_fields(
        &mut self,
        table: &TableDescriptor,
        names: &[ObjectName],
        query: &ast::Query,
    ) -> Result<(Vec<i16>, InsertSource)> {
        let Some(values) = only_values(query) else {
            return Err(SqlError::not_built("INSERT of a query into fields of columns"));
        };
        let places = names.iter().map(|name| place_of(table, name)).collect::<Result<Vec<_>>>()?;
        let offsets: Vec<Offset> = names.iter().map(|name| offset_of(name.span())).collect();
        let mut columns: Vec<&Column> = vec![];
        for place in &places {
            if !columns.iter().any(|known| known.number == place.column.number) {
                columns.push(place.column);
            }
        }
        let mut rows = Vec::with_capacity(values.rows.len());
        for row in &values.rows {
            check_width(row.content.len(), places.len(), &offsets, None)?;
            let value = |column: &&Column| {
                let mut new: Option<Expr> = None;
                for (place, tree) in places.iter().zip(&row.content) {
                    if place.column.number != column.number {
                        continue;
                    }
                    new = Some(match (&place.path[..], new) {
                        ([], None) => self.assigned_value(Clause::Values, tree, column)?,
                        ([], Some(_)) => return Err(twice(&column.name)),
                        (path, old) => {
                            let null = || Expr::constant(Datum::Null, self.base_type(column.ty));
                            let old = old.unwrap_or_else(null);
                            self.with_field(old, &column.name, path, tree, Clause::Values, None)?
                        }
                    });
                }
                let new = new.ok_or_else(|| SqlError::internal("a column without a value"))?;
                self.put_together(new, column)
            };
            rows.push(columns.iter().map(value).collect::<Result<Vec<_>>>()?);
        }
        Ok((columns.iter().map(|column| column.number).collect(), InsertSource::Values(rows)))
    }
}

fn twice(column: &str) -> SqlError {
    let message = format!("column \"{column}\" specified more than once");
    SqlError::new(SqlState::DUPLICATE_COLUMN, message)
}

/// A field that an assignment to another one has left as it was.
fn is_kept(field: &Expr) -> bool {
    match &field.kind {
        ExprKind::Field { arg, .. } => matches!(&arg.kind, ExprKind::Column(_)) || is_kept(arg),
        ExprKind::Row(fields) => fields.iter().any(is_kept),
        _ => false,
    }
}
