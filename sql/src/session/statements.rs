//! Prepared statements: one name space for the protocol's Parse and SQL's PREPARE.

use super::counters::Counted;
use super::quick_runs::QuickRuns;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_plan::plan::Plan;
use sql_plan::plan::prepared::check_result_type;
use sql_runtime::node::Analysis;
use sql_state::info::SessionInfo;
use sql_state::info::objects::{SessionObjects, StatementEntry, no_statement};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A session's part of a named statement: its `Prepared`, and its entries here and in `pg_prepared_statements`.
const STATEMENT_BYTES: usize = 440;

/// A session's handle on an analysed statement, which other sessions may share. It dereferences to the analysis.
pub struct Prepared {
    pub(super) analysis: Arc<Analysis>,
    /// A COPY's plan.
    pub copy: Option<Arc<crate::copy::CopyPlan>>,
    /// Prepared by SQL's PREPARE.
    pub from_sql: bool,
    /// How often it was bound.
    pub uses: Arc<AtomicU64>,
    pub(super) counted: Mutex<Counted>,
    pub(super) quick_runs: QuickRuns,
}

impl std::ops::Deref for Prepared {
    type Target = Analysis;

    fn deref(&self) -> &Analysis {
        &self.analysis
    }
}

impl Prepared {
    /// The plan that runs: the statement's own, or that inside its COPY.
    pub(super) fn runs(&self) -> Result<&Arc<Plan>> {
        let plan = self.plan.as_ref().or_else(|| self.copy.as_ref().map(|copy| copy.statement()));
        plan.ok_or_else(|| SqlError::internal("a portal without a plan"))
    }

    /// A new analysis of `old`, to take its place; 0A000 if it has other columns.
    pub(super) fn replacing(mut self, old: &Prepared) -> Result<Prepared> {
        check_result_type(old.columns.as_deref(), self.columns.as_deref())?;
        self.from_sql = old.from_sql;
        self.uses = old.uses.clone();
        self.counted.get_mut().parameters = old.counted.lock().parameters;
        Ok(self)
    }

    /// Whether the plan is still what the statement means, to that role and with that search path.
    pub(super) fn fits(&self, catalog: &CatalogSnapshot, info: &SessionInfo) -> bool {
        self.runs().is_ok_and(|plan| plan.fits(catalog, info.role))
            && self.search_path == info.search_path
            && self.settings == info.plan_settings()
    }
}

/// The statements of one session.
#[derive(Default)]
pub struct Statements {
    unnamed: Option<Arc<Prepared>>,
    named: FxHashMap<Box<str>, Arc<Prepared>>,
    /// What others see of the named ones.
    shown: Arc<SessionObjects>,
    /// Incremented when a named statement is added or removed.
    version: u64,
    /// Whether a function has changed them in the attempt that may be retried. No rollback undoes that.
    pub(super) prevents_retry: bool,
}

impl Statements {
    pub(super) fn shown_by(shown: Arc<SessionObjects>) -> Statements {
        Statements { shown, ..Statements::default() }
    }

    /// 26000 when there is none of that name.
    pub fn get(&self, name: &str) -> Result<&Arc<Prepared>> {
        let found = if name.is_empty() { self.unnamed.as_ref() } else { self.named.get(name) };
        found.ok_or_else(|| no_statement(name))
    }

    /// 42P05 when the name is taken; the unnamed statement is replaced.
    pub fn check_free(&self, name: &str) -> Result<()> {
        self.shown.check_statement_free(name)
    }

    /// Follows what functions have prepared and deallocated. A new statement is planned at its first use.
    #[cold]
    pub(super) fn adopt_changes(&mut self) {
        self.version += 1;
        self.prevents_retry = true;
        for name in self.shown.take_changed_statements() {
            self.named.remove(&name);
            match self.shown.statement(&name).and_then(Prepared::of_entry) {
                Ok(prepared) => drop(self.named.insert(name, Arc::new(prepared))),
                Err(_) => self.shown.remove_statement(&name),
            }
        }
    }

    /// Keeps a statement since `now`.
    pub fn put(&mut self, name: &str, prepared: Arc<Prepared>, now: i64) {
        if name.is_empty() {
            self.unnamed = Some(prepared);
        } else {
            self.shown.put_statement(name, prepared.shown(now));
            // A plan that is rebuilt is the same statement.
            self.version += u64::from(self.named.insert(name.into(), prepared).is_none());
        }
    }

    pub fn clear_unnamed(&mut self) {
        self.unnamed = None;
    }

    /// Removes a statement; says whether it was there.
    pub fn remove(&mut self, name: &str) -> bool {
        if name.is_empty() {
            return self.unnamed.take().is_some();
        }
        self.shown.remove_statement(name);
        let was_there = self.named.remove(name).is_some();
        self.version += u64::from(was_there);
        was_there
    }

    pub fn remove_named(&mut self) {
        self.shown.remove_statements();
        self.named.clear();
        self.version += 1;
    }

    /// An estimate of their memory. Those who share an analysis each count a part of it.
    pub(super) fn bytes(&self) -> usize {
        let share = |analysis: &Arc<Analysis>| analysis.bytes() / Arc::strong_count(analysis);
        self.named.values().chain(&self.unnamed).map(|own| STATEMENT_BYTES + share(&own.analysis)).sum()
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// DISCARD PLANS: statements stay, their plans are rebuilt.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Arc<Prepared>)> {
        self.named.iter().map(|(name, prepared)| (&**name, prepared))
    }
}

impl Prepared {
    pub(super) fn text(&self) -> Arc<str> {
        self.statement.as_ref().map(|statement| statement.text.clone()).unwrap_or_default()
    }

    /// For `pg_prepared_statements`.
    fn shown(&self, since: i64) -> StatementEntry {
        let (uses, used_before) = (self.uses.clone(), self.uses.load(Ordering::Relaxed));
        StatementEntry {
            text: self.text(),
            range: self.statement.as_ref().map_or(0..0, |statement| statement.range.clone()),
            is_historical: self.statement.as_ref().is_some_and(|statement| statement.as_of.is_some()),
            columns: self.columns.clone(),
            params: self.params.as_slice().into(),
            from_sql: self.from_sql,
            uses,
            since,
            used_before,
        }
    }

    fn of_entry(entry: StatementEntry) -> Result<Prepared> {
        let analysis = Analysis {
            statement: sql_syntax::parse(entry.source())?.pop(),
            params: entry.params.to_vec(),
            declared: entry.params.to_vec(),
            columns: entry.columns,
            ..Analysis::default()
        };
        Ok(Prepared { from_sql: true, uses: entry.uses, ..Prepared::of(analysis) })
    }

    pub(super) fn of(analysis: impl Into<Arc<Analysis>>) -> Prepared {
        let (analysis, uses, counted) = (analysis.into(), Arc::default(), Mutex::default());
        Prepared { analysis, copy: None, from_sql: false, uses, counted, quick_runs: QuickRuns::default() }
    }

    /// A statement over an empty query string.
    pub fn empty(declared: Vec<Oid>) -> Prepared {
        Prepared::of(Analysis { params: declared.clone(), declared, ..Analysis::default() })
    }
}
