//! A bound statement becomes a plan: its description for clients, and how to execute it.
//!
//! - `table_read`: how to reach the rows of one table: by key, by index, by range, all; `access`: what it chose.
//!   `terms`: what an inverted index finds; `path_scan`: what a path index does. `sample`: what TABLESAMPLE does.
//!   `distance_scan`: shapes in the order of their distance.
//!   `catalog_read`: the same for system catalogs. `prune`: which partitions are read. `nearest`: searches of vector indexes.
//!   `operand`: the values that keys are compared with. `custom`: expressions for the values of one execution.
//!   `null_test`: the columns whose values need not be fetched.
//! - `select`: SELECT of one table in the row executor. `query`: any other query, and the choice of its executor; `choose` decides
//!   between the two. `nested`: the row executor's plans. `mixed`: its parts in a plan of the batch executor.
//!   `join_tree`: the batch executor's joins; `lookup`: its reads by the keys of a join.
//! - `decorrelate`: subqueries as joins, for both executors.
//! - `partition_tree_select`, `partition_tree_read`: the same two for a table with those below it, child table by child table.
//!   `partitionwise`: joins and groups that stay within partitions.
//! - `stable_calls`: calls of functions that run once, before their query.
//! - `catalog_write`: the writes to system catalogs that run as DDL.
//! - `advice`: indexes that would make a workload cheaper.
//! - `size`: how many rows a table, a join or a subquery gives; `cost`: the cost model, and which access path an execution takes.
//! - `key_subquery`, `order`, `predicate`, `window`, `frame`, `grouping`, `explain`: what both executors go by.
//! - `inner`, `body`: plans of the statements in functions. `prepared`: EXECUTE.
//! - `modify`: INSERT, UPDATE, DELETE with defaults, checks, foreign keys and triggers compiled in.
//! - `modifying_cte`: data-modifying CTEs. `empty_input`: queries over their empty results.
//!   `rewritten`: what rules make of a statement. `tables`: the tables a statement uses, and their locks.
//! - `call`: a user-defined function, called by a statement of its own; `function_scan`: the same in FROM.
//! - `waiting`: `nextval`, sleeps and advisory locks inside expressions.
//! - `cursor`: queries whose rows know their places.
//! - `cost_class`: what takes long though it touches few rows. `follower_safe`: what another node can run. `outline`: a plan in one line.
//! - `footprint`: what a statement reads at its snapshot.
//! - `prepare`: statement in, plan out. `pull_up`: the rewrites that both executors get.

mod access;
pub mod advice;
mod body;
mod call;
mod catalog_read;
mod catalog_write;
mod choose;
mod constant;
pub mod cost;
mod cost_class;
mod cursor;
mod custom;
pub mod decorrelate;
mod distance_scan;
mod empty_input;
pub mod explain;
mod follower_safe;
mod footprint;
pub mod frame;
mod function_scan;
pub mod grouping;
mod inner;
mod join_tree;
pub mod key_subquery;
mod lookup;
mod mixed;
mod modify;
mod modifying_cte;
pub mod nearest;
mod nested;
mod null_test;
mod operand;
pub mod order;
pub mod outline;
mod partition_tree_read;
mod partition_tree_select;
mod partitionwise;
mod path_scan;
mod predicate;
mod prefix;
pub mod prepare;
pub mod prepared;
mod prune;
mod pull_up;
mod query;
mod rewritten;
mod sample;
mod select;
mod size;
mod stable_calls;
mod table_read;
mod tables;
mod terms;
mod waiting;
pub mod window;

pub use access::{Access, Edge, Inclusive, KeyItems, KeyList, RangeBound, TableRead};
pub use body::Bodies;
pub use call::{CallPlan, ProcedureArgs, ProcedurePlan};
pub use catalog_read::{CatalogKey, CatalogRead};
pub use catalog_write::{CatalogChange, CatalogWrite};
pub use choose::begins_in_batch;
pub use constant::{check_constants, has_failing_constant};
pub use cost::{AccessPath, ReaderKind};
pub use cost_class::CostClass;
pub use cursor::prepare_cursor;
pub use custom::with_values;
pub use distance_scan::DistanceScan;
pub use empty_input::has_empty_input;
pub use explain::scan::{Shown, nearest_scan, scan};
pub use follower_safe::{FollowerSafe, is_follower_safe_expr};
pub use footprint::Footprint;
pub use function_scan::FunctionScan;
pub use inner::{Planned, Plans, plan_inner};
pub use join_tree::{JoinNode, JoinTree};
pub use key_subquery::in_list;
pub use mixed::{MixedPlan, RowPart, mixed_plan};
pub use modify::{
    Around, default_of, plan_modify, plan_referential, source_of_column, trigger_condition, trigger_plans,
};
pub use modify::{
    ChildTable, ColumnSource, ConflictPlan, ConflictUpdate, First, ForeignKeyPlan, InsertRows, MergeSource,
    MergeStep, MergeStepAction, ModifyAction, ModifyPlan, PartitionTreePlan, RowCheckPlan, RowExprs,
    RowStage, RowSteps, StepWork, TargetQuery, TargetRows, TriggerPlan,
};
pub use modifying_cte::{Part, PartsPlan};
pub use nested::{
    Calls, Cost, GroupCall, GroupPlan, HashJoin, InnerQuery, JoinStep, NestedPlan, NestedQuery, NestedSource,
    NestedSubPlan, NestedTable, PinnedFilter, Question, Sizes, StepKind, SubPlanKind, WindowPlan,
};
pub use operand::{Bound, Derivation, End, ZONE_CHANGE_DAYS};
pub use order::{CallOrder, compare_keys, group_key, hash_key, row_key};
pub use partition_tree_read::{ChildTableRead, PartitionTreeRead, in_child_table};
pub use partition_tree_select::PartitionTreeSelect;
pub use partitionwise::{FirstRows, Partitionwise};
pub use path_scan::PathScan;
pub use predicate::{
    conjunction, guards_first, has_subquery, is_true, needs_guards, never_fails, predicate_cost, ranges_read,
    take_inner_predicates,
};
pub(crate) use prepare::prepare_with;
pub use prepare::{PlanContext, prepare};
pub use prune::Pruning;
pub use prune::carried_to;
pub use pull_up::{enclose, expand_joins, narrow_shared_ctes, pull_up};
pub use query::{QueryPlan, RowRun};
pub use rewritten::RewrittenPlan;
pub use sample::BlockSample;
pub use select::SelectPlan;
pub use select::plan_select;
pub use size::{Contents, Estimator, ItemSizes, TableSize, rows_of, table_size};
pub use sql_bind::bind::conjuncts_of;
pub use stable_calls::{StableCall, StableCalls};
pub use table_read::{Indexes, Reached, choose, has_volatile, reach, reach_as, reach_cheapest};
pub use tables::locks_of;
pub use tables::{Locks, TableUse};
pub use terms::{BoundSearch, TermSearch};
pub use waiting::{is_deferring, waits};

use crate::expr::Compiled;
use explain::ExplainPlan;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::OutputColumn;
use sql_syntax::Statement;
use sql_types::types::Datum;
use sql_types::{Oid, SqlError};
use std::sync::Arc;

/// Rows of an INSERT that still counts as short.
const SHORT_INSERT: usize = 100;
/// The LIMIT and the OFFSET of a page that still counts as short.
const SHORT_PAGE: i64 = 200;

/// A statement ready to run, for any values of its parameters. Immutable; shared by executions,
/// portals and sessions.
#[derive(Debug)]
pub struct Plan {
    pub params: Vec<Oid>,
    /// `None`: the statement returns no rows.
    pub columns: Option<Vec<OutputColumn>>,
    pub kind: PlanKind,
    /// The catalog it was bound against. A newer one makes the plan stale.
    pub catalog: Arc<CatalogSnapshot>,
    /// The role that may run it: privileges were checked when it was made.
    pub role: Oid,
    /// What is locked before it runs.
    pub locks: Locks,
    pub cost_class: CostClass,
    /// `None`: only this node can run it, or the session has not requested another.
    pub follower_safe: Option<FollowerSafe>,
    /// A function describes or exports its snapshot.
    pub shows_snapshot: bool,
    /// It is known to be a query without side effects or row locks, so nothing is lost if it stops early.
    pub only_reads: bool,
}

#[derive(Debug)]
pub enum PlanKind {
    Select(SelectPlan),
    /// The same over a table with those below it.
    PartitionTree(Box<PartitionTreeSelect>),
    /// Any other query.
    Query(Box<QueryPlan>),
    Modify(Box<ModifyPlan>),
    /// Data-modifying CTEs, with the statement around them.
    Parts(Box<PartsPlan>),
    /// A modification that has fired rules.
    Rewritten(Box<RewrittenPlan>),
    Ddl(Box<DdlPlan>),
    Explain(Box<ExplainPlan>),
    /// The role may not run it. PostgreSQL says so when the statement starts, not when it is prepared.
    Denied(SqlError),
    /// `SELECT f(…)` of a user-defined function, alone.
    Call(Box<CallPlan>),
    /// CALL.
    Procedure(Box<ProcedurePlan>),
}

/// A statement that is bound when it runs. It dereferences to that statement.
#[derive(Debug)]
pub struct DdlPlan {
    pub statement: Statement,
    /// Only the query of CREATE TABLE AS can use them.
    pub params: sql_bind::bind::ParamTypes,
    /// This runs in place of an UPDATE or DELETE.
    pub catalog_write: Option<CatalogWrite>,
}

impl std::ops::Deref for DdlPlan {
    type Target = Statement;

    fn deref(&self) -> &Statement {
        &self.statement
    }
}

impl Plan {
    /// Whether it is a query that changes no row itself.
    fn is_select(&self) -> bool {
        matches!(self.kind, PlanKind::Select(_) | PlanKind::PartitionTree(_) | PlanKind::Query(_))
    }

    /// Another way to run it, or a part of it, on this node and under the same locks.
    fn with_kind(&self, kind: PlanKind) -> Arc<Plan> {
        let (params, columns, catalog) = (self.params.clone(), self.columns.clone(), self.catalog.clone());
        let locks = self.locks.clone();
        Arc::new(Plan { params, columns, kind, catalog, locks, follower_safe: None, ..*self })
    }

    /// Whether it can be served from memory.
    pub fn is_immediate(&self) -> bool {
        self.select().is_some_and(|select| select.immediate) && self.cost_class == CostClass::Little
    }

    /// A SELECT over one table at most, or the one that those of all partitions are like.
    fn select(&self) -> Option<&SelectPlan> {
        match &self.kind {
            PlanKind::Select(select) => Some(select),
            PlanKind::PartitionTree(partition_tree) => Some(&partition_tree.model)
                .filter(|model| model.read.as_ref().is_some_and(TableRead::is_of_partitions)),
            _ => None,
        }
    }

    /// Whether it finds every row that it reads by values of a key or an index, whatever these are.
    pub fn finds_its_rows(&self) -> bool {
        let found = |read: &TableRead| match &read.access {
            Access::Key(_) | Access::List(_) | Access::Current(_) => true,
            Access::Rows(range) | Access::Index { range, .. } => {
                range.equal.iter().any(|bound| !bound.is_null())
            }
            // Some values have no terms.
            Access::Terms(_)
            | Access::Distance(_)
            | Access::Paths(_)
            | Access::Skip { .. }
            | Access::Sample(_)
            | Access::Union(_)
            | Access::Intersection(_) => false,
        };
        match &self.kind {
            PlanKind::Select(_) | PlanKind::PartitionTree(_) => {
                self.select().is_some_and(|select| select.read.as_ref().is_none_or(found))
            }
            PlanKind::Query(query) => query.shape().is_some_and(|shape| shape.finds_its_rows(&found)),
            PlanKind::Modify(modify) => match &modify.action {
                ModifyAction::Insert { rows: InsertRows::Values { .. }, .. } => true,
                ModifyAction::Update { rows: TargetRows::Table(read), .. }
                | ModifyAction::Delete { rows: TargetRows::Table(read) } => found(read),
                // The primary key of a partitioned table determines the partition.
                ModifyAction::Update { rows: TargetRows::ChildTables(read), .. }
                | ModifyAction::Delete { rows: TargetRows::ChildTables(read) } => {
                    read.is_of_partitions() && matches!(read.access, Access::Key(_))
                }
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether it reads one table by a range of a key or an index, and would whatever the values are: no partial index
    /// waits for one of them.
    pub fn reads_a_range(&self) -> bool {
        let read = match &self.kind {
            PlanKind::Select(_) | PlanKind::PartitionTree(_) => match self.select() {
                Some(SelectPlan { read: Some(read), .. }) => read,
                _ => return false,
            },
            PlanKind::Modify(modify) => match &modify.action {
                ModifyAction::Update { rows: TargetRows::Table(read), .. }
                | ModifyAction::Delete { rows: TargetRows::Table(read) } => read,
                _ => return false,
            },
            _ => return false,
        };
        let is_range = match &read.access {
            Access::Rows(range) | Access::Index { range, .. } => {
                range.lower.is_some() || range.upper.is_some()
            }
            Access::Terms(search) => {
                read.codec.indexes[search.index].inverted.as_ref().is_some_and(|it| it.has_single_terms())
            }
            Access::Distance(_) => true,
            _ => false,
        };
        is_range && read.codec.indexes.iter().all(|index| index.predicate.is_none())
    }

    /// Whether the estimates of an earlier execution found the query for its rows cheap.
    fn is_cheap(&self) -> bool {
        match &self.kind {
            PlanKind::Query(query) => query.is_cheap(),
            PlanKind::Modify(modify) => match &modify.action {
                ModifyAction::Update { rows: TargetRows::Query(found), .. }
                | ModifyAction::Delete { rows: TargetRows::Query(found) } => found.rows.is_cheap(),
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether it is a small page of one table, and reads no row beyond that.
    fn is_small_page(&self, params: &[Datum]) -> bool {
        let PlanKind::Select(SelectPlan { read: Some(read), limit: Some(limit), offset, .. }) = &self.kind
        else {
            return false;
        };
        let is_small = |count: &Compiled| match count.as_given(params) {
            Some(Datum::Int8(rows)) => *rows <= SHORT_PAGE,
            Some(Datum::Int4(rows)) => i64::from(*rows) <= SHORT_PAGE,
            Some(Datum::Int2(rows)) => i64::from(*rows) <= SHORT_PAGE,
            _ => false,
        };
        matches!(read.access, Access::Rows(_) | Access::Index { .. })
            && read.filter.is_none()
            && is_small(limit)
            && offset.iter().all(is_small)
    }

    /// Whether its time goes into reading stored rows, between which it yields its thread.
    fn only_scans(&self) -> bool {
        match &self.kind {
            PlanKind::Select(_) => true,
            PlanKind::Query(query) => query.only_scans(),
            PlanKind::Modify(modify) => match &modify.action {
                ModifyAction::Update { rows, .. } | ModifyAction::Delete { rows } => match rows {
                    TargetRows::Table(_) => true,
                    TargetRows::Query(found) => found.rows.only_scans(),
                    _ => false,
                },
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether it touches a few rows only and computes little. `was_quick`: its last executions were.
    pub fn is_short(&self, params: &[Datum], was_quick: bool) -> bool {
        let has_few_effects = |modify: &ModifyPlan| {
            let inserts_few = match &modify.action {
                ModifyAction::Insert { rows: InsertRows::Values { rows, computed }, .. } => {
                    computed.is_none() && rows.len() <= SHORT_INSERT
                }
                _ => true,
            };
            let roster = modify.partition_tree.as_ref().map(|partition_tree| &partition_tree.roster);
            let spreads = roster.is_some_and(|roster| roster.takes_rows_singly || roster.is_referenced);
            modify.referenced_by.is_empty() && !modify.takes_rows_singly() && inserts_few && !spreads
        };
        self.cost_class == CostClass::Little
            && (self.finds_its_rows()
                || self.is_small_page(params)
                || was_quick && self.only_scans()
                || self.is_cheap())
            && !matches!(&self.kind, PlanKind::Modify(modify) if !has_few_effects(modify))
    }

    /// The query of a SELECT, unless it always streams from one table.
    pub fn query(&self) -> Option<&QueryPlan> {
        match &self.kind {
            PlanKind::Query(plan) => Some(plan),
            PlanKind::Select(select) => select.otherwise.as_deref(),
            PlanKind::PartitionTree(partition_tree) => partition_tree.model.otherwise.as_deref(),
            _ => None,
        }
    }

    /// Whether the plan still fits the catalog that a statement sees now, and who runs it.
    pub fn fits(&self, catalog: &CatalogSnapshot, role: Oid) -> bool {
        self.role == role
            && self.catalog.database == catalog.database
            && self.catalog.version == catalog.version
            && self.catalog.local_version == catalog.local_version
    }
}
