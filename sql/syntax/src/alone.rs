//! Statements that cannot run inside a transaction block, and those that may end one.

use crate::backup::{Restore, Restored};
use crate::ddl::{AlterAction, Detaching, ObjectKind, Reindexed};
use crate::{Body, DdlStatement, SessionStatement, Statement};
use sqlparser::ast::Statement as Ast;

/// Whether a statement is a body that may end transactions, or call a procedure that does.
pub fn may_end(statement: &Statement) -> bool {
    let Body::OwnDdl(definition) = &statement.body else { return false };
    matches!(&**definition, DdlStatement::Do(body) if body_may_end(body))
}

/// Whether a body may end the transaction, judging by its keywords.
pub fn body_may_end(body: &str) -> bool {
    let mut words = body.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.any(|word| ["commit", "rollback", "call"].iter().any(|end| word.eq_ignore_ascii_case(end)))
}

/// Whether DDL that `runs_alone` commits in steps or changes another server. The rest is undone with its transaction.
pub fn outlasts_rollback(statement: &Statement) -> bool {
    match &statement.body {
        Body::Ddl(ast) => matches!(&**ast, Ast::CreateIndex(create) if create.concurrently),
        Body::OwnDdl(definition) => matches!(
            &**definition,
            DdlStatement::CreateSubscription(_)
                | DdlStatement::Alter { .. }
                | DdlStatement::Drop { concurrently: true, .. }
                | DdlStatement::Reindex { concurrently: true, .. }
        ),
        _ => false,
    }
}

/// The name of a statement that runs outside transaction blocks only.
pub fn runs_alone(statement: &Statement) -> Option<&'static str> {
    match &statement.body {
        Body::Ddl(ast) => match &**ast {
            Ast::CreateIndex(create) if create.concurrently => Some("CREATE INDEX CONCURRENTLY"),
            _ => None,
        },
        Body::OwnDdl(definition) => match &**definition {
            DdlStatement::CreateDatabase { .. } => Some("CREATE DATABASE"),
            DdlStatement::Restore(Restore { what: Restored::Database { .. }, .. }) => {
                Some("RESTORE DATABASE")
            }
            DdlStatement::Drop { kind: ObjectKind::Database, .. } => Some("DROP DATABASE"),
            DdlStatement::CreateSubscription(create) if create.creates_slot() => {
                Some("CREATE SUBSCRIPTION ... WITH (create_slot = true)")
            }
            DdlStatement::CreateTablespace(_) => Some("CREATE TABLESPACE"),
            DdlStatement::Drop { kind: ObjectKind::Tablespace, .. } => Some("DROP TABLESPACE"),
            DdlStatement::Alter { actions, .. } => match actions[..] {
                [AlterAction::Subscription(ref change)] => change.connecting_command(),
                [AlterAction::Detach { how: Detaching::Concurrently, .. }] => {
                    Some("ALTER TABLE ... DETACH CONCURRENTLY")
                }
                _ => None,
            },
            DdlStatement::Cluster { table: None, .. } => Some("CLUSTER"),
            DdlStatement::Drop { concurrently: true, .. } => Some("DROP INDEX CONCURRENTLY"),
            DdlStatement::Reindex { what: Reindexed::Schema, .. } => Some("REINDEX SCHEMA"),
            DdlStatement::Reindex { what: Reindexed::Database, .. } => Some("REINDEX DATABASE"),
            DdlStatement::Reindex { what: Reindexed::System, .. } => Some("REINDEX SYSTEM"),
            DdlStatement::Reindex { concurrently: true, .. } => Some("REINDEX CONCURRENTLY"),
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
