//! A session's settings as names and canonical values, for another node.

use super::{Context, Defaults, SettingSource, Settings, Values, find};
use crate::catalog::migrate;
use serde::{Deserialize, Serialize};
use sql_types::Result;
use std::sync::Arc;

/// Names with their values.
pub type Named = Vec<(String, String)>;

/// What outlasts a transaction, without what the node's configuration decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SerializedSettings {
    /// Of `--set` and ALTER SYSTEM, as the client knows them. The next leader's replace them, and the client is notified.
    #[serde(default)]
    defaults: [Named; 2],
    /// What RESET goes back to.
    base: Named,
    session: Named,
}

impl Values {
    fn named(&self) -> impl Iterator<Item = (String, String)> {
        let known = self.known.iter().map(|(id, value)| (id.definition().name.to_owned(), value.clone()));
        known.chain(self.custom.iter().map(|(name, value)| (name.clone(), value.clone())))
    }
}

/// Whether a setting describes the node rather than the session.
fn is_of_node(name: &str) -> bool {
    let context = find(name).map(|id| id.definition().context);
    name != "is_superuser"
        && matches!(context, Some(Context::Internal | Context::Postmaster | Context::Sighup))
}

impl SerializedSettings {
    pub fn bytes(&self) -> usize {
        self.defaults
            .iter()
            .flatten()
            .chain(&self.base)
            .chain(&self.session)
            .map(|(name, value)| name.len() + value.len())
            .sum()
    }
}

impl Settings {
    pub fn serialized_state(&self) -> SerializedSettings {
        SerializedSettings {
            defaults: self.defaults.layers().map(|layer| layer.named().collect()),
            base: self.base.named().filter(|(name, _)| !is_of_node(name)).collect(),
            session: self.layers.session.named().collect(),
        }
    }

    /// All that differs from the defaults now; of two values of a name the later one counts.
    pub fn in_force(&self) -> Named {
        self.all_layers().into_iter().flat_map(Values::named).collect()
    }

    /// The value that RESET gives, and the one in force.
    pub fn first_and_present(&self, name: &str) -> [&str; 2] {
        find(name).map_or([""; 2], |id| [self.base_value(id), self.value(id)])
    }

    /// Counts the changes to the settings that are serialized.
    pub fn lasting_version(&self) -> u64 {
        self.lasting
    }

    /// Restores serialized settings, which the client already knows. Privileges were checked when they were set.
    pub fn resume(&mut self, serialized: &SerializedSettings) -> Result<()> {
        // The session may come from a leader of the previous release.
        let mut serialized = serialized.clone();
        let lists = serialized.defaults.iter_mut().chain([&mut serialized.base, &mut serialized.session]);
        lists.flatten().for_each(|(name, value)| migrate::setting(name, value));
        let [options, stored] = &serialized.defaults;
        self.begin_with_defaults(Arc::new(Defaults::of(options, stored)));
        for (name, value) in &serialized.base {
            self.set_base(name, value, SettingSource::Server)?;
        }
        for (name, value) in &serialized.session {
            self.set(name, Some(value), false, SettingSource::Server)?;
        }
        self.all_reports();
        Ok(())
    }
}
