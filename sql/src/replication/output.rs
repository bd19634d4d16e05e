//! What the output plugins share.

use super::pgoutput::Pgoutput;
use super::stream::Event;
use super::test_decoding::TestDecoding;
use super::wal2json::Wal2json;
use sql_bind::bind::Names;
use sql_runtime::capture::Selection;
use sql_runtime::node::slots::Plugin;
use sql_state::info::SessionInfo;
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::Lsn;

/// An option's name, and its value if it has one.
pub(super) type PluginOption = (String, Option<String>);

pub(super) struct Message {
    /// It is `None` if the message only prepares for the next one, so that a consumer must not confirm it.
    pub(super) lsn: Option<Lsn>,
    pub(super) data: Vec<u8>,
}

pub(super) trait OutputPlugin: Send + Sync {
    fn selection(&self) -> Selection;

    /// Whether its messages are no text.
    fn is_binary(&self) -> bool {
        false
    }

    /// Appends the messages of an event. A transaction without selected changes gives none.
    fn write(&mut self, event: &Event<'_>, info: &SessionInfo, out: &mut Vec<Message>) -> Result<()>;
}

pub(super) fn start(plugin: Plugin, options: &[PluginOption]) -> Result<Box<dyn OutputPlugin>> {
    Ok(match plugin {
        Plugin::Pgoutput => Box::new(Pgoutput::new(options)?),
        Plugin::Wal2json => Box::new(Wal2json::new(options)?),
        Plugin::TestDecoding => Box::new(TestDecoding::new(options)?),
    })
}

/// An option without a value is true.
pub(super) fn boolean((name, value): &PluginOption) -> Result<bool> {
    let parsed = value.as_deref().map_or(Some(true), sql_catalog::settings::boolean);
    parsed.ok_or_else(|| SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a Boolean value")))
}

pub(super) fn reject_repeated(options: &[PluginOption]) -> Result<()> {
    let mut seen = std::collections::HashSet::new();
    match options.iter().all(|(name, _)| seen.insert(name)) {
        true => Ok(()),
        false => Err(SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options")),
    }
}

pub(super) fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

/// Returns the `typnamespace` and `typname` of a type.
pub(super) fn type_name(names: &Names<'_>, ty: Oid) -> Result<(Oid, String)> {
    let builtin = || {
        let schema = names.catalog.schema_by_extension(ty).unwrap_or(Oid::PG_CATALOG);
        Registry::get().type_by_oid(ty).map(|row| (schema, row.name.to_owned()))
    };
    names.user_type(ty).or_else(builtin).ok_or_else(|| SqlError::internal(format!("no type with OID {ty}")))
}
