//! INSERT, UPDATE and DELETE through a view that is no more than some columns and rows of one table:
//! the table is changed, under the names that the view gives its columns.

use super::Binder;
use crate::catalog::{Descriptor, TableDescriptor, ViewDescriptor};
use crate::ir::{Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, Target};
use crate::privilege::Object;
use crate::types::TypeRef;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Insert,
    Update,
    Delete,
    Merge,
}

impl Binder<'_> {
    /// The table behind a view: columns that the view does not show are out of sight.
    pub(super) fn table_behind(
        &mut self,
        view: &ViewDescriptor,
        command: Command,
    ) -> Result<Arc<Descriptor>> {
        let query = self.as_owner(view)?;
        if let Some(why) = not_updatable(&query) {
            return Err(refused(&view.name, command, why));
        }
        let Some(FromKind::Table(base)) = query.ranges.first().map(|range| &range.kind) else {
            return Err(SqlError::not_built(format!("changing \"{}\", a view of a view,", view.name)));
        };
        let Descriptor::Table(base) = &**base else { return Err(SqlError::internal("not a table")) };
        self.owner_may_change(view, base, command)?;
        let shown = shown(view, base, &query)?;
        // Whoever changes rows through a view needs the view's privileges, not the table's.
        let (name, acl) = (view.name.clone(), view.acl.clone());
        let mut table = TableDescriptor { name, owner: view.owner, acl, ..base.clone() };
        for column in &mut table.columns {
            match shown.iter().position(|(number, _)| *number == column.number) {
                Some(at) => {
                    column.name.clone_from(&shown[at].1);
                    column.acl.clone_from(&view.columns[at].acl);
                }
                None => column.dropped = true,
            }
        }
        self.view_order = shown.into_iter().map(|(number, _)| number).collect();
        // New rows are not asked whether the view shows them.
        if command != Command::Insert {
            self.view_filter = query.filter;
        }
        Ok(Arc::new(Descriptor::Table(table)))
    }

    /// The table's privileges are asked of the view's owner.
    fn owner_may_change(
        &self,
        view: &ViewDescriptor,
        base: &TableDescriptor,
        command: Command,
    ) -> Result<()> {
        let wanted = match command {
            Command::Insert => Privileges::INSERT,
            Command::Update => Privileges::UPDATE,
            Command::Delete => Privileges::DELETE,
            Command::Merge => Privileges::SELECT,
        };
        Object::table(base).require(self.catalog, view.owner, wanted, &base.name)
    }

    /// Brings columns into the order of the view that is changed; a table's own is that of its numbers.
    pub(super) fn order_as_viewed<C>(&self, columns: &mut [C], number: impl Fn(&C) -> i16) {
        if !self.view_order.is_empty() {
            columns.sort_by_key(|column| self.view_order.iter().position(|n| *n == number(column)));
        }
    }

    /// Only rows that the view shows are changed.
    pub(super) fn add_view_filter(&mut self) {
        let Some(view) = self.view_filter.take() else { return };
        let query = &mut self.level().query;
        query.filter = Some(match query.filter.take() {
            Some(own) => Expr::new(ExprKind::And(vec![view, own]), TypeRef::of(Oid::BOOL)),
            None => view,
        });
    }
}

/// Table columns with the view's names for them.
fn shown(view: &ViewDescriptor, base: &TableDescriptor, query: &Query) -> Result<Vec<(i16, String)>> {
    let mut shown: Vec<(i16, String)> = vec![];
    for (target, column) in query.targets.iter().filter(|t| !t.junk).zip(&view.columns) {
        let number = match &target.expr.kind {
            ExprKind::Column(c) if c.levels_up == 0 && base.column(c.column).is_some() => c.column,
            _ => 0,
        };
        if number == 0 || shown.iter().any(|(other, _)| *other == number) {
            return Err(SqlError::not_built(format!(
                "changing the view \"{}\", whose columns are not different ones of its table,",
                view.name
            )));
        }
        shown.push((number, column.name.clone()));
    }
    Ok(shown)
}

/// The columns of its table that an updatable view's columns are; `None`: rows cannot be changed through it.
pub(crate) fn shown_columns(query: &Query) -> Option<Vec<Option<i16>>> {
    let column = |target: &Target| match &target.expr.kind {
        ExprKind::Column(c) if c.levels_up == 0 && c.column > 0 => Some(c.column),
        _ => None,
    };
    let targets = query.targets.iter().filter(|target| !target.junk);
    not_updatable(query).is_none().then(|| targets.map(column).collect())
}

/// Why PostgreSQL does not change rows through a view.
fn not_updatable(query: &Query) -> Option<&'static str> {
    let unfit = [
        (!matches!(query.distinct, Distinct::No), "Views containing DISTINCT"),
        (!query.group_by.is_empty() || query.grouping_sets.is_some(), "Views containing GROUP BY"),
        (query.having.is_some(), "Views containing HAVING"),
        (query.set_op.is_some(), "Views containing UNION, INTERSECT, or EXCEPT"),
        (!query.ctes.is_empty(), "Views containing WITH"),
        (query.limit.is_some() || query.offset.is_some(), "Views containing LIMIT or OFFSET"),
        (query.aggregated, "Views that return aggregate functions"),
        (!query.windows.is_empty(), "Views that return window functions"),
        (!query.samples.is_empty(), "Views containing TABLESAMPLE"),
        (
            !matches!(query.from[..], [FromItem::Range(FromIndex(0))])
                || !matches!(query.ranges[0].kind, FromKind::Table(_) | FromKind::Subquery { .. }),
            "Views that do not select from a single table or view",
        ),
    ];
    unfit.iter().find(|(unfit, _)| *unfit).map(|(_, why)| *why)
}

fn refused(view: &str, command: Command, why: &str) -> SqlError {
    let (message, doing, event) = match command {
        Command::Insert => ("cannot insert into view", "inserting into the view", "INSERT"),
        Command::Update => ("cannot update view", "updating the view", "UPDATE"),
        Command::Delete => ("cannot delete from view", "deleting from the view", "DELETE"),
        Command::Merge => ("cannot merge into view", "merging into the view", "MERGE"),
    };
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("{message} \"{view}\""))
        .with_detail(format!("{why} are not automatically updatable."))
        .with_hint(format!(
            "To enable {doing}, provide an INSTEAD OF {event} trigger or an unconditional ON {event} DO INSTEAD rule."
        ))
}
