//! Required reads: what must still hold when the transaction commits. Locks leave some, constraints and
//! SERIALIZABLE others.

use std::sync::Arc;

use storage::Ts;
use storage::engine::Span;
use txn_keys::hash;

use crate::commit::check_span;
use crate::injected::Bug;
use crate::{Error, Key, Result, Transaction, TxnDb};

/// A required read: what must still hold when the transaction commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Require {
    /// The key has no version newer than this.
    Unchanged(Ts),
    /// The key has a live row: what a KEY SHARE lock protects. Its columns may change.
    Alive,
}

impl Require {
    /// What satisfies both.
    pub(crate) fn and(self, other: Require) -> Require {
        match (self, other) {
            (Require::Unchanged(a), Require::Unchanged(b)) => Require::Unchanged(a.min(b)),
            (Require::Unchanged(a), Require::Alive) | (Require::Alive, Require::Unchanged(a)) => {
                Require::Unchanged(a)
            }
            (Require::Alive, Require::Alive) => Require::Alive,
        }
    }
}

/// What must hold of a span when the transaction commits.
#[derive(Clone, Debug)]
pub(crate) struct RequiredSpan {
    pub(crate) span: Span,
    /// A snapshot that has seen it.
    pub(crate) since: Ts,
    pub(crate) may_change: MayChange,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MayChange {
    Nothing,
    /// Rows may go, and the transaction's own change.
    WithoutNewRows,
}

/// Sorts by key and merges what is known of one key.
pub(super) fn each_key_once<T: Copy>(mut all: Vec<(Key, T)>, and: impl Fn(T, T) -> T) -> Vec<(Key, T)> {
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all.dedup_by(|next, first| {
        let same = next.0 == first.0;
        if same {
            first.1 = and(first.1, next.1);
        }
        same
    });
    all
}

/// Waits until this node's replica has all acknowledged commits of some keys and spans.
async fn catch_up(db: &TxnDb, keys: &[Key], spans: &[Span]) -> Result<()> {
    db.refresh().await?;
    let now = db.snapshot_ts();
    for key in keys.iter().filter(|key| !db.leads_key(key)) {
        db.close_key(hash(key), key, now, None).await?;
    }
    for span in spans.iter().filter(|span| !db.leads(span)) {
        db.close_span(span, now, None).await?;
    }
    Ok(())
}

impl Transaction {
    /// At commit the key must have no version newer than `observed`.
    pub fn require(&mut self, key: Key, observed: Ts) {
        self.gc_pin();
        self.required.push((key, Require::Unchanged(observed)));
    }

    /// At commit the key must have a live row, whatever its columns are by then: as a KEY SHARE lock, but
    /// nobody waits.
    pub fn require_alive(&mut self, key: Key) {
        self.gc_pin();
        self.required.push((key, Require::Alive));
    }

    /// At commit no key of the span may have a version newer than `observed`.
    pub fn require_span(&mut self, span: Span, observed: Ts) {
        self.gc_pin();
        self.required_spans.push(RequiredSpan { span, since: observed, may_change: MayChange::Nothing });
    }

    /// At commit no row of the span may be newer than `observed`, but the transaction's own: as a lock that keeps new
    /// rows out, but nobody waits. Rows that were there may have gone.
    pub fn require_no_new(&mut self, span: Span, observed: Ts) {
        self.gc_pin();
        self.required_spans.push(RequiredSpan {
            span,
            since: observed,
            may_change: MayChange::WithoutNewRows,
        });
    }

    /// The keys of a span that `require` has been called for.
    pub fn required_in(&self, span: &Span) -> Vec<Key> {
        self.required.iter().map(|(key, _)| key).filter(|key| span.contains(key)).cloned().collect()
    }

    /// Withdraws what `require` has demanded of the keys of a span.
    pub fn forget_required(&mut self, span: &Span) {
        self.required.retain(|(key, _)| !span.contains(key));
    }

    /// `Error::ReadConflict` if what a SERIALIZABLE transaction has read has changed already: it cannot commit any write.
    /// Success guarantees nothing. Reads those spans again whose indexes have had a commit since the snapshot.
    pub async fn check_reads(&self) -> Result<()> {
        let Some(reads) = &self.reads else { return Ok(()) };
        let (db, since) = (&self.db, self.statement_ts());
        let (keys, spans) = reads.all();
        if db.needs_refresh() {
            Box::pin(catch_up(db, &keys, &spans)).await?;
        }
        for key in keys {
            if !db.is_unchanged(&key, since) && db.guess_newest(&key).await?.ts > since {
                return Err(Error::ReadConflict { key });
            }
        }
        for span in spans {
            if db.stamp(&db.participant.changes, &span, since).is_some() {
                continue;
            }
            let required = RequiredSpan { span, since, may_change: MayChange::Nothing };
            match check_span(db, &required, Ts::MAX, &|_| Ok(false)).await {
                Err(Error::WriteConflict { key }) => return Err(Error::ReadConflict { key }),
                checked => checked?,
            }
        }
        Ok(())
    }

    /// All required reads that are in memory, in key order, each key once.
    pub(crate) fn take_required(&mut self) -> Vec<(Key, Require)> {
        let locks = self.locks.iter().filter_map(|held| Some((held.key.clone(), held.require?)));
        let mut all = Vec::with_capacity(self.locks.len() + self.required.len());
        all.extend(locks);
        all.append(&mut self.required);
        each_key_once(all, Require::and)
    }

    /// For an injected bug only.
    pub(super) fn forget_reads(&mut self) {
        self.required.clear();
        self.required_spans.clear();
        self.reads = self.reads.take().map(|_| Arc::default());
    }

    /// What a SERIALIZABLE transaction read becomes required; once, when it commits.
    pub(crate) fn require_reads(&mut self) {
        let Some(reads) = self.reads.take() else { return };
        if self.injected(Bug::ReadsForgotten) {
            return;
        }
        let at = self.statement_ts();
        let (keys, spans) = reads.all();
        self.required.extend(keys.into_iter().map(|key| (key, Require::Unchanged(at))));
        let unchanged = |span| RequiredSpan { span, since: at, may_change: MayChange::Nothing };
        self.required_spans.extend(spans.into_iter().map(unchanged));
    }
}
