//! From the name of an ICU locale to its collator: `de-u-co-phonebk`, or the older `de_DE@collation=phonebook`.

use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_collator::{Collator, CollatorBorrowed};
use icu_locale_core::LanguageIdentifier;
use parking_lot::RwLock;
use rustc_hash::FxHashMap;
use sql_types::types::locale::Locale;
use sql_types::{Result, SqlError};
use std::sync::{Arc, LazyLock};

/// Maximum number of cached locales. One more clears the cache.
const MAX_CACHED: usize = 2000;

/// The GNU C library looks at blanks, punctuation and symbols only where texts are otherwise equal. Indexes store these keys.
const LIKE_LIBC: &str = "@ka=shifted;kv=symbol;ks=level4";

type Cache = LazyLock<RwLock<FxHashMap<String, Arc<Language>>>>;

pub(super) struct Language {
    pub(super) id: LanguageIdentifier,
    pub(super) collator: CollatorBorrowed<'static>,
}

impl Language {
    /// `None` for a locale in byte order.
    pub(super) fn of(locale: Locale<'_>) -> Result<Option<Arc<Language>>> {
        static ICU: Cache = LazyLock::new(RwLock::default);
        static LIBC: Cache = LazyLock::new(RwLock::default);
        match locale {
            Locale::C | Locale::CUtf8 | Locale::UnicodeFast => Ok(None),
            Locale::Libc(name) => Language::cached(&LIBC, name, LIKE_LIBC).map(Some),
            Locale::Icu(name) => Language::cached(&ICU, name, "").map(Some),
        }
    }

    fn cached(cache: &Cache, locale: &str, keywords: &str) -> Result<Arc<Language>> {
        if let Some(known) = cache.read().get(locale) {
            return Ok(known.clone());
        }
        let made = load(&format!("{locale}{keywords}"));
        let made = made.ok_or_else(|| SqlError::not_built(format!("ICU locale \"{locale}\"")))?;
        let mut cache = cache.write();
        if cache.len() >= MAX_CACHED {
            cache.clear();
        }
        Ok(cache.entry(locale.to_owned()).or_insert(Arc::new(made)).clone())
    }
}

/// 0A000 for a locale that is not understood in all its parts.
pub fn check_locale(locale: &str) -> Result<()> {
    Language::of(Locale::Icu(locale)).map(drop)
}

fn load(name: &str) -> Option<Language> {
    let locale = icu_locale_core::Locale::try_from_str(&language_tag(name)).ok()?;
    let mut options = CollatorOptions::default();
    for (key, value) in locale.extensions.unicode.keywords.iter() {
        match (key.as_str(), &*value.to_string()) {
            ("ks", "level1") => options.strength = Some(Strength::Primary),
            ("ks", "level2") => options.strength = Some(Strength::Secondary),
            ("ks", "level3") => options.strength = Some(Strength::Tertiary),
            ("ks", "level4") => options.strength = Some(Strength::Quaternary),
            ("ks", "identic") => options.strength = Some(Strength::Identical),
            ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
            ("ka", "noignore") => options.alternate_handling = Some(AlternateHandling::NonIgnorable),
            ("kc", "" | "true") => options.case_level = Some(CaseLevel::On),
            ("kc", "false") => options.case_level = Some(CaseLevel::Off),
            ("kv", "space") => options.max_variable = Some(MaxVariable::Space),
            ("kv", "punct") => options.max_variable = Some(MaxVariable::Punctuation),
            ("kv", "symbol") => options.max_variable = Some(MaxVariable::Symbol),
            ("kv", "currency") => options.max_variable = Some(MaxVariable::Currency),
            // The collator reads these from the locale, and it always normalizes.
            ("co" | "kf" | "kn" | "kk" | "va", _) => {}
            _ => return None,
        }
    }
    let collator = Collator::try_new((&locale).into(), options).ok()?;
    Some(Language { id: locale.id, collator })
}

/// A name of either form as a BCP 47 tag.
fn language_tag(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    let (language, keywords) = name.split_once('@').unwrap_or((&name, ""));
    let language =
        language.split_once('.').map_or(language, |(language, _encoding)| language).replace('_', "-");
    let language = if matches!(&*language, "" | "root") { "und" } else { &language };
    let keywords: Vec<&str> = keywords.split_terminator([';', '=']).map(abbreviated).collect();
    if keywords.is_empty() { language.to_owned() } else { format!("{language}-u-{}", keywords.join("-")) }
}

fn abbreviated(word: &str) -> &str {
    match word {
        "collation" => "co",
        "colalternate" => "ka",
        "colcasefirst" => "kf",
        "colcaselevel" => "kc",
        "colnormalization" => "kk",
        "colnumeric" => "kn",
        "colstrength" => "ks",
        "phonebook" => "phonebk",
        "traditional" => "trad",
        "non-ignorable" => "noignore",
        "primary" => "level1",
        "secondary" => "level2",
        "tertiary" => "level3",
        "quaternary" => "level4",
        "identical" => "identic",
        "yes" => "true",
        "no" => "false",
        other => other,
    }
}
