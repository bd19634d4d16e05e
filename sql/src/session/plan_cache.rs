//! The session's plan cache, keyed by statement text: clients send the same statements repeatedly. It needs no lock, and is
//! refilled from `shared_plans` after the session has rested.
//!
//! A text is looked up as it is, and a plain statement of the simple protocol also without its literals
//! (`syntax::fingerprint`). The types declared for the parameters are part of the key.
//!
//! An entry is valid as long as the settings are the same (search path, role, …) and the catalog is: the caller checks that.
//! Some texts mean something else every time and are not cached: `'now'` and its relatives are read when a statement is bound,
//! and what EXECUTE and FETCH return depends on the current statements and cursors.

use super::statements::Prepared;
use rustc_hash::{FxHashMap, FxHasher};
use smallvec::SmallVec;
use sql_plan::plan::PlanKind;
use sql_syntax::{Body, SessionStatement};
use sql_types::Oid;
use std::collections::VecDeque;
use std::hash::Hasher;
use std::sync::Arc;
use storage::Ts;

/// The maximum number of texts that one session caches; beyond it the oldest is evicted.
const MAX_PLANS: usize = 256;
/// Freeing more plans than this would hold up the other connections of a network thread.
const FEW_PLANS: usize = 16;
/// The maximum length of a text worth caching: longer ones are rarely repeated.
pub(super) const MAX_LENGTH: usize = 4096;
/// Words that a string literal may use for a time relative to now.
const RELATIVE_TIME_WORDS: [&str; 4] = ["now", "today", "tomorrow", "yesterday"];

#[derive(Default)]
pub(super) struct PlanCache {
    /// By the hash of text and types; of two that share one the later stays.
    entries: FxHashMap<u64, Entry>,
    /// The hashes of `entries`, oldest first.
    order: VecDeque<u64>,
    /// The settings under which they were analysed.
    settings: u64,
}

struct Entry {
    text: Box<str>,
    declared: SmallVec<Oid, 4>,
    known: Known,
}

/// What is known of a text.
#[derive(Clone)]
pub(super) enum Known {
    Prepared(Arc<Prepared>),
    /// Its literals cannot become parameters, whatever the catalog is.
    NotPlain,
    /// Under this version of the catalog its literals cannot become parameters.
    NotAlike(Ts),
}

impl PlanCache {
    pub(super) fn get(
        &mut self,
        text: &str,
        declared: impl Iterator<Item = Oid> + Clone,
        settings: u64,
    ) -> Option<Known> {
        if self.settings != settings {
            self.entries.clear();
            self.order.clear();
            self.settings = settings;
        }
        let entry = self.entries.get(&hash(text, declared.clone()))?;
        let same = &*entry.text == text && entry.declared.iter().copied().eq(declared);
        same.then(|| entry.known.clone())
    }

    /// Caches what `get` did not find.
    pub(super) fn put(&mut self, text: &str, declared: impl Iterator<Item = Oid> + Clone, known: Known) {
        let entry = Entry { text: text.into(), declared: declared.clone().collect(), known };
        let hash = hash(text, declared);
        if self.entries.insert(hash, entry).is_some() {
            return;
        }
        if self.order.len() == MAX_PLANS
            && let Some(oldest) = self.order.pop_front()
        {
            self.entries.remove(&oldest);
        }
        self.order.push_back(hash);
    }

    /// Whether it is quick to free.
    pub(super) fn is_small(&self) -> bool {
        self.entries.len() <= FEW_PLANS
    }
}

fn hash(text: &str, declared: impl Iterator<Item = Oid>) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(text.as_bytes());
    declared.for_each(|oid| hasher.write_u32(oid.0));
    hasher.finish()
}

/// Whether the same text would be analysed to the same thing again.
pub(super) fn is_lasting(text: &str, prepared: &Prepared) -> bool {
    let reads_as_of = prepared.statement.as_ref().is_some_and(|statement| statement.as_of.is_some());
    if text.len() > MAX_LENGTH || reads_as_of || has_relative_time(text) {
        return false;
    }
    let body = prepared.statement.as_ref().map(|statement| &statement.body);
    if matches!(body, Some(Body::Explain(explain)) if matches!(explain.statement.body, Body::Session(_) | Body::OwnDdl(_)))
    {
        return false;
    }
    match (&prepared.plan, &prepared.statement) {
        (Some(plan), _) => !matches!(plan.kind, PlanKind::Ddl(_)),
        (None, Some(statement)) => match &statement.body {
            Body::Session(session) => {
                !matches!(**session, SessionStatement::Execute { .. } | SessionStatement::Fetch { .. })
            }
            _ => false,
        },
        (None, None) => false,
    }
}

/// Whether a literal of the text may be a relative time. A word before a parenthesis is a function, which is called at every
/// run; behind a backslash any word may hide.
pub(super) fn has_relative_time(text: &str) -> bool {
    let letters = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut rest = text;
    while let Some(start) = rest.find(letters) {
        let word = &rest[start..];
        let end = word.find(|c| !letters(c)).unwrap_or(word.len());
        rest = &word[end..];
        if RELATIVE_TIME_WORDS.iter().any(|relative| word[..end].eq_ignore_ascii_case(relative))
            && !rest.starts_with('(')
        {
            return true;
        }
    }
    text.contains('\\')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prepared() -> Known {
        Known::Prepared(Arc::new(Prepared::empty(vec![])))
    }

    #[test]
    fn text_types_and_settings_are_the_key() {
        let mut analysed = PlanCache::default();
        let (int, text) = ([Oid::INT4], [Oid::TEXT]);
        let mut find = |types: &[Oid], settings| {
            let found = analysed.get("select $1", types.iter().copied(), settings).is_some();
            if !found {
                analysed.put("select $1", types.iter().copied(), prepared());
            }
            found
        };
        assert_eq!(
            [find(&int, 1), find(&int, 1), find(&text, 1), find(&text, 1)],
            [false, true, false, true]
        );
        assert!(find(&int, 1));
        assert!(!find(&int, 2), "other settings");
    }

    #[test]
    fn a_full_cache_evicts_only_its_oldest_text() {
        let mut analysed = PlanCache::default();
        for number in (0..MAX_PLANS).chain([7, MAX_PLANS]) {
            analysed.put(&number.to_string(), [].into_iter(), prepared());
        }
        let is_cached = |number: &usize| analysed.get(&number.to_string(), [].into_iter(), 0).is_some();
        assert!((0..=MAX_PLANS).filter(is_cached).eq(1..=MAX_PLANS));
    }

    #[test]
    fn a_relative_time_literal_is_not_cached() {
        for text in ["select 'now'::timestamp", "select date ' TODAY '", "select E'n\\x6fw'::timestamp"] {
            assert!(has_relative_time(text), "{text}");
        }
        for text in ["select now()", "select nowhere from known", "begin"] {
            assert!(!has_relative_time(text), "{text}");
        }
    }
}
