//! Statements that cannot run inside a transaction block, and those that may end one.

use crate::backup::{Restore, Restored};
use crate::definition::{AlterAction, Detaching, ObjectKind, Reindexed};
use crate::{Body, Definition, SessionStatement, Statement};
use sqlparser::ast::Statement as Ast;

/// Whether a statement is a body that may end transactions, or call a procedure that does.
pub fn may_end(statement: &Statement) -> bool {
    let Body::Definition(definition) = &statement.body else { return false };
    matches!(&**definition, Definition::Do(body) if body_may_end(body))
}

/// Whether a body may end the transaction, judging by its keywords.
pub fn body_may_end(body: &str) -> bool {
    let mut words = body.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.any(|word| ["commit", "rollback", "call"].iter().any(|end| word.eq_ignore_ascii_case(end)))
}

/// The name of a statement that runs outside transaction blocks only.
pub fn runs_alone(statement: &Statement) -> Option<&'static str> {
    match &statement.body {
        Body::Ddl(ast) => match &**ast {
            Ast::CreateIndex(create) if create.concurrently => Some("CREATE INDEX CONCURRENTLY"),
            _ => None,
        },
        Body::Definition(definition) => match &**definition {
            Definition::CreateDatabase { .. } => Some("CREATE DATABASE"),
            Definition::Restore(Restore { what: Restored::Database { .. }, .. }) => Some("RESTORE DATABASE"),
            Definition::Drop { kind: ObjectKind::Database, .. } => Some("DROP DATABASE"),
            Definition::Alter { actions, .. } => match actions[..] {
                [AlterAction::Detach { how: Detaching::Concurrently, .. }] => {
                    Some("ALTER TABLE ... DETACH CONCURRENTLY")
                }
                _ => None,
            },
            Definition::Cluster { table: None, .. } => Some("CLUSTER"),
            Definition::Drop { concurrently: true, .. } => Some("DROP INDEX CONCURRENTLY"),
            Definition::Reindex { what: Reindexed::Schema, .. } => Some("REINDEX SCHEMA"),
            Definition::Reindex { what: Reindexed::Database, .. } => Some("REINDEX DATABASE"),
            Definition::Reindex { what: Reindexed::System, .. } => Some("REINDEX SYSTEM"),
            Definition::Reindex { concurrently: true, .. } => Some("REINDEX CONCURRENTLY"),
            _ => None,
        },
        Body::Session(session) => match &**session {
            SessionStatement::Backup(backup) => Some(backup.tag()),
            SessionStatement::AlterSystem(_) => Some("ALTER SYSTEM"),
            SessionStatement::Vacuum { vacuum: true, .. } => Some("VACUUM"),
            _ => None,
        },
        _ => None,
    }
}
