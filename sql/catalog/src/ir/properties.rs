//! What a rewrite has to preserve, and the one check that every rewrite calls: `Properties::allows`.
//!
//! Properties are derived from the tree when they are needed, so no rewrite can leave them stale. Operators of the batch
//! executor have them too, and constrain DataFusion's optimizer by the same check. See
//! `docs/internals/decisions/015-one-check-for-rewrites.md`.

use sql_types::Oid;
use sql_types::registry::{ProcRow, Registry, Volatility};

use super::{CastKind, CteBody, Distinct, Expr, ExprKind, Query};
use crate::catalog::CatalogSnapshot;

// Prefixes of the volatile built-in functions that change nothing. All others count as having side effects.
const CLOCKS: [&str; 2] = ["clock_timestamp", "timeofday"];
const GENERATORS: [&str; 6] =
    ["array_sample", "array_shuffle", "gen_random_", "random", "uuid_generate_", "uuidv"];
const SEQUENCE_READERS: [&str; 2] = ["currval", "lastval"];
const MONITORS: [&str; 7] = [
    "pg_blocking_pids",
    "pg_database_size",
    "pg_indexes_size",
    "pg_relation_size",
    "pg_table_size",
    "pg_tablespace_size",
    "pg_total_relation_size",
];

/// Of an expression, a query or an operator.
#[derive(Clone, Copy, Debug, Default)]
pub struct Properties {
    /// Two evaluations may differ, or be distinguishable from one.
    pub is_volatile: bool,
    /// It is volatile, and not only because it monitors the server.
    pub counts_calls: bool,
    /// It is volatile, and not only because it reads the clock.
    pub varies_beyond_clock: bool,
    /// It is volatile, and not only because it reads the clock or draws random numbers.
    pub uses_session: bool,
    pub has_side_effects: bool,
    pub locks_rows: bool,
    /// It may call `set_config`.
    pub changes_settings: bool,
    /// It may call `current_setting`.
    pub reads_settings: bool,
    /// It calls a function whose value is constant only while the settings are.
    pub is_stable: bool,
    /// It may raise an error, as anything but comparisons and their combinations can.
    pub may_fail: bool,
    /// Its rows have a required order. This and the next two are not inherited from subqueries.
    pub is_ordered: bool,
    /// What becomes of a row depends on the other rows, as under LIMIT or DISTINCT.
    pub needs_all_rows: bool,
    /// It hides rows that outer predicates must not see.
    pub is_barrier: bool,
    /// It is a shared WITH query that recurses, perhaps until its readers stop.
    pub may_be_endless: bool,
}

/// What a planner or an executor wants to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// Evaluate it in another place, or another number of times: inline, copy, drop, cache, decorrelate, use as an index bound.
    Move,
    /// Evaluate a correlated EXISTS or IN once for all outer rows.
    SemiJoin,
    /// Evaluate it at any level of a nested loop, and again if the statement restarts in the batch executor.
    Repeat,
    /// Evaluate it for rows that CASE, COALESCE, AND or OR would have excluded.
    Unguard,
    /// Evaluate it early: in batches, in parallel, or ahead of the consumer.
    Prefetch,
    /// Produce its rows in another order.
    Reorder,
    /// Make its FROM and WHERE a part of the outer query.
    Merge,
    /// Evaluate an outer predicate on its input.
    PushPredicate,
    /// The same for a predicate that is leakproof.
    PushLeakproof,
}

impl Properties {
    /// Whether the rewrite keeps results and side effects.
    pub fn allows(self, rewrite: Rewrite) -> bool {
        match rewrite {
            Rewrite::Move => !self.is_volatile && !self.locks_rows,
            Rewrite::SemiJoin => !self.varies_beyond_clock && !self.locks_rows,
            Rewrite::Repeat => !self.counts_calls,
            Rewrite::Unguard => self.allows(Rewrite::Move) && !self.may_fail,
            Rewrite::Prefetch => !self.has_side_effects && !self.locks_rows && !self.may_be_endless,
            Rewrite::Reorder => !self.is_ordered && !self.has_side_effects,
            Rewrite::Merge => self.allows(Rewrite::PushPredicate) && !self.is_ordered,
            Rewrite::PushPredicate => self.allows(Rewrite::PushLeakproof) && !self.is_barrier,
            Rewrite::PushLeakproof => !self.needs_all_rows,
        }
    }

    /// Reading a setting is volatile in a statement that may change it.
    pub fn within(mut self, statement: Properties) -> Properties {
        if self.reads_settings && statement.changes_settings {
            (self.is_volatile, self.varies_beyond_clock) = (true, true);
        }
        self
    }

    /// For an evaluation before the statement starts: any stable function may depend on a setting, as on the time zone.
    pub fn before(mut self, statement: Properties) -> Properties {
        self.reads_settings |= self.is_stable;
        self.within(statement)
    }

    /// Of a function, without its arguments. Without a catalog a user-defined function counts as volatile.
    pub fn of_function(function: Oid, catalog: Option<&CatalogSnapshot>) -> Properties {
        let mut properties = Properties::default();
        properties.add_function(function, catalog);
        properties
    }

    fn add_function(&mut self, function: Oid, catalog: Option<&CatalogSnapshot>) {
        if let Some(row) = Registry::get().proc(function) {
            return self.add_builtin(row);
        }
        match catalog.and_then(|catalog| catalog.function(function)).map(|found| found.volatility) {
            Some('i') => {}
            Some('s') => (self.is_stable, self.reads_settings) = (true, true),
            _ => self.add_unknown_effects(),
        }
    }

    fn add_unknown_effects(&mut self) {
        (self.is_volatile, self.counts_calls, self.uses_session) = (true, true, true);
        (self.varies_beyond_clock, self.has_side_effects, self.changes_settings) = (true, true, true);
    }

    fn add_builtin(&mut self, row: &ProcRow) {
        match row.volatility {
            Volatility::Immutable => {}
            Volatility::Stable => {
                self.is_stable = true;
                self.reads_settings |= row.name == "current_setting";
            }
            Volatility::Volatile => {
                let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| row.name.starts_with(prefix));
                let (is_clock, monitors) = (is_among(&CLOCKS), is_among(&MONITORS));
                let generates = is_clock || is_among(&GENERATORS);
                self.varies_beyond_clock |= !is_clock;
                self.is_volatile = true;
                self.counts_calls |= !monitors;
                self.uses_session |= !generates;
                self.has_side_effects |= !(generates || monitors || is_among(&SEQUENCE_READERS));
                self.changes_settings |= row.name == "set_config";
            }
        }
    }

    /// One node, without its operands and its subquery.
    fn add_node(&mut self, e: &Expr, catalog: Option<&CatalogSnapshot>) {
        match &e.kind {
            ExprKind::Call { function, operator, .. } => {
                self.add_function(*function, catalog);
                self.may_fail = self.may_fail || !is_comparison(*operator);
            }
            ExprKind::SetCall { function, .. }
            | ExprKind::Cast { kind: CastKind::Function(function), .. } => {
                self.add_function(*function, catalog);
                self.may_fail = true;
            }
            ExprKind::Cast { kind, .. } => self.may_fail |= *kind != CastKind::Relabel,
            ExprKind::ArrayOp { operator, .. } => self.may_fail = self.may_fail || !is_comparison(*operator),
            ExprKind::Case { .. } | ExprKind::Subquery(_) | ExprKind::Window(_) => self.may_fail = true,
            ExprKind::Session(_) => self.is_stable = true,
            _ => {}
        }
    }

    fn add_query(&mut self, query: &Query, catalog: Option<&CatalogSnapshot>) {
        query.for_each_query(0, &mut |query, _| {
            self.locks_rows |= !query.locking.is_empty();
            if query.ctes.iter().any(|cte| matches!(cte.body, CteBody::Modify(_))) {
                self.add_unknown_effects();
            }
            query.for_each_expr(&mut |e| e.walk(&mut |e| self.add_node(e, catalog)));
        });
    }
}

fn is_comparison(operator: Oid) -> bool {
    let name = Registry::get().operator(operator).map_or("", |row| row.name);
    matches!(name, "=" | "<>" | "<" | "<=" | ">" | ">=" | "~~" | "!~~" | "~~*" | "!~~*")
}

impl Expr {
    /// With its operands and subqueries. For `catalog` see `Properties::of_function`.
    pub fn properties(&self, catalog: Option<&CatalogSnapshot>) -> Properties {
        let mut properties = Properties::default();
        self.walk(&mut |e| {
            properties.add_node(e, catalog);
            if let ExprKind::Subquery(subquery) = &e.kind {
                properties.add_query(&subquery.query, catalog);
            }
        });
        properties
    }

    /// Without its subqueries, for rewrites that leave those in place.
    pub fn own_properties(&self, catalog: Option<&CatalogSnapshot>) -> Properties {
        let mut properties = Properties::default();
        self.walk(&mut |e| properties.add_node(e, catalog));
        properties
    }

    /// Whether it calls a set-returning function, outside subqueries.
    pub fn returns_set(&self) -> bool {
        super::rewrite::any(self, &|e| matches!(e.kind, ExprKind::SetCall { .. }))
    }
}

impl Query {
    /// With all queries in it. For `catalog` see `Properties::of_function`.
    pub fn properties(&self, catalog: Option<&CatalogSnapshot>) -> Properties {
        let mut properties = Properties {
            is_ordered: !self.order_by.is_empty() || matches!(self.distinct, Distinct::On(_)),
            needs_all_rows: self.limit.is_some()
                || self.offset.is_some()
                || self.is_grouped()
                || self.set_op.is_some()
                || !self.windows.is_empty()
                || !matches!(self.distinct, Distinct::No),
            is_barrier: self.secured,
            ..Properties::default()
        };
        properties.add_query(self, catalog);
        properties
    }

    /// Whether its rows are groups.
    pub fn is_grouped(&self) -> bool {
        self.aggregated || !self.group_by.is_empty() || self.grouping_sets.is_some() || self.having.is_some()
    }
}
