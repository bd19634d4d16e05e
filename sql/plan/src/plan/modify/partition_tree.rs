//! A modification of a table with partitions or inheritance children. Its expressions are over the rows of the table that it
//! names; what a row has to pass where it is stored is planned for each child table when the first one comes there.

use super::{ModifyAction, ModifyPlan, RowCompiler, TargetRows, nothing};
use crate::plan::table_read::choose;
use crate::plan::{Access, PlanContext, Pruning, TableRead, in_child_table};
use crate::table::{Partitions, TableCodec};
use rustc_hash::FxHashMap;
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor};
use sql_catalog::ir::{Expr, FromIndex, FromKind, Modify, ModifyKind};
use sql_state::info::SessionInfo;
use sql_types::{Oid, Result, SqlError};
use std::sync::{Arc, OnceLock};
use storage::key::split_table_prefix;

/// The tables below the target of a modification, as one catalog has them.
#[derive(Debug)]
pub struct PartitionTreePlan {
    pub catalog: Arc<CatalogSnapshot>,
    pub roster: Arc<TreeSummary>,
    /// Of the target, if it is partitioned.
    pub partitions: Option<Arc<Partitions>>,
    /// Where rows to change are looked for; `None`: nowhere.
    pub pruning: Option<Pruning>,
    /// The predicate on them, over the target.
    filter: Option<Expr>,
    /// By their places in the roster.
    child_tables: Box<[OnceLock<Box<ChildTable>>]>,
    /// The same by a later catalog: a partition has changed before the first row came to it.
    newer: OnceLock<Box<PartitionTreePlan>>,
}

/// What all statements need to know of a partition tree without looking at each child table.
#[derive(Debug, Default)]
pub struct TreeSummary {
    places: FxHashMap<Oid, usize>,
    by_storage: FxHashMap<u64, Oid>,
    /// Some child table has triggers or deferrable keys: its rows cannot go in bulk.
    pub takes_rows_singly: bool,
    /// Foreign keys lead to some child table.
    pub is_referenced: bool,
}

/// One table of the partition tree.
#[derive(Debug)]
pub struct ChildTable {
    /// From the target to it.
    pub columns: ColumnMap,
    /// Its own partitions.
    pub partitions: Option<Arc<Partitions>>,
    /// What its rows have to pass.
    pub plan: ModifyPlan,
    /// For `TargetRows::ChildTables`: how its rows are found, and the predicate in its own terms.
    pub read: Option<(TableRead, Option<Expr>)>,
}

impl TreeSummary {
    fn of(catalog: &CatalogSnapshot, table: Oid) -> Result<Arc<TreeSummary>> {
        catalog.compiled.get_or_make(table, || {
            let mut roster = TreeSummary::default();
            for (place, child_table) in catalog.partition_tree(table).into_iter().enumerate() {
                roster.places.insert(child_table.oid, place);
                roster.by_storage.insert(child_table.storage_id, child_table.oid);
                roster.takes_rows_singly |= !child_table.triggers.is_empty()
                    || sql_bind::bind::body::has_calling_check(catalog, child_table)
                    || catalog.indexes_of(child_table.oid).any(|index| index.deferral.is_deferrable());
                roster.is_referenced |= catalog.referencing(child_table.oid).next().is_some();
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

impl PartitionTreePlan {
    /// `None`: the statement changes the rows of its target alone.
    pub(super) fn of(cx: &PlanContext, modify: &Modify) -> Result<Option<Box<PartitionTreePlan>>> {
        if !reaches_below(modify) {
            return Ok(None);
        }
        let mut partition_tree = PartitionTreePlan::new(cx.catalog.clone(), modify.table.oid())?;
        if !matches!(modify.kind, ModifyKind::Insert { .. }) {
            let conjuncts = modify.query.filter.as_ref().map(conjuncts_of).unwrap_or_default();
            partition_tree.pruning =
                Some(Pruning::new(&cx.catalog, modify.table.oid(), FromIndex(0), &conjuncts)?);
            partition_tree.filter.clone_from(&modify.query.filter);
        }
        Ok(Some(partition_tree))
    }

    /// For rows that are brought, or that somebody else finds.
    pub(super) fn new(catalog: Arc<CatalogSnapshot>, table: Oid) -> Result<Box<PartitionTreePlan>> {
        let roster = TreeSummary::of(&catalog, table)?;
        let is_partitioned = catalog.table(table).is_some_and(|table| table.partitioned.is_some());
        Ok(Box::new(PartitionTreePlan {
            partitions: is_partitioned.then(|| Partitions::of(&catalog, table)).transpose()?,
            child_tables: roster.places.iter().map(|_| OnceLock::new()).collect(),
            pruning: None,
            filter: None,
            newer: OnceLock::new(),
            roster,
            catalog,
        }))
    }

    /// The plan by a later catalog, once there is one.
    pub fn newer(&self) -> Option<&PartitionTreePlan> {
        self.newer.get().map(|newer| &**newer)
    }

    /// As `newer`, by `catalog` unless there is one.
    pub fn renew(&self, statement: &ModifyPlan, catalog: Arc<CatalogSnapshot>) -> Result<&PartitionTreePlan> {
        let mut newer = PartitionTreePlan::new(catalog, statement.codec.table.oid)?;
        newer.filter.clone_from(&self.filter);
        Ok(self.newer.get_or_init(|| newer))
    }

    /// A table of the partition tree. `statement` is the plan that this is a part of.
    pub fn child_table(
        &self,
        statement: &ModifyPlan,
        table: Oid,
        info: &Arc<SessionInfo>,
    ) -> Result<&ChildTable> {
        let place = self.roster.places.get(&table);
        let child_table = &self.child_tables[*place.ok_or_else(SqlError::schema_changed)?];
        if let Some(child_table) = child_table.get() {
            return Ok(child_table);
        }
        let cx = PlanContext { catalog: self.catalog.clone(), info: info.clone() };
        let planned = Box::new(self.plan_child_table(&cx, statement, table)?);
        Ok(child_table.get_or_init(|| planned))
    }

    fn plan_child_table(&self, cx: &PlanContext, statement: &ModifyPlan, table: Oid) -> Result<ChildTable> {
        let (codec, modify) = (TableCodec::of(&cx.catalog, table)?, nothing(cx, table)?);
        let columns = ColumnMap::between(&statement.codec.table, &codec.table)?;
        let compiler = RowCompiler::without_statement(cx, &codec, &modify);
        let unread = statement.unread.iter().filter_map(|column| columns.position(*column)).collect();
        let mut plan = compiler.plan(codec.clone(), ModifyAction::Referential, None, unread)?;
        if plan.triggers.is_empty() && plan.generated.is_empty() {
            forget_untouched_keys(&mut plan, statement, &columns);
        }
        let read = match statement.action.target_rows() {
            Some(TargetRows::ChildTables(read)) => Some(self.read_of(&codec, &columns, &read.access)?),
            _ => None,
        };
        let partitions = codec.table.partitioned.as_ref().map(|_| Partitions::of(&cx.catalog, table));
        Ok(ChildTable { partitions: partitions.transpose()?, columns, plan, read })
    }

    /// `above` is the access that the target itself would have.
    fn read_of(
        &self,
        codec: &Arc<TableCodec>,
        columns: &ColumnMap,
        above: &Access,
    ) -> Result<(TableRead, Option<Expr>)> {
        let filter =
            self.filter.as_ref().map(|filter| in_child_table(filter, FromIndex(0), columns)).transpose()?;
        let mut read =
            choose(codec, FromIndex(0), filter.as_ref(), &[], false, codec.live_columns().to_vec())?;
        if let Access::Current(cursor) = above {
            read.position_at(cursor);
        }
        Ok((read, filter))
    }
}

/// Whether other tables than its target take or have the rows of a modification.
pub(super) fn reaches_below(modify: &Modify) -> bool {
    match modify.kind {
        ModifyKind::Insert { .. } => modify.table.as_table().is_some_and(|table| table.partitioned.is_some()),
        _ => matches!(modify.query.ranges.first().map(|range| &range.kind), Some(FromKind::PartitionTree(_))),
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
