//! The locale of a new database.

use sql_catalog::catalog::{DatabaseDescriptor, DatabaseLocale, Descriptor};
use sql_functions::check_locale;
use sql_runtime::access::ExecContext;
use sql_types::types::locale::{Locale, builtin_name};
use sql_types::{Result, SqlError, SqlState};

pub(super) const OPTIONS: [&str; 7] =
    ["locale", "lc_collate", "lc_ctype", "locale_provider", "icu_locale", "builtin_locale", "icu_rules"];

/// What the options do not name is the template's.
pub(super) fn chosen(
    options: &[(String, String)],
    template: &DatabaseDescriptor,
    cx: &ExecContext<'_>,
) -> Result<DatabaseLocale> {
    let given = |name: &str| options.iter().find(|(option, _)| option == name).map(|(_, value)| value);
    if given("icu_rules").is_some() {
        return Err(SqlError::not_built("ICU_RULES"));
    }
    let inherited = &template.locale;
    let libc = |name: &str, inherited: &String| match given(name).or(given("locale")).unwrap_or(inherited) {
        name if Locale::is_libc_name(name) => Ok(name.clone()),
        name => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("invalid locale name: \"{name}\""))),
    };
    let provider = given("locale_provider")
        .map_or_else(|| inherited.provider().0.to_owned(), |name| name.to_ascii_lowercase());
    if !matches!(&*provider, "libc" | "icu" | "builtin") {
        return Err(undefined(format!("unrecognized locale provider: {provider}")));
    }
    let (collate, ctype) = (libc("lc_collate", &inherited.collate)?, libc("lc_ctype", &inherited.ctype)?);
    let icu = match (provider == "icu", given("icu_locale")) {
        (false, None) => None,
        (false, Some(_)) => {
            return Err(undefined("ICU locale cannot be specified unless locale provider is ICU".into()));
        }
        (true, locale) => {
            let missing = || SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "ICU locale must be specified");
            let locale = locale.or(inherited.icu.as_ref()).ok_or_else(missing)?;
            check_locale(locale)?;
            Some(locale.clone())
        }
    };
    let builtin = match (provider == "builtin", given("builtin_locale")) {
        (false, None) => None,
        (false, Some(_)) => {
            return Err(undefined(
                "BUILTIN_LOCALE cannot be specified unless locale provider is builtin".into(),
            ));
        }
        (true, locale) => {
            let missing = || {
                SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "LOCALE or BUILTIN_LOCALE must be specified")
            };
            Some(builtin_name(
                locale.or(given("locale")).or(inherited.builtin.as_ref()).ok_or_else(missing)?,
            )?)
        }
    };
    let locale = DatabaseLocale { collate, ctype, icu, builtin };
    if has_objects(template, cx) {
        require_same(&locale, inherited)?;
    }
    Ok(locale)
}

fn undefined(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
}

/// Whether anything in it may have been computed under its locale. PostgreSQL assumes so of every database but `template0`.
fn has_objects(template: &DatabaseDescriptor, cx: &ExecContext<'_>) -> bool {
    cx.node.catalog.snapshot(template.oid).is_none_or(|inside| {
        let mut own = inside.objects().filter(|object| object.database() == template.oid);
        own.any(|object| matches!(**object, Descriptor::Table(_) | Descriptor::View(_) | Descriptor::Type(_)))
    })
}

fn require_same(new: &DatabaseLocale, template: &DatabaseLocale) -> Result<()> {
    let differs = |a: &str, b: &str| Locale::libc(a) != Locale::libc(b);
    let (what, ours, theirs) = match (&new.icu, &template.icu) {
        _ if differs(&new.collate, &template.collate) => ("collation", &*new.collate, &*template.collate),
        _ if differs(&new.ctype, &template.ctype) => ("LC_CTYPE", &*new.ctype, &*template.ctype),
        (Some(ours), Some(theirs)) if ours != theirs => ("ICU locale", &**ours, &**theirs),
        _ if new.provider() != template.provider() => {
            ("locale provider", new.provider().0, template.provider().0)
        }
        _ if let (Some(ours), Some(theirs)) = (&new.builtin, &template.builtin)
            && ours != theirs =>
        {
            ("builtin locale", &**ours, &**theirs)
        }
        _ => return Ok(()),
    };
    let message =
        format!("new {what} ({ours}) is incompatible with the {what} of the template database ({theirs})");
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
        .with_hint(format!("Use the same {what} as in the template database, or use template0 as template.")))
}
