//! Applies row changes and truncations to the local tables.

use super::local::LocalSession;
use super::pgoutput::{Relation, RowChange, Value, malformed};
use super::statements::{Operation, Shape};
use super::target::Target;
use crate::session::Prepared;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::expr::CallContext;
use sql_runtime::access::subscription::progress::{TableProgress, TableState};
use sql_state::info::SessionInfo;
use sql_types::types::text::check_utf8;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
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

    /// As in PostgreSQL, it does not cascade to tables that the publisher has not named.
    pub(super) async fn truncate(
        &mut self,
        local: &mut LocalSession,
        relations: &[u32],
        restarts_identity: bool,
        commit: Lsn,
    ) -> Result<()> {
        let catalog = self.begin(local, commit).await?;
        let (mut names, mut has_later_copy) = (vec![], false);
        for id in relations {
            let relation = self.relation(*id)?;
            let table = relation.name.resolve(&catalog).map_err(|error| relation.name.blame(error))?;
            match self.tables.get(&table.oid) {
                Some(state) if state.applies(commit) => {
                    names.push(relation.name.own_rows(table.partitioned.is_some()))
                }
                state => has_later_copy |= state.is_some(),
            }
        }
        if has_later_copy || names.is_empty() {
            // That table keeps its rows, and its foreign keys would forbid TRUNCATE.
            for name in names {
                local.execute(&format!("DELETE FROM {name}")).await?;
            }
            return Ok(());
        }
        let identity = if restarts_identity { "RESTART" } else { "CONTINUE" };
        let truncate = format!("TRUNCATE {} {identity} IDENTITY", names.join(", "));
        local.execute(&truncate).await.map(drop)
    }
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
