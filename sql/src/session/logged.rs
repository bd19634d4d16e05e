//! What a front end calls in order to log statements.

use super::lifecycle::Session;
use sql_catalog::settings::Statements;
use sql_syntax::backup::BackupStatement;
use sql_syntax::{Body, DdlStatement, SessionStatement, Statement};
use sqlparser::ast::{SetExpr, Statement as Ast};

impl Session {
    /// Whether `log_statement` requests the statement.
    pub fn logs(&self, statement: &Statement) -> bool {
        let level = self.settings.live().log.statements;
        level != Statements::None && level >= self.min_to_log(statement)
    }

    /// The statement that Parse or PREPARE has given this name.
    pub fn statement_named(&self, name: &str) -> Option<&Statement> {
        self.statements.get(name).ok()?.statement.as_ref()
    }

    /// The statement of a portal.
    pub fn statement_of_portal(&self, name: &str) -> Option<&Statement> {
        self.portals.get(name).ok()?.prepared.statement.as_ref()
    }

    /// As PostgreSQL classifies: by the statement itself, whatever its functions and CTEs do.
    fn min_to_log(&self, statement: &Statement) -> Statements {
        match &statement.body {
            Body::Bindable(tree) if changes_rows(tree) => Statements::Mod,
            Body::Ddl(tree) if matches!(**tree, Ast::Truncate(_)) => Statements::Mod,
            Body::OwnDdl(it) if matches!(**it, DdlStatement::Do(_) | DdlStatement::Reindex { .. }) => {
                Statements::All
            }
            Body::Ddl(_) | Body::OwnDdl(_) | Body::Access(_) => Statements::Ddl,
            Body::Copy(copy) if copy.from => Statements::Mod,
            Body::Explain(explain) if explain.options.analyze => self.min_to_log(&explain.statement),
            Body::Session(session) => match &**session {
                SessionStatement::Backup(BackupStatement::Show(_)) => Statements::All,
                SessionStatement::AlterSystem(_) | SessionStatement::Backup(_) => Statements::Ddl,
                SessionStatement::Prepare { statement, .. } => self.min_to_log(statement),
                SessionStatement::Execute { name, .. } => {
                    // Parse can prepare an EXECUTE, even one of itself: only what can run is looked at.
                    let runs =
                        |named: &&Statement| !matches!(named.body, Body::Session(_) | Body::Explain(_));
                    self.statement_named(name).filter(runs).map_or(Statements::All, |it| self.min_to_log(it))
                }
                _ => Statements::All,
            },
            Body::Bindable(_) | Body::Copy(_) | Body::Explain(_) => Statements::All,
        }
    }
}

fn changes_rows(tree: &Ast) -> bool {
    match tree {
        Ast::Query(query) => {
            matches!(
                *query.body,
                SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_)
            )
        }
        other => matches!(other, Ast::Insert(_) | Ast::Update(_) | Ast::Delete(_) | Ast::Merge(_)),
    }
}
