//! Decides whether a role could compute every intermediate result of a statement with queries of its own.
//!
//! The statement must be as the binder has left it, because planning merges views into the queries that read them.

use super::{Source, Viewer, is_subject};
use crate::catalog::Descriptor;
use crate::ir::{Bound, CteBody, Expr, ExprKind, FromEntry, FromKind, Modify, Query, ReadAs};

/// Whose privileges a part of a statement was checked against.
#[derive(Clone, Copy)]
enum CheckedAs {
    /// The viewer may read the columns that the part names.
    Viewer,
    /// The part comes from a view, a rule or a policy.
    Other,
}

pub(super) fn are_visible(viewer: Viewer<'_>, statement: &Bound) -> bool {
    Steps { viewer, checked_as: CheckedAs::Viewer }.statement(statement)
}

#[derive(Clone, Copy)]
struct Steps<'c> {
    viewer: Viewer<'c>,
    checked_as: CheckedAs,
}

impl Steps<'_> {
    fn of_other(self) -> Self {
        Steps { checked_as: CheckedAs::Other, ..self }
    }

    fn statement(self, statement: &Bound) -> bool {
        match statement {
            Bound::Query(query) => self.query(query),
            Bound::Modify(modify) => self.modify(modify),
            Bound::Rewritten(rewritten) => rewritten.parts().all(|part| self.of_other().statement(part)),
        }
    }

    fn query(self, query: &Query) -> bool {
        let mut is_visible = true;
        query.for_each_query(0, &mut |level, _| is_visible &= self.level(level));
        is_visible
    }

    fn modify(self, modify: &Modify) -> bool {
        let (steps, mut is_visible) = (if modify.uses.is_empty() { self } else { self.of_other() }, true);
        modify.for_each_query(0, &mut |level, _| is_visible &= steps.level(level));
        is_visible
    }

    /// The caller visits the queries inside this one.
    fn level(self, query: &Query) -> bool {
        let mut is_visible =
            query.secured_table().is_none() && query.ranges.iter().all(|entry| self.entry(entry));
        match self.checked_as {
            CheckedAs::Viewer if query.view.is_some() || query.read_as != ReadAs::Enclosing => {
                is_visible &= self.of_other().query(query)
            }
            CheckedAs::Viewer => {
                is_visible &= query.ctes.iter().all(|cte| match &cte.body {
                    CteBody::Modify(modify) => self.modify(modify),
                    CteBody::Query(_) => true,
                });
            }
            CheckedAs::Other => {
                query.for_each_expr(&mut |e| e.walk(&mut |e| is_visible &= self.could_call(e)))
            }
        }
        is_visible
    }

    fn entry(self, entry: &FromEntry) -> bool {
        match &entry.kind {
            FromKind::Table(stored) | FromKind::PartitionTree(stored) => self.table(stored),
            FromKind::Virtual(_) | FromKind::Given(_) => matches!(self.checked_as, CheckedAs::Viewer),
            // Their rows are made of other parts of the statement.
            FromKind::Subquery { .. }
            | FromKind::Cte { .. }
            | FromKind::WorkTable { .. }
            | FromKind::Join { .. }
            | FromKind::Values(_)
            | FromKind::Functions { .. } => true,
        }
    }

    fn table(self, stored: &Descriptor) -> bool {
        let Descriptor::Table(table) = stored else { return false };
        match self.checked_as {
            CheckedAs::Viewer => !is_subject(self.viewer.catalog, self.viewer.role, table),
            CheckedAs::Other => {
                self.viewer.may_see(Source::Table(table)) && self.viewer.could_name(table.schema)
            }
        }
    }

    /// A view's reader needs EXECUTE on its functions, but no USAGE on their schemas.
    fn could_call(self, e: &Expr) -> bool {
        let (ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }) = &e.kind else {
            return true;
        };
        self.viewer.may_see(Source::Results(*function))
    }
}
