//! Builds the segments of a span from its rows.
//!
//! A segment takes two passes. The first finds where it ends and samples its vectors for the codebook, and the second encodes
//! them. Each block comes from a new snapshot of the engine, because the segment's watch reports what changes meanwhile.

use super::ann_error;
use super::files::SegmentWriter;
use super::index::Index;
use super::rows::{Indexed, Version};
use super::segment::Segment;
use super::store::VectorStore;
use super::update::Update;
use parking_lot::MutexGuard;
use sql_ann::{Codebook, Lists, Sample, Workers};
use sql_types::Result;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::engine::Span;

/// A larger sample does not improve a codebook.
const MAX_SAMPLE_BYTES: usize = 128 << 20;
/// It is fixed, so that replicas with the same rows build the same segments.
const SEED: u64 = 1;
/// A row's bytes in a list beside its key and its codes.
const ROW_BYTES: usize = 36;
const BITS_PER_DIMENSION: usize = 5;
/// A build fails if more rows of a segment are unreadable, because every search would have to fetch them.
const MAX_UNREADABLE: usize = 4096;
/// How often a build that waits for another checks whether it is cancelled.
const POLL: Duration = Duration::from_millis(20);

/// The one build that a node runs at a time.
pub(super) struct Build<'b> {
    store: &'b VectorStore,
    index: &'b Index,
    workers: Workers<'b>,
    _turn: MutexGuard<'b, ()>,
}

/// The result of the first pass.
struct Sampled {
    span: Span,
    sample: Sample,
    vectors: u64,
}

impl<'b> Build<'b> {
    /// Waits until no other build runs.
    pub(super) fn begin(
        store: &'b VectorStore,
        index: &'b Index,
        cancelled: &'b (dyn Fn() -> bool + Sync),
    ) -> Result<Build<'b>> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        while !cancelled() {
            if let Some(_turn) = store.building.try_lock_for(POLL).filter(|_| !cancelled()) {
                return Ok(Build { store, index, workers: Workers { threads, cancelled }, _turn });
            }
        }
        Err(ann_error(sql_ann::Error::Cancelled))
    }

    /// Builds the first segment that the index lacks. Returns whether there was one.
    pub(super) fn add_missing(&self) -> Result<bool> {
        let Some(span) = self.index.missing_span(self.store)? else { return Ok(false) };
        let max_bytes = self.store.memory.max_segment_bytes();
        let _charge = self.store.memory.builds.charge(max_bytes);
        self.install(vec![self.encode(self.sample(&span, max_bytes)?)?])?;
        Ok(true)
    }

    /// Rebuilds a segment, which serves until then. It splits if it has grown too large, and merges with small neighbors.
    pub(super) fn replace(&self, old: &Weak<Segment>) -> Result<()> {
        // Another build may have replaced it while this one waited.
        let Some(old) = self.index.segments().into_iter().find(|it| Arc::as_ptr(it) == old.as_ptr()) else {
            return Ok(());
        };
        let max_bytes = self.store.memory.max_segment_bytes();
        let _charge = self.store.memory.builds.charge(max_bytes);
        let (mut rest, mut segments) = (self.index.with_small_neighbors(&old, max_bytes as u64 / 2), vec![]);
        drop(old);
        while rest.lo < rest.hi {
            let mut sampled = self.sample(&rest, max_bytes)?;
            if segments.is_empty() && sampled.span != rest {
                // A full first part would split off a small one again at its next rebuild.
                drop(sampled);
                sampled = self.sample(&rest, max_bytes / 3 * 2)?;
            }
            let segment = self.encode(sampled)?;
            rest.lo.clone_from(&segment.span.hi);
            segments.push(segment);
        }
        self.install(segments)
    }

    fn check_cancel(&self) -> Result<()> {
        if (self.workers.cancelled)() { Err(ann_error(sql_ann::Error::Cancelled)) } else { Ok(()) }
    }

    fn next_block(&self, rest: &mut Span) -> Result<(Vec<Version>, Vec<Indexed>)> {
        self.check_cancel()?;
        let definition = self.index.definition();
        let versions = Version::read_block(&self.store.snapshot(), rest, definition.block_keys())?;
        let indexed = definition.evaluate(&self.store.options.node, &versions)?;
        Ok((versions, indexed))
    }

    /// Samples the first rows of a span, as many as make lists of `max_bytes`.
    fn sample(&self, span: &Span, max_bytes: usize) -> Result<Sampled> {
        let index = self.index.definition().index.clone();
        let mut sample = Sample::new(index.metric, index.dimensions, max_bytes.min(MAX_SAMPLE_BYTES), SEED);
        let (mut rest, mut bytes, mut vectors) = (span.clone(), 0, 0);
        while rest.lo < rest.hi && bytes < max_bytes {
            let (versions, indexed) = self.next_block(&mut rest)?;
            for row in versions.iter().zip(&indexed).filter_map(|(it, indexed)| indexed.as_row(&it.key, 0)) {
                bytes += ROW_BYTES + row.key.len();
                if let Some(vector) = row.vector {
                    sample.offer(vector).map_err(ann_error)?;
                    bytes += vector.len() * BITS_PER_DIMENSION / 8;
                    vectors += 1;
                }
            }
        }
        Ok(Sampled { span: Span { lo: span.lo.clone(), hi: rest.lo }, sample, vectors })
    }

    /// The segment ends early if many rows have been added since the first pass.
    fn encode(&self, Sampled { span, sample, vectors }: Sampled) -> Result<Segment> {
        let files = self.store.new_files(self.index.id)?;
        let codebook: Arc<Codebook> = Arc::new(sample.train(vectors, self.workers).map_err(ann_error)?);
        let (mut writer, mut lists) = (SegmentWriter::create(files, &codebook)?, Lists::new(codebook));
        let max_bytes = lists.memory() + self.store.memory.max_segment_bytes() / 2 * 3;
        let (watch, mut rest, mut vectors, mut unreadable) = (self.store.watch(&span)?, span.clone(), 0, 0);
        while rest.lo < rest.hi && lists.memory() < max_bytes {
            let ((versions, indexed), mut rows) = (self.next_block(&mut rest)?, vec![]);
            for (version, indexed) in versions.iter().zip(&indexed) {
                match indexed {
                    Indexed::Unreadable(error) if unreadable == MAX_UNREADABLE => return Err(error.clone()),
                    Indexed::Unreadable(_) => unreadable += 1,
                    _ => writer.add(&version.key, version.fingerprint())?,
                }
                rows.extend(indexed.as_row(&version.key, version.ts.0));
            }
            lists.extend(&rows, self.workers).map_err(ann_error)?;
            vectors += rows.iter().filter(|row| row.vector.is_some()).count();
            self.index.rows_encoded.fetch_add(rows.len() as u64, Relaxed);
        }
        let is_complete = rest.lo == span.hi && unreadable == 0;
        let files = writer.finish(Span { lo: span.lo, hi: rest.lo }, lists, vectors)?;
        Segment::open(self.store, files, is_complete.then_some(watch))
    }

    fn install(&self, segments: Vec<Segment>) -> Result<()> {
        for segment in &segments {
            segment.prewarm(self.store);
            let update = Update { store: self.store, definition: &self.index.definition(), segment };
            while !segment.is_due() && update.step()? {
                self.check_cancel()?;
            }
        }
        self.store.counters.segments_built.fetch_add(segments.len() as u64, Relaxed);
        self.index.install(segments);
        self.store.cache.sweep();
        Ok(())
    }
}
