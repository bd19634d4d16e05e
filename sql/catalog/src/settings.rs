//! Settings of a session (PostgreSQL's GUCs): one table of definitions, values in layers.
//!
//! - `definition`: the table: name, type, unit, bounds, default, who may change it and when.
//! - `value`: text to canonical value and back (units, booleans, enums), with PostgreSQL's messages.
//! - `check`: the settings whose values mean something to this server, and those it must reject.
//! - `live`: the typed settings that the hot paths read, with `log` and `tracking`.
//! - `serialized`: the values, for another node; `snapshot`: for a running statement.
//! - `defaults`: what the operator has chosen for all clients. `analysis` has those of background work.
//! - `admission`: the limits on active transactions.
//!
//! A session's values are two copy-on-write layers: what stays after COMMIT, and what `SET LOCAL`
//! put over it until the transaction ends. A savepoint or a transaction's start keeps both handles,
//! so undoing is putting them back.

mod admission;
mod analysis;
mod check;
mod defaults;
mod definition;
mod list;
mod live;
mod log;
mod serialized;
mod snapshot;
mod tracking;
mod value;

pub use admission::max_active_transactions_of;
pub use analysis::AutoAnalyze;
pub use check::normal_time_zone;
pub use defaults::{Defaults, Origins};
use definition::OWN_PREFIX;
pub use definition::{Context, Definition, REPORTED, SettingId, SettingKind, definitions, find};
pub use list::joined;
pub use live::{Keepalive, Live, NoticeLevel, ReadFrom};
pub use live::{isolation, notice_level, split_identifiers};
pub use log::{ErrorLevel, Logging, Statements};
pub use serialized::{Named, SerializedSettings};
pub use snapshot::SettingsSnapshot;
use sql_types::version::PostgresVersion;
pub use tracking::{Track, Tracking};

/// Applies a validated value to both views of the settings: the typed one and the one by lower-case name.
pub fn take_over(name: &str, value: &str, live: &mut Live, shown: &mut SettingsSnapshot) {
    let known = find(name).map(SettingId::definition);
    let accepted = known.and_then(|known| Some((known, check::accept(known, value).ok()?)));
    let value = match accepted {
        Some((known, value)) => {
            live.apply(known, &value);
            known.display(&value)
        }
        None => value.to_owned(),
    };
    shown.set(name.to_lowercase(), value);
}

/// PostgreSQL's spelling of booleans.
pub fn boolean(text: &str) -> Option<bool> {
    value::parse_bool(text)
}

use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Where a change comes from: it decides which settings may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingSource {
    /// The startup packet, `options`.
    Startup { superuser: bool },
    /// ALTER ROLE … SET and ALTER DATABASE … SET, at login: privileges were checked when that statement ran.
    Stored,
    /// SET, `set_config`.
    Session { superuser: bool },
    /// The server itself: everything may change.
    Server,
}

/// Values that differ from the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Values {
    known: BTreeMap<SettingId, String>,
    /// `prefix.name` settings that the server does not know.
    custom: BTreeMap<String, String>,
}

impl Values {
    fn put(&mut self, name: &str, value: &str, source: SettingSource) -> Result<()> {
        match find(name) {
            Some(id) => {
                id.definition().may_change(source)?;
                self.known.insert(id, check::accept(id.definition(), value)?);
            }
            None => {
                check_custom_name(name)?;
                self.custom.insert(name.to_lowercase(), value.to_owned());
            }
        }
        Ok(())
    }
}

/// Both layers of a session's values; cloning is two reference counts.
#[derive(Clone, Debug, Default)]
pub struct Layers {
    session: Arc<Values>,
    local: Arc<Values>,
}

/// The settings of one session.
#[derive(Default, Clone, Debug)]
pub struct Settings {
    /// Below `base`.
    defaults: Arc<Defaults>,
    /// Values that RESET goes back to: the server's own, the role's, startup options.
    base: Arc<Values>,
    layers: Layers,
    live: Live,
    /// Reported settings that may have changed since `take_reports`.
    changed: Vec<SettingId>,
    /// The values last reported to the client.
    last_reported: BTreeMap<SettingId, String>,
    pictured: Option<Arc<SettingsSnapshot>>,
    /// Counts changes of `base` and of the session layer.
    lasting: u64,
}

impl Settings {
    pub fn live(&self) -> &Live {
        &self.live
    }

    /// Sets a value that RESET returns to.
    pub fn set_base(&mut self, name: &str, value: &str, source: SettingSource) -> Result<()> {
        Arc::make_mut(&mut self.base).put(name, value, source)?;
        self.lasting += 1;
        self.refresh(find(name));
        Ok(())
    }

    /// SET and `set_config`; `None` is DEFAULT.
    pub fn set(&mut self, name: &str, value: Option<&str>, local: bool, source: SettingSource) -> Result<()> {
        self.lasting += u64::from(!local);
        let Some(id) = find(name) else {
            check_custom_name(name)?;
            self.set_custom(&name.to_lowercase(), value, local);
            self.changed_custom();
            return Ok(());
        };
        let definition = id.definition();
        definition.may_change(source)?;
        // Without a value of its own the session follows the defaults again.
        let follows = value.is_none();
        let value = match value {
            Some(text) if definition.name == "DateStyle" => check::date_style(text, self.value(id))?,
            Some(text) => check::accept(definition, text)?,
            None => self.base_value(id).to_owned(),
        };
        let value =
            if definition.is_of_tcp() && value == "0" { self.base_value(id).to_owned() } else { value };
        if local {
            Arc::make_mut(&mut self.layers.local).known.insert(id, value);
        } else {
            if self.layers.local.known.contains_key(&id) {
                Arc::make_mut(&mut self.layers.local).known.remove(&id);
            }
            let known = &mut Arc::make_mut(&mut self.layers.session).known;
            if follows {
                known.remove(&id)
            } else {
                known.insert(id, value)
            };
        }
        self.refresh(Some(id));
        Ok(())
    }

    /// The value as SHOW prints it once it is set; rejects what SET rejects.
    pub fn preview(name: &str, value: &str, source: SettingSource) -> Result<String> {
        let Some(id) = find(name) else {
            check_custom_name(name)?;
            return Ok(value.to_owned());
        };
        let definition = id.definition();
        definition.may_change(source)?;
        Ok(definition.display(&check::accept(definition, value)?))
    }

    fn set_custom(&mut self, name: &str, value: Option<&str>, local: bool) {
        let below =
            self.defaults.layers().into_iter().chain([&*self.base]).rev().find_map(|l| l.custom.get(name));
        let follows = value.is_none() && below.is_some();
        let value = value.or(below.map(String::as_str)).unwrap_or_default().to_owned();
        if local {
            Arc::make_mut(&mut self.layers.local).custom.insert(name.to_owned(), value);
        } else {
            Arc::make_mut(&mut self.layers.local).custom.remove(name);
            let custom = &mut Arc::make_mut(&mut self.layers.session).custom;
            if follows {
                custom.remove(name)
            } else {
                custom.insert(name.to_owned(), value)
            };
        }
    }

    /// Of two values of a name the later one counts.
    fn all_layers(&self) -> [&Values; 5] {
        let [options, stored] = self.defaults.layers();
        [options, stored, &self.base, &self.layers.session, &self.layers.local]
    }

    /// RESET ALL: every setting a user may change goes back to its base value.
    pub fn reset_all(&mut self) {
        let keep = [find("role"), find("session_authorization"), find("transaction_isolation")];
        let retained: BTreeMap<SettingId, String> =
            self.layers.session.known.iter().filter(|(id, _)| keep.contains(&Some(**id))).map(own).collect();
        let touched: Vec<SettingId> =
            self.layers.session.known.keys().chain(self.layers.local.known.keys()).copied().collect();
        self.layers = Layers {
            session: Arc::new(Values { known: retained, custom: BTreeMap::new() }),
            local: Arc::default(),
        };
        self.lasting += 1;
        touched.into_iter().for_each(|id| self.refresh(Some(id)));
        self.changed_custom();
    }

    /// The value as SHOW prints it.
    pub fn show(&self, name: &str) -> Result<String> {
        let lower = name.to_lowercase();
        match find(&lower) {
            Some(id) => Ok(id.definition().display(self.value(id))),
            None => {
                let found = self.all_layers().into_iter().rev().find_map(|l| l.custom.get(&lower));
                found.cloned().ok_or_else(|| unknown(name))
            }
        }
    }

    /// The canonical value, numbers in the setting's unit.
    pub fn value(&self, id: SettingId) -> &str {
        let layers = [&self.layers.local, &self.layers.session];
        match layers.iter().find_map(|l| l.known.get(&id)) {
            Some(value) => value,
            None => self.base_value(id),
        }
    }

    fn base_value(&self, id: SettingId) -> &str {
        let chosen = self.base.known.get(&id).or_else(|| self.defaults.known(id));
        chosen.map_or(id.definition().default_in(self.live.format.postgres_version), String::as_str)
    }

    /// Handles to put back later.
    pub fn layers(&self) -> Layers {
        self.layers.clone()
    }

    /// Puts back the values of an earlier `layers()`: ROLLBACK TO.
    pub fn restore(&mut self, layers: Layers) {
        let old = std::mem::replace(&mut self.layers, layers);
        self.refresh_differences(&old);
    }

    /// Ends the transaction: discards SET LOCAL values and, with `undo`, the transaction's SET values too.
    pub fn end_transaction(&mut self, undo: Option<Layers>) {
        if undo.is_none() && self.layers.local.known.is_empty() && self.layers.local.custom.is_empty() {
            return;
        }
        let session = undo.map_or_else(|| self.layers.session.clone(), |layers| layers.session);
        let old = std::mem::replace(&mut self.layers, Layers { session, local: Arc::default() });
        self.refresh_differences(&old);
    }

    fn refresh_differences(&mut self, old: &Layers) {
        self.lasting += u64::from(!Arc::ptr_eq(&old.session, &self.layers.session));
        let same = Arc::ptr_eq(&old.session, &self.layers.session)
            && (Arc::ptr_eq(&old.local, &self.layers.local) || old.local == self.layers.local);
        if same {
            return;
        }
        let all = [&old.session, &old.local, &self.layers.session, &self.layers.local];
        let mut ids: Vec<SettingId> = all.iter().flat_map(|v| v.known.keys().copied()).collect();
        ids.sort_unstable();
        ids.dedup();
        ids.into_iter().for_each(|id| self.refresh(Some(id)));
        self.changed_custom();
    }

    /// Earlier snapshots of the settings are stale.
    fn changed_custom(&mut self) {
        self.pictured = None;
        self.live.version += 1;
    }

    /// Updates the state derived from a value.
    fn refresh(&mut self, id: Option<SettingId>) {
        self.pictured = None;
        let Some(id) = id else { return };
        let value = self.value(id).to_owned();
        self.live.apply(id.definition(), &value);
        if REPORTED.contains(&id.definition().name) && !self.changed.contains(&id) {
            self.changed.push(id);
        }
        if id.definition().name == PostgresVersion::SETTING {
            self.refresh(find("server_version"));
        }
    }

    /// Settings to report to the client (name, value), once each: those that changed since the last report.
    pub fn take_reports(&mut self) -> Vec<(&'static str, String)> {
        let mut reports = Vec::new();
        for id in std::mem::take(&mut self.changed) {
            let value = id.definition().display(self.value(id));
            if self.last_reported.get(&id) != Some(&value) {
                self.last_reported.insert(id, value.clone());
                reports.push((id.definition().name, value));
            }
        }
        reports
    }

    /// Every reported setting, for a client that knows none yet.
    pub fn all_reports(&mut self) -> Vec<(&'static str, String)> {
        self.changed = REPORTED.iter().filter_map(|name| find(name)).collect();
        self.last_reported.clear();
        self.take_reports()
    }

    pub fn has_reports(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Every setting by lower-case name, as SHOW prints it.
    pub fn picture(&mut self) -> Arc<SettingsSnapshot> {
        if let Some(map) = &self.pictured {
            return map.clone();
        }
        let mut map: BTreeMap<String, String> = BTreeMap::new();
        for layer in self.all_layers() {
            let chosen = layer.known.iter().map(|(id, value)| (id.definition(), value));
            map.extend(chosen.map(|(setting, value)| (setting.name.to_lowercase(), setting.display(value))));
            map.extend(layer.custom.iter().map(|(k, v)| (k.clone(), v.clone())));
        }
        let map = Arc::new(SettingsSnapshot::new(map));
        self.pictured = Some(map.clone());
        map
    }

    /// Names and values for SHOW ALL, in order, without the settings PostgreSQL hides there.
    pub fn all(&self) -> Vec<(String, String)> {
        let hidden = definition::HIDDEN.map(|hidden| hidden.name);
        let mut rows: Vec<(String, String)> = definitions()
            .filter(|(_, d)| !hidden.contains(&d.name) && d.is_listed_in(self.live.format.postgres_version))
            .map(|(id, d)| (d.name.to_owned(), d.display(self.value(id))))
            .collect();
        let mut custom: BTreeMap<&String, &String> = BTreeMap::new();
        for layer in self.all_layers() {
            custom.extend(&layer.custom);
        }
        rows.extend(custom.into_iter().map(|(k, v)| (k.clone(), v.clone())));
        rows.sort_by_key(|(name, _)| name.to_lowercase());
        rows
    }
}

fn own((id, value): (&SettingId, &String)) -> (SettingId, String) {
    (*id, value.clone())
}

pub fn unknown(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("unrecognized configuration parameter \"{name}\""))
}

/// An unknown setting may be set when its name has a prefix: `app.user_id`.
fn check_custom_name(name: &str) -> Result<()> {
    let Some((prefix, rest)) = name.split_once('.') else { return Err(unknown(name)) };
    if prefix.eq_ignore_ascii_case(OWN_PREFIX) {
        return Err(invalid_name(name).with_detail(format!("\"{OWN_PREFIX}\" is a reserved prefix.")));
    }
    let part_is_valid = |part: &str| {
        let mut chars = part.chars();
        chars.next().is_some_and(|c| c.is_alphabetic() || c == '_')
            && chars.all(|c| c.is_alphanumeric() || c == '_' || c == '$')
    };
    if part_is_valid(prefix) && rest.split('.').all(part_is_valid) {
        return Ok(());
    }
    Err(invalid_name(name)
        .with_detail("Custom parameter names must be two or more simple identifiers separated by dots."))
}

fn invalid_name(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_NAME, format!("invalid configuration parameter name \"{name}\""))
}

#[cfg(test)]
mod tests;
