//! A value that a higher layer derives from a lower layer's data, cached with that data. The owner need not know its type.

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_types::Result;
use std::any::{Any, TypeId};
use std::hash::Hash;
use std::sync::Arc;

/// Values by their type and a key.
#[derive(Debug, Default)]
pub struct Memo<K>(Mutex<FxHashMap<(TypeId, K), Arc<dyn Any + Send + Sync>>>);

impl<K: Copy + Eq + Hash> Memo<K> {
    pub fn get<T: Any + Send + Sync>(&self, key: K) -> Option<Arc<T>> {
        self.0.lock().get(&(TypeId::of::<T>(), key))?.clone().downcast().ok()
    }

    pub fn put<T: Any + Send + Sync>(&self, key: K, value: Arc<T>) {
        self.0.lock().insert((TypeId::of::<T>(), key), value);
    }

    /// The cached value, or a new one. No lock is held while `make` runs, so it may request others.
    pub fn get_or_make<T: Any + Send + Sync>(
        &self,
        key: K,
        make: impl FnOnce() -> Result<Arc<T>>,
    ) -> Result<Arc<T>> {
        match self.get(key) {
            Some(cached) => Ok(cached),
            None => make().inspect(|made| self.put(key, made.clone())),
        }
    }

    /// As `get_or_make`, for what cannot fail.
    pub fn get_or_put<T: Any + Send + Sync>(&self, key: K, make: impl FnOnce() -> T) -> Arc<T> {
        self.get(key).unwrap_or_else(|| {
            let made = Arc::new(make());
            self.put(key, made.clone());
            made
        })
    }

    /// Forgets everything once there are `max` values.
    pub fn clear_at(&self, max: usize) {
        let mut all = self.0.lock();
        if all.len() >= max {
            all.clear();
        }
    }
}
