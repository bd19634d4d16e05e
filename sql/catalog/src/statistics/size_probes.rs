//! Tables that may have fewer rows than their size suggests, because old row versions take space until garbage collection.
//!
//! Queries find out by probing whether a table is small enough for the row executor (`sql_exec::row::nested`). A large table is
//! probed only occasionally, so probes cost almost nothing.

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::Oid;

/// The number of queries between two probes, after a failed probe.
const QUERIES_BETWEEN_PROBES: u32 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    Small,
    Large,
}

#[derive(Default)]
pub struct SizeProbes(Mutex<FxHashMap<Oid, LastProbe>>);

/// The result of the last probe.
enum LastProbe {
    Small,
    /// So many queries pass before the next one.
    Large {
        passing: u32,
    },
}

impl SizeProbes {
    /// Whether a query should probe.
    pub fn is_due(&self, table: Oid) -> bool {
        match self.0.lock().entry(table).or_insert(LastProbe::Large { passing: 0 }) {
            LastProbe::Small | LastProbe::Large { passing: 0 } => true,
            LastProbe::Large { passing } => {
                *passing -= 1;
                false
            }
        }
    }

    pub fn is_small(&self, table: Oid) -> bool {
        matches!(self.0.lock().get(&table), Some(LastProbe::Small))
    }

    pub fn report(&self, tables: &[Oid], found: Size) {
        let mut known = self.0.lock();
        for table in tables {
            known.insert(
                *table,
                match found {
                    Size::Small => LastProbe::Small,
                    Size::Large => LastProbe::Large { passing: QUERIES_BETWEEN_PROBES },
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_table_is_tried_now_and_then_and_a_small_one_always() {
        let (tries, table) = (SizeProbes::default(), Oid(7));
        assert!(!tries.is_small(table) && tries.is_due(table));
        tries.report(&[table], Size::Large);
        let tried = (0..2 * QUERIES_BETWEEN_PROBES + 2).filter(|_| {
            let due = tries.is_due(table);
            if due {
                tries.report(&[table], Size::Large);
            }
            due
        });
        assert_eq!(tried.count(), 2);
        tries.report(&[table], Size::Small);
        assert!(tries.is_small(table) && (0..10).all(|_| tries.is_due(table)));
    }
}
