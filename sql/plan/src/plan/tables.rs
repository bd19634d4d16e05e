//! The tables that a statement uses, and how strongly it locks them: before it takes its snapshot, so that a statement that
//! waited for a table sees the holder's changes.

use super::{ModifyAction, ModifyPlan, PlanKind};
use sql_bind::bind::body::leaves_trace;
use sql_catalog::catalog::{Descriptor, NEXTVAL, ReferentialAction, TableDescriptor};
use sql_catalog::ir::{Bound, CteBody, Expr, ExprKind, FromIndex, FromKind, Modify, Query};
use sql_syntax::words::LockStrength;
use sql_types::Oid;
use sql_types::registry::Registry;
use txn::{LockObject, TableMode};

/// A table in a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableUse {
    pub database: Oid,
    pub table: Oid,
    pub mode: TableMode,
}

/// What a statement locks, beside the rows that it changes.
#[derive(Clone, Debug, Default)]
pub struct Locks {
    /// Views first, the outer ones before the inner: a statement that waits for a view must not hold its tables, which the
    /// transaction that has dropped the view may alter next.
    pub tables: Vec<TableUse>,
    /// How many of `tables` are views.
    views: usize,
    /// The strongest lock of rows that a query requests.
    pub rows: Option<LockStrength>,
    /// One of the tables represents the rows of its partitions or inheritance children, too.
    pub names_partition_tree: bool,
    /// It calls a built-in function whose effect a second run would repeat, so it cannot restart after a wait.
    pub leaves_trace: bool,
}

impl TableUse {
    pub fn object(self) -> LockObject {
        LockObject::Table { database: self.database.0, table: self.table.0 }
    }
}

/// The locks of a statement; its plan adds those that foreign keys request.
pub fn locks_of(bound: &Bound) -> Locks {
    let mut locks = Locks::default();
    locks.add_statement(bound);
    locks.leaves_trace = locks.names_partition_tree && bound.any_expr(&has_lasting_effect);
    locks.sorted()
}

/// A sequence may have gaps.
fn has_lasting_effect(expr: &Expr) -> bool {
    let (ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }) = &expr.kind else {
        return false;
    };
    *function != NEXTVAL && Registry::get().proc(*function).is_some_and(leaves_trace)
}

impl Locks {
    /// Whether nothing but reading is done.
    pub fn reads_only(&self) -> bool {
        self.tables.iter().all(|table| table.mode == TableMode::AccessShare)
    }

    /// The tables that foreign keys lead to from the changed ones.
    pub fn with_references(mut self, kind: &PlanKind) -> Locks {
        self.add_plan(kind);
        self.sorted()
    }

    fn add_plan(&mut self, kind: &PlanKind) {
        match kind {
            PlanKind::Modify(modify) => self.add_references(modify),
            PlanKind::Parts(parts) => parts.modifications().for_each(|modify| self.add_references(modify)),
            PlanKind::Rewritten(rewritten) => {
                rewritten.steps.iter().for_each(|step| self.add_plan(&step.kind))
            }
            _ => {}
        }
    }

    fn add_statement(&mut self, bound: &Bound) {
        match bound {
            Bound::Query(query) => query.for_each_query(0, &mut |query, _| self.add_query(query)),
            Bound::Modify(modify) => {
                self.add_target(modify);
                modify.for_each_query(0, &mut |query, _| self.add_query(query));
            }
            Bound::Rewritten(rewritten) => rewritten.parts().for_each(|part| self.add_statement(part)),
        }
    }

    fn add_references(&mut self, plan: &ModifyPlan) {
        let (brings, takes) = match &plan.action {
            ModifyAction::Insert { .. } => (true, false),
            ModifyAction::Delete { .. } => (false, true),
            ModifyAction::Merge { .. } => (true, true),
            ModifyAction::Update { .. } | ModifyAction::Referential => (false, false),
        };
        let is_update = matches!(plan.action, ModifyAction::Update { .. });
        let sets = |columns: &[i16]| is_update && plan.sets_any(columns);
        for link in plan.references.iter().filter(|link| brings || sets(&link.key.columns)) {
            self.add(&link.parent.table, TableMode::RowShare);
        }
        let sets_at = |columns: &[usize]| columns.iter().any(|at| sets(&[*at as i16 + 1]));
        for link in plan.referenced_by.iter().filter(|link| takes || sets_at(&link.parent_columns)) {
            // An action that had to wait for a change of its table could not be replanned.
            let action = if takes { link.key.on_delete } else { link.key.on_update };
            let only_checks = matches!(action, ReferentialAction::NoAction | ReferentialAction::Restrict);
            self.add(
                &link.child.table,
                if only_checks { TableMode::RowShare } else { TableMode::RowExclusive },
            );
        }
    }

    /// In the order of their OIDs, so that statements over the same tables do not deadlock.
    fn sorted(mut self) -> Locks {
        self.tables[self.views..].sort_by_key(|table| table.table);
        self
    }

    /// Each table appears once: the modes that occur here contain each other.
    fn add(&mut self, table: &TableDescriptor, mode: TableMode) {
        match self.tables.iter_mut().find(|known| known.table == table.oid) {
            Some(known) => known.mode = known.mode.max(mode),
            None => self.tables.push(TableUse { database: table.database, table: table.oid, mode }),
        }
    }

    fn add_view(&mut self, relation: &Descriptor, mode: TableMode) {
        let Descriptor::View(view) = relation else { return };
        if let Some(known) = self.tables.iter_mut().find(|known| known.table == view.oid) {
            known.mode = known.mode.max(mode);
            return;
        }
        self.tables.insert(self.views, TableUse { database: view.database, table: view.oid, mode });
        self.views += 1;
    }

    fn add_target(&mut self, modify: &Modify) {
        for relation in modify.uses.iter().map(|used| &used.relation).chain([&modify.table]) {
            self.add_view(relation, TableMode::RowExclusive);
        }
        if let Some(table) = modify.table.as_table() {
            self.names_partition_tree |= table.partitioned.is_some();
            self.add(&table, TableMode::RowExclusive);
        }
    }

    fn add_query(&mut self, query: &Query) {
        if let Some(view) = &query.view {
            self.add_view(view, TableMode::AccessShare);
        }
        for (at, entry) in query.ranges.iter().enumerate() {
            if let Some(descriptor) = entry.kind.table()
                && let Descriptor::Table(table) = &**descriptor
            {
                let strength = query.lock_on(FromIndex(at as u32)).map(|lock| lock.strength);
                self.rows = self.rows.max(strength);
                self.names_partition_tree |= matches!(entry.kind, FromKind::PartitionTree(_));
                let mode = if strength.is_some() { TableMode::RowShare } else { TableMode::AccessShare };
                self.add(table, mode);
            }
        }
        for cte in &query.ctes {
            if let CteBody::Modify(modify) = &cte.body {
                self.add_target(modify);
            }
        }
    }
}
