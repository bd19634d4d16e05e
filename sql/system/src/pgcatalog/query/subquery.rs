//! Subqueries in expressions.

use sql_catalog::ir::{Expr, ExprKind, FromEntry, FromKind, Query, Subquery, SubqueryKind};
use sql_types::registry::Registry;

use super::ColumnNames;
use crate::pgcatalog::expression::{Printer, Scope, as_written, row_compare};

impl<'a> Printer<'a> {
    pub(in crate::pgcatalog) fn subquery(&mut self, subquery: &'a Subquery) {
        let (words, left, negated) = match &subquery.kind {
            SubqueryKind::Scalar => ("(".to_owned(), None, false),
            SubqueryKind::Array => ("ARRAY(".to_owned(), None, false),
            SubqueryKind::Exists => ("(EXISTS (".to_owned(), None, false),
            SubqueryKind::Quantified { all, left, functions, negated, .. } => {
                let by_function =
                    |f: &sql_types::Oid| Registry::get().operators().iter().find(|o| o.function == *f);
                let operator = functions.first().and_then(by_function);
                let operator = operator.map_or_else(|| "=".to_owned(), |row| self.names.operator_shown(row));
                let words = match (*all, &*operator) {
                    (false, "=") => " IN (".to_owned(),
                    (false, other) => format!(" {other} ANY ("),
                    (true, other) => format!(" {other} ALL ("),
                };
                (words, Some(&left[..]), *negated)
            }
        };
        self.text(if negated { "(NOT " } else { "" });
        match left {
            None => {}
            Some([one]) => {
                self.text("(");
                self.expr(one, true);
            }
            Some(several) => {
                self.text("((");
                self.list(several, true);
                self.text(")");
            }
        }
        self.text(&words);
        self.query(&subquery.query, None);
        let double = matches!(subquery.kind, SubqueryKind::Exists | SubqueryKind::Quantified { .. });
        self.text(if double { "))" } else { ")" });
        self.text(if negated { ")" } else { "" });
    }

    /// Prints an expression if it is `(a, b) op (SELECT …)`, which the binder has split into its fields.
    pub(in crate::pgcatalog) fn row_with_subquery(&mut self, expr: &'a Expr) -> bool {
        let Some((operator, left, query)) = compared_fields(expr) else { return false };
        for (at, value) in left.into_iter().enumerate() {
            self.text(if at > 0 { ", " } else { "(ROW(" });
            self.item(value, true);
        }
        self.text(&format!(") {operator} ("));
        self.unwrapped(query);
        self.text("))");
        true
    }

    pub(super) fn unwrapped(&mut self, (wrapper, query): RowQuery<'a>) {
        self.scopes.push(Scope::Query(wrapper, vec![], ColumnNames::default()));
        self.query(query, None);
        self.scopes.pop();
    }
}

/// The query that the binder has put around a subquery to make a row of its columns, and that subquery.
type RowQuery<'q> = (&'q Query, &'q Query);

/// The operator, the left fields and the subquery of a row comparison.
fn compared_fields(expr: &Expr) -> Option<(&'static str, Vec<&Expr>, RowQuery<'_>)> {
    let comparisons = match &expr.kind {
        ExprKind::RowCompare { op, left, right, .. } => {
            return Some((row_compare(*op), left.iter().collect(), row_query(right.first()?, left.len())?));
        }
        ExprKind::And(items) | ExprKind::Or(items) => &items[..],
        _ => std::slice::from_ref(expr),
    };
    let (mut left, mut found) = (vec![], None);
    for comparison in comparisons {
        let ExprKind::Call { operator, args, .. } = &comparison.kind else { return None };
        let [value, field] = &args[..] else { return None };
        found = Some((Registry::get().operator(*operator)?.name, row_query(field, comparisons.len())?));
        left.push(value);
    }
    found.map(|(operator, query)| (operator, left, query))
}

/// The subquery of `width` columns that a field belongs to.
pub(super) fn row_query(field: &Expr, width: usize) -> Option<RowQuery<'_>> {
    match &as_written(field).kind {
        ExprKind::Cast { arg, explicit: false, .. } | ExprKind::Field { arg, .. } => row_query(arg, width),
        ExprKind::Subquery(subquery) => match &subquery.query.ranges[..] {
            [FromEntry { kind: FromKind::Subquery { query, .. }, alias, columns }]
                if alias.is_empty() && columns.len() == width && subquery.query.set_op.is_none() =>
            {
                Some((&subquery.query, query))
            }
            _ => None,
        },
        _ => None,
    }
}
