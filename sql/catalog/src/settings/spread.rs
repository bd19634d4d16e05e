//! The settings that say when range leaders spread over the nodes of a cluster.

use super::{Defaults, find};
use std::time::Duration;

/// `phantom.spread`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpreadMode {
    Auto,
    Off,
    Always,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SpreadSettings {
    pub mode: SpreadMode,
    /// Shares of a node's processors, from 0 to 1.
    pub busy_cpu: f64,
    pub idle_cpu: f64,
    pub spread_delay: Duration,
    pub gather_delay: Duration,
}

impl SpreadSettings {
    pub fn of(defaults: &Defaults) -> SpreadSettings {
        let value = |name: &str| {
            let id = find(name).expect("a setting of the registry");
            defaults.known(id).map_or(id.definition().default, String::as_str)
        };
        let number = |name| value(name).parse::<f64>().expect("only numbers are accepted");
        SpreadSettings {
            mode: match value("phantom.spread") {
                "off" => SpreadMode::Off,
                "always" => SpreadMode::Always,
                _ => SpreadMode::Auto,
            },
            busy_cpu: number("phantom.spread_busy_cpu") / 100.0,
            idle_cpu: number("phantom.spread_idle_cpu") / 100.0,
            spread_delay: Duration::from_secs_f64(number("phantom.spread_delay")),
            gather_delay: Duration::from_secs_f64(number("phantom.gather_delay")),
        }
    }
}
