//! Where sessions run and ranges are led, and what the balancer has decided.

use super::page::Page;
use crate::role::Role;

pub(super) fn write(page: &mut Page, role: &Role) {
    let services = role.services();
    let is_gateway = services.as_ref().is_some_and(|services| services.of_leader().is_none());
    page.gauge("phantomdb_gateway", "1 on a follower that runs sessions, else 0", f64::from(is_gateway));
    let help = "Share of its processors that the process uses, within affinity and cgroup quotas";
    page.gauge("phantomdb_cpu_utilization", help, role.cpu.share());
    let help = "Idle sessions that have left this node for another one, or for the next lease";
    page.counter("phantomdb_session_migrations", help, role.directory.migrations());
    let Some(leader) = services.as_ref().and_then(|services| services.of_leader()) else { return };
    let nodes = leader.balancer.nodes();
    let gateways = nodes.iter().filter(|node| node.is_gateway).count();
    page.gauge("phantomdb_gateways", "Followers that run sessions", gateways as f64);
    let led = nodes.iter().map(|node| (node.id.to_string(), node.led_ranges as f64));
    page.gauges("phantomdb_led_ranges", "Ranges that the member `node` leads", "node", led);
    let notes = leader.balancer.range_notes();
    let in_state =
        |state: &str| (state.to_owned(), notes.iter().filter(|note| note.state == state).count() as f64);
    let help = "Placed ranges whose `state` is `unavailable`, `under-replicated`, `moving` or `unmet`";
    page.gauges(
        "phantomdb_placed_ranges",
        help,
        "state",
        ["unavailable", "under-replicated", "moving", "unmet"].into_iter().map(in_state),
    );
    let help = "Decisions of the balancer, by `action`: `spread`, `gather`, `move`, or `stay` together";
    page.counters("phantomdb_balancer_decisions", help, "action", leader.balancer.decisions());
}
