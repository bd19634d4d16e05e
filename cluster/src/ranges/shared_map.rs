//! An ordered map whose clones share their chunks, so that a clone with a few changes is cheap however many entries there are.
//!
//! Unlike the persistent maps of libraries, it finds the entry before a key without an allocation. Every read and commit does that.

use std::borrow::Borrow;
use std::sync::Arc;

/// A chunk that grows beyond this splits in two.
const MAX_CHUNK: usize = 128;

/// No chunk is empty.
#[derive(Clone)]
pub(crate) struct SharedMap<K, V>(Vec<Arc<Vec<(K, V)>>>);

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> SharedMap<K, V> {
        SharedMap(vec![])
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|chunk| chunk.len()).sum()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.0.iter().flat_map(|chunk| chunk.iter()).map(|(_, value)| value)
    }

    /// The chunk, and the place in it, of the last key for which `is_low` holds. It holds for a prefix of the keys.
    fn position(&self, is_low: impl Fn(&K) -> bool) -> Option<(usize, usize)> {
        let chunk = self.0.partition_point(|chunk| is_low(&chunk[0].0)).checked_sub(1)?;
        Some((chunk, self.0[chunk].partition_point(|(key, _)| is_low(key)) - 1))
    }

    fn position_of<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(usize, usize)>
    where
        K: Borrow<Q>,
    {
        self.position(|own| own.borrow() <= key).filter(|(chunk, at)| self.0[*chunk][*at].0.borrow() == key)
    }

    /// The value of the last key for which `is_low` holds.
    pub(crate) fn last_where(&self, is_low: impl Fn(&K) -> bool) -> Option<&V> {
        self.position(is_low).map(|(chunk, at)| &self.0[chunk][at].1)
    }

    /// The values from that one on, or all if there is none.
    pub(crate) fn values_from<F: Fn(&K) -> bool>(
        &self,
        is_low: F,
    ) -> impl Iterator<Item = &V> + use<'_, K, V, F> {
        let (chunk, at) = self.position(is_low).unwrap_or_default();
        self.0[chunk..].iter().flat_map(|chunk| chunk.iter()).skip(at).map(|(_, value)| value)
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.position_of(key).map(|(chunk, at)| &self.0[chunk][at].1)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.0.is_empty() {
            return self.0.push(Arc::new(vec![(key, value)]));
        }
        let (number, at) = self.position(|own| *own <= key).map_or((0, 0), |(chunk, at)| (chunk, at + 1));
        let chunk = Arc::make_mut(&mut self.0[number]);
        match chunk[..at].last_mut() {
            Some(same) if same.0 == key => same.1 = value,
            _ => chunk.insert(at, (key, value)),
        }
        if chunk.len() > MAX_CHUNK {
            let upper = chunk.split_off(MAX_CHUNK / 2);
            self.0.insert(number + 1, Arc::new(upper));
        }
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        match self.position_of(key) {
            Some((chunk, _)) if self.0[chunk].len() == 1 => drop(self.0.remove(chunk)),
            Some((chunk, at)) => drop(Arc::make_mut(&mut self.0[chunk]).remove(at)),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn it_agrees_with_a_btree_map_and_leaves_its_clones_alone() {
        let (mut random, mut map, mut model) =
            (StdRng::seed_from_u64(1), SharedMap::default(), BTreeMap::new());
        let mut clones = vec![];
        for step in 0..20_000 {
            let (key, probe) = (random.random_range(0..1000), random.random_range(0..1000));
            // It fills, and then drains.
            if random.random_bool(if step < 8000 { 0.8 } else { 0.02 }) {
                map.insert(key, step);
                model.insert(key, step);
            } else {
                map.remove(&key);
                model.remove(&key);
            }
            let floor = model.range(..=probe).next_back();
            assert_eq!(map.get(&probe), model.get(&probe));
            assert_eq!(map.last_where(|key| *key <= probe), floor.map(|(_, value)| value));
            if step % 500 == 0 {
                let from = model.range(floor.map_or(0, |(key, _)| *key)..).map(|(_, value)| value);
                assert!(map.values_from(|key| *key <= probe).eq(from));
                clones.push((map.clone(), model.clone()));
            }
        }
        for (map, model) in clones {
            assert!(map.values().eq(model.values()) && map.len() == model.len());
        }
    }
}
