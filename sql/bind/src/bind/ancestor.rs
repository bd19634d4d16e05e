//! Converts a table's row to the row type of an ancestor, or to the composite type of a typed table.

use super::Binder;
use rustc_hash::FxHashSet;
use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::oid::derived::{relation_of_row_type, row_type};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

/// `num_nulls`: unlike IS NULL, it distinguishes a missing row from a row of nulls.
const NUM_NULLS: Oid = Oid(438);
const INT4_AS_BOOL: Oid = Oid(2557);

impl Binder<'_> {
    /// Whether rows of the one type are also rows of the other.
    pub(super) fn descends(&self, from: Oid, to: Oid) -> bool {
        let Some(table) = relation_of_row_type(from).and_then(|table| self.catalog.table(table)) else {
            return false;
        };
        if table.of_type != Oid::NONE && row_type(table.of_type) == to {
            return true;
        }
        let (mut open, mut seen): (Vec<Oid>, _) = (table.parents().collect(), FxHashSet::default());
        while let Some(above) = open.pop() {
            if row_type(above) == to {
                return true;
            }
            open.extend(
                self.catalog
                    .table(above)
                    .filter(|_| seen.insert(above))
                    .into_iter()
                    .flat_map(|it| it.parents()),
            );
        }
        false
    }

    /// The fields of a row that a type it `descends` from has, by name.
    pub(super) fn as_ancestor(&self, row: Expr, to: Oid, explicit: bool) -> Result<Expr> {
        let (at, from) = (row.at, row.ty.oid);
        let shapes = self.catalog.row_shape(from).zip(self.catalog.row_shape(to));
        let (own, shape) = shapes.ok_or_else(|| self.cannot_cast(from, to, at))?;
        let ty = TypeRef::of(to).with_typmod(shape.modifier());
        if self.as_written {
            return Ok(Expr::new(
                ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(row), explicit },
                ty,
            )
            .with_at(at));
        }
        // A view may know the fields by older names.
        let fields = self.fields_of(&row).unwrap_or_default();
        let field = |name| Some(fields.get(own.names.iter().position(|own| own == name)?)?.1.clone());
        let fields: Option<Vec<Expr>> = shape.names.iter().map(field).collect();
        let value = Expr::new(ExprKind::Row(fields.ok_or_else(|| self.cannot_cast(from, to, at))?), ty);

        let nulls = ExprKind::Call { function: NUM_NULLS, operator: Oid::NONE, args: vec![row] };
        let nulls = Box::new(Expr::new(nulls, TypeRef::of(Oid::INT4)));
        let is_none = ExprKind::Cast { kind: CastKind::Function(INT4_AS_BOOL), arg: nulls, explicit: false };
        let arms = vec![(Expr::new(is_none, TypeRef::of(Oid::BOOL)), Expr::constant(Datum::Null, ty))];
        Ok(Expr::new(ExprKind::Case { operand: None, arms, otherwise: Some(Box::new(value)) }, ty)
            .with_at(at))
    }
}
