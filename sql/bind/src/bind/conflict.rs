//! ON CONFLICT: arbiter index inference and the conflict action.

use super::coerce::place;
use super::scope::Clause;
use super::{Binder, bind_stored_expr, conjuncts_of, is_implied, output_type, same_over, with_times_read};
use sql_catalog::catalog::IndexDescriptor;
use sql_catalog::catalog::{Descriptor, IndexState, TableDescriptor};
use sql_catalog::ir::{
    Arbiter, ColumnRef, ConflictAction, Expr, ExprKind, FromEntry, FromIndex, FromKind, OnConflict, rewrite,
};
use sql_syntax::lexer::offset_of;
use sql_syntax::{ConflictElement, conflict_element};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, ConflictTarget, OnConflictAction};
use std::sync::Arc;

/// The inference specification of ON CONFLICT, over range 0.
#[derive(Clone)]
pub struct Inference {
    pub keys: Vec<Expr>,
    pub condition: Option<Expr>,
}

impl Binder<'_> {
    /// With an inference specification the clause has no arbiter yet: the table may be beneath a view.
    pub(super) fn on_conflict(
        &mut self,
        descriptor: &Arc<Descriptor>,
        table: &TableDescriptor,
        conflict: &ast::OnConflict,
    ) -> Result<(OnConflict, Option<Inference>)> {
        let mut open = None;
        let arbiter = match &conflict.conflict_target {
            None => None,
            // `syntax::conflict` has moved the predicate among the columns.
            Some(ConflictTarget::Columns { columns: names, .. }) => {
                open = Some(self.inference(table, names)?);
                None
            }
            Some(ConflictTarget::OnConstraint(name)) => {
                let ident = name.0.last().and_then(|p| p.as_ident()).map_or("", |i| i.value.as_str());
                let found = self
                    .catalog
                    .indexes_of(table.oid)
                    .find(|i| i.name == ident && (i.primary || i.constraint != Oid::NONE));
                let Some(index) = found else {
                    let message =
                        format!("constraint \"{ident}\" for table \"{}\" does not exist", table.name);
                    return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
                };
                if !index.exclusion.is_empty() && matches!(conflict.action, OnConflictAction::DoUpdate(_)) {
                    let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                Some(Arbiter::Indexes(vec![index.oid]))
            }
        };
        let action = match &conflict.action {
            OnConflictAction::DoNothing => ConflictAction::Nothing,
            OnConflictAction::DoUpdate(update) => {
                if conflict.conflict_target.is_none() {
                    return Err(SqlError::new(
                        SqlState::SYNTAX_ERROR,
                        "ON CONFLICT DO UPDATE requires inference specification or constraint name",
                    )
                    .with_hint("For example, ON CONFLICT (column_name)."));
                }
                let columns = self.table_columns("", table);
                let kind = FromKind::Table(descriptor.clone());
                self.add_range(FromEntry { kind, alias: "excluded".into(), columns }, None);
                if let Some(item) = self.level().items.last_mut() {
                    item.columns_visible = false;
                }
                let set = self.assignments(table, &update.assignments)?;
                let filter = match &update.selection {
                    Some(filter) => Some(self.condition(Clause::Where, "WHERE", filter)?),
                    None => None,
                };
                // RETURNING sees the target only.
                if let Some(item) = self.level().items.last_mut() {
                    item.named = false;
                }
                ConflictAction::Update { set, filter }
            }
        };
        Ok((OnConflict { arbiter, action }, open))
    }

    fn inference(&mut self, table: &TableDescriptor, target: &[ast::Ident]) -> Result<Inference> {
        let (mut keys, mut condition) = (vec![], None);
        for element in target {
            // An element's text is parsed separately, so its errors are reported at its start.
            let here = |error: SqlError| place(error.unplaced(), offset_of(element.span));
            match conflict_element(element) {
                ConflictElement::Column(name) => {
                    let column = table.column_named(&name.value).ok_or_else(|| {
                        let message = format!("column \"{}\" does not exist", name.value);
                        place(SqlError::new(SqlState::UNDEFINED_COLUMN, message), offset_of(name.span))
                    })?;
                    let own = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.number };
                    keys.push(Expr::new(ExprKind::Column(own), self.base_type(column.ty)));
                }
                ConflictElement::Expression(text) => {
                    let tree = sql_syntax::expression(text).map_err(here)?;
                    keys.push(self.expr_in(Clause::Default, &tree).map_err(here)?);
                }
                ConflictElement::Predicate(text) => {
                    let tree = sql_syntax::expression(text).map_err(here)?;
                    condition = Some(self.condition(Clause::Where, "WHERE", &tree).map_err(here)?);
                }
            }
        }
        Ok(Inference { keys, condition })
    }

    /// The unique indexes over exactly these columns and expressions. A partial one fits when the target's own predicate implies
    /// the index's.
    pub(super) fn arbiter(&self, table: &TableDescriptor, inference: &Inference) -> Result<Arbiter> {
        let Inference { keys, condition } = inference;
        let given = condition.as_ref().map(conjuncts_of).unwrap_or_default();
        let decides = |index: &&IndexDescriptor| {
            (index.oid == table.primary_key && index.holds_rows())
                || (index.unique && index.has_entries() && index.state == IndexState::Public)
        };
        let bound = |text: &str| {
            let predicate = bind_stored_expr(self.catalog, text, Some(table), Some(TypeRef::of(Oid::BOOL)))?;
            with_times_read(predicate, &self.session.format)
        };
        let (mut indexes, mut partial) = (vec![], vec![]);
        for index in self.catalog.indexes_of(table.oid).filter(decides) {
            if !self.has_keys(table, index, keys)? {
                continue;
            }
            match index.predicate.as_deref().map(bound).transpose()? {
                Some(predicate) if !is_implied(&predicate, &given, FromIndex(0)) => {
                    partial.push((index.oid, predicate))
                }
                _ => indexes.push(index.oid),
            }
        }
        match condition {
            Some(condition)
                if !partial.is_empty()
                    && rewrite::any(condition, &|e| matches!(e.kind, ExprKind::Param(_))) =>
            {
                Ok(Arbiter::ByValues { indexes, condition: condition.clone(), partial })
            }
            _ if indexes.is_empty() => Err(no_arbiter()),
            _ => Ok(Arbiter::Indexes(indexes)),
        }
    }

    /// Whether an index has these keys and no others, in any order.
    fn has_keys(&self, table: &TableDescriptor, index: &IndexDescriptor, keys: &[Expr]) -> Result<bool> {
        let mut parts: Vec<(Expr, Oid)> = Vec::with_capacity(index.columns.len());
        for part in &index.columns {
            let value = match (&part.expr, part.type_in(table)) {
                (Some(text), _) => bind_stored_expr(self.catalog, text, Some(table), None)?,
                (None, Some(ty)) => Expr::column(FromIndex(0), part.column, self.base_type(ty)),
                (None, None) => return Err(SqlError::internal("an index on a column that is gone")),
            };
            let collation =
                if part.collation == Oid::NONE { output_type(&value).collation } else { part.collation };
            if !keys.iter().any(|key| names_part(key, &value, collation)) {
                return Ok(false);
            }
            parts.push((value, collation));
        }
        Ok(keys.iter().all(|key| parts.iter().any(|(value, collation)| names_part(key, value, *collation))))
    }
}

/// Whether a key of a conflict target names an index column with this value and collation. Without COLLATE, any collation fits.
fn names_part(key: &Expr, value: &Expr, collation: Oid) -> bool {
    match (&key.kind, &value.kind) {
        (ExprKind::Collate { arg }, _) => key.ty.collation == collation && names_part(arg, value, collation),
        (_, ExprKind::Collate { arg }) => names_part(key, arg, collation),
        (ExprKind::Column(named), ExprKind::Column(own)) => named.column == own.column,
        _ => same_over(key, value, FromIndex(0)),
    }
}

pub fn no_arbiter() -> SqlError {
    let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
    SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
}
