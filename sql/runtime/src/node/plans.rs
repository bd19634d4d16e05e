//! The analysed statements that the sessions of a node share.
//!
//! The key has everything that an analysis depends on. A session with temporary objects or uncommitted definitions has no key.
//! Entries are in two generations: when the young one is full it becomes the old one, and a hit moves an entry back. The evicted
//! generation is freed a few entries at a time, so that no statement waits for all of it.

use parking_lot::Mutex;
use sql_catalog::catalog::CatalogStore;
use sql_catalog::ir::OutputColumn;
use sql_plan::plan::Plan;
use sql_state::info::{PlanSettings, SessionInfo};
use sql_syntax::Statement;
use sql_types::Oid;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

/// An estimate of a statement's syntax tree and plan: a fixed part, and one for each byte of its text.
const ANALYSIS_BYTES: usize = 8 << 10;
const BYTES_PER_TEXT_BYTE: usize = 64;

/// An analysed statement, with its description for the client.
#[derive(Default)]
pub struct Analysis {
    /// `None`: an empty query string.
    pub statement: Option<Statement>,
    /// `None` for what the session executes itself, and until the first use after the session has moved.
    pub plan: Option<Arc<Plan>>,
    pub params: Vec<Oid>,
    /// `None`: no result set.
    pub columns: Option<Arc<[OutputColumn]>>,
    /// Types the client declared (0: to be inferred), for replanning after a schema change.
    pub declared: Vec<Oid>,
    /// The search path that resolved its names.
    pub search_path: Arc<[Oid]>,
    /// What its plan was made for.
    pub settings: PlanSettings,
}

impl Analysis {
    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        let length = self.statement.as_ref().map_or(0, |statement| statement.range.len());
        ANALYSIS_BYTES + BYTES_PER_TEXT_BYTE * length
    }
}

#[derive(PartialEq, Eq, Hash)]
pub struct AnalysisKey {
    text: Box<str>,
    /// Where the statement is in the text; `None`: it is the only one.
    range: Option<Range<usize>>,
    declared: Box<[Oid]>,
    database: Oid,
    catalog_version: u64,
    role: Oid,
    search_path: Arc<[Oid]>,
    settings: String,
}

impl AnalysisKey {
    /// `None`: the session sees objects that others do not.
    pub fn new(
        text: &str,
        range: Option<Range<usize>>,
        declared: &[Oid],
        session: &SessionInfo,
    ) -> Option<AnalysisKey> {
        let catalog = &session.catalog;
        (catalog.local_version == 0 && session.temporary_schema(catalog).is_none()).then(|| AnalysisKey {
            text: text.into(),
            range,
            declared: declared.into(),
            database: session.database,
            catalog_version: catalog.version.0,
            role: session.role,
            search_path: session.search_path.clone(),
            settings: session.settings.plan_key(),
        })
    }

    fn is_current(&self, catalog: &CatalogStore) -> bool {
        catalog.snapshot(self.database).is_some_and(|newest| newest.version.0 == self.catalog_version)
    }

    fn bytes_with(&self, analysis: &Analysis) -> usize {
        self.text.len() + self.settings.len() + analysis.bytes()
    }
}

#[derive(Default)]
struct Generation {
    entries: HashMap<AnalysisKey, Arc<Analysis>>,
    bytes: usize,
}

#[derive(Default)]
struct Generations {
    young: Generation,
    old: Generation,
    /// What has left the cache and is not freed yet, with its bytes.
    evicted: Vec<(Arc<Analysis>, usize)>,
    /// The publication of the catalog at which stale entries were last removed. They would keep their snapshots alive.
    purged_at: u64,
    hits: u64,
}

/// See the module.
pub struct SharedPlans {
    generations: Mutex<Generations>,
    max_bytes: usize,
}

impl Generation {
    fn remove(&mut self, key: &AnalysisKey) -> Option<(AnalysisKey, Arc<Analysis>)> {
        let (key, analysis) = self.entries.remove_entry(key)?;
        self.bytes -= key.bytes_with(&analysis);
        Some((key, analysis))
    }

    /// Removes and returns the entries of older catalogs.
    fn purge(&mut self, catalog: &CatalogStore) -> Vec<(AnalysisKey, Arc<Analysis>)> {
        let stale: Vec<_> = self.entries.extract_if(|key, _| !key.is_current(catalog)).collect();
        self.bytes -= stale.iter().map(|(key, analysis)| key.bytes_with(analysis)).sum::<usize>();
        stale
    }
}

impl Generations {
    /// Returns evicted entries of at least as many bytes, to be dropped outside of the lock.
    fn insert(&mut self, key: AnalysisKey, analysis: Arc<Analysis>, max_bytes: usize) -> Vec<Arc<Analysis>> {
        let bytes = key.bytes_with(&analysis);
        if self.young.bytes + bytes > max_bytes / 2 {
            let oldest = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
            self.evicted.extend(oldest.entries.into_iter().map(|(key, analysis)| {
                let bytes = key.bytes_with(&analysis);
                (analysis, bytes)
            }));
        }
        self.young.remove(&key);
        self.young.entries.insert(key, analysis);
        self.young.bytes += bytes;
        let (mut freed, mut freed_bytes) = (vec![], 0);
        while freed_bytes < bytes
            && let Some((analysis, its_bytes)) = self.evicted.pop()
        {
            freed.push(analysis);
            freed_bytes += its_bytes;
        }
        freed
    }
}

impl SharedPlans {
    pub(super) fn new(max_bytes: usize) -> SharedPlans {
        SharedPlans { generations: Mutex::default(), max_bytes }
    }

    pub fn get(&self, key: &AnalysisKey) -> Option<Arc<Analysis>> {
        let mut generations = self.generations.lock();
        let (analysis, evicted) = match generations.young.entries.get(key) {
            Some(analysis) => (analysis.clone(), None),
            None => {
                let (key, analysis) = generations.old.remove(key)?;
                (analysis.clone(), Some(generations.insert(key, analysis, self.max_bytes)))
            }
        };
        generations.hits += 1;
        drop(generations);
        drop(evicted);
        Some(analysis)
    }

    /// Offers an analysis to other sessions, unless the catalog has changed since.
    pub fn put(&self, key: AnalysisKey, analysis: Arc<Analysis>, catalog: &CatalogStore) {
        let published = catalog.last_published();
        if !key.is_current(catalog) {
            return;
        }
        let mut generations = self.generations.lock();
        let stale = (std::mem::replace(&mut generations.purged_at, published) != published).then(|| {
            let purged = [generations.young.purge(catalog), generations.old.purge(catalog)];
            (purged, std::mem::take(&mut generations.evicted))
        });
        let evicted = generations.insert(key, analysis, self.max_bytes);
        drop(generations);
        drop((stale, evicted));
    }

    /// An estimate of the memory of all entries.
    pub fn bytes(&self) -> usize {
        let generations = self.generations.lock();
        let evicted: usize = generations.evicted.iter().map(|(_, bytes)| bytes).sum();
        generations.young.bytes + generations.old.bytes + evicted
    }

    /// How often a session has found a statement here.
    pub fn hits(&self) -> u64 {
        self.generations.lock().hits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_bounded_and_keeps_what_is_used() {
        let (plans, session) = (SharedPlans::new(10 * ANALYSIS_BYTES), SessionInfo::neutral());
        let key = |number: u32| AnalysisKey::new(&number.to_string(), None, &[], &session).unwrap();
        for number in 0..100 {
            let freed = plans.generations.lock().insert(key(number), Arc::default(), plans.max_bytes);
            assert!(freed.len() <= 2, "{number}");
            assert!(plans.get(&key(0)).is_some());
            assert!(plans.bytes() <= plans.max_bytes);
        }
        assert!(plans.get(&key(1)).is_none());
    }
}
