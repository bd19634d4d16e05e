//! Applies row changes and truncations to the local tables.

use super::local::LocalSession;
use super::pgoutput::{Relation, RowChange, Value, malformed};
use super::statements::{Operation, Shape};
use super::target::Target;
use crate::session::Prepared;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_ddl::ddl;
use sql_plan::expr::CallContext;
use sql_runtime::access::subscription::progress::{TableProgress, TableState};
use sql_state::info::SessionInfo;
use sql_types::types::text::check_utf8;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use storage::Ts;
use txn::Lsn;

/// Each pattern of NULLs and unchanged values has a statement. The cache is emptied at this size.
const MAX_STATEMENTS: usize = 1024;

type Statements = FxHashMap<(u32, Shape), Arc<Prepared>>;

/// Relations go by the publisher's OIDs.
#[derive(Default)]
pub(super) struct Applier {
    tables: FxHashMap<Oid, TableState>,
    relations: FxHashMap<u32, Arc<Relation>>,
    /// The targets and the statements were made for this version of the catalog.
    catalog_version: (Ts, u32),
    targets: FxHashMap<u32, Target>,
    statements: Statements,
    /// As in PostgreSQL, the change of a row that is not there is no error.
    pub(super) missing_updates: i64,
    pub(super) missing_deletes: i64,
}

impl Applier {
    pub(super) fn new(tables: &[TableProgress]) -> Applier {
        Applier {
            tables: tables.iter().map(|known| (known.table, known.state)).collect(),
            ..Applier::default()
        }
    }

    pub(super) fn describe(&mut self, id: u32, relation: Relation) {
        self.targets.remove(&id);
        self.statements.retain(|(of, _), _| *of != id);
        self.relations.insert(id, Arc::new(relation));
    }

    fn relation(&self, id: u32) -> Result<Arc<Relation>> {
        self.relations.get(&id).cloned().ok_or_else(|| malformed(format!("relation {id} was not described")))
    }

    /// Begins a statement, and returns its catalog.
    async fn begin(&mut self, local: &mut LocalSession, commit: Lsn) -> Result<Arc<CatalogSnapshot>> {
        local.begin_writing(commit).await?;
        local.session.begin_command();
        let catalog = local.session.info()?.catalog.clone();
        let version = (catalog.version, catalog.local_version);
        if version != self.catalog_version || self.statements.len() >= MAX_STATEMENTS {
            self.catalog_version = version;
            self.targets.clear();
            self.statements.clear();
        }
        Ok(catalog)
    }

    /// The change belongs to the transaction that commits at `commit`.
    pub(super) async fn change(
        &mut self,
        local: &mut LocalSession,
        change: &RowChange<'_>,
        commit: Lsn,
    ) -> Result<()> {
        let relation = self.relation(change.relation)?;
        self.change_in(&relation, local, change, commit).await.map_err(|error| relation.name.blame(error))
    }

    async fn change_in(
        &mut self,
        relation: &Relation,
        local: &mut LocalSession,
        change: &RowChange<'_>,
        commit: Lsn,
    ) -> Result<()> {
        let catalog = self.begin(local, commit).await?;
        let table = relation.name.resolve(&catalog)?;
        if !self.tables.get(&table.oid).is_some_and(|state| state.applies(commit)) {
            return Ok(());
        }
        check(change, relation)?;
        local.act_for(table, &catalog).await?;
        let target = match self.targets.entry(change.relation) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(Target::new(relation, table, &catalog)?),
        };
        if execute(local, &mut self.statements, target, Shape::of(change, target), change).await? {
            return Ok(());
        }
        let mut shape = Shape::of(change, target);
        let sets_identity = shape.assigned.iter().any(|at| !target.columns[*at].is_updatable);
        match shape.operation {
            Operation::Update if sets_identity => {
                shape.operation = Operation::Replace;
                let is_found = execute(local, &mut self.statements, target, shape, change).await?;
                self.missing_updates += i64::from(!is_found);
            }
            Operation::Update | Operation::Replace => self.missing_updates += 1,
            Operation::Delete => self.missing_deletes += 1,
            // A trigger has discarded the row.
            Operation::Insert => {}
        }
        Ok(())
    }

    /// It empties only the tables that the publisher has named, whatever refers to them. A partitioned table with a foreign key is
    /// not among them if its partitions are published.
    pub(super) async fn truncate(
        &mut self,
        local: &mut LocalSession,
        relations: &[u32],
        restarts_identity: bool,
        commit: Lsn,
    ) -> Result<()> {
        let catalog = self.begin(local, commit).await?;
        let mut by_writer = BTreeMap::<Oid, Vec<_>>::new();
        for id in relations {
            let relation = self.relation(*id)?;
            let table = relation.name.resolve(&catalog).map_err(|error| relation.name.blame(error))?;
            if self.tables.get(&table.oid).is_some_and(|state| state.applies(commit)) {
                let own_rows = relation.name.own_rows(table.partitioned.is_some());
                by_writer.entry(local.of.writer_of(table)).or_default().push((table, own_rows));
            }
        }
        for tables in by_writer.into_values() {
            let mut truncated = vec![];
            for (table, own_rows) in tables {
                local.act_for(table, &catalog).await?;
                // The worker defers all constraints, and a check that waits forbids TRUNCATE.
                if has_waiting_checks(local, table.oid, &catalog)? {
                    local.execute(&format!("DELETE FROM {own_rows}")).await?;
                } else {
                    local.execute(&format!("LOCK TABLE {own_rows}")).await?;
                    truncated.push(table.oid);
                }
            }
            if !truncated.is_empty() {
                ddl::truncate_ignoring_references(&truncated, restarts_identity, &mut local.context()?)
                    .await?;
            }
        }
        Ok(())
    }
}

fn has_waiting_checks(local: &mut LocalSession, table: Oid, catalog: &CatalogSnapshot) -> Result<bool> {
    let cx = local.context()?;
    let waits = |table: Oid| cx.txn.constraints.waits_for(table);
    Ok(waits(table) || catalog.partition_tree(table).iter().any(|part| waits(part.oid)))
}

fn check(change: &RowChange<'_>, relation: &Relation) -> Result<()> {
    if change.old.iter().chain(&change.new).any(|row| row.len() != relation.columns.len()) {
        return Err(malformed("a row and its relation differ in the number of columns"));
    }
    if change.old.is_some()
        && !relation.columns.is_empty()
        && !relation.columns.iter().any(|it| it.is_in_identity)
    {
        let message =
            format!("the publisher has sent no replica identity for relation \"{}\"", relation.name);
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(())
}

/// Returns whether the statement has found its row.
async fn execute(
    local: &mut LocalSession,
    statements: &mut Statements,
    target: &Target,
    shape: Shape,
    change: &RowChange<'_>,
) -> Result<bool> {
    let params = parameters(change, &shape, target, &*local.session.info()?)?;
    let prepared = match statements.entry((change.relation, shape)) {
        Entry::Occupied(known) => known.get().clone(),
        Entry::Vacant(place) => {
            let (_, shape) = place.key();
            let types = shape.assigned.iter().chain(&shape.compared).map(|at| target.columns[*at].ty.oid);
            let prepared = local.session.parse("", &shape.sql(target), types.collect())?;
            place.insert(prepared).clone()
        }
    };
    local.change(prepared, params).await
}

fn parameters(
    change: &RowChange<'_>,
    shape: &Shape,
    target: &Target,
    info: &SessionInfo,
) -> Result<Vec<Datum>> {
    let call = CallContext::new(info, &info.catalog);
    let read = |ty: TypeRef, value: Value<'_>| match value {
        Value::Null => Ok(Datum::Null),
        Value::Text(text) => call.io().input(ty, check_utf8(text)?),
        Value::Binary(bytes) => call.io().recv(ty, bytes),
        Value::Unchanged => Err(malformed("a required value is missing")),
    };
    let mut params = Vec::with_capacity(shape.assigned.len() + shape.compared.len());
    for (row, positions) in [(&change.new, &shape.assigned), (&change.old, &shape.compared)] {
        let Some(row) = row else { continue };
        for at in positions {
            params.push(read(target.columns[*at].ty, row[*at])?);
        }
    }
    Ok(params)
}
