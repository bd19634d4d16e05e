//! Locales and collations, whoever defines them: the registry, CREATE COLLATION or CREATE DATABASE.
//!
//! The operating system is never asked, so all nodes of a cluster agree. Its locale names are served by the compiled-in ICU data.

use crate::registry::Registry;
use crate::{Result, SqlError, SqlState};

/// A locale, by its provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Locale<'a> {
    /// Byte order, and only ASCII letters.
    C,
    /// `C.UTF-8`: byte order, and Unicode's letters.
    CUtf8,
    /// `PG_UNICODE_FAST`: the same, with Unicode's full case mapping.
    UnicodeFast,
    /// A name like `en_US.UTF-8`, without its encoding.
    Libc(&'a str),
    Icu(&'a str),
}

impl<'a> Locale<'a> {
    /// From a name that [`Locale::is_libc_name`] has accepted.
    pub fn libc(name: &'a str) -> Locale<'a> {
        match name.split_once('.') {
            None if matches!(name, "C" | "POSIX") => Locale::C,
            None => Locale::Libc(name),
            Some(("C", _)) => Locale::CUtf8,
            Some((language, _)) => Locale::Libc(language),
        }
    }

    /// Whether it is `C`, `POSIX`, or a language and territory that ICU knows, in no other encoding than UTF-8.
    pub fn is_libc_name(name: &str) -> bool {
        let is_utf8 = |encoding: &str| ["utf8", "utf-8"].iter().any(|own| own.eq_ignore_ascii_case(encoding));
        if name.split_once('.').is_some_and(|(_, encoding)| !is_utf8(encoding)) {
            return false;
        }
        let Locale::Libc(name) = Locale::libc(name) else { return true };
        let Some((language, territory)) = name.split_once('_') else { return false };
        let mut tags = Registry::get().collations().iter().filter_map(|row| match row.collation.collate {
            Locale::Icu(tag) => Some(tag),
            _ => None,
        });
        // ICU has a script between the two for some languages.
        tags.any(|tag| {
            tag.split('-').next() == Some(language) && tag.split('-').skip(1).last() == Some(territory)
        })
    }

    pub fn is_byte_order(self) -> bool {
        matches!(self, Locale::C | Locale::CUtf8 | Locale::UnicodeFast)
    }

    /// Its `ctype`, unless it changes the case of whole texts, as ICU does.
    pub fn simple_ctype(self) -> Option<Ctype> {
        (!matches!(self, Locale::Icu(_) | Locale::UnicodeFast)).then(|| self.ctype())
    }

    pub fn ctype(self) -> Ctype {
        match self {
            Locale::C => Ctype::Ascii,
            Locale::Libc(name) | Locale::Icu(name)
                if matches!(name.split(['_', '-', '@']).next(), Some("tr" | "az")) =>
            {
                Ctype::Turkic
            }
            _ => Ctype::Unicode,
        }
    }
}

/// The canonical name of a locale of the provider `builtin`, or 42809.
pub fn builtin_name(name: &str) -> Result<String> {
    match name {
        "C" | "C.UTF-8" | "PG_UNICODE_FAST" => Ok(name.to_owned()),
        "C.UTF8" => Ok("C.UTF-8".to_owned()),
        _ => Err(SqlError::new(
            SqlState::WRONG_OBJECT_TYPE,
            format!("invalid locale name \"{name}\" for builtin provider"),
        )),
    }
}

/// How texts are ordered, and which of their characters are letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Collation<'a> {
    pub collate: Locale<'a>,
    pub ctype: Locale<'a>,
    /// Whether only texts of the same bytes are equal.
    pub deterministic: bool,
}

impl<'a> Collation<'a> {
    pub const C: Collation<'static> = Collation { collate: Locale::C, ctype: Locale::C, deterministic: true };

    pub fn libc(collate: &'a str, ctype: &'a str) -> Collation<'a> {
        Collation { collate: Locale::libc(collate), ctype: Locale::libc(ctype), deterministic: true }
    }

    /// From a name that [`builtin_name`] has returned.
    pub fn builtin(name: &'a str) -> Collation<'a> {
        let locale = if name == "PG_UNICODE_FAST" { Locale::UnicodeFast } else { Locale::libc(name) };
        Collation { collate: locale, ctype: locale, deterministic: true }
    }

    pub fn icu(locale: &'a str) -> Collation<'a> {
        Collation { collate: Locale::Icu(locale), ctype: Locale::Icu(locale), deterministic: true }
    }
}

/// Letters and their cases, one character at a time, as the C library has them: `ß` has no upper case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ctype {
    Ascii,
    Unicode,
    /// The same, but `i` and `ı` are two letters.
    Turkic,
}

impl Ctype {
    pub fn is_alphanumeric(self, c: char) -> bool {
        if c.is_ascii() || self == Ctype::Ascii {
            return c.is_ascii_alphanumeric();
        }
        c.is_alphabetic() || crate::regex::Alphabet::Libc.is_word(c)
    }

    pub fn lower(self, c: char) -> char {
        match (self, c) {
            (Ctype::Turkic, 'I') => 'ı',
            (Ctype::Ascii, _) | (_, '\0'..='\x7f') => c.to_ascii_lowercase(),
            // Only `İ` has two, of which the second is its dot.
            _ => c.to_lowercase().next().unwrap_or(c),
        }
    }

    pub fn upper(self, c: char) -> char {
        match (self, c) {
            (Ctype::Turkic, 'i') => 'İ',
            (Ctype::Ascii, _) | (_, '\0'..='\x7f') => c.to_ascii_uppercase(),
            _ => Some(c.to_uppercase())
                .filter(|upper| upper.len() == 1)
                .and_then(|mut it| it.next())
                .unwrap_or(c),
        }
    }

    /// Whether the cases of a text are those of ASCII.
    #[inline]
    pub fn is_ascii_for(self, text: &str) -> bool {
        self == Ctype::Ascii || self == Ctype::Unicode && text.is_ascii()
    }

    pub fn lowercase(self, text: &str) -> String {
        if self.is_ascii_for(text) {
            return text.to_ascii_lowercase();
        }
        text.chars().map(|c| self.lower(c)).collect()
    }

    pub fn uppercase(self, text: &str) -> String {
        if self.is_ascii_for(text) {
            return text.to_ascii_uppercase();
        }
        text.chars().map(|c| self.upper(c)).collect()
    }

    /// Each run of letters and digits with its first one in upper case.
    pub fn initcap(self, text: &str) -> String {
        let mut inside = false;
        let capital = |c: char| {
            let shown = if inside { self.lower(c) } else { self.upper(c) };
            inside = self.is_alphanumeric(c);
            shown
        };
        text.chars().map(capital).collect()
    }
}
