//! Merges layers of sorted versions.

use std::cmp::Ordering;

use storage::mvcc::SUFFIX;

use crate::{Result, Work};

/// One version of each key, engine keys ascending; tombstones too.
pub(super) trait Layer: Send {
    /// Moves to the next version; `false` at the end.
    fn advance(&mut self, work: &Work) -> Result<bool>;
    /// An engine key, at least `SUFFIX` bytes long.
    fn key(&self) -> &[u8];
    fn value(&self) -> &[u8];
    /// Whether what lies below is void at a key that this layer has not come to yet; called with keys ascending.
    fn voids(&mut self, _: &Work, _user: &[u8]) -> Result<bool> {
        Ok(false)
    }
}

pub(super) fn user(key: &[u8]) -> &[u8] {
    &key[..key.len().saturating_sub(SUFFIX)]
}

/// Of a key that both have, the newer version.
pub(super) struct Overlay {
    /// The lower one first.
    layers: [Box<dyn Layer>; 2],
    states: [LayerState; 2],
    shown: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LayerState {
    Used,
    Ready,
    Ended,
}

impl Overlay {
    pub(super) fn of(lower: Box<dyn Layer>, upper: Box<dyn Layer>) -> Box<dyn Layer> {
        Box::new(Overlay { layers: [lower, upper], states: [LayerState::Used; 2], shown: 0 })
    }

    /// Layers that void nothing, as a tree: each version passes few of them.
    pub(super) fn of_all(mut layers: Vec<Box<dyn Layer>>) -> Option<Box<dyn Layer>> {
        if layers.len() < 2 {
            return layers.pop();
        }
        let upper = layers.split_off(layers.len() / 2);
        Some(Overlay::of(Overlay::of_all(layers)?, Overlay::of_all(upper)?))
    }
}

impl Layer for Overlay {
    fn advance(&mut self, work: &Work) -> Result<bool> {
        loop {
            for (layer, state) in self.layers.iter_mut().zip(&mut self.states) {
                if *state == LayerState::Used {
                    *state = if layer.advance(work)? { LayerState::Ready } else { LayerState::Ended };
                }
            }
            let [lower, upper] = &mut self.layers;
            let order = match self.states {
                [LayerState::Ended, LayerState::Ended] => return Ok(false),
                [_, LayerState::Ended] => Ordering::Less,
                [LayerState::Ended, _] => Ordering::Greater,
                _ if user(lower.key()) == user(upper.key()) => Ordering::Equal,
                // The order of the files. That of user keys differs where one is a prefix of another, as version 0.1 has them.
                _ => lower.key().cmp(upper.key()),
            };
            self.shown = match order {
                Ordering::Less => 0,
                Ordering::Greater => 1,
                Ordering::Equal => {
                    self.states = [LayerState::Used; 2];
                    // The newer version sorts first.
                    usize::from(upper.key() <= lower.key())
                }
            };
            self.states[self.shown] = LayerState::Used;
            if order != Ordering::Less || !upper.voids(work, user(lower.key()))? {
                return Ok(true);
            }
        }
    }

    fn key(&self) -> &[u8] {
        self.layers[self.shown].key()
    }

    fn value(&self) -> &[u8] {
        self.layers[self.shown].value()
    }
}
