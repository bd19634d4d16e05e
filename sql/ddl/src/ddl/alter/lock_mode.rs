//! The table lock of each action of ALTER TABLE.
//!
//! See <https://www.postgresql.org/docs/15/sql-altertable.html>.

use sql_syntax::ddl::{AlterAction, ColumnHint, Detaching};
use sqlparser::ast::TableConstraint;
use txn::TableMode;

/// The mode that an action begins with.
pub(in crate::ddl) fn of(action: &AlterAction) -> TableMode {
    match action {
        // Statements that run with the old schema stay correct.
        AlterAction::ValidateConstraint(_)
        | AlterAction::ClusterOn(_)
        | AlterAction::SetOptions(_)
        | AlterAction::ResetOptions(_)
        | AlterAction::SetTablespace(_)
        | AlterAction::Hint { hint: ColumnHint::Statistics(_) | ColumnHint::Options(_) | ColumnHint::Reset(_), .. }
        | AlterAction::Attach { .. }
        | AlterAction::Detach { how: Detaching::Concurrently | Detaching::Finalize, .. }
        // These two may run as jobs, and take ACCESS EXCLUSIVE when they need it.
        | AlterAction::SetType { .. }
        | AlterAction::SetAccessMethod(_) => TableMode::ShareUpdateExclusive,
        // Triggers and foreign keys concern writers only.
        AlterAction::Triggers { .. } => TableMode::ShareRowExclusive,
        AlterAction::AddConstraint { constraint, .. } if matches!(**constraint, TableConstraint::ForeignKey(_)) => {
            TableMode::ShareRowExclusive
        }
        _ => TableMode::AccessExclusive,
    }
}
