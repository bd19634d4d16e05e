//! Server-wide defaults, which role and session settings override. They come from `--set` and ALTER SYSTEM, which takes
//! precedence.

use super::{Context, Definition, Layers, Named, SettingId, SettingSource, Settings, Values, find};
use sql_types::version::PostgresVersion;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;

/// Settings that an option of `phantomdb start` decides, with that option.
const OPTIONS: [(&str, &str); 13] = [
    ("authentication_timeout", "authentication-timeout"),
    ("hba_file", "hba-file"),
    ("ident_file", "ident-file"),
    ("listen_addresses", "sql-addr"),
    ("max_connections", "max-connections"),
    ("port", "sql-addr"),
    ("shared_buffers", "memory"),
    ("ssl", "insecure"),
    ("ssl_ca_file", "tls-client-ca"),
    ("ssl_cert_file", "tls-cert"),
    ("ssl_key_file", "tls-key"),
    ("superuser_reserved_connections", "superuser-reserved-connections"),
    ("unix_socket_directories", "socket-dir"),
];

/// The server-wide defaults. All values are validated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defaults {
    pub(super) options: Values,
    pub(super) stored: Values,
}

impl Defaults {
    /// What this build cannot use is left out: it must not keep anybody from logging in.
    pub fn of(options: &Named, stored: &Named) -> Defaults {
        let usable = |named: &Named| {
            let mut values = Values::default();
            for (name, value) in named {
                if Defaults::check(name, value).is_ok() {
                    values.put(name, value, SettingSource::Server).expect("it has been checked");
                }
            }
            // Of these, 0 selects the operating system's value.
            values.known.retain(|id, value| !(id.definition().is_of_tcp() && value == "0"));
            values
        };
        Defaults { options: usable(options), stored: usable(stored) }
    }

    /// Whether all clients' sessions can begin with this value.
    pub fn check(name: &str, value: &str) -> Result<()> {
        Defaults::check_name(name)?;
        Values::default().put(name, value, SettingSource::Server)?;
        match find(name).map(SettingId::definition) {
            Some(setting)
                if matches!(setting.context, Context::Postmaster | Context::Sighup) && !setting.acts() =>
            {
                Err(of_server(setting.name))
            }
            _ => Ok(()),
        }
    }

    /// Fails with 55P02 for a setting that cannot be configured.
    pub fn check_name(name: &str) -> Result<()> {
        let Some(setting) = find(name).map(SettingId::definition) else { return Ok(()) };
        let is_a_place = matches!(setting.name, "config_file" | "data_directory");
        if setting.context == Context::Internal || setting.is_of_one_session() || is_a_place {
            let message = format!("parameter \"{}\" cannot be changed", setting.name);
            return Err(SqlError::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, message));
        }
        Ok(())
    }

    /// The one that wins comes last.
    pub(super) fn layers(&self) -> [&Values; 2] {
        [&self.options, &self.stored]
    }

    pub fn known(&self, id: SettingId) -> Option<&String> {
        self.stored.known.get(&id).or_else(|| self.options.known.get(&id))
    }

    /// Returns the value of an integer setting, in the setting's unit.
    pub fn integer(&self, name: &'static str) -> i64 {
        let id = find(name).expect("the registry has the setting");
        self.known(id).map_or(id.definition().default, String::as_str).parse().expect("values are canonical")
    }

    /// For a session that has begun under `old`.
    fn keeping_first_of(&self, old: &Defaults) -> Defaults {
        let mut next = self.clone();
        for (new, old) in [&mut next.options, &mut next.stored].into_iter().zip(old.layers()) {
            new.known.retain(|id, _| !is_fixed_at_login(id.definition()));
            let fixed = old.known.iter().filter(|(id, _)| is_fixed_at_login(id.definition()));
            new.known.extend(fixed.map(super::own));
        }
        next
    }
}

fn is_fixed_at_login(setting: &Definition) -> bool {
    matches!(setting.context, Context::Backend | Context::SuperuserBackend) || setting.is_of_tcp()
}

/// Why a setting of PostgreSQL's server, and not of its sessions, cannot be stored.
fn of_server(name: &str) -> SqlError {
    match OPTIONS.iter().find(|(setting, _)| *setting == name) {
        Some((_, option)) => SqlError::new(
            SqlState::CANT_CHANGE_RUNTIME_PARAM,
            format!("parameter \"{name}\" cannot be changed by ALTER SYSTEM"),
        )
        .with_hint(format!("The option --{option} of \"phantomdb start\" decides it, or {option} in its configuration file.")),
        None => SqlError::not_built(format!("ALTER SYSTEM SET {name}"))
            .with_hint("This setting of PostgreSQL's server has no effect here. \"phantomdb start --help\" lists the options."),
    }
}

impl Settings {
    /// Sets the defaults of a new session.
    pub fn begin_with_defaults(&mut self, defaults: Arc<Defaults>) {
        let old = std::mem::replace(&mut self.defaults, defaults);
        let layers = old.layers().into_iter().chain(self.defaults.layers());
        let touched: Vec<SettingId> = layers.flat_map(|values| values.known.keys().copied()).collect();
        touched.into_iter().for_each(|id| self.refresh(Some(id)));
        self.lasting += 1;
        self.changed_custom();
    }

    /// Updates the defaults of a running session.
    pub fn follow_defaults(&mut self, defaults: &Defaults) {
        let next = defaults.keeping_first_of(&self.defaults);
        if next != *self.defaults {
            self.begin_with_defaults(Arc::new(next));
        }
    }

    /// Whether the operator has chosen a value.
    pub fn has_default(&self, name: &str) -> bool {
        find(name).is_some_and(|id| self.defaults.known(id).is_some())
    }

    pub fn origins(&self) -> Origins {
        Origins { defaults: self.defaults.clone(), base: self.base.clone(), layers: self.layers.clone() }
    }
}

/// Where a session's values come from, for `pg_settings`.
#[derive(Clone, Debug, Default)]
pub struct Origins {
    defaults: Arc<Defaults>,
    base: Arc<Values>,
    layers: Layers,
}

impl Origins {
    /// What RESET gives.
    pub fn reset_value(&self, id: SettingId, version: PostgresVersion) -> &str {
        let chosen = self.base.known.get(&id).or_else(|| self.defaults.known(id));
        chosen.map_or(id.definition().default_in(version), String::as_str)
    }

    /// As `reset_value`, by name. A custom setting without a default is reset to the empty string.
    pub fn reset_value_of(&self, name: &str, version: PostgresVersion) -> &str {
        if let Some(id) = find(name) {
            return self.reset_value(id, version);
        }
        let name = name.to_lowercase();
        let layers = self.defaults.layers().into_iter().chain([&*self.base]);
        layers.rev().find_map(|layer| layer.custom.get(&name)).map_or("", String::as_str)
    }

    /// PostgreSQL's word for the operator's choice, if that is in force.
    pub fn chosen_by(&self, name: &str) -> Option<&'static str> {
        let has = |values: &Values| match find(name) {
            Some(id) => values.known.contains_key(&id),
            None => values.custom.contains_key(name),
        };
        if has(&self.base) || has(&self.layers.session) || has(&self.layers.local) {
            self.defaults.layers().into_iter().any(has).then_some("session")
        } else if has(&self.defaults.stored) {
            Some("configuration file")
        } else {
            has(&self.defaults.options).then_some("command line")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(pairs: &[(&str, &str)]) -> Named {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn what_another_build_has_stored_is_left_out() {
        let stored = [
            ("gone", "1"),
            ("timezone", "Mars/Olympus"),
            ("port", "1"),
            ("role", "ann"),
            ("lock_timeout", "2s"),
        ];
        let mut settings = Settings::default();
        settings.begin_with_defaults(Arc::new(Defaults::of(
            &named(&[("timezone", "Asia/Tokyo")]),
            &named(&stored),
        )));
        assert_eq!(settings.in_force(), named(&[("TimeZone", "Asia/Tokyo"), ("lock_timeout", "2000")]));
    }
}
