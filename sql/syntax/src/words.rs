//! Enums that the parser and the catalog share. Their variants' names are stored. `privileges` has those of GRANT.

mod privileges;

pub use privileges::{ObjectKind, Privileges};

use lock_modes::LockMode;
use serde::{Deserialize, Serialize};
use sql_types::{Result, SqlError, SqlState};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnCommit {
    #[default]
    PreserveRows,
    DeleteRows,
    Drop,
}

/// A table's access method: the store that it lies in, with its indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableMethod {
    /// The LSM, under the name that PostgreSQL's clients expect.
    Heap,
    Btree,
}

impl TableMethod {
    pub fn named(name: &str) -> Result<TableMethod> {
        let (code, fault) = match name {
            "heap" | "lsm" => return Ok(TableMethod::Heap),
            "btree" => return Ok(TableMethod::Btree),
            "brin" | "gin" | "gist" | "hash" | "spgist" => {
                (SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "is not of type TABLE")
            }
            _ => (SqlState::UNDEFINED_OBJECT, "does not exist"),
        };
        Err(SqlError::new(code, format!("access method \"{name}\" {fault}")))
    }
}

/// How a replica identifies a changed row. An index says itself that it is meant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaIdentity {
    #[default]
    PrimaryKey,
    Index,
    Full,
    Nothing,
}

/// Whether the check of a constraint can wait for the end of the transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deferral {
    /// NOT DEFERRABLE. A unique key is checked row by row.
    #[default]
    Never,
    /// DEFERRABLE: at the end of each statement, unless SET CONSTRAINTS says otherwise.
    OnRequest,
    /// DEFERRABLE INITIALLY DEFERRED.
    Initially,
}

impl Deferral {
    pub fn is_deferrable(self) -> bool {
        self != Deferral::Never
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerTiming {
    Before,
    After,
    InsteadOf,
}

impl TriggerTiming {
    /// As CREATE TRIGGER says it.
    pub fn words(self) -> &'static str {
        match self {
            TriggerTiming::Before => "BEFORE",
            TriggerTiming::After => "AFTER",
            TriggerTiming::InsteadOf => "INSTEAD OF",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerEvent {
    Insert,
    Update,
    Delete,
    Truncate,
}

impl TriggerEvent {
    pub fn command(self) -> &'static str {
        match self {
            TriggerEvent::Insert => "INSERT",
            TriggerEvent::Update => "UPDATE",
            TriggerEvent::Delete => "DELETE",
            TriggerEvent::Truncate => "TRUNCATE",
        }
    }
}

/// In which sessions a trigger or a rule fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fires {
    #[default]
    Origin,
    /// Where `session_replication_role` is `replica`.
    Replica,
    Always,
}

impl Fires {
    /// `is_replica`: the session's `session_replication_role`.
    pub fn in_session(self, is_replica: bool) -> bool {
        self == Fires::Always || (self == Fires::Replica) == is_replica
    }
}

/// The statements that a policy is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyCommand {
    #[default]
    All,
    Select,
    Insert,
    Update,
    Delete,
}

impl PolicyCommand {
    /// All of them with their word and the letter of `pg_policy`.
    pub const ALL: [(PolicyCommand, &'static str, char); 5] = [
        (PolicyCommand::All, "ALL", '*'),
        (PolicyCommand::Select, "SELECT", 'r'),
        (PolicyCommand::Insert, "INSERT", 'a'),
        (PolicyCommand::Update, "UPDATE", 'w'),
        (PolicyCommand::Delete, "DELETE", 'd'),
    ];

    pub fn includes(self, command: PolicyCommand) -> bool {
        self == PolicyCommand::All || self == command
    }

    pub fn word_and_letter(self) -> (&'static str, char) {
        Self::ALL
            .iter()
            .find(|(known, ..)| *known == self)
            .map_or(("", ' '), |(_, word, letter)| (word, *letter))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FunctionLanguage {
    Sql,
    PlPgSql,
    /// The body is the name of a kernel. Only the server makes such functions.
    Internal,
}

/// Weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockStrength {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

impl LockStrength {
    /// As the clause is written.
    pub fn clause(self) -> &'static str {
        match self {
            LockStrength::KeyShare => "FOR KEY SHARE",
            LockStrength::Share => "FOR SHARE",
            LockStrength::NoKeyUpdate => "FOR NO KEY UPDATE",
            LockStrength::Update => "FOR UPDATE",
        }
    }
}

/// How a prepared transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Commit,
    Rollback,
}

impl From<LockStrength> for LockMode {
    fn from(strength: LockStrength) -> LockMode {
        match strength {
            LockStrength::KeyShare => LockMode::KeyShare,
            LockStrength::Share => LockMode::Share,
            LockStrength::NoKeyUpdate => LockMode::NoKeyUpdate,
            LockStrength::Update => LockMode::Update,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FamilyKind {
    Class,
    Family,
}

impl FamilyKind {
    pub fn word(self) -> &'static str {
        match self {
            FamilyKind::Class => "operator class",
            FamilyKind::Family => "operator family",
        }
    }

    pub fn catalog(self) -> &'static str {
        match self {
            FamilyKind::Class => "pg_opclass",
            FamilyKind::Family => "pg_opfamily",
        }
    }
}

/// What an operator family consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberKind {
    Operator,
    Function,
}

impl MemberKind {
    pub fn word(self) -> &'static str {
        match self {
            MemberKind::Operator => "operator",
            MemberKind::Function => "function",
        }
    }
}
