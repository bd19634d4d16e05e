//! Locking clauses such as FOR UPDATE: the tables that they lock, and where they are not allowed.

use super::Binder;
use super::coerce::place;
use sql_catalog::catalog::builtin::PG_CLASS;
use sql_catalog::ir::{
    Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, JoinKind, LockWait, Query, RowLock,
};
use sql_syntax::words::LockStrength;
use sql_syntax::{LockName, read_locking};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{LockClause, NonBlock};

impl Binder<'_> {
    pub(super) fn locks(&mut self, clauses: &[LockClause]) -> Result<()> {
        for clause in clauses {
            let locking = read_locking(clause);
            let wait = match &clause.nonblock {
                None => LockWait::Block,
                Some(NonBlock::Nowait) => LockWait::NoWait,
                Some(NonBlock::SkipLocked) => LockWait::SkipLocked,
            };
            let strength = locking.strength;
            check_lockable(&self.level().query, strength)?;
            let ranges = match &locking.of {
                None => all_ranges(&self.level().query),
                Some(names) => {
                    names.iter().map(|name| self.lock_target(name, strength)).collect::<Result<_>>()?
                }
            };
            let query = &mut self.level().query;
            if ranges.is_empty() && query.ranges.iter().any(|it| matches!(it.kind, FromKind::Virtual(_))) {
                return Err(on_catalog(strength));
            }
            ranges.into_iter().try_for_each(|range| lock(query, range, strength, wait))?;
            check_nullable(query)?;
        }
        if clauses.is_empty() {
            return Ok(());
        }
        let mut query = std::mem::take(&mut self.level().query);
        let restricted = self.keep_to_updatable(&mut query);
        self.level().query = query;
        restricted
    }

    /// The FROM item that a name after OF means.
    fn lock_target(&mut self, target: &LockName, strength: LockStrength) -> Result<FromIndex> {
        let (clause, at) = (strength.clause(), target.at);
        let fail = |code, message: String| Err(place(SqlError::new(code, message), at));
        if target.qualified {
            return fail(SqlState::SYNTAX_ERROR, format!("{clause} must specify unqualified relation names"));
        }
        let found = self.level().items.iter().find(|item| item.alias == target.name).map(|item| item.range);
        let Some(range) = found else {
            let message = format!("relation \"{}\" in {clause} clause not found in FROM clause", target.name);
            return fail(SqlState::UNDEFINED_TABLE, message);
        };
        let rejected = match &self.level().query.ranges[range.0 as usize].kind {
            FromKind::Table(_)
            | FromKind::PartitionTree(_)
            | FromKind::Virtual(PG_CLASS)
            | FromKind::Subquery { .. } => {
                return Ok(range);
            }
            FromKind::Virtual(_) => return Err(on_catalog(strength)),
            FromKind::Join { .. } => "a join",
            FromKind::Functions { .. } => "a function",
            FromKind::Values(_) => "VALUES",
            FromKind::Cte { .. } | FromKind::WorkTable { .. } | FromKind::Given(_) => "a WITH query",
        };
        fail(SqlState::FEATURE_NOT_SUPPORTED, format!("{clause} cannot be applied to {rejected}"))
    }
}

/// Only the rows of `pg_class` can be locked. A program that relies on the lock of another row must not go on without it.
fn on_catalog(strength: LockStrength) -> SqlError {
    SqlError::not_built(format!(
        "{} of a sequence or a system catalog other than pg_class",
        strength.clause()
    ))
}

/// A VALUES list has no table rows to lock.
pub(super) fn reject_on_values(clauses: &[LockClause]) -> Result<()> {
    let Some(clause) = clauses.first() else { return Ok(()) };
    let message = format!("{} cannot be applied to VALUES", read_locking(clause).strength.clause());
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

/// Rows of the result must stand for rows of tables.
fn check_lockable(query: &Query, strength: LockStrength) -> Result<()> {
    let in_targets = |test: fn(&ExprKind) -> bool| {
        let mut found = false;
        query.targets.iter().for_each(|t| t.expr.walk(&mut |e: &Expr| found |= test(&e.kind)));
        found
    };
    let reason = if query.set_op.is_some() {
        "UNION/INTERSECT/EXCEPT"
    } else if !matches!(query.distinct, Distinct::No) {
        "DISTINCT clause"
    } else if !query.group_by.is_empty() || query.grouping_sets.is_some() {
        "GROUP BY clause"
    } else if query.having.is_some() {
        "HAVING clause"
    } else if query.aggregated {
        "aggregate functions"
    } else if in_targets(|kind| matches!(kind, ExprKind::Window(_))) {
        "window functions"
    } else if in_targets(|kind| matches!(kind, ExprKind::SetCall { .. })) {
        "set-returning functions in the target list"
    } else {
        return Ok(());
    };
    let message = format!("{} is not allowed with {reason}", strength.clause());
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

fn all_ranges(query: &Query) -> Vec<FromIndex> {
    let lockable = |kind: &FromKind| {
        matches!(
            kind,
            FromKind::Table(_)
                | FromKind::PartitionTree(_)
                | FromKind::Subquery { .. }
                | FromKind::Virtual(PG_CLASS)
        )
    };
    let ranges = query.ranges.iter().enumerate().filter(|(_, entry)| lockable(&entry.kind));
    ranges.map(|(at, _)| FromIndex(at as u32)).collect()
}

/// Records the lock. A subquery propagates it to all its tables. The strongest clause wins.
fn lock(query: &mut Query, range: FromIndex, strength: LockStrength, wait: LockWait) -> Result<()> {
    match query.locking.iter_mut().find(|lock| lock.range == range) {
        Some(known) => {
            known.strength = known.strength.max(strength);
            known.wait = known.wait.max(wait);
        }
        None => query.locking.push(RowLock { range, strength, wait }),
    }
    if let FromKind::Subquery { query: inner, .. } = &mut query.ranges[range.0 as usize].kind {
        check_lockable(inner, strength)?;
        all_ranges(inner).into_iter().try_for_each(|range| lock(inner, range, strength, wait))?;
    }
    Ok(())
}

/// The nullable side of an outer join cannot be locked.
fn check_nullable(query: &Query) -> Result<()> {
    let mut nullable = vec![];
    query.from.iter().for_each(|item| collect_nullable(item, false, &mut nullable));
    match query.locking.iter().find(|lock| nullable.contains(&lock.range)) {
        None => Ok(()),
        Some(lock) => {
            let clause = lock.strength.clause();
            let message = format!("{clause} cannot be applied to the nullable side of an outer join");
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
    }
}

fn collect_nullable(item: &FromItem, nullable: bool, out: &mut Vec<FromIndex>) {
    match item {
        FromItem::Range(range) if nullable => out.push(*range),
        FromItem::Range(_) => {}
        FromItem::Join { kind, left, right, .. } => {
            let (of_left, of_right) = match kind {
                JoinKind::Inner | JoinKind::Cross => (false, false),
                JoinKind::Left => (false, true),
                JoinKind::Right => (true, false),
                JoinKind::Full => (true, true),
            };
            collect_nullable(left, nullable || of_left, out);
            collect_nullable(right, nullable || of_right, out);
        }
    }
}
