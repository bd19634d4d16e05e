//! `pg_trgm`: text similarity by shared trigrams.
//!
//! A word is a run of letters and digits, in lower case, with two blanks before it and one after it. Letters are those of
//! the database's `LC_CTYPE`.

use super::args::{float4, invalid, text};
use super::{Caller, KernelContext, Table};
use sql_types::types::locale::Ctype;
use sql_types::types::{ArrayValue, Datum};
use sql_types::{Oid, Result, SqlError, SqlState, interrupt, memory};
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

/// Three characters of more than three bytes are hashed, by the variant of CRC-32 that PostgreSQL uses here.
fn trigram(characters: &[char]) -> Trigram {
    if let [a, b, c] = *characters
        && characters.iter().all(char::is_ascii)
    {
        return [a as u8, b as u8, c as u8];
    }
    let entry =
        |index: u32| (0..8).fold(index, |sum, _| sum >> 1 ^ if sum & 1 == 0 { 0 } else { 0xedb8_8320 });
    let text: String = characters.iter().collect();
    let sum = text.bytes().fold(u32::MAX, |sum, byte| entry(sum >> 24 ^ u32::from(byte)) ^ sum << 8);
    let [a, b, c, _] = (!sum).to_le_bytes();
    [a, b, c]
}

/// The trigrams of a text in their order; whether a word begins and ends with each.
fn in_order(value: &str, ctype: Ctype) -> Vec<(Trigram, bool, bool)> {
    let (mut found, mut padded) = (vec![], vec![' '; 2]);
    for word in value.split(|c| !ctype.is_alphanumeric(c)).filter(|word| !word.is_empty()) {
        padded.truncate(2);
        padded.extend(word.chars().map(|c| ctype.lower(c)).chain([' ']));
        let last = padded.len() - 3;
        found.extend(padded.windows(3).enumerate().map(|(at, w)| (trigram(w), at == 0, at == last)));
    }
    found
}

/// Has the order of the bytes, and compares faster.
/// Reserves the memory for the trigrams of some texts.
fn reserve(texts: &[Datum]) -> Result<memory::Reservation> {
    const BYTES_PER_CHARACTER: usize = 20;
    memory::reserve(BYTES_PER_CHARACTER * texts.iter().map(memory::bytes_of).sum::<usize>())
}

fn as_number(&[a, b, c]: &Trigram) -> u32 {
    u32::from_be_bytes([0, a, b, c])
}

/// The different trigrams of a text, sorted.
pub fn different(value: &str, ctype: Ctype) -> Vec<Trigram> {
    let mut all: Vec<Trigram> = in_order(value, ctype).into_iter().map(|(trigram, ..)| trigram).collect();
    all.sort_unstable_by_key(as_number);
    all.dedup();
    all
}

/// Trigrams that every text has which is LIKE or ILIKE a pattern, sorted. Beside a wildcard a word may go on, so it gets
/// no blanks there.
pub fn of_pattern(pattern: &str, ctype: Ctype) -> Vec<Trigram> {
    let (mut found, mut word, mut characters) = (vec![], vec![' '; 2], pattern.chars());
    let mut end = |word: &mut Vec<char>, behind: &str, before_next: &str| {
        if word.last().is_some_and(|c| *c != ' ') {
            word.extend(behind.chars());
            found.extend(word.windows(3).map(trigram));
        }
        *word = before_next.chars().collect();
    };
    while let Some(c) = characters.next() {
        match if c == '\\' { characters.next() } else { Some(c) } {
            // Whether such a pattern is an error depends on the text.
            None => return vec![],
            Some(_) if matches!(c, '%' | '_') => end(&mut word, "", ""),
            // ICU's lower case of a sigma depends on its place in the word.
            Some('σ' | 'ς' | 'Σ') if ctype != Ctype::Ascii => end(&mut word, "", ""),
            Some(letter) if ctype.is_alphanumeric(letter) => word.push(ctype.lower(letter)),
            Some(_) => end(&mut word, " ", "  "),
        }
    }
    end(&mut word, " ", "");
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

fn similarity(cx: &KernelContext<'_>, args: &[Datum]) -> Result<f32> {
    let (ctype, _memory) = (cx.caller.ctype(), reserve(args)?);
    let (one, other) = (different(text(&args[0])?, ctype), different(text(&args[1])?, ctype));
    if one.is_empty() || other.is_empty() {
        return Ok(0.0);
    }
    let shared = one
        .iter()
        .filter(|trigram| other.binary_search_by_key(&as_number(trigram), as_number).is_ok())
        .count();
    Ok(share(shared, one.len(), other.len()))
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
fn word_similarity(word: &str, text: &str, extent: Extent, ctype: Ctype) -> Result<f32> {
    let (word, text) = (different(word, ctype), in_order(text, ctype));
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
        interrupt::check(at - now.from)?;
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

fn show_trigrams(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let shown = |trigram @ [a, b, c]: Trigram| match trigram
        .iter()
        .all(|it| it.is_ascii_alphanumeric() || *it == b' ')
    {
        true => Datum::text(String::from_utf8_lossy(&trigram)),
        false => Datum::text(format!("0x{a:02x}{b:02x}{c:02x}")),
    };
    let _memory = reserve(args)?;
    let mut trigrams = different(text(&args[0])?, cx.caller.ctype());
    // PostgreSQL compares signed bytes.
    trigrams.sort_by_key(|trigram| trigram.map(u8::cast_signed));
    let items = trigrams.into_iter().map(shown).collect();
    Ok(Datum::Array(Arc::new(ArrayValue::of(Oid::TEXT, items))))
}

/// The similarity of the arguments: the first is the word unless `swapped`.
fn of_word(cx: &KernelContext<'_>, args: &[Datum], extent: Extent, swapped: bool) -> Result<f32> {
    let (one, other) = (text(&args[0])?, text(&args[1])?);
    let (word, text) = if swapped { (other, one) } else { (one, other) };
    let _memory = reserve(args)?;
    word_similarity(word, text, extent, cx.caller.ctype())
}

/// An operator that compares with a threshold.
macro_rules! reaches {
    ($name:literal, $extent:expr, $swapped:expr, $setting:expr) => {
        ($name, |cx, args| reaches(cx, of_word(cx, args, $extent, $swapped)?, $setting))
    };
}

macro_rules! distance {
    ($name:literal, $extent:expr, $swapped:expr) => {
        ($name, |cx, args| Ok(Datum::Float4(1.0 - of_word(cx, args, $extent, $swapped)?)))
    };
}

pub(crate) const TABLE: Table = &[
    ("set_limit", set_limit),
    ("show_limit", show_limit),
    ("show_trgm", show_trigrams),
    ("similarity", |cx, args| Ok(Datum::Float4(similarity(cx, args)?))),
    ("similarity_dist", |cx, args| Ok(Datum::Float4(1.0 - similarity(cx, args)?))),
    ("similarity_op", |cx, args| reaches(cx, similarity(cx, args)?, SIMILARITY)),
    ("word_similarity", |cx, args| Ok(Datum::Float4(of_word(cx, args, Extent::Any, false)?))),
    ("strict_word_similarity", |cx, args| Ok(Datum::Float4(of_word(cx, args, Extent::Words, false)?))),
    reaches!("word_similarity_op", Extent::Any, false, WORD),
    reaches!("word_similarity_commutator_op", Extent::Any, true, WORD),
    reaches!("strict_word_similarity_op", Extent::Words, false, STRICT),
    reaches!("strict_word_similarity_commutator_op", Extent::Words, true, STRICT),
    distance!("word_similarity_dist_op", Extent::Any, false),
    distance!("word_similarity_dist_commutator_op", Extent::Any, true),
    distance!("strict_word_similarity_dist_op", Extent::Words, false),
    distance!("strict_word_similarity_dist_commutator_op", Extent::Words, true),
];
