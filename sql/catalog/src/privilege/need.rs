//! The privileges that a bound statement requires, as PostgreSQL's executor checks them at its start: privileges on whole
//! tables, or on every column that is read or written.
//!
//! Relations inside a view are checked against the view's owner, unless it is a `security_invoker`. The view itself is checked
//! against its reader. The relations of a rule are checked against the owner of the rule's relation.

use super::Object;
use super::as_of;
use super::builtin::{builtin_acl, require_builtin};
use super::object::denied_relation;
use crate::catalog::builtin::acl::{has_public_columns, is_public_column};
use crate::catalog::{BuiltinClass, CatalogSnapshot, Column, Descriptor, VirtualTable, virtual_table_by_oid};
use crate::ir::{
    Bound, CastKind, ConflictAction, Cte, CteBody, Distinct, Expr, ExprKind, FrameBound, FromEntry,
    FromIndex, FromItem, FromKind, InsertSource, MergeAction, MergeClause, Modify, ModifyKind, Query, ReadAs,
    TargetUse,
};
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The column number of a whole row.
pub(super) const WHOLE_ROW: i16 = 0;

/// 42501 when `role` may not run the statement.
pub fn check<'q>(catalog: &'q CatalogSnapshot, role: Oid, statement: &'q Bound) -> Result<()> {
    let mut needs = Needs::new(catalog, role);
    match statement {
        Bound::Query(query) => needs.query(query),
        Bound::Modify(modify) => needs.modify(modify),
        Bound::Rewritten(rewritten) => return rewritten.parts().try_for_each(|it| check(catalog, role, it)),
    }
    needs.check()
}

/// As `check`, for a query that fills a table.
pub fn check_query(catalog: &CatalogSnapshot, role: Oid, query: &Query) -> Result<()> {
    let mut needs = Needs::new(catalog, role);
    needs.query(query);
    needs.check()
}

/// What a modification, as it was written, requires of its target.
pub fn target_use(catalog: &CatalogSnapshot, role: Oid, modify: &Modify) -> TargetUse {
    let mut needs = Needs { enters_views: false, ..Needs::new(catalog, role) };
    needs.modify(modify);
    let Need { privileges, read, inserted, updated, .. } = needs.list.swap_remove(0);
    TargetUse { relation: modify.table.clone(), role, privileges, read, inserted, updated }
}

/// The relations that a view's definition names, with the columns that it reads of each.
pub fn relations_read(catalog: &CatalogSnapshot, query: &Query) -> Vec<(Oid, Vec<i16>)> {
    let mut needs = Needs { enters_views: false, ..Needs::new(catalog, Oid::NONE) };
    needs.query(query);
    let relation = |need: &Need| match &need.relation {
        Relation::Own(descriptor) => descriptor.oid(),
        Relation::Builtin(table) => table.oid,
    };
    needs.list.iter().map(|need| (relation(need), need.read.iter().copied().collect())).collect()
}

enum Relation {
    Own(Arc<Descriptor>),
    Builtin(&'static VirtualTable),
}

/// One relation of the statement. Of the three kinds that columns can have, the columns are stored.
struct Need {
    relation: Relation,
    /// `None`: it is checked elsewhere.
    role: Option<Oid>,
    privileges: Privileges,
    read: BTreeSet<i16>,
    inserted: BTreeSet<i16>,
    updated: BTreeSet<i16>,
}

/// An enclosing query: its ranges, and the privilege requirement of each.
struct Level<'q> {
    ranges: &'q [FromEntry],
    needs: Vec<Option<usize>>,
    ctes: &'q [Cte],
    /// WITH queries that something reads: the others never run.
    read: Vec<u32>,
}

struct Needs<'q> {
    catalog: &'q CatalogSnapshot,
    /// The current role. Functions are called as this role, in views too.
    caller: Oid,
    /// The role against which relations are checked: inside a view, the view's owner.
    role: Option<Oid>,
    enters_views: bool,
    list: Vec<Need>,
    levels: Vec<Level<'q>>,
    /// Functions that not everybody may call.
    functions: BTreeSet<Oid>,
}

impl<'q> Needs<'q> {
    fn new(catalog: &'q CatalogSnapshot, role: Oid) -> Needs<'q> {
        Needs {
            catalog,
            caller: role,
            role: Some(role),
            enters_views: true,
            list: vec![],
            levels: vec![],
            functions: BTreeSet::new(),
        }
    }

    fn check(&self) -> Result<()> {
        self.list.iter().try_for_each(|need| need.check(self.catalog))?;
        self.check_functions()?;
        self.list.iter().try_for_each(|need| need.check_rows(self.catalog))
    }

    fn add(&mut self, relation: Relation, privileges: Privileges) -> usize {
        let none = BTreeSet::new;
        let need =
            Need { relation, role: self.role, privileges, read: none(), inserted: none(), updated: none() };
        self.list.push(need);
        self.list.len() - 1
    }

    /// Opens a level whose relations need `privileges`; `target` is the need of range 0 when that is
    /// the table to change.
    fn enter(&mut self, query: &'q Query, privileges: Privileges, target: Option<usize>) {
        let (ranges, ctes) = (&query.ranges[..], &query.ctes[..]);
        let mut needs = vec![];
        for (at, range) in ranges.iter().enumerate() {
            let need = match &range.kind {
                _ if at == 0 && target.is_some() => target,
                // What an INSERT has beside its target is `excluded`: it is the same relation, read when named.
                _ if privileges == Privileges::NONE => target,
                FromKind::Table(table) | FromKind::PartitionTree(table) => {
                    Some(self.add(Relation::Own(table.clone()), privileges))
                }
                FromKind::Virtual(oid) => match virtual_table_by_oid(*oid) {
                    Some(table) => Some(self.add(Relation::Builtin(table), privileges)),
                    None => {
                        self.catalog.get(*oid).cloned().map(|own| self.add(Relation::Own(own), privileges))
                    }
                },
                FromKind::Subquery { query, .. } => {
                    let relation = query.view.as_ref().or(query.secured_table());
                    relation.map(|relation| self.add(Relation::Own(relation.clone()), privileges))
                }
                _ => None,
            };
            needs.push(need);
        }
        self.levels.push(Level { ranges, needs, ctes, read: vec![] });
    }

    /// A WITH query, when it is first read; `levels_up` queries out.
    fn cte(&mut self, levels_up: u16, index: u32) {
        let Some(at) = (self.levels.len() - 1).checked_sub(usize::from(levels_up)) else { return };
        let level = &mut self.levels[at];
        let Some(cte) = level.ctes.get(index as usize).filter(|_| !level.read.contains(&index)) else {
            return;
        };
        level.read.push(index);
        let inner = self.levels.split_off(at + 1);
        if let CteBody::Query(body) = &cte.body {
            self.query(body);
        }
        self.levels.extend(inner);
    }

    fn query(&mut self, query: &'q Query) {
        let outer = self.role;
        if let Some(Descriptor::View(view)) = query.view.as_deref() {
            if !self.enters_views {
                return;
            }
            self.role = Some(view.acts_as(self.caller));
        } else if query.of_function {
            self.role = Some(self.caller);
        } else {
            self.read_as(query);
        }
        // What policies read of their table needs no privilege; the query around them has been checked for what it reads.
        let privileges = if query.secured_table().is_some() { Privileges::NONE } else { Privileges::SELECT };
        self.enter(query, privileges, None);
        for lock in &query.locking {
            self.locked(lock.range);
        }
        self.body(query);
        self.levels.pop();
        self.role = outer;
    }

    fn read_as(&mut self, query: &Query) {
        match query.read_as {
            ReadAs::Enclosing => {}
            ReadAs::Role(role) => self.role = Some(role),
            ReadAs::Checked => self.role = None,
        }
    }

    /// FOR UPDATE and its relatives need UPDATE beside SELECT.
    fn locked(&mut self, range: FromIndex) {
        let need = self.levels.last().and_then(|level| *level.needs.get(range.0 as usize)?);
        if let Some(need) = need {
            self.list[need].privileges = self.list[need].privileges.with(Privileges::UPDATE);
        }
    }

    /// Everything of a query whose level is open.
    fn body(&mut self, query: &'q Query) {
        for range in &query.ranges {
            match &range.kind {
                FromKind::Subquery { query, .. } => self.query(query),
                FromKind::Values(rows) => self.exprs(rows.iter().flatten()),
                FromKind::Functions { calls, .. } => self.exprs(calls.iter().map(|function| &function.call)),
                FromKind::Cte { levels_up, index } => self.cte(*levels_up, *index),
                _ => {}
            }
        }
        for cte in &query.ctes {
            if let CteBody::Modify(body) = &cte.body {
                self.modify(body);
            }
        }
        if let Some(set_op) = &query.set_op {
            self.query(&set_op.left);
            self.query(&set_op.right);
        }
        query.from.iter().for_each(|item| self.from_item(item));
        for window in &query.windows {
            self.exprs(window.partition_by.iter().chain(window.order_by.iter().map(|key| &key.expr)));
            for bound in [&window.frame.start, &window.frame.end] {
                if let FrameBound::Preceding(e) | FrameBound::Following(e) = bound {
                    self.expr(e);
                }
            }
        }
        if let Distinct::On(keys) = &query.distinct {
            self.exprs(keys);
        }
        self.exprs(query.targets.iter().map(|target| &target.expr));
        self.exprs(query.order_by.iter().map(|key| &key.expr));
        self.exprs(query.group_by.iter().chain(&query.filter).chain(&query.having));
        self.exprs(query.limit.iter().chain(&query.offset));
        self.exprs(query.samples.iter().flat_map(|sample| std::iter::once(&sample.size).chain(&sample.seed)));
    }

    fn from_item(&mut self, item: &'q FromItem) {
        if let FromItem::Join { left, right, on, .. } = item {
            self.from_item(left);
            self.from_item(right);
            self.exprs(on);
        }
    }

    fn modify(&mut self, modify: &'q Modify) {
        let privilege = match &modify.kind {
            ModifyKind::Insert { .. } => Privileges::INSERT,
            ModifyKind::Update { .. } => Privileges::UPDATE,
            ModifyKind::Delete => Privileges::DELETE,
            ModifyKind::Merge(_) => Privileges::NONE,
        };
        let outer = self.role;
        self.read_as(&modify.query);
        let target = self.add(Relation::Own(modify.table.clone()), privilege);
        let others = if privilege == Privileges::INSERT { Privileges::NONE } else { Privileges::SELECT };
        self.enter(&modify.query, others, Some(target));
        match &modify.kind {
            ModifyKind::Insert { columns, source, on_conflict, .. } => {
                self.list[target].inserted.extend(columns);
                match source {
                    InsertSource::DefaultValues => {}
                    InsertSource::Values(rows) => self.exprs(rows.iter().flatten()),
                    InsertSource::Query(query) => self.query(query),
                }
                let arbiter =
                    on_conflict.as_ref().and_then(|c| self.catalog.index(c.arbiter.as_ref()?.any_index()?));
                for key in arbiter.into_iter().flat_map(|index| &index.columns) {
                    self.list[target].privileges = self.list[target].privileges.with(Privileges::SELECT);
                    self.list[target].read.insert(key.column);
                }
                if let Some(ConflictAction::Update { set, filter }) = on_conflict.as_ref().map(|c| &c.action)
                {
                    self.list[target].privileges = self.list[target].privileges.with(Privileges::UPDATE);
                    self.assigned(target, set);
                    self.exprs(filter);
                }
            }
            ModifyKind::Update { set } => self.assigned(target, set),
            ModifyKind::Delete => {}
            ModifyKind::Merge(clauses) => clauses.iter().for_each(|clause| self.merge(target, clause)),
        }
        self.body(&modify.query);
        self.exprs(modify.returning.iter().map(|t| &t.expr));
        self.exprs(modify.row_checks.iter().map(|check| &check.condition));
        self.levels.pop();
        self.role = outer;
        if let Some((named, beneath)) = modify.uses.split_first() {
            self.list[target] = Need::of(named);
            self.list.extend(beneath.iter().map(Need::of));
        }
    }

    /// Each action of a MERGE needs its own privilege.
    fn merge(&mut self, target: usize, clause: &'q MergeClause) {
        self.exprs(&clause.condition);
        let privilege = match &clause.action {
            MergeAction::Nothing => Privileges::SELECT,
            MergeAction::Delete => Privileges::DELETE,
            MergeAction::Update { set } => {
                self.assigned(target, set);
                Privileges::UPDATE
            }
            MergeAction::Insert { columns, values, .. } => {
                self.list[target].inserted.extend(columns);
                self.exprs(values);
                Privileges::INSERT
            }
        };
        self.list[target].privileges = self.list[target].privileges.with(privilege);
    }

    fn assigned(&mut self, target: usize, set: &'q [(i16, Expr)]) {
        self.list[target].updated.extend(set.iter().map(|(column, _)| *column));
        self.exprs(set.iter().map(|(_, value)| value));
    }

    fn exprs(&mut self, exprs: impl IntoIterator<Item = &'q Expr>) {
        exprs.into_iter().for_each(|e| self.expr(e));
    }

    fn expr(&mut self, e: &'q Expr) {
        if let Some(innermost) = self.levels.len().checked_sub(1) {
            self.expr_at(e, innermost);
        }
    }

    /// An expression whose own query is that of `level`.
    fn expr_at(&mut self, e: &'q Expr, level: usize) {
        match &e.kind {
            ExprKind::Column(c) => {
                let of = level.checked_sub(usize::from(c.levels_up));
                of.into_iter().for_each(|level| self.column(level, c.range, c.column));
            }
            ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. } => self.function(*function),
            ExprKind::ArrayOp { function, .. }
            | ExprKind::Distinct { function, .. }
            | ExprKind::NullIf { function, .. } => self.function(*function),
            ExprKind::Cast { kind: CastKind::Function(function), .. } if *function < Oid::FIRST_USER => {
                self.function(*function)
            }
            ExprKind::Aggregate(call) => self.function(call.function),
            ExprKind::Window(call) => self.function(call.function),
            ExprKind::Subquery(subquery) => self.query(&subquery.query),
            _ => {}
        }
        e.for_each_child(&mut |child| self.expr_at(child, level));
    }

    fn column(&mut self, level: usize, range: FromIndex, column: i16) {
        let at = range.0 as usize;
        let Some(Level { ranges, needs, .. }) = self.levels.get(level) else { return };
        if let Some(need) = needs.get(at).copied().flatten() {
            let need = &mut self.list[need];
            need.privileges = need.privileges.with(Privileges::SELECT);
            need.read
                .insert(ranges.get(at).and_then(|range| secured_column(range, column)).unwrap_or(column));
        } else if let Some(FromKind::Join { merged }) = ranges.get(at).map(|range| &range.kind) {
            let read = (1..).zip(merged).filter(|(number, _)| column == WHOLE_ROW || column == *number);
            read.for_each(|(_, e)| self.expr_at(e, level));
        }
    }

    fn function(&mut self, function: Oid) {
        if needs_grant(self.catalog, function) {
            self.functions.insert(function);
        }
    }

    fn check_functions(&self) -> Result<()> {
        self.functions.iter().try_for_each(|function| require_execute(self.catalog, self.caller, *function))
    }
}

/// The number in its table of a column of the rows that policies allow.
fn secured_column(range: &FromEntry, column: i16) -> Option<i16> {
    let FromKind::Subquery { query, .. } = &range.kind else { return None };
    query.secured_table()?;
    match &query.targets.get(usize::try_from(column - 1).ok()?)?.expr.kind {
        ExprKind::Column(own) => Some(own.column),
        _ => None,
    }
}

/// The functions that a stored expression calls and that may be denied to a role.
pub fn functions_to_check(catalog: &CatalogSnapshot, stored: &Expr) -> Vec<Oid> {
    let mut functions = vec![];
    stored.walk(&mut |e| match e.kind {
        ExprKind::Call { function, .. } if needs_grant(catalog, function) => functions.push(function),
        _ => {}
    });
    functions
}

fn needs_grant(catalog: &CatalogSnapshot, function: Oid) -> bool {
    function >= Oid::FIRST_USER || is_restricted(catalog, function)
}

/// Whether a built-in function has a privilege list.
fn is_restricted(catalog: &CatalogSnapshot, function: Oid) -> bool {
    catalog.changed_builtin(BuiltinClass::Function, function).is_some()
        || Registry::get().proc(function).is_some_and(|row| row.acl.is_some())
}

/// 42501 unless a role may call a function. A built-in function with an ACL is restricted to its grantees.
pub fn require_execute(catalog: &CatalogSnapshot, role: Oid, function: Oid) -> Result<()> {
    if let Some(function) = catalog.function(function) {
        if as_of::lends_more(catalog, role, function) {
            let message = format!("permission denied for function {}", function.name);
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).with_detail(
                "The role could not call this SECURITY DEFINER body at the time of the snapshot.",
            ));
        }
        let granted = Object::function(function).require(catalog, role, Privileges::EXECUTE, &function.name);
        let Some(aggregate) = &function.aggregate else { return granted };
        let message = || format!("permission denied for aggregate {}", function.name);
        granted.map_err(|denied| SqlError::new(denied.code(), message()))?;
        return aggregate.functions().try_for_each(|part| require_execute(catalog, function.owner, part));
    }
    let builtin = is_restricted(catalog, function).then(|| catalog.builtin(BuiltinClass::Function, function));
    builtin.flatten().map_or(Ok(()), |it| require_builtin(catalog, role, &it, Privileges::EXECUTE))
}

impl Need {
    fn of(used: &TargetUse) -> Need {
        let TargetUse { relation, role, privileges, read, inserted, updated } = used.clone();
        Need { relation: Relation::Own(relation), role: Some(role), privileges, read, inserted, updated }
    }

    fn check(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let Some(role) = self.role else { return Ok(()) };
        let descriptor = match &self.relation {
            Relation::Builtin(table) => return self.check_builtin(catalog, role, table),
            Relation::Own(descriptor) => descriptor,
        };
        let Some(object) = Object::of(descriptor) else { return Ok(()) };
        if self.privileges.contains(Privileges::SELECT)
            && let Some(reason) = as_of::obstacle(catalog, role, descriptor.oid(), &self.read)
        {
            return Err(denied_relation(descriptor).with_detail(reason));
        }
        let missing = self.privileges.without(object.effective_privileges(catalog, role).held);
        if missing.is_empty() {
            return Ok(());
        }
        let kinds = [
            (Privileges::SELECT, &self.read),
            (Privileges::INSERT, &self.inserted),
            (Privileges::UPDATE, &self.updated),
        ];
        let by_columns = kinds.iter().fold(Privileges::NONE, |all, (one, _)| all.with(*one));
        let held = |one: Privileges, used: &BTreeSet<i16>| {
            !missing.contains(one)
                || may_use(catalog, role, &object, descriptor.grantable_columns(), one, used)
        };
        if by_columns.contains(missing) && kinds.iter().all(|(one, used)| held(*one, used)) {
            return Ok(());
        }
        Err(denied_relation(descriptor))
    }

    /// Fails with 40001 if the statement looks for rows of the snapshot that a rewrite has left behind.
    fn check_rows(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let Relation::Own(relation) = &self.relation else { return Ok(()) };
        let rewritten = catalog.rewritten_since_snapshot(relation.oid());
        let Some(table) = rewritten.filter(|_| self.privileges != Privileges::INSERT) else { return Ok(()) };
        let detail = format!("Table \"{}\" was rewritten after the transaction's snapshot.", table.name);
        Err(SqlError::schema_changed().with_detail(detail))
    }

    /// Most system catalogs are readable; none is writable.
    fn check_builtin(&self, catalog: &CatalogSnapshot, role: Oid, table: &VirtualTable) -> Result<()> {
        let kind = if table.kind == 'v' { ObjectKind::View } else { ObjectKind::Table };
        let object = Object { acl: Some(builtin_acl(catalog, table)), ..Object::builtin(kind) };
        let is_public = |number: &i16| is_public_column(table, *number);
        if self.privileges != Privileges::SELECT
            || !has_public_columns(table)
            || !self.read.iter().all(is_public)
        {
            object.require(catalog, role, self.privileges, table.name)?;
        }
        as_of::past_catalog(catalog, role).map_or(Ok(()), |then| self.check_builtin(then, role, table))
    }
}

/// Whether the columns' own lists give a privilege: on each column that is used, on any where the
/// statement names none. A whole row uses all of them.
pub fn may_use<'c>(
    catalog: &CatalogSnapshot,
    role: Oid,
    relation: &Object<'_>,
    columns: impl Iterator<Item = &'c Column> + Clone,
    privilege: Privileges,
    used: &BTreeSet<i16>,
) -> bool {
    if relation.reserved(catalog).intersects(privilege) {
        return false;
    }
    let given = |column: &Column| {
        Object::column(relation.owner, column).effective_privileges(catalog, role).held.contains(privilege)
    };
    let live = || columns.clone().filter(|c| !c.dropped && c.number > 0);
    if used.is_empty() {
        return live().any(given);
    }
    used.iter().all(|number| match *number {
        WHOLE_ROW => live().all(given),
        number => columns.clone().any(|c| c.number == number && given(c)),
    })
}

/// 42501 unless the role has one of the privileges on the sequence.
pub fn require_sequence(
    catalog: &CatalogSnapshot,
    role: Oid,
    sequence: &crate::catalog::SequenceDescriptor,
    any: Privileges,
) -> Result<()> {
    let object = Object::sequence(sequence);
    if object.effective_privileges(catalog, role).held.intersects(any) {
        return Ok(());
    }
    let message = format!("permission denied for sequence {}", sequence.name);
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}
