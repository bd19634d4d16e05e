//! Languages: who may use them, and the extension `plpgsql`, which dumps of PostgreSQL 10 and older drop, create and comment.

use sql_catalog::catalog::{BuiltinClass, BuiltinDescriptor, Descriptor, PLPGSQL_EXTENSION};
use sql_catalog::privilege::builtin::require_builtin;
use sql_runtime::access::ExecContext;
use sql_syntax::words::{FunctionLanguage, Privileges};
use sql_types::registry::extension::PLPGSQL;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{builtin, change};

fn named(name: &str, cx: &ExecContext<'_>) -> Result<BuiltinDescriptor> {
    let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist"));
    cx.txn.catalog().snapshot().language(name).ok_or_else(missing)
}

/// The language of a GRANT or REVOKE.
pub(super) fn trusted(name: &str, cx: &ExecContext<'_>) -> Result<BuiltinDescriptor> {
    if matches!(name, "c" | "internal") {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("language \"{name}\" is not trusted"))
            .with_detail("GRANT and REVOKE are not allowed on untrusted languages, because only superusers can use untrusted languages."));
    }
    named(name, cx)
}

/// Fails unless the database has the language and the role may write code in it.
pub fn require_usage(language: FunctionLanguage, cx: &ExecContext<'_>) -> Result<()> {
    if language == FunctionLanguage::Internal {
        return super::role::reject_superuser(cx, "permission denied for language internal");
    }
    let name = if language == FunctionLanguage::PlPgSql { PLPGSQL.name } else { "sql" };
    require_builtin(cx.txn.catalog().snapshot(), cx.info.role, &named(name, cx)?, Privileges::USAGE)
}

/// Whether an extension's name is that of PL/pgSQL, and the database has it.
pub(super) fn is_plpgsql(extension: &str, cx: &ExecContext<'_>) -> bool {
    extension == PLPGSQL.name && cx.txn.catalog().snapshot().has_plpgsql()
}

pub(super) fn require_owner(cx: &ExecContext<'_>) -> Result<()> {
    change::require_owner(cx, "extension", PLPGSQL.name, Oid::BOOTSTRAP_ROLE)
}

fn extension(cx: &ExecContext<'_>) -> Result<BuiltinDescriptor> {
    let found = cx.txn.catalog().snapshot().builtin(BuiltinClass::Extension, PLPGSQL_EXTENSION);
    found.ok_or_else(|| SqlError::internal("PL/pgSQL is not built in"))
}

pub(super) async fn comment_plpgsql(comment: Option<String>, cx: &mut ExecContext<'_>) -> Result<()> {
    require_owner(cx)?;
    match extension(cx)? {
        same if same.comment == comment => Ok(()),
        other => builtin::store(BuiltinDescriptor { comment, ..other }, cx).await,
    }
}

/// Its functions are gone.
pub(super) async fn drop_plpgsql(cx: &mut ExecContext<'_>) -> Result<()> {
    builtin::store(BuiltinDescriptor { dropped: true, comment: None, ..extension(cx)? }, cx).await
}

/// It comes back as it ships.
pub(super) async fn create_plpgsql(cx: &mut ExecContext<'_>) -> Result<()> {
    change::remove(cx, &Descriptor::Builtin(extension(cx)?)).await
}
