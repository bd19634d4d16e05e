//! `old`, `new` and `merge_action()` in RETURNING. They read further values behind those that came with the changed row:
//! whether there is an old row, whether there is a new one, the action's name, and the old row.

use sql_catalog::ir::{ColumnRef, Expr, ExprKind, rewrite};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

use super::RowCompiler;
use super::by_query::TARGET;

impl RowCompiler<'_> {
    /// Replaces their calls. If there are any, appends placeholders for the further values to `elsewhere`, and returns the
    /// position of the first.
    pub(super) fn place_row_versions(
        &self,
        returning: &mut [Expr],
        elsewhere: &mut Vec<Expr>,
    ) -> Result<Option<usize>> {
        let (position, width) = (elsewhere.len(), self.width as i16);
        let [has_old, has_new, action] = [1, 2, 3].map(|number: i16| width + position as i16 + number);
        let mut is_used = false;
        let mut replace = |e: &mut Expr, depth: u16| -> Result<()> {
            let column =
                |column: i16| ExprKind::Column(ColumnRef { levels_up: depth, range: TARGET, column });
            let provided = |flag: i16, value: Expr| {
                let arms = vec![(Expr::new(column(flag), TypeRef::of(Oid::BOOL)), value)];
                ExprKind::Case { operand: None, arms, otherwise: None }
            };
            e.kind = match &mut e.kind {
                ExprKind::Call { function: Oid::MERGE_ACTION, .. } => column(action),
                ExprKind::Call { function: Oid::RETURNING_NEW, args, .. } => {
                    provided(has_new, args.remove(0))
                }
                ExprKind::Call { function: Oid::RETURNING_OLD, args, .. } => {
                    move_columns(&mut args[0], depth, width, action)?;
                    provided(has_old, args.remove(0))
                }
                _ => return Ok(()),
            };
            is_used = true;
            Ok(())
        };
        returning.iter_mut().try_for_each(|expr| rewrite::expr(expr, 0, &mut replace))?;
        if is_used {
            let old =
                self.table.columns.iter().map(|it| {
                    if it.dropped { TypeRef::of(Oid::BOOL) } else { self.cx.catalog.base_type(it.ty) }
                });
            let types = [Oid::BOOL, Oid::BOOL, Oid::TEXT].into_iter().map(TypeRef::of).chain(old);
            elsewhere.extend(types.map(|ty| Expr::constant(Datum::Null, ty)));
        }
        Ok(is_used.then_some(position))
    }
}

/// Adds `offset` to the numbers of the target's own columns.
fn move_columns(expr: &mut Expr, depth: u16, width: i16, offset: i16) -> Result<()> {
    rewrite::expr(expr, depth, &mut |e, depth| {
        if let ExprKind::Column(own) = &mut e.kind
            && (own.levels_up, own.range) == (depth, TARGET)
            && own.column <= width
        {
            own.column += offset;
        }
        Ok(())
    })
}
