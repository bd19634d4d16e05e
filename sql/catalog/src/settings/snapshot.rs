//! The values of all settings at one point in a statement.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Every setting by lower-case name, as SHOW prints it. A copy costs only what `set` has changed: `set_config` may run for
/// each row.
#[derive(Clone, Debug, Default)]
pub struct SettingsSnapshot {
    base: Arc<HashMap<String, String>>,
    changed: BTreeMap<String, String>,
}

impl SettingsSnapshot {
    pub(super) fn new(values: HashMap<String, String>) -> SettingsSnapshot {
        SettingsSnapshot { base: Arc::new(values), changed: BTreeMap::new() }
    }

    pub fn get(&self, name: &str) -> Option<&String> {
        self.changed.get(name).or_else(|| self.base.get(name))
    }

    pub fn set(&mut self, name: String, value: String) {
        self.changed.insert(name, value);
    }

    /// In no order.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &String)> {
        self.base.iter().filter(|(name, _)| !self.changed.contains_key(*name)).chain(&self.changed)
    }
}
