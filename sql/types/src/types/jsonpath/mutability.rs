//! Whether the result of a path depends on the session's time zone, by PostgreSQL 17's rules for index expressions.

use super::{Expr, Path, Step};
use crate::Oid;

/// What is known of the items of an expression.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Items {
    NoDateTime,
    /// Dates or times, with or without a time zone.
    DateTime,
    Zoned,
    Unzoned,
}

struct Analysis<'a> {
    lax: bool,
    variable_type: &'a dyn Fn(&str) -> Option<Oid>,
    is_mutable: bool,
}

impl Path {
    /// Whether it converts or compares dates and times in a way that may need the session's time zone.
    pub fn is_mutable(&self, variable_type: &dyn Fn(&str) -> Option<Oid>) -> bool {
        let mut analysis = Analysis { lax: self.lax, variable_type, is_mutable: false };
        analysis.expr(&self.root, Items::NoDateTime);
        analysis.is_mutable
    }
}

impl Analysis<'_> {
    /// `current` describes `@`.
    fn expr(&mut self, expr: &Expr, current: Items) -> Items {
        match expr {
            Expr::Current => return current,
            Expr::Variable(name) => match (self.variable_type)(name) {
                Some(Oid::DATE | Oid::TIME | Oid::TIMESTAMP) => return Items::Unzoned,
                Some(Oid::TIMETZ | Oid::TIMESTAMPTZ) => return Items::Zoned,
                _ => {}
            },
            Expr::Steps(head, steps) => {
                let head = self.expr(head, current);
                return steps.iter().fold(head, |items, step| self.step(step, items, current));
            }
            Expr::Binary(operator, left, right) => {
                let (left, right) = (self.expr(left, current), self.expr(right, current));
                let are_times = left != Items::NoDateTime && right != Items::NoDateTime;
                let may_differ = left != right || left == Items::DateTime;
                self.is_mutable |= operator.is_comparison() && are_times && may_differ;
            }
            Expr::Plus(inner)
            | Expr::Minus(inner)
            | Expr::Not(inner)
            | Expr::IsUnknown(inner)
            | Expr::Exists(inner)
            | Expr::LikeRegex { value: inner, .. } => {
                self.expr(inner, current);
            }
            Expr::Null | Expr::Bool(_) | Expr::Number(_) | Expr::Text(_) | Expr::Root | Expr::Last => {}
        }
        Items::NoDateTime
    }

    fn step(&mut self, step: &Step, items: Items, current: Items) -> Items {
        let elements = if self.lax { items } else { Items::NoDateTime };
        match step {
            Step::Filter(filter) => {
                self.expr(filter, items);
                items
            }
            Step::Elements(subscripts) => {
                for bound in subscripts.iter().flat_map(|(from, to)| std::iter::once(from).chain(to)) {
                    self.expr(bound, current);
                }
                elements
            }
            Step::AnyElement => elements,
            Step::AnyLevel(0, _) => items,
            Step::DateTime(None) => Items::DateTime,
            Step::DateTime(Some(template)) => {
                // Every second part is in quotes.
                let has_zone =
                    template.to_ascii_uppercase().split('"').step_by(2).any(|it| it.contains("TZ"));
                if has_zone { Items::Zoned } else { Items::Unzoned }
            }
            Step::Temporal(..) => {
                self.is_mutable = true;
                Items::DateTime
            }
            Step::Key(_) | Step::AnyKey | Step::AnyLevel(..) | Step::Method(_) | Step::Decimal(_) => {
                Items::NoDateTime
            }
        }
    }
}
