//! The metrics of pooling: sessions by role and state, the admission queue, shared plans. Each node reports its own.

use super::page::Page;
use crate::role::Services;
use sql::shared::admission::PoolStats;
use std::time::Duration;

pub(super) fn write(page: &mut Page, services: &Services) {
    let pools = named_pools(services);
    let by_role = |value: fn(&PoolStats) -> u64| pools.iter().map(move |(role, stats)| (role, value(stats)));
    let mut gauge = |name, help, value: fn(&PoolStats) -> u64| {
        page.gauges(name, help, "role", by_role(value).map(|(role, count)| (role, count as f64)));
    };
    gauge("phantomdb_pool_active", "Sessions of `role` that run a statement", |pool| pool.active);
    let help = "Sessions of `role` that wait for their client in a transaction";
    gauge("phantomdb_pool_idle_in_transaction", help, |pool| pool.idle_in_transaction);
    gauge("phantomdb_pool_idle", "Sessions of `role` without a transaction", |pool| pool.idle);
    gauge("phantomdb_pool_queued", "Sessions of `role` that wait for admission", |pool| pool.queued);
    let help = "Transactions of `role` that have waited for admission";
    page.counters("phantomdb_pool_waits", help, "role", by_role(|pool| pool.waits));
    let times = by_role(|pool| pool.wait_micros).map(|(role, micros)| (role, Duration::from_micros(micros)));
    page.seconds_by(
        "phantomdb_pool_wait_seconds",
        "Seconds that `role` has waited for admission",
        "role",
        times,
    );
    let help = "Transactions of `role` that got 53300 after `admission_timeout`";
    page.counters("phantomdb_pool_timeouts", help, "role", by_role(|pool| pool.timeouts));
    let limit = services.sql.system.defaults().1.max_active_transactions();
    let help = "This node's `max_active_transactions`; no sample without a limit";
    page.known_gauge("phantomdb_active_transactions_limit", help, limit.map(f64::from));
    let help = "Estimated bytes that sessions hold between statements";
    page.gauge("phantomdb_session_bytes", help, services.sql.session_memory.bytes() as f64);
    let plans = &services.sql.plans;
    page.gauge("phantomdb_shared_plan_bytes", "Estimated bytes of the shared plans", plans.bytes() as f64);
    let help = "Statements that a session found among the shared plans";
    page.counter("phantomdb_shared_plan_hits", help, plans.hits());
}

/// Without roles that have been dropped.
fn named_pools(services: &Services) -> Vec<(String, PoolStats)> {
    // Every database's catalog has all roles.
    let Some(catalog) = services.sql.catalog.all().pop() else { return vec![] };
    let named = |(role, stats)| Some((catalog.role_by_oid(role)?.name.clone(), stats));
    services.sessions.pools().into_iter().filter_map(named).collect()
}
