//! A modification of a table with partitions or inheritance children. Its expressions are over the rows of the table that it
//! names; what a row has to pass where it is stored is planned for each child table when the first one comes there.

use super::{ModifyAction, ModifyPlan, RowCompiler, TargetRows, nothing};
use crate::bind::conjuncts_of;
use crate::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor};
use crate::info::SessionInfo;
use crate::ir::{Expr, FromIndex, FromKind, Modify, ModifyKind};
use crate::plan::table_read::choose;
use crate::plan::{Access, PlanContext, Pruning, TableRead, in_member};
use crate::table::{Partitions, TableCodec};
use crate::{Oid, Result, SqlError};
use rustc_hash::FxHashMap;
use std::sync::{Arc, OnceLock};
use storage::key::split_table_prefix;

/// The tables below the target of a modification, as one catalog has them.
#[derive(Debug)]
pub struct FamilyPlan {
    pub catalog: Arc<CatalogSnapshot>,
    pub roster: Arc<Roster>,
    /// Of the target, if it is partitioned.
    pub partitions: Option<Arc<Partitions>>,
    /// Where rows to change are looked for; `None`: nowhere.
    pub pruning: Option<Pruning>,
    /// The predicate on them, over the target.
    filter: Option<Expr>,
    /// By their places in the roster.
    members: Box<[OnceLock<Box<Member>>]>,
    /// The same by a later catalog: a partition has changed before the first row came to it.
    newer: OnceLock<Box<FamilyPlan>>,
}

/// What all statements need to know of a partition tree without looking at each child table.
#[derive(Debug, Default)]
pub struct Roster {
    places: FxHashMap<Oid, usize>,
    by_storage: FxHashMap<u64, Oid>,
    /// Some child table has triggers or deferrable keys: its rows cannot go in bulk.
    pub takes_rows_singly: bool,
    /// Foreign keys lead to some child table.
    pub is_referenced: bool,
}

/// One table of the partition tree.
#[derive(Debug)]
pub struct Member {
    /// From the target to it.
    pub columns: ColumnMap,
    /// Its own partitions.
    pub partitions: Option<Arc<Partitions>>,
    /// What its rows have to pass.
    pub plan: ModifyPlan,
    /// For `TargetRows::Members`: how its rows are found, and the predicate in its own terms.
    pub read: Option<(TableRead, Option<Expr>)>,
}

impl Roster {
    fn of(catalog: &CatalogSnapshot, table: Oid) -> Result<Arc<Roster>> {
        catalog.compiled.get_or_make(table, || {
            let mut roster = Roster::default();
            for (place, member) in catalog.family(table).into_iter().enumerate() {
                roster.places.insert(member.oid, place);
                roster.by_storage.insert(member.storage_id, member.oid);
                roster.takes_rows_singly |= !member.triggers.is_empty()
                    || catalog.indexes_of(member.oid).any(|index| index.deferral.is_deferrable());
                roster.is_referenced |= catalog.referencing(member.oid).next().is_some();
            }
            Ok(Arc::new(roster))
        })
    }

    pub fn has(&self, table: Oid) -> bool {
        self.places.contains_key(&table)
    }

    /// The child table that stores the row of a key.
    pub fn holder(&self, key: &[u8]) -> Option<Oid> {
        self.by_storage.get(&split_table_prefix(key).ok()?.0.sid).copied()
    }
}

impl FamilyPlan {
    /// `None`: the statement changes the rows of its target alone.
    pub(super) fn of(cx: &PlanContext, modify: &Modify) -> Result<Option<Box<FamilyPlan>>> {
        if !reaches_below(modify) {
            return Ok(None);
        }
        let mut family = FamilyPlan::new(cx.catalog.clone(), modify.table.oid())?;
        if !matches!(modify.kind, ModifyKind::Insert { .. }) {
            let conjuncts = modify.query.filter.as_ref().map(conjuncts_of).unwrap_or_default();
            family.pruning = Some(Pruning::new(&cx.catalog, modify.table.oid(), FromIndex(0), &conjuncts)?);
            family.filter.clone_from(&modify.query.filter);
        }
        Ok(Some(family))
    }

    /// For rows that are brought, or that somebody else finds.
    pub(super) fn new(catalog: Arc<CatalogSnapshot>, table: Oid) -> Result<Box<FamilyPlan>> {
        let roster = Roster::of(&catalog, table)?;
        let is_partitioned = catalog.table(table).is_some_and(|table| table.partitioned.is_some());
        Ok(Box::new(FamilyPlan {
            partitions: is_partitioned.then(|| Partitions::of(&catalog, table)).transpose()?,
            members: roster.places.iter().map(|_| OnceLock::new()).collect(),
            pruning: None,
            filter: None,
            newer: OnceLock::new(),
            roster,
            catalog,
        }))
    }

    /// The plan by a later catalog, once there is one.
    pub fn newer(&self) -> Option<&FamilyPlan> {
        self.newer.get().map(|newer| &**newer)
    }

    /// As `newer`, by `catalog` unless there is one.
    pub fn renew(&self, statement: &ModifyPlan, catalog: Arc<CatalogSnapshot>) -> Result<&FamilyPlan> {
        let mut newer = FamilyPlan::new(catalog, statement.codec.table.oid)?;
        newer.filter.clone_from(&self.filter);
        Ok(self.newer.get_or_init(|| newer))
    }

    /// A table of the partition tree. `statement` is the plan that this is a part of.
    pub fn member(&self, statement: &ModifyPlan, table: Oid, info: &Arc<SessionInfo>) -> Result<&Member> {
        let place = self.roster.places.get(&table);
        let member = &self.members[*place.ok_or_else(SqlError::schema_changed)?];
        if let Some(member) = member.get() {
            return Ok(member);
        }
        let cx = PlanContext { catalog: self.catalog.clone(), info: info.clone() };
        let planned = Box::new(self.plan_member(&cx, statement, table)?);
        Ok(member.get_or_init(|| planned))
    }

    fn plan_member(&self, cx: &PlanContext, statement: &ModifyPlan, table: Oid) -> Result<Member> {
        let (codec, modify) = (TableCodec::of(&cx.catalog, table)?, nothing(cx, table)?);
        let columns = ColumnMap::between(&statement.codec.table, &codec.table)?;
        let compiler = RowCompiler::without_statement(cx, &codec, &modify);
        let mut plan = compiler.plan(codec.clone(), ModifyAction::Referential, None)?;
        if plan.triggers.is_empty() && plan.generated.is_empty() {
            forget_untouched_keys(&mut plan, statement, &columns);
        }
        let read = match statement.action.target_rows() {
            Some(TargetRows::Members(read)) => Some(self.read_of(&codec, &columns, &read.access)?),
            _ => None,
        };
        let partitions = codec.table.partitioned.as_ref().map(|_| Partitions::of(&cx.catalog, table));
        Ok(Member { partitions: partitions.transpose()?, columns, plan, read })
    }

    /// `above` is the access that the target itself would have.
    fn read_of(
        &self,
        codec: &Arc<TableCodec>,
        columns: &ColumnMap,
        above: &Access,
    ) -> Result<(TableRead, Option<Expr>)> {
        let filter =
            self.filter.as_ref().map(|filter| in_member(filter, FromIndex(0), columns)).transpose()?;
        let mut read =
            choose(codec, FromIndex(0), filter.as_ref(), &[], false, codec.live_columns().to_vec())?;
        if let Access::Current(cursor) = above {
            read.stand_at(cursor);
        }
        Ok((read, filter))
    }
}

/// Whether other tables than its target take or have the rows of a modification.
pub(super) fn reaches_below(modify: &Modify) -> bool {
    match modify.kind {
        ModifyKind::Insert { .. } => modify.table.as_table().is_some_and(|table| table.partitioned.is_some()),
        _ => matches!(modify.query.ranges.first().map(|range| &range.kind), Some(FromKind::Family(_))),
    }
}

/// Leaves out the foreign keys to a child table whose referenced rows the statement cannot take away.
fn forget_untouched_keys(plan: &mut ModifyPlan, statement: &ModifyPlan, columns: &ColumnMap) {
    let target: &TableDescriptor = &statement.codec.table;
    let may_move = target.partitioned.is_some() && matches!(statement.action, ModifyAction::Update { .. });
    plan.referenced_by.retain(|key| {
        // A row that leaves a partition is gone for the keys to that partition, whichever columns they have.
        (may_move && key.key.referenced_table != target.oid)
            || statement.action.may_unbind(&columns.above(&key.parent_columns))
    });
}
