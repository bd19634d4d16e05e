//! The settings that say when a table is analyzed automatically.

use super::value::parse_bool;
use super::{Defaults, find};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub struct AutoAnalyze {
    pub is_on: bool,
    /// The longest time that a table waits once it is due.
    pub naptime: Duration,
    /// Changed rows that make a table due: so many, and that share of its rows.
    pub threshold: f64,
    pub scale_factor: f64,
}

impl AutoAnalyze {
    pub fn of(defaults: &Defaults) -> AutoAnalyze {
        let value = |name: &str| {
            let id = find(name).expect("a setting of PostgreSQL's");
            defaults.known(id).map_or(id.definition().default, String::as_str)
        };
        let number = |name| value(name).parse::<f64>().expect("only numbers are accepted");
        AutoAnalyze {
            is_on: value("autovacuum") == "on",
            naptime: Duration::from_secs_f64(number("autovacuum_naptime")),
            threshold: number("autovacuum_analyze_threshold"),
            scale_factor: number("autovacuum_analyze_scale_factor"),
        }
    }

    /// With a table's storage parameters. These are stored as they were written: one that makes no sense is not used.
    pub fn under(mut self, options: &[(String, String)]) -> AutoAnalyze {
        for (name, value) in options {
            let number = || value.parse::<f64>().ok().filter(|number| *number >= 0.0);
            match name.as_str() {
                "autovacuum_enabled" => self.is_on &= parse_bool(value) != Some(false),
                "autovacuum_analyze_threshold" => self.threshold = number().unwrap_or(self.threshold),
                "autovacuum_analyze_scale_factor" => {
                    self.scale_factor = number().unwrap_or(self.scale_factor)
                }
                _ => {}
            }
        }
        self
    }
}
