//! Exports versions in their stored format (`storage::mvcc`), and imports them into a store that is being restored.

use std::sync::Arc;
use std::time::Duration;

use cluster::SpanSet;
use storage::Ts;
use storage::engine::{Iter as _, ReadMode, Snapshot as _, Space, Span};
use storage::key::{TABLE_BYTE, UNLOGGED_SIDS, table_prefix};
use storage::mvcc::{self, TxnTag, Version};
use txn_keys::cursor::engine_span;

use crate::backend::QUEUE_PAUSE;
use crate::db::off_thread;
use crate::large::files::Files;
use crate::pins::Pin;
use crate::{Error, KvBlock, Result, SpanPin, TxnDb};

/// Versions that are looked at under one snapshot of the engine: holding it for long would pin files.
const LOOK_AT: usize = 100_000;
/// Pause between two looks at large transactions that are being resolved.
const RESOLVE_POLL: Duration = Duration::from_millis(20);

/// The keys of all tables that outlast their session.
pub fn lasting() -> Span {
    let mut hi = table_prefix(UNLOGGED_SIDS, 0);
    // It ends with the index number 0, one byte.
    hi.pop();
    Span { lo: vec![TABLE_BYTE], hi }
}

/// Some spans when all their commits up to a timestamp lie in the engine's data space, and no others at or below it. It holds
/// garbage collection there until it is dropped.
pub struct Export {
    db: Arc<TxnDb>,
    pin: Pin,
}

impl TxnDb {
    /// Waits for the commits in progress up to `ts`, a snapshot or a sealed timestamp, and for the versions that arrive late.
    /// Only these spans may be read.
    pub async fn export(self: &Arc<Self>, spans: &[Span], ts: Ts) -> Result<Export> {
        let pin = self.pins.pin(ts);
        for span in spans {
            self.close_span(span, ts, None).await?;
            while self.has_unresolved(span, ts)? || self.ingests.oldest().is_some_and(|begun| begun < ts) {
                self.check_age(ts)?;
                self.backend.pause(RESOLVE_POLL).await;
            }
        }
        self.check_age(ts)?;
        Ok(Export { db: self.clone(), pin })
    }

    /// At the meta leader: the `unavailable_indexes` among some spans, unless an export can still read them all, as it can from a
    /// replica that has outlived its majority. It takes some seconds to find out that it cannot.
    pub async fn unexportable(self: &Arc<Self>, spans: &SpanSet, ts: Ts) -> Result<SpanSet> {
        let (indexes, lost) = (self.unavailable_indexes().intersection(spans), self.unavailable_spans());
        let probe = async {
            let (export, lost) = (self.export(&indexes, ts).await?, lost.intersection(spans));
            off_thread(move || lost.iter().try_for_each(|span| export.has_rows(span).map(drop))).await
        };
        match probe.await {
            Err(error) if error.is_unavailable() => Ok(indexes),
            probed => probed.map(|()| SpanSet::default()),
        }
    }

    /// See [`cluster::Leader::last_data_loss`]. Only the meta leader knows it.
    pub fn last_data_loss(&self) -> Result<Option<Ts>> {
        Ok(self.backend.leader().ok_or(Error::NotLeader)?.last_data_loss()?)
    }

    /// See [`cluster::Leader::last_recovery`]. Only the meta leader knows it.
    pub fn last_recovery(&self) -> Result<Option<Ts>> {
        Ok(self.backend.leader().ok_or(Error::NotLeader)?.last_recovery()?)
    }

    /// Adds versions, by their ascending engine keys, to tables that nobody reads yet. The oracle must be above them.
    pub async fn import(self: &Arc<Self>, versions: KvBlock) -> Result<()> {
        let (versions, mut first) = (Arc::new(versions), 0);
        while first < versions.len() {
            let user_key = |at| Ok::<_, Error>(mvcc::split(versions.key(at))?.0);
            let (route, part) =
                self.backend.first_part(&Span { lo: user_key(first)?.to_vec(), hi: vec![] })?;
            let mut end = first + 1;
            while end < versions.len() && part.contains(user_key(end)?) {
                end += 1;
            }
            let (mut files, versions) = (Files::new(self, Space::Data), versions.clone());
            let files = off_thread(move || {
                files.write(&mut |file| {
                    (first..end).try_for_each(|at| file.add(versions.key(at), versions.row(at)))
                })?;
                Ok(files)
            });
            match files.await?.load(route).await? {
                true => first = end,
                false => self.backend.pause(QUEUE_PAUSE).await,
            }
        }
        Ok(())
    }

    /// The same for one row.
    pub async fn import_row(self: &Arc<Self>, key: &[u8], row: &[u8], ts: Ts) -> Result<()> {
        let (mut key, mut value, mut versions) = (key.to_vec(), vec![], KvBlock::new());
        mvcc::push_suffix(&mut key, ts);
        mvcc::push_version(&mut value, Version { tag: TxnTag(0), row: Some(row) });
        versions.push(&key, &value);
        self.import(versions).await
    }
}

impl Export {
    pub fn ts(&self) -> Ts {
        self.pin.ts()
    }

    /// Fails if versions that it needs in a span have been collected.
    pub fn check(&self, span: &Span) -> Result<()> {
        self.db.check_age(self.ts())?;
        self.db.btree_gc.check(span, self.ts())
    }

    /// Shows of each key that has a row the newest version, engine keys ascending. Blocks.
    pub fn rows<E: From<Error>>(
        &self,
        span: &Span,
        mut show: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut decided = Vec::new();
        self.walk(span, self.ts(), |key, (user, _), value| {
            if decided == user {
                return Ok(());
            }
            user.clone_into(&mut decided);
            let is_row = mvcc::read_version(value).map_err(Error::from)?.row.is_some();
            if is_row { show(key, value) } else { Ok(()) }
        })
    }

    /// Blocks.
    pub fn has_rows(&self, span: &Span) -> Result<bool> {
        match self.rows(span, |_, _| Err::<(), Option<Error>>(None)) {
            Ok(()) => Ok(false),
            Err(stopped) => stopped.map_or(Ok(true), Err),
        }
    }

    /// Shows every version above `after`, tombstones too.
    pub(crate) fn changes<E: From<Error>>(
        &self,
        span: &Span,
        after: Ts,
        mut show: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.walk(span, after, |key, (_, ts), value| if ts > after { show(key, value) } else { Ok(()) })
    }

    /// The same in the spans of a pin and above its timestamp, which may lie below the safe point. It blocks.
    pub fn pinned_changes<E: From<Error>>(
        &self,
        pin: &SpanPin,
        mut show: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let after = pin.ts();
        pin.spans().iter().try_for_each(|span| {
            self.walk(
                span,
                self.ts(),
                |key, (_, ts), value| if ts > after { show(key, value) } else { Ok(()) },
            )
        })
    }

    /// Every version up to the timestamp; fails if the safe point has passed `needed`.
    fn walk<E: From<Error>>(
        &self,
        span: &Span,
        needed: Ts,
        mut show: impl FnMut(&[u8], (&[u8], Ts), &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let (bounds, mut next) = (engine_span(span), Some(span.lo.clone()));
        while let Some(from) = next {
            let iter = self.db.backend.snapshot().iter(Space::Data, &bounds, ReadMode::Block);
            let mut iter = iter.map_err(Error::from)?;
            let mut valid = iter.seek_ge(&from).map_err(Error::from)?;
            for _ in 0..LOOK_AT {
                if !valid {
                    break;
                }
                let (user, ts) = mvcc::split(iter.key()).map_err(Error::from)?;
                if ts <= self.ts() && span.contains(user) {
                    show(iter.key(), (user, ts), iter.value())?;
                }
                valid = iter.next().map_err(Error::from)?;
            }
            self.db.check_age(needed)?;
            self.db.btree_gc.check(span, needed)?;
            next = valid.then(|| iter.key().to_vec());
        }
        Ok(())
    }
}
