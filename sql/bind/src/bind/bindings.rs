//! Recording and replaying what the names in a definition mean (`catalog::bindings`), and which columns it reads.

use super::Binder;
use super::row_key::record_of;
use super::stored::Naming;
use sql_catalog::catalog::{
    Bindings, CALL_KEY, CatalogSnapshot, Descriptor, EXTENSION_KEY, StoredQuery, StoredRowType,
    TableDescriptor,
};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromColumn, FromEntry, FromKind, Offset, Query};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::sync::Arc;

impl Binder<'_> {
    /// Those of the stored expression that is being bound.
    fn bindings(&self) -> Option<&Bindings> {
        let is_expression = self.is_stored() && self.stored_query().is_none();
        is_expression.then(|| self.bindings.get_or_init(|| Bindings::of(self.text)))
    }

    /// Adds the table that an expression belongs to.
    pub(super) fn add_own_table(&mut self, table: &TableDescriptor) -> Result<()> {
        self.home = self.home.or(self.catalog.get(table.oid).map(|_| table.schema));
        let name = self.bindings().and_then(|it| it.table.as_ref()).unwrap_or(&table.name).clone();
        self.add_table(&Arc::new(Descriptor::Table(table.clone())), name, true).map(drop)
    }

    /// Allows every cast from now on. The type that an expression is assigned to can change after its creation.
    pub(super) fn admit_casts(&mut self) {
        self.bindings();
        self.bindings
            .get_mut()
            .into_iter()
            .for_each(|it| it.objects.retain(|(key, _)| key != Bindings::CASTS_KEY));
    }

    /// The type, collation or object that a key is bound to.
    pub(super) fn stored_type(&self, key: &str) -> Option<Oid> {
        self.stored_objects().iter().find(|(known, _)| known == key).map(|(_, oid)| *oid)
    }

    pub(super) fn stored_objects(&self) -> &[(String, Oid)] {
        match self.stored_query() {
            Some(query) => &query.types,
            None => self.bindings().map_or(&[], |bindings| &bindings.objects),
        }
    }

    /// The schemas that the qualifier of a function or an operator means: its own, and those to which extensions have moved
    /// from it since the text was stored.
    pub(super) fn qualified_schemas(&self, name: &str) -> Vec<Oid> {
        let moved =
            self.stored_objects().iter().filter(|(key, _)| key.strip_prefix(EXTENSION_KEY) == Some(name));
        let moved = moved.filter_map(|(_, object)| self.catalog.schema_by_extension(*object));
        self.schema_named(name).into_iter().chain(moved).collect()
    }

    pub(super) fn note_type(&self, key: &str, oid: Oid) {
        self.record(|objects, _| {
            if !objects.iter().any(|(known, bound)| known == key && *bound == oid) {
                objects.push((key.to_owned(), oid));
            }
        });
    }

    fn record(&self, add: impl FnOnce(&mut Vec<(String, Oid)>, &mut Vec<StoredRowType>)) {
        match &self.names {
            Naming::Noted(noted) => {
                let StoredQuery { types, row_types, .. } = &mut *noted.borrow_mut();
                add(types, row_types);
            }
            Naming::Traced(_, found) => {
                let Bindings { objects, row_types, .. } = &mut found.borrow_mut().bindings;
                add(objects, row_types);
            }
            _ => {}
        }
    }

    fn stored_row_type(&self, ty: Oid) -> Option<&StoredRowType> {
        let all = match self.stored_query() {
            Some(query) => &query.row_types,
            None => &self.bindings()?.row_types,
        };
        all.iter().find(|row| row.oid == ty)
    }

    /// The fields of a named row type. A definition sees those that the type had, under the names that they had.
    pub(super) fn bound_fields(&self, ty: Oid) -> Option<Vec<(String, TypeRef)>> {
        let shape = self.catalog.row_shape(ty)?;
        if let Some(stored) = self.stored_row_type(ty) {
            let name =
                |number| stored.fields.iter().find(|(own, _)| *own == number).map(|(_, name)| name.clone());
            return Some(
                shape.fields.iter().map_while(|field| Some((name(field.number)?, field.base))).collect(),
            );
        }
        self.record(|_, row_types| {
            if !row_types.iter().any(|row| row.oid == ty) {
                let fields = shape
                    .fields
                    .iter()
                    .zip(shape.names.iter())
                    .map(|(it, name)| (it.number, name.to_string()));
                row_types.push(StoredRowType { oid: ty, fields: fields.collect(), used: vec![] });
            }
        });
        self.row_columns(ty)
    }

    /// The values of `ROW(…)::ty` for the current fields of the type. A definition was written for those that it had then.
    pub(super) fn for_current_fields(&self, ty: Oid, items: Vec<Expr>) -> Vec<Expr> {
        let stored = self.stored_row_type(ty).filter(|stored| stored.fields.len() == items.len());
        let Some((stored, shape)) = stored.zip(self.catalog.row_shape(ty)) else {
            // A new definition records them.
            self.bound_fields(ty);
            return items;
        };
        let current = shape.fields.iter().map(|field| {
            let at = stored.fields.iter().position(|(number, _)| *number == field.number);
            at.map_or_else(|| Expr::constant(Datum::Null, field.base), |at| items[at].clone())
        });
        current.collect()
    }

    /// Records that a definition assigns to a field, which no expression of it may read.
    pub(super) fn note_field(&self, ty: Oid, number: i16) {
        self.record(|_, row_types| {
            row_types
                .iter_mut()
                .filter(|row| row.oid == ty && !row.used.contains(&number))
                .for_each(|row| row.used.push(number));
        });
    }

    /// A whole-row reference in a stored definition has the relation's current columns and names. New columns are added to its
    /// range unnamed, so that the text cannot refer to them.
    pub(super) fn with_current_fields(&mut self, row: Expr, column: ColumnRef) -> Expr {
        if self.as_written || !self.is_stored() {
            return row;
        }
        let has_relations = !self.stored_relations().is_empty();
        let level = self.levels.iter_mut().rev().nth(usize::from(column.levels_up));
        let entry = level.and_then(|level| level.query.ranges.get_mut(column.range.0 as usize));
        let Some(entry) = entry else { return row };
        if matches!(entry.kind, FromKind::Functions { .. }) {
            return with_added_attributes(self.catalog, row, entry);
        }
        let Some(shape) = self.catalog.row_shape(row.ty.oid).filter(|_| has_relations) else { return row };
        let columns = match &mut entry.kind {
            FromKind::Subquery { query, .. } if query.secured_table().is_some() => {
                &mut query.ranges[0].columns
            }
            _ => &mut entry.columns,
        };
        let added = shape.fields.iter().skip(columns.len());
        columns.extend(added.map(|field| FromColumn {
            name: String::new(),
            ty: field.base,
            number: field.number,
        }));
        Expr { ty: row.ty.with_typmod(shape.modifier()), ..row }
    }

    /// The name that a call gives to its column or its item of FROM, also where the text has the function's OID.
    pub(super) fn written_name(&self, name: &str) -> String {
        let Some(function) = self.function_by_oid(name) else { return name.to_owned() };
        self.note_type(&format!("{CALL_KEY}{}", function.name), function.oid);
        let mut bound =
            self.bindings().into_iter().flat_map(|it| &it.objects).filter(|(_, oid)| *oid == function.oid);
        bound.find_map(|(key, _)| key.strip_prefix(CALL_KEY)).unwrap_or(&function.name).to_owned()
    }

    /// The positions in a list of column aliases whose columns have been dropped since the definition was created.
    pub(super) fn dropped_positions(&self, entry: &FromEntry, table: Option<&Descriptor>) -> Vec<usize> {
        let dropped = |ty: Oid, then: &[(i16, String)]| -> Vec<bool> {
            let now = self.catalog.row_columns(ty).unwrap_or_default();
            then.iter().map(|(number, _)| now.iter().any(|it| it.number == *number && it.dropped)).collect()
        };
        let mut flags = vec![];
        if let Some(stored) =
            table.and_then(|table| self.stored_relations().iter().find(|it| it.oid == table.oid()))
        {
            flags = dropped(sql_types::oid::derived::row_type(stored.oid), &stored.columns);
        } else if let FromKind::Functions { calls, .. } = &entry.kind {
            for function in calls {
                flags.extend(match self.stored_row_type(function.call.ty.oid) {
                    Some(stored) => dropped(stored.oid, &stored.fields),
                    None => vec![false; function.columns.len()],
                });
            }
        }
        (0..flags.len()).filter(|at| flags[*at]).collect()
    }
}

/// The whole row of a function in FROM, with the attributes that the function's row type has gained since the text was stored.
fn with_added_attributes(catalog: &CatalogSnapshot, row: Expr, entry: &mut FromEntry) -> Expr {
    let FromKind::Functions { calls, ordinality: false } = &mut entry.kind else { return row };
    let ([only], ExprKind::Column(ColumnRef { column: 0, .. })) = (&mut calls[..], &row.kind) else {
        return row;
    };
    let Some(shape) = catalog.row_shape(only.call.ty.oid).filter(|_| only.spread) else { return row };
    for field in shape.fields.iter().skip(only.columns.len()) {
        only.columns.push((String::new(), field.base));
        entry.columns.push(FromColumn {
            name: String::new(),
            ty: field.base,
            number: only.columns.len() as i16,
        });
    }
    if only.columns.iter().all(|(name, _)| !name.is_empty()) {
        return row;
    }
    Expr {
        ty: record_of(catalog, shape.fields.iter().map(|it| it.base)).with_typmod(shape.modifier()),
        ..row
    }
}

/// A reference to a column of a table.
#[derive(Clone, Copy)]
pub struct ColumnUse {
    pub table: Oid,
    pub column: i16,
    pub at: Offset,
    /// Whether the table is one of the outermost query: for an expression, its own.
    pub is_outermost: bool,
    pub in_subquery: bool,
}

/// The table columns that a query reads at all its levels, outside views. Marks the fields that it selects as used.
pub(super) fn columns_used(
    catalog: &CatalogSnapshot,
    query: &Query,
    row_types: &mut [StoredRowType],
) -> Vec<ColumnUse> {
    // The ranges of the queries around the current one, and its own.
    let mut levels: Vec<&[FromEntry]> = vec![];
    let (mut columns, mut fields, mut view_depth) = (vec![], vec![], None);
    query.for_each_query(0, &mut |query, depth| {
        let depth = usize::from(depth);
        view_depth = view_depth.filter(|view| depth > *view).or(query.view.as_ref().map(|_| depth));
        if view_depth.is_some() {
            return;
        }
        levels.truncate(depth);
        levels.push(&query.ranges);
        let mut note = |e: &Expr| match &e.kind {
            ExprKind::Field { arg, field } => fields.push((arg.ty.oid, *field as usize - 1)),
            ExprKind::Column(c) => {
                let level = depth.checked_sub(usize::from(c.levels_up));
                let Some(entry) = level.and_then(|level| levels.get(level)?.get(c.range.0 as usize)) else {
                    return;
                };
                fields.extend(function_field(entry, c.column));
                columns.extend(entry.kind.table().map(|table| ColumnUse {
                    table: table.oid(),
                    column: c.column,
                    at: e.at,
                    is_outermost: level == Some(0),
                    in_subquery: depth > 0,
                }));
            }
            _ => {}
        };
        query.for_each_expr(&mut |e| e.walk(&mut note));
    });
    for row in row_types {
        let Some(shape) = catalog.row_shape(row.oid) else { continue };
        let used = shape
            .fields
            .iter()
            .enumerate()
            .filter(|(at, field)| fields.contains(&(row.oid, *at)) || row.used.contains(&field.number));
        row.used = used.map(|(_, field)| field.number).collect();
    }
    columns
}

/// For a column of functions in FROM: the type that its function returns, and its position among the fields.
fn function_field(entry: &FromEntry, column: i16) -> Option<(Oid, usize)> {
    let FromKind::Functions { calls, .. } = &entry.kind else { return None };
    let mut all = calls.iter().flat_map(|it| (0..it.columns.len()).map(move |at| (it.call.ty.oid, at)));
    all.nth(usize::try_from(column - 1).ok()?)
}
