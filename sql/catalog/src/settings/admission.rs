//! The settings of admission control.

use super::{Defaults, SettingId, SettingSource, Settings, find};
use std::time::Duration;

const MAX_ACTIVE: &str = "max_active_transactions";
/// The node's limit for the value -1: enough to keep the cores busy while some transactions wait for locks or for the disk.
const PLACES_PER_CORE: u32 = 32;
const MIN_PLACES: u32 = 64;

fn id_of(name: &str) -> SettingId {
    find(name).expect("a setting of the registry")
}

impl Defaults {
    /// `max_active_transactions` of the node. `None`: no limit.
    pub fn max_active_transactions(&self) -> Option<u32> {
        let id = id_of(MAX_ACTIVE);
        match self.known(id).map_or(id.definition().default, String::as_str).parse::<u32>() {
            Ok(limit) => Some(limit).filter(|limit| *limit > 0),
            // The only negative value is -1.
            Err(_) => {
                let cores = std::thread::available_parallelism().map_or(1, usize::from);
                Some(u32::try_from(cores).unwrap_or(u32::MAX).saturating_mul(PLACES_PER_CORE).max(MIN_PLACES))
            }
        }
    }
}

/// `max_active_transactions` of a role, from the settings that it logs in with. `None`: no limit.
pub fn max_active_transactions_of(stored: &[(String, String)]) -> Option<u32> {
    let (_, value) = stored.iter().rfind(|(name, _)| name.eq_ignore_ascii_case(MAX_ACTIVE))?;
    let value = Settings::preview(MAX_ACTIVE, value, SettingSource::Stored).ok()?;
    value.parse().ok().filter(|limit| *limit > 0)
}

impl Settings {
    /// `None`: no limit.
    pub fn admission_timeout(&self) -> Option<Duration> {
        super::live::millis(self.value(id_of("admission_timeout")))
    }
}
