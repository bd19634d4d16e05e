//! Sequences.

use super::AclItem;
use serde::{Deserialize, Serialize};
use sql_types::Oid;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SequenceDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    pub ty: Oid,
    pub start: i64,
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    pub cache: i64,
    pub cycle: bool,
    /// (table, column number) of `OWNED BY`.
    #[serde(default)]
    pub owned_by: Option<(Oid, i16)>,
    /// Set by ALTER SEQUENCE and RESTART: the sequence counts on from there, and a rollback of them
    /// brings the old count back.
    #[serde(default)]
    pub position: Option<SequencePosition>,
    /// The sequence is dropped with its session, and its state is not logged.
    #[serde(default)]
    pub temporary: bool,
    /// The sequence is shown and dumped as UNLOGGED, but is as durable as any other.
    #[serde(default)]
    pub unlogged: bool,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
}

impl SequenceDescriptor {
    /// The id of the row that stores the sequence's state.
    pub fn state(&self) -> Oid {
        self.position.map_or(self.oid, |position| position.state)
    }
}

/// The position at which a sequence restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SequencePosition {
    /// Names the row that keeps the count from then on.
    pub state: Oid,
    pub last: i64,
    /// Whether `last` has been given already.
    pub called: bool,
}
