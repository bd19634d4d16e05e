//! CREATE and ALTER COLLATION.

use super::names::{self, display, fold, new_schema, parts};
use super::{change, owner};
use sql_bind::bind::no_collation;
use sql_catalog::catalog::{CollationDescriptor, CollationProvider, Descriptor};
use sql_functions::check_locale;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, Parameters};
use sql_types::registry::Registry;
use sql_types::types::locale::{Locale, builtin_name};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use std::sync::Arc;

/// `version` lets PostgreSQL detect stored keys that are out of date; here the build determines them (`table::collated`).
const KNOWN: [&str; 7] = ["from", "locale", "lc_collate", "lc_ctype", "provider", "deterministic", "version"];

pub(super) async fn create(
    name: &ObjectName,
    if_not_exists: bool,
    given: &Parameters,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (schema, name) = names::target(name, cx)?;
    if given.has("rules") {
        return Err(SqlError::not_built("a collation with RULES"));
    }
    given.require_known("collation", &KNOWN)?;
    let (provider, deterministic) = match given.object("from") {
        Some(_) if given.beside(&["from"]).next().is_some() => {
            return Err(conflicting("FROM", "any other options"));
        }
        Some(other) => copied(other, cx)?,
        None => (provider(given)?, given.flag("deterministic")?.unwrap_or(true)),
    };
    check(&provider, deterministic)?;
    if let Some(existing) = cx.txn.catalog().snapshot().collation_in(schema, &name) {
        let encoding =
            if matches!(provider, CollationProvider::Libc { .. }) { " for encoding \"UTF8\"" } else { "" };
        let message = format!("collation \"{name}\"{encoding} already exists");
        if !if_not_exists {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        super::extension::member::reject_foreign(existing, cx)?;
        cx.notice(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping")));
        return Ok(());
    }
    let (oid, database, owner) = (cx.node.next_oid().await?, cx.info.database, cx.info.role);
    let collation =
        CollationDescriptor { oid, database, name, schema, owner, provider, deterministic, comment: None };
    change::create(cx, Descriptor::Collation(collation)).await
}

fn conflicting(one: &str, others: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options")
        .with_detail(format!("{one} cannot be specified together with {others}."))
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
}

fn provider(given: &Parameters) -> Result<CollationProvider> {
    if given.has("locale") && (given.has("lc_collate") || given.has("lc_ctype")) {
        return Err(conflicting("LOCALE", "LC_COLLATE or LC_CTYPE"));
    }
    let locale = |name: &str| {
        let found = given.text(name).or(given.text("locale")).map(str::to_owned);
        found.ok_or_else(|| invalid(format!("parameter \"{name}\" must be specified")))
    };
    match &*given.text("provider").unwrap_or("libc").to_ascii_lowercase() {
        "libc" => Ok(CollationProvider::Libc { collate: locale("lc_collate")?, ctype: locale("lc_ctype")? }),
        "icu" => Ok(CollationProvider::Icu { locale: locale("locale")? }),
        "builtin" => Ok(CollationProvider::Builtin { locale: builtin_name(&locale("locale")?)? }),
        other => Err(invalid(format!("unrecognized collation provider: {other}"))),
    }
}

/// The provider of another collation, and whether that is deterministic.
fn copied(name: &ObjectName, cx: &ExecContext<'_>) -> Result<(CollationProvider, bool)> {
    let oid = named(name, cx)?.ok_or_else(|| no_collation(&display(name)))?;
    if let Some(other) = cx.txn.catalog().snapshot().user_collation(oid) {
        return Ok((other.provider.clone(), other.deterministic));
    }
    let row = Registry::get().collation(oid).filter(|row| row.oid != Oid::DEFAULT_COLLATION);
    let row = row.ok_or_else(|| invalid("collation \"default\" cannot be copied".into()))?;
    let libc = |name: String| CollationProvider::Libc { collate: name.clone(), ctype: name };
    let provider = match row.collation.collate {
        Locale::Icu(locale) => CollationProvider::Icu { locale: locale.to_owned() },
        Locale::UnicodeFast => CollationProvider::Builtin { locale: "PG_UNICODE_FAST".to_owned() },
        Locale::CUtf8 if oid.is_newer_collation() => {
            CollationProvider::Builtin { locale: "C.UTF-8".to_owned() }
        }
        Locale::Libc(name) => libc(format!("{name}.utf8")),
        Locale::C | Locale::CUtf8 => libc(if row.name == "ucs_basic" { "C" } else { row.name }.to_owned()),
    };
    Ok((provider, true))
}

fn check(provider: &CollationProvider, deterministic: bool) -> Result<()> {
    match provider {
        CollationProvider::Icu { locale } => check_locale(locale),
        _ if !deterministic => {
            let message = "nondeterministic collations not supported with this provider";
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
        CollationProvider::Builtin { .. } => Ok(()),
        CollationProvider::Libc { collate, ctype } => {
            let unknown = [collate, ctype].into_iter().find(|name| !Locale::is_libc_name(name));
            let Some(name) = unknown else { return Ok(()) };
            let message = format!("could not create locale \"{name}\": No such file or directory");
            Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).with_detail(format!(
                "The operating system could not find any locale data for the locale name \"{name}\"."
            )))
        }
    }
}

fn named(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Option<Oid>> {
    let catalog = cx.txn.catalog().snapshot();
    Ok(match names::qualified(parts(name)?, cx)? {
        (Some(schema), name) => catalog.collation_in(names::usable_schema(&schema, cx)?, &name),
        (None, name) => catalog.collation_along(&cx.info.search_path, &name),
    })
}

/// The collation that a statement changes or drops.
pub(super) fn find(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Option<Arc<Descriptor>>> {
    let Some(oid) = named(name, cx)? else { return Ok(None) };
    let found = cx.txn.catalog().snapshot().get(oid).cloned();
    found.map(Some).ok_or_else(|| SqlError::not_built("changing a built-in collation"))
}

pub(super) async fn alter(name: &ObjectName, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let Some(Descriptor::Collation(mut collation)) = find(name, cx)?.as_deref().cloned() else {
        return Err(no_collation(&display(name)));
    };
    change::require_owner(cx, "collation", &collation.name, collation.owner)?;
    match action {
        AlterAction::Rename(to) => collation.name = fold(to),
        AlterAction::SetSchema(schema) => collation.schema = new_schema(schema, cx)?,
        AlterAction::OwnerTo(role) => {
            return owner::hand_over(Descriptor::Collation(collation), role, cx).await;
        }
        AlterAction::Update(_) => {
            cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, "version has not changed"));
            return Ok(());
        }
        _ => return Err(SqlError::new(SqlState::SYNTAX_ERROR, "a collation has no parts to rename")),
    }
    change::replace(cx, Descriptor::Collation(collation)).await
}
