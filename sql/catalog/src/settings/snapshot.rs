//! The values of all settings at one point in a statement.

use super::{definitions, find};
use rustc_hash::FxHashMap;
use sql_types::version::PostgresVersion;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// The built-in defaults of each version, which all sessions share.
static DEFAULTS: LazyLock<[FxHashMap<String, String>; 2]> = LazyLock::new(|| {
    PostgresVersion::ALL.map(|version| {
        definitions()
            .map(|(_, setting)| (setting.name.to_lowercase(), setting.display(setting.default_in(version))))
            .collect()
    })
});

/// Every setting by lower-case name, as SHOW prints it. A copy costs only what `set` has changed: `set_config` may run for
/// each row.
#[derive(Clone, Debug, Default)]
pub struct SettingsSnapshot {
    /// `None` in the internal session, which has no settings.
    defaults: Option<&'static FxHashMap<String, String>>,
    /// What the session has over the defaults, sorted by name.
    session: Arc<[(String, String)]>,
    changed: BTreeMap<String, String>,
    /// Every statement asks for these two.
    is_row_security_off: bool,
    is_replica: bool,
}

impl SettingsSnapshot {
    pub(super) fn new(session: BTreeMap<String, String>) -> SettingsSnapshot {
        let session = session.into_iter().collect();
        let mut snapshot = SettingsSnapshot { defaults: Some(&DEFAULTS[0]), session, ..Default::default() };
        snapshot.parse_flags();
        snapshot
    }

    fn parse_flags(&mut self) {
        let version = self.chosen(PostgresVersion::SETTING).map(|value| PostgresVersion::of_setting(value));
        self.defaults = self.defaults.and(Some(&DEFAULTS[version.unwrap_or_default() as usize]));
        self.is_row_security_off = self.get("row_security").is_some_and(|value| value != "on");
        self.is_replica = self.get("session_replication_role").is_some_and(|value| value == "replica");
    }

    /// `row_security`.
    pub fn has_row_security(&self) -> bool {
        !self.is_row_security_off
    }

    /// `session_replication_role`.
    pub fn is_replica(&self) -> bool {
        self.is_replica
    }

    pub fn get(&self, name: &str) -> Option<&String> {
        self.chosen(name).or_else(|| self.defaults?.get(name))
    }

    /// Returns an integer setting in its base unit.
    pub fn integer(&self, name: &str) -> Option<i64> {
        super::value::canonical(find(name)?.definition(), self.get(name)?).ok()?.parse().ok()
    }

    fn chosen(&self, name: &str) -> Option<&String> {
        self.changed.get(name).or_else(|| {
            let at = self.session.binary_search_by(|(known, _)| known.as_str().cmp(name)).ok()?;
            Some(&self.session[at].1)
        })
    }

    pub fn set(&mut self, name: String, value: String) {
        self.changed.insert(name, value);
        self.parse_flags();
    }

    /// In no order.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &String)> {
        let defaults = self.defaults.into_iter().flatten();
        defaults.filter(|(name, _)| self.chosen(name).is_none()).chain(self.all_chosen())
    }

    /// Those that are not at their defaults.
    pub fn all_chosen(&self) -> impl Iterator<Item = (&String, &String)> {
        let session = self.session.iter().map(|(name, value)| (name, value));
        session.filter(|(name, _)| !self.changed.contains_key(*name)).chain(&self.changed)
    }

    /// Equal for two sessions only if they analyse statements alike. It has every setting that is not at its default, apart from
    /// `application_name` and an application's own, which only a running statement reads.
    pub fn plan_key(&self) -> String {
        let matters =
            |name: &str| name != "application_name" && (find(name).is_some() || name.starts_with("plpgsql."));
        // No name or value has a NUL.
        let chosen = self.all_chosen().filter(|(name, _)| matters(name));
        chosen.flat_map(|(name, value)| [name.as_str(), "\0", value.as_str(), "\0"]).collect()
    }
}
