//! Locks of tables: those that a plan takes before its snapshot, and LOCK TABLE.

use super::lifecycle::Session;
use super::run;
use super::statements::Prepared;
use crate::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, ViewDescriptor};
use crate::exec::access::lock::wait_for_tables;
use crate::exec::access::newest::{learn_members, may_miss_members};
use crate::exec::access::{Progress, RowSink, Steps, lock_relation};
use crate::parse::{Isolation, LockTable};
use crate::plan::Plan;
use crate::privilege::Object;
use crate::privilege::object::denied;
use crate::shared::Phase;
use crate::words::Privileges;
use crate::{Oid, Result, SqlError, SqlState, dispatch};
use rustc_hash::FxHashSet;
use std::sync::Arc;
use txn::{LockObject, TableMode, WaitPolicy};

/// How often a change of definitions begins again before it gives up with 40001.
const MOST_TRIES: usize = 10;

impl Session {
    /// Begins the query of a statement: its tables are locked, then it gets its snapshot. A plan that does
    /// not fit the catalog any more, because it waited or because it was made long ago, is made again.
    pub(super) async fn begin_plan(&mut self, mut prepared: Arc<Prepared>) -> Result<Arc<Prepared>> {
        if let Some(statement) = &prepared.statement {
            self.enter_past(statement)?;
        }
        if self.txn.unsealed.is_some() {
            Box::pin(self.seal_past()).await?;
        }
        loop {
            let plan = prepared.runs()?;
            if !self.lock_now(plan)? {
                Box::pin(self.with_context(async |cx| wait_for_tables(cx, plan).await)).await?;
            }
            if may_miss_members(plan, &self.node) {
                self.ensure_handle()?;
                Box::pin(self.with_context(async |cx| learn_members(plan, cx).await)).await?;
            }
            self.start_query()?;
            self.refresh_info()?;
            let catalog = run::snapshot(self.txn.handle.as_ref().expect("a query has one"));
            if prepared.fits(catalog, &self.info) {
                self.require_tables(plan);
                return Ok(prepared);
            }
            prepared = Arc::new(self.plan_again(&prepared)?);
        }
    }

    /// What a SERIALIZABLE transaction reads keeps its definition until the commit.
    pub(super) fn require_tables(&mut self, plan: &Plan) {
        if self.txn.modes.isolation == Isolation::Serializable
            && let Some(handle) = &mut self.txn.handle
        {
            handle.require_tables(&self.node, &plan.locks.tables);
        }
    }

    /// Runs a change of definitions. It reads them before it has the lock of what it changes: when somebody
    /// else was faster, it begins again with the newest ones.
    pub(super) async fn run_ddl(&mut self, plan: &Arc<Plan>, sink: &mut dyn RowSink) -> Result<Progress> {
        let may_take_steps = self.is_alone(plan);
        for _ in 0..MOST_TRIES {
            let handle = self.txn.handle.as_mut().expect("the query has begun");
            handle.steps = if may_take_steps { Steps::Several } else { Steps::One };
            let start = handle.savepoint(&self.node);
            let outcome = self.execute(&mut dispatch::start(plan, Vec::new()), None, sink).await;
            let again = !self.txn.modes.isolation.keeps_snapshot();
            let handle = self.txn.handle.as_mut().expect("the query has begun");
            match outcome {
                Err(error) if again && error.needs_new_plan() => handle.rollback_to(&start)?,
                Ok(progress) => {
                    handle.release(start)?;
                    return Ok(progress);
                }
                failed => return failed,
            }
            let seen = run::snapshot(handle).version;
            self.node.catalog.await_newer(seen).await;
            self.start_query()?;
        }
        Err(SqlError::schema_changed())
    }

    /// A reader that ends with its statement needs no lock as long as nobody wants the table for himself.
    fn must_lock(&self, plan: &Plan) -> bool {
        let locks = &plan.locks;
        let passes = || self.txn.phase == Phase::Implicit && locks.reads_only() && !self.locks().must_ask();
        !locks.tables.is_empty() && !passes()
    }

    /// Takes the locks that a plan needs, if they are free; `false`: one of them is not.
    pub(super) fn lock_now(&mut self, plan: &Plan) -> Result<bool> {
        if !self.must_lock(plan) {
            return Ok(true);
        }
        self.ensure_handle()?;
        let handle = self.txn.handle.as_mut().expect("ensured above");
        if let Some(strength) = plan.locks.rows {
            handle.check_writable(format_args!("SELECT {}", strength.clause()))?;
        }
        Ok(handle.try_lock_tables(&self.node, &plan.locks.tables))
    }

    /// LOCK TABLE: one table after the other, each looked up by its name when its turn comes. The privilege on a
    /// table is that on all below it.
    pub(super) async fn lock_tables(&mut self, lock: &LockTable) -> Result<()> {
        self.txn.require_block("LOCK TABLE")?;
        self.ensure_handle()?;
        for (name, only) in &lock.tables {
            let mut locked = FxHashSet::default();
            // While a table is waited for, its name may go to another, and it may get children.
            loop {
                let mut missing = self.relations_to_lock(name, *only, lock.mode)?;
                missing.retain(|it| locked.insert(it.oid));
                if missing.is_empty() {
                    break;
                }
                for member in &missing {
                    self.lock_one(member, lock).await?;
                }
            }
        }
        Ok(())
    }

    async fn lock_one(&mut self, table: &TableDescriptor, lock: &LockTable) -> Result<()> {
        let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
        self.with_context(async |cx| {
            let wait = match lock.nowait {
                true => WaitPolicy::NoWait,
                false => WaitPolicy::Wait { timeout: cx.info.lock_timeout },
            };
            lock_relation(cx, &table.name, object, lock.mode, wait)
                .await
                .map(|()| cx.txn.note_lock(table.oid))
        })
        .await?;
        Ok(())
    }

    /// A view stands among them in the shape of a table.
    fn relations_to_lock(
        &mut self,
        name: &[String],
        only: bool,
        mode: TableMode,
    ) -> Result<Vec<TableDescriptor>> {
        if self.sees_newest() {
            self.refresh_catalog()?;
        }
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("the caller made sure")).clone();
        let info = self.info()?;
        let found = run::relation(&catalog, &info, name)?;
        if !matches!(*found, Descriptor::Table(_) | Descriptor::View(_)) {
            return Err(cannot_lock(&found));
        }
        require_lock(&catalog, info.role, &found, mode)?;
        match &*found {
            Descriptor::View(view) => beneath(&catalog, info.role, view, mode),
            Descriptor::Table(table) if only => Ok(vec![table.clone()]),
            table => Ok(catalog.family(table.oid()).into_iter().cloned().collect()),
        }
    }
}

/// A view, and the views and tables that it reads, however deep. Each needs the privilege of the view that names it.
fn beneath(
    catalog: &CatalogSnapshot,
    caller: Oid,
    view: &ViewDescriptor,
    mode: TableMode,
) -> Result<Vec<TableDescriptor>> {
    let (mut all, mut open, mut seen) = (vec![], vec![view], FxHashSet::default());
    while let Some(view) = open.pop() {
        all.push(view.as_table());
        for relation in view.query.relations.iter().filter_map(|relation| catalog.get(relation.oid)) {
            match &**relation {
                Descriptor::View(inner) => open.extend(seen.insert(inner.oid).then_some(inner)),
                Descriptor::Table(table) if table.materialized.is_none() => {
                    all.extend(catalog.family(table.oid).into_iter().cloned());
                }
                _ => continue,
            }
            require_lock(catalog, view.acts_as(caller), relation, mode)?;
        }
    }
    Ok(all)
}

/// 42501 for a role that has none of the privileges that a mode is for.
fn require_lock(catalog: &CatalogSnapshot, role: Oid, table: &Descriptor, mode: TableMode) -> Result<()> {
    let changes = Privileges::UPDATE.with(Privileges::DELETE).with(Privileges::TRUNCATE);
    let any = match mode {
        TableMode::AccessShare => Privileges::SELECT,
        TableMode::RowExclusive => changes.with(Privileges::INSERT),
        _ => changes,
    };
    match Object::of(table) {
        Some(object) if !object.rights(catalog, role).held.intersects(any) => {
            Err(denied(object.kind, table.name()))
        }
        _ => Ok(()),
    }
}

fn cannot_lock(other: &Descriptor) -> SqlError {
    let kind = match other {
        Descriptor::Index(_) => "indexes",
        Descriptor::Sequence(_) => "sequences",
        _ => "this kind of relation",
    };
    let message = format!("cannot lock relation \"{}\"", other.name());
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        .with_detail(format!("This operation is not supported for {kind}."))
}
