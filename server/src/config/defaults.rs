//! `--set NAME=VALUE`: the default settings of client sessions.

use super::{ConfigError, wrong};
use sql::settings::{Context, SettingSource, Settings, find};

/// Names and values, each of which a superuser could give when connecting or with ALTER SYSTEM. Of two values of a name the later one counts.
pub(super) fn checked(spread: Option<&str>, pairs: &[String]) -> Result<Vec<(String, String)>, ConfigError> {
    let spread = spread.map(|mode| {
        one(&format!("phantom.spread={mode}"))
            .or_else(|_| wrong(format!("spread: \"{mode}\" is not auto, off or always")))
    });
    spread.into_iter().chain(pairs.iter().map(|pair| one(pair))).collect()
}

pub(super) fn one(pair: &str) -> Result<(String, String), ConfigError> {
    let Some((name, value)) = pair.split_once('=').map(|(name, value)| (name.trim(), value.trim())) else {
        return wrong(format!("set: \"{pair}\" is not of the form name=value"));
    };
    if find(name).is_some_and(|id| id.definition().is_of_one_session()) {
        return wrong(format!("set: \"{name}\" cannot be set for all sessions"));
    }
    let is_of_server = find(name)
        .map(|id| id.definition())
        .is_some_and(|it| matches!(it.context, Context::Sighup | Context::Postmaster) && it.acts());
    let source =
        if is_of_server { SettingSource::Server } else { SettingSource::Startup { superuser: true } };
    match Settings::preview(name, value, source) {
        Ok(_) => Ok((name.to_owned(), value.to_owned())),
        Err(error) => wrong(format!("set: {error}")),
    }
}
