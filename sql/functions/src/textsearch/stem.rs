//! Snowball dictionaries: a stemmer and a stop word list per language.
//!
//! The stemmers are those of the Snowball project (snowballstem.org, BSD-3-Clause), through `rust-stemmers`. The stop
//! words are NLTK's stopwords corpus, which NLTK took from PostgreSQL, through `stop-words` (MIT OR Apache-2.0).
//! `newer` has the stems of PostgreSQL 18. Results are stored in tsvectors and indexes, so those of a version never change, and
//! a database keeps its version (`Caller::stemmers`).

mod newer;

use rust_stemmers::{Algorithm, Stemmer};
use rustc_hash::FxHashSet;
use sql_types::version::PostgresVersion;
use std::borrow::Cow;
use std::cell::Cell;
use std::panic;
use std::sync::{Once, OnceLock};

/// PostgreSQL does not stem longer words, on which some stemmers are slow or recurse deeply.
const MAX_STEMMED_BYTES: usize = 1000;

static LANGUAGES: [Language; 18] = [
    Language::new("arabic", Algorithm::Arabic, None),
    Language::new("danish", Algorithm::Danish, Some("da")),
    Language::new("dutch", Algorithm::Dutch, Some("nl")),
    Language::new("english", Algorithm::English, Some("en")),
    Language::new("finnish", Algorithm::Finnish, Some("fi")),
    Language::new("french", Algorithm::French, Some("fr")),
    Language::new("german", Algorithm::German, Some("de")),
    Language::new("greek", Algorithm::Greek, None),
    Language::new("hungarian", Algorithm::Hungarian, Some("hu")),
    Language::new("italian", Algorithm::Italian, Some("it")),
    Language::new("norwegian", Algorithm::Norwegian, Some("no")),
    Language::new("portuguese", Algorithm::Portuguese, Some("pt")),
    Language::new("romanian", Algorithm::Romanian, None),
    Language::new("russian", Algorithm::Russian, Some("ru")),
    Language::new("spanish", Algorithm::Spanish, Some("es")),
    Language::new("swedish", Algorithm::Swedish, Some("sv")),
    Language::new("tamil", Algorithm::Tamil, None),
    Language::new("turkish", Algorithm::Turkish, Some("tr")),
];

/// Where the lists differ: the language, the words that only NLTK has, and those that only PostgreSQL 15 has.
/// NLTK also has English contractions, which are recognized by their apostrophe.
const STOP_WORD_DIFFERENCES: [(&str, &str, &str); 6] = [
    (
        "english",
        "ain aren couldn d didn doesn hadn hasn haven isn ll m ma mightn mustn needn o re shan shouldn \
         ve wasn weren won wouldn y",
        "",
    ),
    ("french", "ils les", ""),
    ("german", "dass unsere unserem unseren unseres", "unse unsem unsen unses"),
    ("hungarian", "elsõ elõ elõször elõtt õ õk õket", "első elő először előtt ő ők őket"),
    ("portuguese", "estar haver ser é", ""),
    ("spanish", "vosotras vosotros", "vosostras vosostros"),
];

/// The dictionary `NAME_stem` of the configuration `NAME`.
pub(crate) struct Language {
    name: &'static str,
    algorithm: Algorithm,
    /// The ISO 639-1 code of its stop word list, if PostgreSQL uses one.
    stop_list: Option<&'static str>,
    stop_words: OnceLock<FxHashSet<&'static str>>,
}

impl Language {
    const fn new(name: &'static str, algorithm: Algorithm, stop_list: Option<&'static str>) -> Language {
        Language { name, algorithm, stop_list, stop_words: OnceLock::new() }
    }

    pub(super) fn named(name: &str) -> Option<&'static Language> {
        LANGUAGES.iter().find(|language| language.name == name)
    }

    /// The dictionary that this language's configuration maps a word to.
    pub(super) fn for_word(&self, word: &str) -> &Language {
        match self.algorithm {
            Algorithm::Russian if word.is_ascii() => Language::named("english").expect("LANGUAGES has it"),
            _ => self,
        }
    }

    /// Returns the stem of a lowercase word, or `None` for a stop word.
    pub(super) fn stem(&self, word: &str, version: PostgresVersion) -> Option<String> {
        (!self.is_stop_word(word)).then(|| self.stem_of(word, version))
    }

    pub(super) fn is_stop_word(&self, word: &str) -> bool {
        self.stop_words.get_or_init(|| self.load_stop_words()).contains(word)
    }

    pub(super) fn stem_of(&self, word: &str, version: PostgresVersion) -> String {
        if word.len() > MAX_STEMMED_BYTES {
            word.to_owned()
        } else if version.behavior().has_newer_stemmers {
            newer::stem(self.algorithm, word, &|word| self.older_stem(word))
        } else {
            self.older_stem(word)
        }
    }

    fn older_stem(&self, word: &str) -> String {
        // PostgreSQL's newer Snowball treats the two Russian spellings as one.
        let folded = (self.algorithm == Algorithm::Russian).then(|| word.replace('ё', "е"));
        let word = folded.as_deref().unwrap_or(word);
        let stem = try_stem(self.algorithm, word);
        stem.filter(|stem| !stem.is_empty()).map_or_else(|| word.to_owned(), Into::into)
    }

    fn load_stop_words(&self) -> FxHashSet<&'static str> {
        let differences = STOP_WORD_DIFFERENCES.into_iter().find(|(name, ..)| *name == self.name);
        let (_, removed, added) = differences.unwrap_or_default();
        let nltk = self.stop_list.into_iter().flat_map(stop_words::get).copied();
        let common =
            nltk.filter(|word| !word.contains('\'') && !removed.split(' ').any(|other| other == *word));
        common.chain(added.split_whitespace()).collect()
    }
}

/// The Greek stemmer of rust-stemmers 1.2 slices out of bounds on a few words. Such a word stays unstemmed, in documents and
/// queries alike, so that it can still be stored and found. The panic is not printed: it would alarm an operator, and show the word.
fn try_stem(algorithm: Algorithm, word: &str) -> Option<Cow<'_, str>> {
    thread_local!(static EXPECTS_PANIC: Cell<bool> = const { Cell::new(false) });
    static HOOK: Once = Once::new();
    if algorithm == Algorithm::Greek {
        HOOK.call_once(|| {
            let report = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                if !EXPECTS_PANIC.get() {
                    report(info);
                }
            }));
        });
        EXPECTS_PANIC.set(true);
    }
    let stem = panic::catch_unwind(|| Stemmer::create(algorithm).stem(word)).ok();
    EXPECTS_PANIC.set(false);
    stem
}

#[cfg(test)]
mod tests {
    use super::*;

    fn english(word: &str) -> Option<String> {
        Language::named("english").unwrap().stem(word, PostgresVersion::V15)
    }

    #[test]
    fn english_lexemes_match_those_in_stored_indexes() {
        assert_eq!(english("cafés").as_deref(), Some("café"));
        assert_eq!(Language::named("english").unwrap().load_stop_words().len(), 127);
    }

    /// The results are those of `ts_lexize` in PostgreSQL 15 and 18.
    #[test]
    fn each_version_has_its_stems() {
        for (language, word, stems) in [
            ("english", "added", ["ad", "add"]),
            ("english", "offing", ["of", "off"]),
            ("english", "inned", ["in", "in"]),
            ("english", "afful", ["af", "af"]),
            ("english", "university", ["univers", "univers"]),
            ("german", "schülerinnen", ["schulerinn", "schul"]),
            ("german", "lehrerin", ["lehrerin", "lehr"]),
            ("german", "erin", ["erin", "erin"]),
            ("german", "nadeln", ["nadeln", "nadel"]),
            ("german", "kölns", ["koln", "kolns"]),
            ("german", "betriebssystem", ["betriebssyst", "betriebssystem"]),
            ("german", "schueler", ["schuel", "schul"]),
            ("german", "bauer", ["bau", "bau"]),
            ("german", "quelle", ["quell", "quell"]),
            ("italian", "divano", ["div", "divan"]),
            ("romanian", "abținuseți", ["abținuseț", "abținus"]),
            ("romanian", "aceştia", ["aceşt", "aceșt"]),
            ("swedish", "misströstade", ["misströst", "misströs"]),
            ("swedish", "röst", ["röst", "röst"]),
            ("swedish", "otröstlig", ["otröst", "otröst"]),
        ] {
            let stem = |version| Language::named(language).unwrap().stem_of(word, version);
            assert_eq!(PostgresVersion::ALL.map(stem), stems, "{word}");
        }
    }

    /// The results are those of `ts_lexize('english_stem', …)` in PostgreSQL 15.
    #[test]
    fn stems_as_postgres() {
        for (word, stem) in [
            ("running", "run"),
            ("foxes", "fox"),
            ("lazy", "lazi"),
            ("generously", "generous"),
            ("relational", "relat"),
            ("hopeful", "hope"),
            ("agreed", "agre"),
            ("happiness", "happi"),
            ("ties", "tie"),
            ("cries", "cri"),
            ("dying", "die"),
            ("sky", "sky"),
            ("controlled", "control"),
            ("nationality", "nation"),
            ("playing", "play"),
        ] {
            assert_eq!(english(word).as_deref(), Some(stem), "{word}");
        }
        assert_eq!(english("the"), None);
    }
}
