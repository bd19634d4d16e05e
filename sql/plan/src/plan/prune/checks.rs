//! Constraint exclusion: inheritance children are pruned by their CHECK constraints: where these compare a column with constants.

use super::clause::{Op, Operand, Predicate, Test, Values};
use super::scale::{Scaled, is_same_order, scaled};
use crate::expr::EvalContext;
use sql_bind::bind::bind_stored_expr;
use sql_catalog::catalog::TableDescriptor;
use sql_catalog::ir::{Expr, ExprKind, FromIndex};
use sql_types::types;
use sql_types::{Oid, Result};
use std::cmp::Ordering;
use std::sync::Arc;

/// What all rows of a table meet.
struct Checked {
    test: Test,
    columns: Vec<Option<Compared>>,
}

/// A column by its name, with the type in whose order it is compared.
type Compared = (String, Oid);

/// The child tables of `table` that may have rows for which `test` holds. Temporary tables of other sessions are none.
pub(super) fn passing(
    eval: &EvalContext<'_>,
    table: Oid,
    predicate: &Predicate,
    test: &Test,
) -> Result<Vec<Oid>> {
    let partition_tree = eval.call.catalog.partition_tree(table);
    let Some(named) = partition_tree.first() else { return Ok(vec![]) };
    let columns = columns_of(&predicate.operands, named);
    let mut found = vec![];
    let is_seen = |child_table: &&&TableDescriptor| {
        !eval.call.session.is_others_schema(child_table.schema, eval.call.catalog)
    };
    for child_table in partition_tree.iter().filter(is_seen) {
        let checked = Checked::of(child_table, eval)?;
        let both = Both { queried: &columns, checked: &checked.columns, eval };
        if !both.exclude(test, &checked.test) {
            found.push(child_table.oid);
        }
    }
    Ok(found)
}

impl Checked {
    /// Compiled once per snapshot.
    fn of(table: &TableDescriptor, eval: &EvalContext<'_>) -> Result<Arc<Checked>> {
        let catalog = eval.call.catalog;
        catalog.compiled.get_or_make(table.oid, || {
            let valid = table.checks.iter().filter(|check| !check.not_valid);
            // A check that cannot be bound fails writers; pruning ignores it.
            let bound: Vec<Expr> = valid
                .filter_map(|check| bind_stored_expr(catalog, &check.expr, Some(table), None).ok())
                .collect();
            let predicate = Predicate::new(catalog, FromIndex(0), &bound.iter().collect::<Vec<_>>());
            let columns = columns_of(&predicate.operands, table);
            Ok(Arc::new(Checked { test: predicate.test(eval, Values::OfCheck), columns }))
        })
    }
}

fn columns_of(operands: &[Operand], table: &TableDescriptor) -> Vec<Option<Compared>> {
    let column = |operand: &Operand| match &operand.expr.kind {
        ExprKind::Column(c) => table.column(c.column).map(|column| (column.name.clone(), operand.ty)),
        _ => None,
    };
    operands.iter().map(column).collect()
}

/// The operands of a query's test and of a table's.
struct Both<'a> {
    queried: &'a [Option<Compared>],
    checked: &'a [Option<Compared>],
    eval: &'a EvalContext<'a>,
}

impl Both<'_> {
    /// Whether no row meets both tests.
    fn exclude(&self, queried: &Test, checked: &Test) -> bool {
        match (queried, checked) {
            (Test::Any(items), _) => items.iter().all(|item| self.exclude(item, checked)),
            (_, Test::Any(items)) => items.iter().all(|item| self.exclude(queried, item)),
            (Test::All(items), _) if items.iter().any(|item| self.exclude(item, checked)) => true,
            (Test::All(_), _) => false,
            (_, Test::All(items)) => items.iter().any(|item| self.exclude(queried, item)),
            (Test::Null { operand, is_null }, Test::Null { operand: own, is_null: must }) => {
                is_null != must && self.common(*operand, *own).is_some()
            }
            (Test::Compare { operand, .. }, Test::Null { operand: own, is_null }) => {
                *is_null && self.common(*operand, *own).is_some()
            }
            (Test::Null { .. }, Test::Compare { .. }) => false,
            (
                Test::Compare { operand, op, value, ty },
                Test::Compare { operand: own, op: must, value: limit, ty: limit_ty },
            ) => {
                // A constant of another type may mean something else to another session.
                let column = self.common(*operand, *own).filter(|column| is_same_order(*column, *limit_ty));
                column.is_some_and(|column| match scaled(value, *ty, column, self.eval) {
                    Some(Scaled::Exact(value)) => {
                        are_apart(*op, *must, types::compare(column, &value, limit))
                    }
                    _ => false,
                })
            }
        }
    }

    /// The type in whose order both compare one column, if they do.
    fn common(&self, queried: usize, checked: usize) -> Option<Oid> {
        let ((name, ty), (own, own_ty)) = (self.queried[queried].as_ref()?, self.checked[checked].as_ref()?);
        (name == own && is_same_order(*ty, *own_ty)).then_some(*ty)
    }
}

/// Whether nothing meets two comparisons, of which the first one's value lies to the other's in `order`.
fn are_apart(first: Op, second: Op, order: Ordering) -> bool {
    use Ordering::{Equal, Greater, Less};
    // How a value may lie to the two: below both, on the first, between them, on the second, above both.
    let places = [
        (Less, Less),
        (Equal, order),
        (order.reverse(), order),
        (order.reverse(), Equal),
        (Greater, Greater),
    ];
    !places.into_iter().any(|(to_first, to_second)| first.takes(to_first) && second.takes(to_second))
}
