//! Rows: constructors, fields, comparisons (`compare`); and the containers that subscripts look into.

mod compare;

pub(super) use compare::{check_row_lengths, constructor_fields, null_value_test, row_compare_op};

use super::Binder;
use super::budget::check_entries;
use super::coerce::{place, vector_element};
use super::collation::output_type;
use super::row_key::record_of;
use sql_catalog::ir::{CastKind, ColumnRef, CteBody, Expr, ExprKind, FromKind, Offset, Query, Subscript};
use sql_syntax::lexer::offset_of;
use sql_types::registry::CastContext;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, AccessExpr, Spanned};

/// Of an array, as in PostgreSQL.
const MAX_DIMENSIONS: usize = 6;

impl Binder<'_> {
    pub(super) fn array(&mut self, items: &[ast::Expr], at: Offset) -> Result<Expr> {
        if items.is_empty() {
            return Err(place(
                SqlError::new(SqlState::INDETERMINATE_DATATYPE, "cannot determine type of empty array")
                    .with_hint("Explicitly cast to the desired type, for example ARRAY[]::integer[]."),
                at,
            ));
        }
        let outer = std::mem::replace(&mut self.needs_domains, true);
        let bound: Result<Vec<Expr>> = items.iter().map(|i| self.expr(i)).collect();
        self.needs_domains = outer;
        let bound = bound?;
        // A value of a domain over an array is one element. The array type of a domain has no collation of its own.
        let has_collation = |domain: &Oid| {
            let own = self.base_type(TypeRef::of(*domain)).collation;
            bound
                .iter()
                .all(|item| output_type(item).collation == own || self.element_of(item.ty.oid).is_some())
        };
        let domain = self.common_domain(&bound).filter(|it| has_collation(it) && self.has_domain_arrays());
        let (bound, ty) = self.unify(bound, "ARRAY")?;
        // A vector is one element, and no further dimension.
        let inner = self.element_of(ty.oid).filter(|_| vector_element(ty.oid).is_none() && domain.is_none());
        let (nested, element) = (inner.is_some(), inner.or(domain).unwrap_or(ty.oid));
        let Some(array) = self.array_of(element) else {
            let message = format!("could not find array type for data type {}", self.type_label(element));
            return Err(place(SqlError::new(SqlState::UNDEFINED_OBJECT, message), at));
        };
        let kind = ExprKind::Array { element: self.catalog.value_element(element), items: bound, nested };
        Ok(Expr::new(kind, self.ty(array)).with_at(at))
    }

    /// `ARRAY[…]::type[]`: every element is cast to the element type.
    pub(super) fn array_of_type(
        &mut self,
        items: &[ast::Expr],
        element: Oid,
        target: TypeRef,
        at: Offset,
    ) -> Result<Expr> {
        let nested = items.iter().any(|i| matches!(i, ast::Expr::Array(_)));
        let to = TypeRef { oid: element, ..target };
        let mut bound = Vec::with_capacity(items.len());
        for item in items {
            bound.push(match item {
                ast::Expr::Array(inner) => self.array_of_type(&inner.elem, element, target, at)?,
                other => {
                    let other = self.expr(other)?;
                    let is_array = self.element_of(other.ty.oid).is_some();
                    self.cast(other, if is_array { target } else { to })?
                }
            });
        }
        let nested = nested || bound.iter().any(|b| b.ty.oid == target.oid);
        Ok(Expr::new(
            ExprKind::Array { element: self.catalog.value_element(element), items: bound, nested },
            target,
        )
        .with_at(at))
    }

    /// `ROW(…)`, which begins at `at`, or `(…)`.
    pub(super) fn row(&mut self, fields: &[ast::Expr], at: Offset) -> Result<Expr> {
        let mut bound = Vec::with_capacity(fields.len());
        for field in fields {
            // `t.*` among the fields stands for all columns.
            if let ast::Expr::QualifiedWildcard(name, _) = field {
                bound.extend(self.star(Some(name))?.into_iter().map(|(_, column)| column));
                continue;
            }
            // A string stays of unknown type until the row becomes one of a row type.
            bound.push(self.expr(field)?);
        }
        check_entries("ROW expressions", bound.len())?;
        let first = bound.first().and_then(|b| b.at);
        let at = at.or_else(|| first.map(|first| self.opening(first)));
        let ty = record_of(self.catalog, bound.iter().map(output_type));
        Ok(Expr::new(ExprKind::Row(bound), ty).with_at(at))
    }

    /// ROW(…), or a row of FROM, as a value of a row type: field by field.
    pub(super) fn record_to_row(&mut self, row: Expr, to: Oid, context: CastContext) -> Result<Expr> {
        let at = row.at;
        let is_written = match &row.kind {
            ExprKind::Row(_) => true,
            ExprKind::Column(c) => c.column == 0,
            _ => false,
        };
        let (Some(fields), Some(shape), true) =
            (self.fields_of(&row), self.catalog.row_shape(to), is_written)
        else {
            return Err(self.cannot_cast(Oid::RECORD, to, at));
        };
        let items: Vec<Expr> = match row.kind {
            ExprKind::Row(items) => self.for_current_fields(to, items),
            _ => fields.into_iter().map(|(_, field)| field).collect(),
        };
        let rejected =
            |binder: &Self, detail: String| Err(binder.cannot_cast(Oid::RECORD, to, at).with_detail(detail));
        let count = items.len();
        let mut converted = Vec::with_capacity(count);
        for (number, (item, field)) in (1..).zip(items.into_iter().zip(&shape.fields)) {
            let from = item.ty.oid;
            if !self.can_coerce(from, field.base.oid, context) {
                let (from, to) = (self.type_label(from), self.type_label(field.ty.oid));
                return rejected(self, format!("Cannot cast type {from} to {to} in column {number}."));
            }
            converted.push(match context {
                CastContext::Explicit => self.cast(item, field.ty)?,
                _ => self.assign(item, field.ty, None)?,
            });
        }
        if count != shape.fields.len() {
            let how = if count < shape.fields.len() { "few" } else { "many" };
            return rejected(self, format!("Input has too {how} columns."));
        }
        let ty = TypeRef::of(to).with_typmod(shape.modifier());
        let value = Expr::new(ExprKind::Row(converted), ty).with_at(at);
        if context != CastContext::Explicit {
            return Ok(value);
        }
        let kind = ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(value), explicit: true };
        Ok(Expr::new(kind, ty).with_at(at))
    }

    /// Subscripts and fields after an expression.
    pub(super) fn access(&mut self, root: &ast::Expr, chain: &[AccessExpr]) -> Result<Expr> {
        let mut bound = self.expr(root)?;
        let mut subscripts = Vec::new();
        for step in chain {
            match step {
                AccessExpr::Subscript(subscript) => subscripts.push(self.one_subscript(subscript)?),
                AccessExpr::Dot(ast::Expr::Identifier(name)) => {
                    bound = self.subscript(bound, std::mem::take(&mut subscripts))?;
                    bound = self.field(bound, name)?;
                }
                AccessExpr::Dot(field) => {
                    let at = offset_of(field.span());
                    return Err(place(SqlError::not_built(format!("field access .{field}")), at));
                }
            }
        }
        match bound.ty.oid {
            Oid::JSONB | Oid::HSTORE | Oid::NAME if self.as_written && !subscripts.is_empty() => {
                let call = self.subscript(bound.clone(), subscripts.clone())?;
                let typed = subscripts.into_iter().map(|subscript| match subscript {
                    Subscript::Index(key) => Subscript::Index(self.unknown_to_text(key)),
                    slice => slice,
                });
                let kind = ExprKind::Subscript { arg: Box::new(bound), subscripts: typed.collect() };
                Ok(Expr::new(kind, call.ty).with_at(call.at))
            }
            _ => self.subscript(bound, subscripts),
        }
    }

    pub(super) fn one_subscript(&mut self, subscript: &ast::Subscript) -> Result<Subscript> {
        Ok(match subscript {
            ast::Subscript::Index { index } => Subscript::Index(self.expr(index)?),
            ast::Subscript::Slice { lower_bound, upper_bound, .. } => {
                let mut bind = |b: &Option<ast::Expr>| b.as_ref().map(|b| self.expr(b)).transpose();
                Subscript::Slice { lower: bind(lower_bound)?, upper: bind(upper_bound)? }
            }
        })
    }

    /// The fields of a record, traced through subqueries to where it is made. `queries` enclose it, the innermost last.
    fn record_fields(&self, row: &Expr, mut queries: Vec<&Query>) -> Option<Vec<(String, TypeRef)>> {
        let column = match &row.kind {
            ExprKind::Column(column) => column,
            ExprKind::Row(items) => return Some(made_up(items)),
            _ => return Some(self.out_columns(row)).filter(|fields| !fields.is_empty()),
        };
        queries.truncate(queries.len().checked_sub(column.levels_up.into())?);
        let entry = queries.last().copied()?.ranges.get(column.range.0 as usize)?;
        let query = match &entry.kind {
            _ if column.column == 0 => {
                return Some(entry.columns.iter().map(|it| (it.name.clone(), it.ty)).collect());
            }
            FromKind::Subquery { query, .. } => query,
            FromKind::Cte { levels_up, index } => {
                queries.truncate(queries.len().checked_sub((*levels_up).into())?);
                let CteBody::Query(query) = &queries.last().copied()?.ctes.get(*index as usize)?.body else {
                    return None;
                };
                query
            }
            _ => return None,
        };
        let made =
            query.targets.iter().filter(|it| !it.junk).nth(usize::try_from(column.column - 1).ok()?)?;
        queries.push(query);
        self.record_fields(&made.expr, queries)
    }

    /// `(row).name`.
    pub(super) fn field(&mut self, row: Expr, name: &ast::Ident) -> Result<Expr> {
        let at = offset_of(name.span);
        let fields = self.fields_of(&row);
        if !fields.iter().flatten().any(|(known, _)| *known == name.value)
            && let Some(call) = self.attribute_call(name, &row)
        {
            return call;
        }
        let Some(fields) = fields else {
            let message = format!(
                "column notation .{} applied to type {}, which is not a composite type",
                name.value,
                self.type_label(row.ty.oid)
            );
            return Err(place(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message), row.at));
        };
        match fields.into_iter().find(|(known, _)| *known == name.value) {
            Some((_, field)) => Ok(field.with_at(row.at)),
            None if matches!(&row.kind, ExprKind::Column(c) if c.column == 0) => {
                let alias = self.range_alias(&row);
                Err(self.missing_column(alias.as_deref(), &name.value, row.at))
            }
            None if row.ty.oid == Oid::RECORD => {
                let message = format!("could not identify column \"{}\" in record data type", name.value);
                Err(place(SqlError::new(SqlState::UNDEFINED_COLUMN, message), row.at.or(at)))
            }
            None => {
                let message = format!(
                    "column \"{}\" not found in data type {}",
                    name.value,
                    self.type_label(row.ty.oid)
                );
                Err(place(SqlError::new(SqlState::UNDEFINED_COLUMN, message), row.at))
            }
        }
    }

    /// The name of the FROM item whose whole row an expression is.
    fn range_alias(&self, row: &Expr) -> Option<String> {
        let ExprKind::Column(c) = &row.kind else { return None };
        let level = self.levels.len().checked_sub(1 + usize::from(c.levels_up))?;
        self.levels[level].query.ranges.get(c.range.0 as usize).map(|entry| entry.alias.clone())
    }

    /// The fields of a row by name; `None` when the expression is no row with known fields.
    pub(super) fn fields_of(&self, row: &Expr) -> Option<Vec<(String, Expr)>> {
        let numbered = |fields: Vec<(String, TypeRef)>| {
            let field = |(number, (name, ty)): (i16, (String, TypeRef))| {
                let kind = ExprKind::Field { arg: Box::new(row.clone()), field: number };
                (name, Expr::new(kind, ty))
            };
            (1..).zip(fields).map(field).collect()
        };
        match &row.kind {
            // The columns themselves, when the row is one of FROM's.
            ExprKind::Column(c) if c.column == 0 => {
                let level = self.levels.len().checked_sub(1 + usize::from(c.levels_up))?;
                let entry = self.levels[level].query.ranges.get(c.range.0 as usize)?;
                let column = |number| ExprKind::Column(ColumnRef { column: number, ..*c });
                let columns = entry.columns.iter().filter(|column| !column.name.is_empty());
                Some(columns.map(|f| (f.name.clone(), Expr::new(column(f.number), f.ty))).collect())
            }
            ExprKind::Row(items) if row.ty.oid == Oid::RECORD => Some(numbered(made_up(items))),
            ExprKind::Param(n) if row.ty.oid == Oid::RECORD => {
                Some(self.param_fields(*n)).filter(|fields| !fields.is_empty())
            }
            ExprKind::Column(_) if row.ty.oid == Oid::RECORD => {
                let queries = self.levels.iter().map(|level| &level.query).collect();
                self.record_fields(row, queries).map(numbered)
            }
            _ => match self.bound_fields(row.ty.oid) {
                Some(columns) => Some(numbered(columns)),
                None => Some(numbered(self.out_columns(row))).filter(|f| f.len() > 1),
            },
        }
    }

    pub(super) fn subscript(&mut self, arg: Expr, subscripts: Vec<Subscript>) -> Result<Expr> {
        if subscripts.is_empty() {
            return Ok(arg);
        }
        let at = arg.at;
        let container = arg.ty.oid;
        let is_slice = subscripts.iter().any(|s| matches!(s, Subscript::Slice { .. }));
        let element = match container {
            Oid::JSONB => return self.json_subscript(arg, subscripts),
            Oid::HSTORE => return self.hstore_subscript(arg, subscripts),
            Oid::NAME => return self.letter_of_name(arg, subscripts),
            Oid::POINT | Oid::BOX | Oid::LSEG if is_slice => {
                let message = "slices of fixed-length arrays not implemented";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            Oid::POINT => Oid::FLOAT8,
            Oid::BOX | Oid::LSEG => Oid::POINT,
            Oid::OIDVECTOR => Oid::OID,
            Oid::INT2VECTOR => Oid::INT2,
            _ => self.element_of(container).ok_or_else(|| {
                let message = format!(
                    "cannot subscript type {} because it does not support subscripting",
                    self.type_label(container)
                );
                place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), at)
            })?,
        };
        if subscripts.len() > MAX_DIMENSIONS {
            let count = subscripts.len();
            let message = format!(
                "number of array dimensions ({count}) exceeds the maximum allowed ({MAX_DIMENSIONS})"
            );
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let mut index = |e: Expr| {
            if !self.can_coerce(e.ty.oid, Oid::INT4, CastContext::Assignment) {
                let message = "array subscript must have type integer";
                return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), e.at));
            }
            self.coerce(e, Oid::INT4, CastContext::Assignment)
        };
        let mut checked = Vec::with_capacity(subscripts.len());
        for subscript in subscripts {
            checked.push(match subscript {
                Subscript::Index(e) => Subscript::Index(index(e)?),
                Subscript::Slice { lower, upper } => Subscript::Slice {
                    lower: lower.map(&mut index).transpose()?,
                    upper: upper.map(&mut index).transpose()?,
                },
            });
        }
        let of_element = TypeRef { typmod: arg.ty.typmod, ..self.ty(element) };
        let ty = match container {
            // A part of a vector is an ordinary array.
            Oid::OIDVECTOR if is_slice => self.ty(Oid::OID_ARRAY),
            Oid::INT2VECTOR if is_slice => self.ty(Oid::INT2_ARRAY),
            _ if is_slice => arg.ty,
            _ => self.base_type(of_element),
        };
        let kind = ExprKind::Subscript { arg: Box::new(arg), subscripts: checked };
        Ok(Expr::new(kind, ty).with_at(at))
    }

    /// `name[0]`: the letter at that place.
    fn letter_of_name(&mut self, name: Expr, mut subscripts: Vec<Subscript>) -> Result<Expr> {
        let at = name.at;
        let (Some(Subscript::Index(place_from_0)), true) = (subscripts.pop(), subscripts.is_empty()) else {
            let message = "cannot subscript type name more than once or by a range";
            return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), at));
        };
        let one = || Expr::constant(Datum::Int4(1), TypeRef::of(Oid::INT4));
        let from = self.coerce(place_from_0, Oid::INT4, CastContext::Assignment)?;
        let from = self.operator("+", from, one(), at)?;
        let text = self.coerce(name, Oid::TEXT, CastContext::Implicit)?;
        let letter = self.call_named("substr", vec![text, from, one()], at)?;
        self.coerce(letter, Oid::CHAR, CastContext::Explicit)
    }

    /// `hstore['key']`.
    fn hstore_subscript(&mut self, arg: Expr, subscripts: Vec<Subscript>) -> Result<Expr> {
        /// `fetchval(hstore, text)`.
        const FETCH: Oid = Oid(15_319);
        let at = arg.at;
        let Ok([Subscript::Index(key)]) = <[Subscript; 1]>::try_from(subscripts) else {
            let message = "hstore allows only one subscript";
            return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        };
        if !self.can_coerce(key.ty.oid, Oid::TEXT, CastContext::Assignment) {
            let message = "hstore subscript must have type text";
            return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), key.at));
        }
        let key = self.coerce(key, Oid::TEXT, CastContext::Assignment)?;
        let kind = ExprKind::Call { function: FETCH, operator: Oid::NONE, args: vec![arg, key] };
        Ok(Expr::new(kind, self.ty(Oid::TEXT)).with_at(at))
    }

    /// `json['key'][0]`: a path.
    fn json_subscript(&mut self, arg: Expr, subscripts: Vec<Subscript>) -> Result<Expr> {
        let at = arg.at;
        let mut args = vec![arg];
        for subscript in subscripts {
            let Subscript::Index(index) = subscript else {
                let message = "jsonb subscript does not support slices";
                return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), at));
            };
            let from = index.ty.oid;
            let fits = from == Oid::UNKNOWN
                || self.can_coerce(from, Oid::INT4, CastContext::Implicit)
                || self.can_coerce(from, Oid::TEXT, CastContext::Implicit);
            if !fits {
                let message = format!("subscript type {} is not supported", self.type_label(from));
                let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                    .with_hint("jsonb subscript must be coercible to either integer or text.");
                return Err(place(error, index.at));
            }
            args.push(self.coerce(index, Oid::TEXT, CastContext::Explicit)?);
        }
        self.call_named("jsonb_extract_path", args, at)
    }
}

/// The fields of an anonymous row.
fn made_up(items: &[Expr]) -> Vec<(String, TypeRef)> {
    (1..).zip(items).map(|(number, item)| (format!("f{number}"), output_type(item))).collect()
}

/// The fields of `(a, b)` and `ROW(a, b)`.
pub(super) fn row_fields(tree: &ast::Expr) -> Option<&[ast::Expr]> {
    match tree {
        ast::Expr::Tuple(fields) => Some(fields),
        ast::Expr::Nested(inner) => row_fields(inner),
        ast::Expr::Prefixed { prefix, value } if prefix.value == "row" => row_fields(value),
        _ => None,
    }
}
