//! Reads the settings that say when range leaders spread over the nodes of a cluster.

use cluster::placement::leaders::{SpreadMode, SpreadSettings};
use sql::node::SqlNode;
use sql::settings::find;
use std::time::Duration;

pub(super) fn settings(sql: &SqlNode) -> SpreadSettings {
    let defaults = sql.system.defaults().1;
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
