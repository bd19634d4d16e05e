//! The locale of the first databases.

use super::{ConfigError, wrong};
use sql::catalog::DatabaseLocale;
use sql::functions::check_locale;
use sql::types::locale::Locale;

/// It sorts by bytes, as fast as `C`, and knows the letters of all scripts.
const DEFAULT: &str = "C.UTF-8";

pub(super) fn checked(locale: Option<String>, icu: Option<String>) -> Result<DatabaseLocale, ConfigError> {
    let name = locale.unwrap_or_else(|| DEFAULT.to_owned());
    if !Locale::is_libc_name(&name) {
        return wrong(format!("locale: \"{name}\" is not C, C.UTF-8 or a name like en_US.UTF-8"));
    }
    if let Some(Err(error)) = icu.as_deref().map(check_locale) {
        return wrong(format!("icu-locale: {error}"));
    }
    Ok(DatabaseLocale { collate: name.clone(), ctype: name, icu, builtin: None })
}
