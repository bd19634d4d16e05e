//! Assignments to parts of a column: `SET home.zip = …`, `INSERT INTO t (stops[1].zip) …`. The column gets a new value,
//! made of its old parts and the new one. Fields are here, `element` has subscripts.

use super::Binder;
use super::assign::{SetValue, is_default, named_column, reject_update};
use super::coerce::place;
use super::dml::{check_width, only_values};
use super::scope::Clause;
use super::select::output_columns;
use sql_catalog::catalog::{Column, TableDescriptor};
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, InsertSource, Offset, Query, Target,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::subscripts_of;
use sql_types::registry::CastContext;
use sql_types::stack::too_deep;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, AccessExpr, ObjectName};

/// Nodes of the expression that a column's earlier assignments have made. A part inside an element reads that expression again,
/// so it may double with each.
const MAX_NODES: usize = 100_000;

/// The targets of a statement that is bound to be shown, in their order, each with its column's number.
#[derive(Clone, Default)]
pub struct AssignedParts {
    pub inserted: Vec<(i16, Expr)>,
    pub set: Vec<(i16, Expr)>,
}

/// One step from a value to a part of it.
pub(super) enum Step {
    Field(String),
    Subscripts(Vec<AccessExpr>),
}

/// A value that is assigned to a part of another value.
pub(super) struct Assigned<'a> {
    /// The name of the column or field that it goes into.
    pub(super) owner: &'a str,
    pub(super) path: &'a [Step],
    pub(super) value: Expr,
    /// Where the column is named.
    at: Offset,
}

/// A column name and the path to one of its parts. An empty path means the whole column.
struct AssignmentTarget<'t> {
    column: &'t Column,
    path: Vec<Step>,
    at: Offset,
}

impl AssignmentTarget<'_> {
    fn given(&self, value: Expr) -> Assigned<'_> {
        Assigned { owner: &self.column.name, path: &self.path, value, at: self.at }
    }
}

fn place_of<'t>(table: &'t TableDescriptor, name: &ObjectName) -> Result<AssignmentTarget<'t>> {
    let mut parts = name.0.iter().filter_map(|part| part.as_ident());
    let first = parts.next().ok_or_else(|| SqlError::internal("a column name is empty"))?;
    let at = offset_of(first.span);
    let column = named_column(table, &first.value, at)?;
    let path = parts.map(|part| {
        Ok(subscripts_of(part)?.map_or_else(|| Step::Field(part.value.clone()), Step::Subscripts))
    });
    Ok(AssignmentTarget { column, path: path.collect::<Result<_>>()?, at })
}

/// Whether a name in SET or a column list means a part of a column.
pub(super) fn is_part(name: &ObjectName) -> bool {
    name.0.len() > 1
}

impl Binder<'_> {
    /// `SET column.field = value`. Several parts of one column make one new value; `in_parts` are the columns that have one.
    pub(super) fn set_part<'t>(
        &mut self,
        table: &'t TableDescriptor,
        (name, value): (&ObjectName, SetValue<'_>),
        set: &mut Vec<(i16, Expr)>,
        in_parts: &mut Vec<&'t Column>,
    ) -> Result<()> {
        let place = place_of(table, name)?;
        let column = place.column;
        reject_update(column)?;
        let value = match value {
            SetValue::Written(tree) => self.part_value(Clause::Update, &place, &tree)?,
            SetValue::Selected(field) => field,
        };
        if self.as_written {
            let part = self.written_part(&place)?;
            set.push((column.number, self.assign(value, part.ty, None)?));
            self.level().assigned_parts.set.push((column.number, part));
            return Ok(());
        }
        let old = match set.iter().position(|(number, _)| *number == column.number) {
            Some(at) if in_parts.iter().any(|known| known.number == column.number) => set.remove(at).1,
            Some(_) => {
                let message = format!("multiple assignments to same column \"{}\"", column.name);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            None => {
                in_parts.push(column);
                let own = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.number };
                Expr::new(ExprKind::Column(own), self.base_type(column.ty))
            }
        };
        set.push((column.number, self.changed(Clause::Update, old, place.given(value))?));
        Ok(())
    }

    /// The expression that would read a target, over a null of the column's type.
    fn written_part(&mut self, target: &AssignmentTarget<'_>) -> Result<Expr> {
        let whole = Expr::constant(Datum::Null, self.base_type(target.column.ty));
        target.path.iter().try_fold(whole, |value, step| match step {
            Step::Field(name) => self.field(value, &ast::Ident::new(name)),
            Step::Subscripts(chain) => {
                let subscripts = self.subscripts(chain)?;
                let ty = self.subscript(value.clone(), subscripts.clone())?.ty;
                Ok(Expr::new(ExprKind::Subscript { arg: Box::new(value), subscripts }, ty))
            }
        })
    }

    /// An INSERT to be shown: each target is a column of its part's type.
    fn written_insert(
        &mut self,
        targets: &[AssignmentTarget<'_>],
        query: &ast::Query,
    ) -> Result<(Vec<i16>, InsertSource)> {
        let mut columns = vec![];
        for target in targets {
            let part = self.written_part(target)?;
            columns.push(Column { ty: part.ty, ..target.column.clone() });
            self.level().assigned_parts.inserted.push((target.column.number, part));
        }
        self.insert_source(columns.iter().collect(), &vec![None; columns.len()], query)
    }

    /// The value for an assignment target, not yet coerced.
    fn part_value(&mut self, clause: Clause, to: &AssignmentTarget<'_>, value: &ast::Expr) -> Result<Expr> {
        let message = match to.path.first() {
            _ if !is_default(value) => return self.expr_in(clause, value),
            None => return self.assigned_value(clause, value, to.column),
            Some(Step::Field(_)) => "cannot set a subfield to DEFAULT",
            Some(Step::Subscripts(_)) => "cannot set an array element to DEFAULT",
        };
        Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), to.at))
    }

    /// `with_part` of a column; the subscripts appear in `clause`.
    fn changed(&mut self, clause: Clause, old: Expr, new: Assigned<'_>) -> Result<Expr> {
        let (_, nodes) = old.size();
        if nodes > MAX_NODES {
            return Err(too_deep());
        }
        let around = std::mem::replace(&mut self.clause, clause);
        let changed = self.with_part(old, new);
        self.clause = around;
        changed
    }

    /// A value with another one in a part of it.
    pub(super) fn with_part(&mut self, old: Expr, new: Assigned<'_>) -> Result<Expr> {
        match new.path {
            [Step::Field(name), path @ ..] => self.with_field(old, name, Assigned { path, ..new }),
            [Step::Subscripts(chain), path @ ..] => self.with_element(old, chain, Assigned { path, ..new }),
            [] => Err(SqlError::internal("an assignment to no part")),
        }
    }

    fn with_field(&mut self, old: Expr, name: &str, inner: Assigned<'_>) -> Result<Expr> {
        let (owner, at) = (inner.owner, inner.at);
        let reject = |state, because: String| {
            let message =
                format!("cannot assign to field \"{name}\" of column \"{owner}\" because {because}");
            Err(place(SqlError::new(state, message), at))
        };
        let ty = self.type_label(old.ty.oid);
        let Some(shape) = self.catalog.row_shape(old.ty.oid) else {
            return reject(SqlState::DATATYPE_MISMATCH, format!("its type {ty} is not a composite type"));
        };
        let Some(index) = self.bound_fields(old.ty.oid).iter().flatten().position(|(known, _)| known == name)
        else {
            let because = format!("there is no such column in data type {ty}");
            return reject(SqlState::UNDEFINED_COLUMN, because);
        };
        self.note_field(old.ty.oid, shape.fields[index].number);
        let mut fields: Vec<Expr> = match old.kind {
            ExprKind::Row(fields) => fields,
            _ => {
                let field = |(number, field): (i16, &sql_types::types::RowField)| {
                    Expr::new(ExprKind::Field { arg: Box::new(old.clone()), field: number }, field.base)
                };
                (1..).zip(&shape.fields).map(field).collect()
            }
        };
        let declared = shape.fields[index].ty;
        fields[index] = match inner.path {
            [] => self.field_value(inner.value, name, declared)?,
            _ => {
                let changed = self.with_part(fields[index].clone(), Assigned { owner: name, ..inner })?;
                self.in_domain(changed, declared)
            }
        };
        Ok(Expr::new(ExprKind::Row(fields), TypeRef { typmod: shape.modifier(), ..old.ty }))
    }

    fn field_value(&mut self, value: Expr, name: &str, ty: TypeRef) -> Result<Expr> {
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

    /// The rows of an INSERT that names parts.
    pub(super) fn insert_parts(
        &mut self,
        table: &TableDescriptor,
        names: &[ObjectName],
        query: &ast::Query,
    ) -> Result<(Vec<i16>, InsertSource)> {
        let places = names.iter().map(|name| place_of(table, name)).collect::<Result<Vec<_>>>()?;
        if self.as_written {
            return self.written_insert(&places, query);
        }
        let columns = columns_of(&places)?;
        let numbers = columns.iter().map(|column| column.number).collect();
        let Some(values) = only_values(query) else {
            self.push_level();
            let row = self.row_of_source(query).and_then(|row| self.assembled(&places, &columns, row));
            let around = self.pop_level();
            let target = |(expr, column): (Expr, &&Column)| Target {
                expr,
                name: column.name.clone(),
                origin: None,
                junk: false,
            };
            let targets = row?.into_iter().zip(&columns).map(target).collect();
            return Ok((numbers, InsertSource::Query(Box::new(Query { targets, ..around }))));
        };
        let offsets: Vec<Offset> = places.iter().map(|place| place.at).collect();
        let mut rows = Vec::with_capacity(values.rows.len());
        for row in &values.rows {
            check_width(row.content.len(), places.len(), &offsets, None)?;
            let values = places
                .iter()
                .zip(&row.content)
                .map(|(place, tree)| self.part_value(Clause::Values, place, tree));
            let values = values.collect::<Result<Vec<_>>>()?;
            rows.push(self.assembled(&places, &columns, values)?);
        }
        Ok((numbers, InsertSource::Values(rows)))
    }

    /// Makes a query the FROM of the current level and returns its columns. String literals keep the type unknown.
    fn row_of_source(&mut self, source: &ast::Query) -> Result<Vec<Expr>> {
        let mut query = self.query(source)?;
        let untyped = |value: &Expr| value.ty.oid == Oid::UNKNOWN && matches!(value.kind, ExprKind::Const(_));
        let shown = query.targets.iter().filter(|target| !target.junk);
        let literals: Vec<Option<Expr>> =
            shown.map(|target| untyped(&target.expr).then(|| target.expr.clone())).collect();
        self.finish_unknown_targets(&mut query);
        let columns = output_columns(&query);
        let kind = FromKind::Subquery { query: Box::new(query), lateral: false };
        let range =
            self.add_range(FromEntry { kind, alias: "*SELECT*".to_owned(), columns: columns.clone() }, None);
        self.level().query.from.push(FromItem::Range(range));
        let values = columns.iter().zip(literals).map(|(column, literal)| {
            let own = ColumnRef { levels_up: 0, range, column: column.number };
            literal.unwrap_or_else(|| Expr::new(ExprKind::Column(own), column.ty))
        });
        Ok(values.collect())
    }

    /// The values of the columns, from one for each place.
    fn assembled(
        &mut self,
        places: &[AssignmentTarget<'_>],
        columns: &[&Column],
        values: Vec<Expr>,
    ) -> Result<Vec<Expr>> {
        let offsets: Vec<Offset> = places.iter().map(|place| place.at).collect();
        check_width(values.len(), places.len(), &offsets, None)?;
        let mut row: Vec<Expr> =
            columns.iter().map(|column| Expr::constant(Datum::Null, self.base_type(column.ty))).collect();
        let mut in_parts = vec![false; columns.len()];
        for (place, value) in places.iter().zip(values) {
            let at =
                columns.iter().position(|column| column.number == place.column.number).unwrap_or_default();
            in_parts[at] = !place.path.is_empty();
            row[at] = match in_parts[at] {
                true => self.changed(Clause::Values, row[at].clone(), place.given(value))?,
                false => self.assign(value, place.column.ty, Some(&place.column.name))?,
            };
        }
        let whole = |((value, column), in_parts): ((Expr, &&Column), bool)| match in_parts {
            true => self.put_together(value, column),
            false => Ok(value),
        };
        row.into_iter().zip(columns).zip(in_parts).map(whole).collect()
    }
}

/// The distinct columns. Fails with 42701 if a column that is assigned as a whole is named twice.
fn columns_of<'t>(places: &[AssignmentTarget<'t>]) -> Result<Vec<&'t Column>> {
    let mut columns = vec![];
    for (at, named) in places.iter().enumerate() {
        match places[..at].iter().find(|before| before.column.number == named.column.number) {
            None => columns.push(named.column),
            Some(before) if before.path.is_empty() || named.path.is_empty() => {
                let message = format!("column \"{}\" specified more than once", named.column.name);
                return Err(place(SqlError::new(SqlState::DUPLICATE_COLUMN, message), named.at));
            }
            Some(_) => {}
        }
    }
    Ok(columns)
}
