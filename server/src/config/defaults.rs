//! `--set NAME=VALUE`: the default settings of client sessions.

use super::{ConfigError, wrong};
use sql::settings::{SettingSource, Settings, find};

/// Names and values, each of which a superuser could give when connecting. Of two values of a name the later one counts.
pub(super) fn checked(pairs: &[String]) -> Result<Vec<(String, String)>, ConfigError> {
    pairs.iter().map(|pair| one(pair)).collect()
}

pub(super) fn one(pair: &str) -> Result<(String, String), ConfigError> {
    let Some((name, value)) = pair.split_once('=').map(|(name, value)| (name.trim(), value.trim())) else {
        return wrong(format!("set: \"{pair}\" is not of the form name=value"));
    };
    if find(name).is_some_and(|id| id.definition().is_of_one_session()) {
        return wrong(format!("set: \"{name}\" cannot be set for all sessions"));
    }
    match Settings::preview(name, value, SettingSource::Startup { superuser: true }) {
        Ok(_) => Ok((name.to_owned(), value.to_owned())),
        Err(error) => wrong(format!("set: {error}")),
    }
}
