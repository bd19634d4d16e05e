//! Event triggers.

use serde::{Deserialize, Serialize};
use sql_syntax::words::Fires;
use sql_types::Oid;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EventTriggerDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub owner: Oid,
    pub event: DdlEvent,
    /// In upper case. Empty: every command.
    pub tags: Vec<String>,
    pub function: Oid,
    /// `None`: it is disabled.
    pub fires: Option<Fires>,
    pub comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DdlEvent {
    DdlCommandStart,
    SqlDrop,
    DdlCommandEnd,
    Login,
}

impl DdlEvent {
    pub const ALL: [DdlEvent; 4] =
        [DdlEvent::DdlCommandStart, DdlEvent::SqlDrop, DdlEvent::DdlCommandEnd, DdlEvent::Login];

    pub fn name(self) -> &'static str {
        match self {
            DdlEvent::DdlCommandStart => "ddl_command_start",
            DdlEvent::SqlDrop => "sql_drop",
            DdlEvent::DdlCommandEnd => "ddl_command_end",
            DdlEvent::Login => "login",
        }
    }
}

impl EventTriggerDescriptor {
    pub fn runs(&self, event: DdlEvent, tag: &str, is_replica: bool) -> bool {
        self.event == event
            && self.fires.is_some_and(|fires| fires.in_session(is_replica))
            && (self.tags.is_empty() || self.tags.iter().any(|own| own == tag))
    }
}
