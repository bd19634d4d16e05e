//! The `name=value` options of a rule that describe its identity provider.

use crate::access::Method;
use std::fmt;

pub(super) const BIND_PASSWORD: &str = "ldapbindpasswd";
/// PostgreSQL has these.
const UNSUPPORTED: [&str; 3] = ["clientname", "validator", "delegate_ident_mapping"];

/// As they stand in the file.
#[derive(Clone, Default)]
pub(crate) struct ProviderOptions(pub(in crate::access) Vec<String>);

fn value_of<'o>(option: &'o str, name: &str) -> Option<&'o str> {
    option.strip_prefix(name)?.strip_prefix('=')
}

impl ProviderOptions {
    /// Removes an option. Its last value counts.
    pub(in crate::access) fn take(&mut self, name: &str) -> Option<String> {
        let value = self.0.iter().rev().find_map(|option| value_of(option, name)).map(str::to_owned);
        self.0.retain(|option| value_of(option, name).is_none());
        value
    }

    pub(super) fn require(&mut self, method: Method, name: &str) -> Result<String, String> {
        self.take(name).filter(|value| !value.is_empty()).ok_or_else(|| {
            format!("authentication method \"{}\" requires argument \"{name}\" to be set", method.name())
        })
    }

    /// Whether a word is left that no version of PostgreSQL takes.
    pub(super) fn has_unknown(&self) -> bool {
        self.0.iter().any(|option| UNSUPPORTED.iter().all(|name| value_of(option, name).is_none()))
    }

    /// Fails if an option is left.
    pub(super) fn finish(self) -> Result<(), String> {
        let Some(text) = self.0.first() else { return Ok(()) };
        Err(match text.split_once('=') {
            None => format!("authentication option not in name=value format: {text}"),
            Some((name, _)) if UNSUPPORTED.contains(&name) => {
                format!("authentication option \"{name}\" is not supported")
            }
            Some((name, _)) => format!("unrecognized authentication option name: \"{name}\""),
        })
    }

    pub(in crate::access) fn redacted(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|option| match value_of(option, BIND_PASSWORD) {
            Some(_) => format!("{BIND_PASSWORD}=********"),
            None => option.clone(),
        })
    }
}

impl fmt::Debug for ProviderOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.redacted()).finish()
    }
}
