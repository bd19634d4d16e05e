//! `pg_trgm`: text similarity by shared trigrams.
//!
//! A word is a run of letters and digits, in lower case, with two blanks before it and one after it. Letters are those of
//! ASCII, as in collation C.

use super::args::{float4, invalid, text};
use super::{Caller, KernelContext, Table};
use sql_types::types::{ArrayValue, Datum};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

pub type Trigram = [u8; 3];

/// Which parts of the other text count as an extent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// Any trigrams that follow each other.
    Any,
    /// Whole words.
    Words,
}

/// Comparisons after which a text is too long to look for the best extent in it: about a second.
const MAX_STEPS: usize = 500_000_000;

/// The trigrams of a text in their order; whether a word begins and ends with each.
fn in_order(value: &str) -> Vec<(Trigram, bool, bool)> {
    let mut found = vec![];
    let words = value.as_bytes().split(|byte| !byte.is_ascii_alphanumeric());
    for word in words.filter(|word| !word.is_empty()) {
        let lower = word.iter().map(u8::to_ascii_lowercase);
        let padded: Vec<u8> = b"  ".iter().copied().chain(lower).chain([b' ']).collect();
        let last = padded.len() - 3;
        found.extend(padded.windows(3).enumerate().map(|(at, w)| ([w[0], w[1], w[2]], at == 0, at == last)));
    }
    found
}

/// The different trigrams of a text, sorted.
pub fn different(value: &str) -> Vec<Trigram> {
    let mut all: Vec<Trigram> = in_order(value).into_iter().map(|(trigram, ..)| trigram).collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// Trigrams that every text has which is LIKE or ILIKE a pattern, sorted. Beside a wildcard a word may go on, so it gets
/// no blanks there.
pub fn of_pattern(pattern: &str) -> Vec<Trigram> {
    let (mut found, mut word, mut bytes) = (vec![], b"  ".to_vec(), pattern.bytes());
    let mut end = |word: &mut Vec<u8>, behind: &[u8], before_next: &[u8]| {
        if word.last().is_some_and(u8::is_ascii_alphanumeric) {
            word.extend_from_slice(behind);
            found.extend(word.windows(3).map(|w| [w[0], w[1], w[2]]));
        }
        before_next.clone_into(word);
    };
    while let Some(byte) = bytes.next() {
        match if byte == b'\\' { bytes.next() } else { Some(byte) } {
            // Whether such a pattern is an error depends on the text.
            None => return vec![],
            Some(_) if matches!(byte, b'%' | b'_') => end(&mut word, b"", b""),
            Some(letter) if letter.is_ascii_alphanumeric() => word.push(letter.to_ascii_lowercase()),
            Some(_) => end(&mut word, b" ", b"  "),
        }
    }
    end(&mut word, b" ", b"");
    found.sort_unstable();
    found.dedup();
    found
}

/// How many of a text's different trigrams another one has at least, if it or an extent of it reaches a threshold.
pub fn fewest_shared(different: usize, threshold: f64) -> usize {
    let is_enough = |shared: &usize| f64::from(share(*shared, different, *shared)) >= threshold;
    (0..=different).find(is_enough).unwrap_or(different + 1)
}

/// The shared ones as a part of all.
fn share(shared: usize, one: usize, other: usize) -> f32 {
    match one + other - shared {
        0 => 0.0,
        all => shared as f32 / all as f32,
    }
}

fn similarity(one: &str, other: &str) -> f32 {
    let (one, other) = (different(one), different(other));
    if one.is_empty() || other.is_empty() {
        return 0.0;
    }
    let shared = one.iter().filter(|trigram| other.binary_search(trigram).is_ok()).count();
    share(shared, one.len(), other.len())
}

/// An extent of trigrams that grows at its end and shrinks at its beginning.
#[derive(Clone, Copy)]
struct Window {
    /// The first trigram in it.
    from: usize,
    /// Different trigrams in it, and those of them that the word has.
    different: usize,
    shared: usize,
}

/// The greatest similarity between a word and any extent of a text.
///
/// From each place where an extent may end, its beginning moves to where the extent is best; later extents begin no earlier.
fn word_similarity(word: &str, text: &str, extent: Extent) -> Result<f32> {
    let (word, text) = (different(word), in_order(text));
    let mut kinds: Vec<Trigram> = text.iter().map(|(trigram, ..)| *trigram).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let is_shared: Vec<bool> = kinds.iter().map(|kind| word.binary_search(kind).is_ok()).collect();
    let kind_of = |(trigram, ..): &(Trigram, bool, bool)| kinds.binary_search(trigram).unwrap_or_default();
    let places: Vec<usize> = text.iter().map(kind_of).collect();
    // Where the extent has each kind for the last time.
    let mut last: Vec<Option<usize>> = vec![None; kinds.len()];
    let mut window = (extent == Extent::Words).then_some(Window { from: 0, different: 0, shared: 0 });
    let (mut best, mut steps) = (0.0f32, 0);
    for (at, kind) in places.iter().copied().enumerate() {
        if window.is_some() || is_shared[kind] {
            if last[kind].is_none()
                && let Some(window) = &mut window
            {
                window.different += 1;
                window.shared += usize::from(is_shared[kind]);
            }
            last[kind] = Some(at);
        }
        let may_end = if extent == Extent::Words { text[at].2 } else { is_shared[kind] };
        if !may_end {
            continue;
        }
        let now = window.get_or_insert(Window { from: at, different: 1, shared: 1 });
        steps += at - now.from;
        if steps > MAX_STEPS {
            let message = "the text is too long to look for a similar part of it";
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let mut likeness = share(now.shared, word.len(), now.different);
        let (began, mut shorter) = (now.from, *now);
        while shorter.from <= at {
            if extent == Extent::Any || text[shorter.from].1 {
                let its = share(shorter.shared, word.len(), shorter.different);
                if its > likeness {
                    likeness = its;
                    *now = shorter;
                }
            }
            let first = places[shorter.from];
            if last[first] == Some(shorter.from) {
                shorter.different -= 1;
                shorter.shared -= usize::from(is_shared[first]);
            }
            shorter.from += 1;
        }
        best = best.max(likeness);
        for gone in began..now.from {
            if last[places[gone]] == Some(gone) {
                last[places[gone]] = None;
            }
        }
    }
    Ok(best)
}

/// The similarity threshold in a setting.
pub fn threshold(caller: &dyn Caller, setting: &str) -> f64 {
    caller.setting(setting).and_then(|value| value.parse().ok()).unwrap_or_default()
}

fn reaches(cx: &KernelContext<'_>, likeness: f32, setting: &str) -> Result<Datum> {
    Ok(Datum::Bool(f64::from(likeness) >= threshold(cx.caller, setting)))
}

/// The settings with the thresholds of `%`, `<%` and `<<%`.
pub const SIMILARITY: &str = "pg_trgm.similarity_threshold";
pub const WORD: &str = "pg_trgm.word_similarity_threshold";
pub const STRICT: &str = "pg_trgm.strict_word_similarity_threshold";

fn set_limit(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let limit = float4(&args[0])?;
    if !(0.0..=1.0).contains(&limit) {
        let shown = sql_types::types::float::format_general(f64::from(limit), 6);
        let message = format!("{shown} is outside the valid range for parameter \"{SIMILARITY}\" (0 .. 1)");
        return Err(invalid(message));
    }
    cx.caller.set(SIMILARITY, limit.to_string());
    Ok(args[0].clone())
}

fn show_limit(cx: &KernelContext<'_>, _: &[Datum]) -> Result<Datum> {
    Ok(Datum::Float4(threshold(cx.caller, SIMILARITY) as f32))
}

fn show_trigrams(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let shown = |trigram: Trigram| Datum::text(String::from_utf8_lossy(&trigram));
    let items = different(text(&args[0])?).into_iter().map(shown).collect();
    Ok(Datum::Array(Arc::new(ArrayValue::of(Oid::TEXT, items))))
}

/// The similarity of the arguments: the first is the word unless `swapped`.
fn of_word(args: &[Datum], extent: Extent, swapped: bool) -> Result<f32> {
    let (one, other) = (text(&args[0])?, text(&args[1])?);
    if swapped { word_similarity(other, one, extent) } else { word_similarity(one, other, extent) }
}

/// An operator that compares with a threshold.
macro_rules! reaches {
    ($name:literal, $extent:expr, $swapped:expr, $setting:expr) => {
        ($name, |cx, args| reaches(cx, of_word(args, $extent, $swapped)?, $setting))
    };
}

macro_rules! distance {
    ($name:literal, $extent:expr, $swapped:expr) => {
        ($name, |_, args| Ok(Datum::Float4(1.0 - of_word(args, $extent, $swapped)?)))
    };
}

pub(crate) const TABLE: Table = &[
    ("set_limit", set_limit),
    ("show_limit", show_limit),
    ("show_trgm", show_trigrams),
    ("similarity", |_, args| Ok(Datum::Float4(similarity(text(&args[0])?, text(&args[1])?)))),
    ("similarity_dist", |_, args| Ok(Datum::Float4(1.0 - similarity(text(&args[0])?, text(&args[1])?)))),
    ("similarity_op", |cx, args| reaches(cx, similarity(text(&args[0])?, text(&args[1])?), SIMILARITY)),
    ("word_similarity", |_, args| Ok(Datum::Float4(of_word(args, Extent::Any, false)?))),
    ("strict_word_similarity", |_, args| Ok(Datum::Float4(of_word(args, Extent::Words, false)?))),
    reaches!("word_similarity_op", Extent::Any, false, WORD),
    reaches!("word_similarity_commutator_op", Extent::Any, true, WORD),
    reaches!("strict_word_similarity_op", Extent::Words, false, STRICT),
    reaches!("strict_word_similarity_commutator_op", Extent::Words, true, STRICT),
    distance!("word_similarity_dist_op", Extent::Any, false),
    distance!("word_similarity_dist_commutator_op", Extent::Any, true),
    distance!("strict_word_similarity_dist_op", Extent::Words, false),
    distance!("strict_word_similarity_dist_commutator_op", Extent::Words, true),
];
