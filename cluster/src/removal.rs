//! Deletes the keys of a replica that leaves this node, and never those of another one.
//!
//! The proof comes from the descriptors in the engine, and not from the driver's memory, so it holds whatever the caller believes.

use storage::engine::{
    AnyEngine, Engine as _, Iter as _, RangeId, ReadMode, Snapshot as _, Space, WriteBatch,
};

use crate::{Descriptor, Result, SpanSet, spill};

/// The batch that deletes the keys in `spans` that belong to no replica except `leaving`. It skips spans without keys, since every
/// later read of the engine pays for a deleted span. Reads the descriptors of all replicas.
pub(crate) fn removal(engine: &AnyEngine, leaving: Option<RangeId>, spans: &SpanSet) -> Result<WriteBatch> {
    let (snapshot, mut unowned) = (engine.snapshot(), spans.clone());
    for (range, _) in engine.ranges()?.into_iter().filter(|(range, _)| Some(*range) != leaving) {
        let owned = Descriptor::load(&snapshot, range)?.map(|own| own.engine_spans()).unwrap_or_default();
        if owned.iter().any(|span| unowned.meets(span)) {
            tracing::error!(range = range.0, "keys of a live replica were about to be deleted, and are kept");
            unowned = unowned.difference(&owned);
        }
    }
    let mut batch = WriteBatch::new();
    for (space, spans) in [(Space::Intent, spill::with_images(&snapshot, &unowned)?), (Space::Data, unowned)]
    {
        for span in spans.iter() {
            if snapshot.iter(space, span, ReadMode::Block)?.seek_ge(&span.lo)? {
                batch.delete_range(space, &span.lo, &span.hi);
            }
        }
    }
    Ok(batch)
}

#[cfg(test)]
mod tests {
    use storage::engine::ApplyState;
    use storage::engine::mem::MemEngine;

    use super::*;
    use crate::spans::parse;
    use crate::{NodeId, keys};

    #[test]
    fn a_replica_that_claims_all_keys_takes_none_of_another_one() {
        let engine = AnyEngine::from(MemEngine::new());
        let [_, claimant] = [(2, "a-m", "c"), (3, "a-z", "p")].map(|(id, spans, key)| {
            let range = Descriptor::first(RangeId(id), parse(spans)[0].clone(), NodeId(1));
            let mut batch = range.stored();
            keys::put(&mut batch, key.into(), b"row");
            engine.apply(&[(range.range, &batch, ApplyState { applied: 1, term: 1 })]).unwrap();
            range
        });
        let batch = removal(&engine, Some(claimant.range), &claimant.engine_spans()).unwrap();
        engine.apply(&[(claimant.range, &batch, ApplyState::ABSENT)]).unwrap();
        let has = |key: &[u8]| keys::get(&engine.snapshot(), key).unwrap().is_some();
        assert!(has(b"c") && !has(b"p"));
        assert!(has(&keys::descriptor(RangeId(2))) && !has(&keys::descriptor(claimant.range)));
    }
}
