//! Actions deferred to a transaction's commit: notifications, changes of listened channels, and waking the saga runner.

use rustc_hash::FxHashSet;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Deferred {
    Notify {
        channel: Arc<str>,
        payload: Arc<str>,
    },
    Listen(Arc<str>),
    Unlisten(Option<Arc<str>>),
    /// Sagas have been started.
    Sagas,
}

impl Deferred {
    /// Whether duplicates can be dropped, as for identical notifications.
    fn is_idempotent(&self) -> bool {
        matches!(self, Deferred::Notify { .. } | Deferred::Sagas)
    }
}

/// In the order in which it was requested.
#[derive(Debug, Default)]
pub(super) struct DeferredList {
    list: Vec<Deferred>,
    /// Those of the list that need not be there twice.
    once: FxHashSet<Deferred>,
}

impl DeferredList {
    pub(super) fn push(&mut self, deferred: Deferred) {
        if !deferred.is_idempotent() || self.once.insert(deferred.clone()) {
            self.list.push(deferred);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Forgets what came after the first `len`.
    pub(super) fn truncate(&mut self, len: usize) {
        for gone in self.list.drain(len.min(self.list.len())..) {
            self.once.remove(&gone);
        }
    }

    pub(super) fn clear(&mut self) {
        if !self.list.is_empty() {
            *self = DeferredList::default();
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Deferred> {
        self.list.iter()
    }

    /// Everything, to be done now.
    pub(super) fn take(&mut self) -> Vec<Deferred> {
        self.once = FxHashSet::default();
        std::mem::take(&mut self.list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notify(payload: &str) -> Deferred {
        Deferred::Notify { channel: Arc::from("c"), payload: Arc::from(payload) }
    }

    #[test]
    fn the_same_words_are_sent_once_until_they_are_undone() {
        let mut list = DeferredList::default();
        [notify("a"), notify("b"), notify("a"), Deferred::Unlisten(None), Deferred::Unlisten(None)]
            .into_iter()
            .for_each(|deferred| list.push(deferred));
        assert_eq!(list.len(), 4);
        list.truncate(1);
        list.push(notify("a"));
        list.push(notify("b"));
        assert_eq!(list.take(), [notify("a"), notify("b")]);
        list.push(notify("a"));
        assert_eq!(list.len(), 1);
    }
}
