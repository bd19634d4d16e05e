//! The metrics of replication slots. Only the meta leader measures them.

use super::page::Page;
use sql::node::SqlNode;

pub(super) fn write(page: &mut Page, node: &SqlNode) {
    let slots = node.slot_usage.lock().clone();
    let retained = slots.iter().filter_map(|slot| Some((&slot.name, slot.retained_bytes? as f64)));
    let help = "Estimated bytes of the change log that the replication slot `slot` retains";
    page.gauges("phantomdb_slot_retained_bytes", help, "slot", retained);
    let help = "A replication slot that retains more bytes is lost";
    page.known_gauge("phantomdb_slot_limit_bytes", help, node.max_slot_bytes().map(|bytes| bytes as f64));
    let lost = slots.iter().map(|slot| (&slot.name, f64::from(slot.retained_bytes.is_none())));
    page.gauges("phantomdb_slot_lost", "1 if the replication slot `slot` is lost, else 0", "slot", lost);
}
