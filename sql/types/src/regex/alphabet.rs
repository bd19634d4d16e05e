//! Character classes and cases: those of ASCII under collation C, those of Unicode under the others.

use super::tree::Set;
use crate::types::locale::Locale;
use std::sync::{LazyLock, OnceLock};

/// Which characters have a class and a case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Alphabet {
    #[default]
    Ascii,
    /// As ICU defines them.
    Unicode,
    /// As the GNU C library does: symbols are punctuation, and the digits of other scripts are letters.
    Libc,
}

const UNICODE_WORD: &str = r"[\p{L}\p{Nd}_]";

/// The classes that depend on the collation, by general category as ICU defines them.
const UNICODE_CLASSES: [(&str, &str); 10] = [
    ("word", UNICODE_WORD),
    ("alnum", r"[\p{L}\p{Nd}]"),
    ("alpha", r"\p{L}"),
    ("digit", r"\p{Nd}"),
    ("graph", r"[\p{L}\p{M}\p{N}\p{P}\p{S}\p{Co}]"),
    ("lower", r"\p{Ll}"),
    ("print", r"[\p{L}\p{M}\p{N}\p{P}\p{S}\p{Z}]"),
    ("punct", r"\p{P}"),
    ("space", r"[\p{Z}\x09-\x0d\x1c-\x1f\x85]"),
    ("upper", r"\p{Lu}"),
];

const LIBC_WORD: &str = r"[\p{Alphabetic}\p{Nd}_]";

/// The same classes, in the same order.
const LIBC_CLASSES: [&str; UNICODE_CLASSES.len()] = [
    LIBC_WORD,
    r"[\p{Alphabetic}\p{Nd}]",
    r"[\p{Alphabetic}[\p{Nd}&&[^0-9]]]",
    r"[0-9]",
    r"[[^\p{Cc}\p{Cn}\p{Z}]\x{a0}\x{2007}\x{202f}]",
    r"\p{Lowercase}",
    r"[^\p{Cc}\p{Cn}\p{Zl}\p{Zp}]",
    r"[[^\p{Alphabetic}\p{Nd}\p{Cc}\p{Cn}\p{Z}]\x{a0}\x{2007}\x{202f}]",
    r"[[\p{Z}&&[^\x{a0}\x{2007}\x{202f}]]\x09-\x0d]",
    r"[\p{Uppercase}\p{Lt}]",
];

impl Alphabet {
    pub fn of(ctype: Locale<'_>) -> Alphabet {
        match ctype {
            Locale::C => Alphabet::Ascii,
            Locale::CUtf8 | Locale::Libc(_) => Alphabet::Libc,
            Locale::UnicodeFast | Locale::Icu(_) => Alphabet::Unicode,
        }
    }

    pub(super) fn class(self, name: &str) -> Option<Set> {
        unicode_class(self, name).cloned().or_else(|| ascii_class(name))
    }

    /// `\d`, `\s`, `\w` and their opposites.
    pub(super) fn shorthand(self, letter: char) -> Set {
        let name = match letter.to_ascii_lowercase() {
            'd' => "digit",
            's' => "space",
            _ => "word",
        };
        let set = self.class(name).unwrap_or_else(|| Set::new(Vec::new()));
        if letter.is_ascii_uppercase() { set.complement() } else { set }
    }

    pub(crate) fn is_word(self, c: char) -> bool {
        if c.is_ascii() {
            return c.is_ascii_alphanumeric() || c == '_';
        }
        unicode_class(self, "word").is_some_and(|set| set.contains(c))
    }

    /// The characters of a word, in the notation of the `fancy-regex` crate.
    pub(super) fn word_pattern(self) -> &'static str {
        match self {
            Alphabet::Ascii => "[0-9A-Za-z_]",
            Alphabet::Unicode => UNICODE_WORD,
            Alphabet::Libc => LIBC_WORD,
        }
    }

    /// The set with both cases of each letter.
    pub(super) fn fold_case(self, set: &Set) -> Set {
        if self == Alphabet::Ascii {
            return set.fold_case();
        }
        let mut ranges = set.ranges().to_vec();
        for (from, to) in set.ranges() {
            let pairs = &OTHER_CASES[OTHER_CASES.partition_point(|(c, _)| c < from)..];
            ranges.extend(pairs.iter().take_while(|(c, _)| c <= to).map(|(_, other)| (*other, *other)));
        }
        Set::new(ranges)
    }
}

/// Each letter with its other case where that is one character, sorted.
static OTHER_CASES: LazyLock<Vec<(u32, u32)>> = LazyLock::new(|| {
    let pairs = |c: char| {
        let mut upper = c.to_uppercase();
        let upper = if upper.len() == 1 { upper.next() } else { None };
        c.to_lowercase().take(1).chain(upper).map(move |other| (c as u32, other as u32))
    };
    // Only the first two planes have cases.
    ('\0'..='\u{1ffff}').flat_map(pairs).filter(|(c, other)| c != other).collect()
});

/// The crate does not show its tables, so a class is found once by a search through all characters.
fn unicode_class(alphabet: Alphabet, name: &str) -> Option<&'static Set> {
    const COUNT: usize = UNICODE_CLASSES.len();
    static SETS: [OnceLock<Set>; 2 * COUNT] = [const { OnceLock::new() }; 2 * COUNT];
    let place = || UNICODE_CLASSES.iter().position(|(own, _)| *own == name);
    let (at, class) = match alphabet {
        Alphabet::Ascii => return None,
        Alphabet::Unicode => place().map(|at| (at, UNICODE_CLASSES[at].1))?,
        Alphabet::Libc => place().map(|at| (COUNT + at, LIBC_CLASSES[at]))?,
    };
    Some(SETS[at].get_or_init(|| {
        let runs = fancy_regex::Regex::new(&format!("{class}+")).expect("the classes are valid patterns");
        let all: String = ('\0'..=char::MAX).collect();
        let ranges = runs.find_iter(all.as_str()).filter_map(|run| {
            let run = run.expect("a class needs no backtracking").as_str();
            Some((run.chars().next()? as u32, run.chars().next_back()? as u32))
        });
        Set::new(ranges.collect())
    }))
}

/// A named class in collation C.
fn ascii_class(name: &str) -> Option<Set> {
    let is: fn(char) -> bool = match name {
        "alnum" => |c| c.is_ascii_alphanumeric(),
        "alpha" => |c| c.is_ascii_alphabetic(),
        "blank" => |c| matches!(c, ' ' | '\t'),
        "cntrl" => return Some(Set::new(vec![(0, 0x1f), (0x7f, 0x9f)])),
        "digit" => |c| c.is_ascii_digit(),
        "graph" => |c| c.is_ascii_graphic(),
        "lower" => |c| c.is_ascii_lowercase(),
        "print" => |c| c.is_ascii_graphic() || c == ' ',
        "punct" => |c| c.is_ascii_punctuation(),
        "space" => |c| matches!(c, ' ' | '\t'..='\r'),
        "upper" => |c| c.is_ascii_uppercase(),
        "xdigit" => |c| c.is_ascii_hexdigit(),
        "word" => |c| Alphabet::Ascii.is_word(c),
        "ascii" => return Some(Set::new(vec![(0, 127)])),
        _ => return None,
    };
    Some(Set::new((0..128).filter(|c| char::from_u32(*c).is_some_and(is)).map(|c| (c, c)).collect()))
}
