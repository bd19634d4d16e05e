//! The English stemmer (Porter2) and its stop words.
//!
//! The algorithm is Martin Porter's, described at snowballstem.org. `R1` and `R2` are the parts of a word behind its
//! first and second syllable: endings are cut only there.

/// Words that are not searched for, sorted.
const STOP_WORDS: [&str; 127] = [
    "a",
    "about",
    "above",
    "after",
    "again",
    "against",
    "all",
    "am",
    "an",
    "and",
    "any",
    "are",
    "as",
    "at",
    "be",
    "because",
    "been",
    "before",
    "being",
    "below",
    "between",
    "both",
    "but",
    "by",
    "can",
    "did",
    "do",
    "does",
    "doing",
    "don",
    "down",
    "during",
    "each",
    "few",
    "for",
    "from",
    "further",
    "had",
    "has",
    "have",
    "having",
    "he",
    "her",
    "here",
    "hers",
    "herself",
    "him",
    "himself",
    "his",
    "how",
    "i",
    "if",
    "in",
    "into",
    "is",
    "it",
    "its",
    "itself",
    "just",
    "me",
    "more",
    "most",
    "my",
    "myself",
    "no",
    "nor",
    "not",
    "now",
    "of",
    "off",
    "on",
    "once",
    "only",
    "or",
    "other",
    "our",
    "ours",
    "ourselves",
    "out",
    "over",
    "own",
    "s",
    "same",
    "she",
    "should",
    "so",
    "some",
    "such",
    "t",
    "than",
    "that",
    "the",
    "their",
    "theirs",
    "them",
    "themselves",
    "then",
    "there",
    "these",
    "they",
    "this",
    "those",
    "through",
    "to",
    "too",
    "under",
    "until",
    "up",
    "very",
    "was",
    "we",
    "were",
    "what",
    "when",
    "where",
    "which",
    "while",
    "who",
    "whom",
    "why",
    "will",
    "with",
    "you",
    "your",
    "yours",
    "yourself",
    "yourselves",
];

/// Words that the rules would treat wrongly.
const EXCEPTIONS: [(&str, &str); 18] = [
    ("skis", "ski"),
    ("skies", "sky"),
    ("dying", "die"),
    ("lying", "lie"),
    ("tying", "tie"),
    ("idly", "idl"),
    ("gently", "gentl"),
    ("ugly", "ugli"),
    ("early", "earli"),
    ("only", "onli"),
    ("singly", "singl"),
    ("sky", "sky"),
    ("news", "news"),
    ("howe", "howe"),
    ("atlas", "atlas"),
    ("cosmos", "cosmos"),
    ("bias", "bias"),
    ("andes", "andes"),
];

/// Words that stay after their plural is cut.
const KEPT: [&str; 8] = ["inning", "outing", "canning", "herring", "earring", "proceed", "exceed", "succeed"];

/// Endings and what takes their place in R1; the longest that fits counts.
const STEP2: [(&str, &str); 24] = [
    ("ization", "ize"),
    ("ational", "ate"),
    ("fulness", "ful"),
    ("ousness", "ous"),
    ("iveness", "ive"),
    ("tional", "tion"),
    ("biliti", "ble"),
    ("lessli", "less"),
    ("entli", "ent"),
    ("ation", "ate"),
    ("alism", "al"),
    ("aliti", "al"),
    ("ousli", "ous"),
    ("iviti", "ive"),
    ("fulli", "ful"),
    ("enci", "ence"),
    ("anci", "ance"),
    ("abli", "able"),
    ("izer", "ize"),
    ("ator", "ate"),
    ("alli", "al"),
    ("bli", "ble"),
    ("ogi", "og"),
    ("li", ""),
];

const STEP3: [(&str, &str); 9] = [
    ("ational", "ate"),
    ("tional", "tion"),
    ("alize", "al"),
    ("icate", "ic"),
    ("iciti", "ic"),
    ("ative", ""),
    ("ical", "ic"),
    ("ness", ""),
    ("ful", ""),
];

const STEP4: [&str; 18] = [
    "ement", "ance", "ence", "able", "ible", "ment", "ant", "ent", "ism", "ate", "iti", "ous", "ive", "ize",
    "ion", "al", "er", "ic",
];

/// A word in lower case as it is searched for; `None` for a stop word.
pub(super) fn english(word: &str) -> Option<String> {
    if STOP_WORDS.binary_search(&word).is_ok() {
        return None;
    }
    if let Some((_, stem)) = EXCEPTIONS.iter().find(|(own, _)| *own == word) {
        return Some((*stem).to_owned());
    }
    if word.chars().count() <= 2 || !word.is_ascii() {
        return Some(word.to_owned());
    }
    Some(Stemmer::new(word).run())
}

/// A consonant `y` is written `Y` while the rules run.
struct Stemmer {
    word: String,
    r1: usize,
    r2: usize,
}

fn is_vowel(c: u8) -> bool {
    matches!(c, b'a' | b'e' | b'i' | b'o' | b'u' | b'y')
}

/// The place behind the first consonant that follows a vowel.
fn region(word: &[u8], from: usize) -> usize {
    let pairs = word.windows(2).enumerate().skip(from);
    pairs
        .into_iter()
        .find(|(_, pair)| is_vowel(pair[0]) && !is_vowel(pair[1]))
        .map_or(word.len(), |(at, _)| at + 2)
}

impl Stemmer {
    fn new(word: &str) -> Stemmer {
        let mut bytes = word.strip_prefix('\'').unwrap_or(word).as_bytes().to_vec();
        for at in 0..bytes.len() {
            if bytes[at] == b'y' && (at == 0 || is_vowel(bytes[at - 1])) {
                bytes[at] = b'Y';
            }
        }
        let special =
            ["gener", "commun", "arsen"].into_iter().find(|start| bytes.starts_with(start.as_bytes()));
        let r1 = special.map_or_else(|| region(&bytes, 0), str::len);
        let r2 = region(&bytes, r1);
        Stemmer { word: String::from_utf8_lossy(&bytes).into_owned(), r1, r2 }
    }

    fn run(mut self) -> String {
        self.plural();
        if !KEPT.contains(&self.word.as_str()) {
            self.past();
            self.final_y();
            self.step2();
            self.step3();
            self.step4();
            self.step5();
        }
        self.word.replace('Y', "y")
    }

    fn bytes(&self) -> &[u8] {
        self.word.as_bytes()
    }

    /// Cuts an ending of that length and puts another in its place.
    fn replace(&mut self, length: usize, by: &str) {
        self.word.truncate(self.word.len() - length);
        self.word.push_str(by);
    }

    fn in_region(&self, region: usize, ending: &str) -> bool {
        self.word.len() >= region + ending.len()
    }

    /// Possessives and plurals.
    fn plural(&mut self) {
        if let Some(ending) = ["'s'", "'s", "'"].into_iter().find(|e| self.word.ends_with(e)) {
            self.replace(ending.len(), "");
        }
        if self.word.ends_with("sses") {
            self.replace(4, "ss");
        } else if self.word.ends_with("ied") || self.word.ends_with("ies") {
            let by = if self.word.len() > 4 { "i" } else { "ie" };
            self.replace(3, by);
        } else if self.word.ends_with('s') && !self.word.ends_with("us") && !self.word.ends_with("ss") {
            let before = self.word.len().saturating_sub(2);
            if self.bytes()[..before].iter().any(|c| is_vowel(*c)) {
                self.replace(1, "");
            }
        }
    }

    /// `-ed`, `-ing` and their adverbs.
    fn past(&mut self) {
        if let Some(ending) = ["eedly", "eed"].into_iter().find(|e| self.word.ends_with(e)) {
            if self.in_region(self.r1, ending) {
                self.replace(ending.len(), "ee");
            }
            return;
        }
        let ending = ["ingly", "edly", "ing", "ed"].into_iter().find(|e| self.word.ends_with(e));
        let Some(ending) = ending else { return };
        let stem = self.word.len() - ending.len();
        if !self.bytes()[..stem].iter().any(|c| is_vowel(*c)) {
            return;
        }
        self.replace(ending.len(), "");
        let doubled = ["bb", "dd", "ff", "gg", "mm", "nn", "pp", "rr", "tt"];
        if ["at", "bl", "iz"].iter().any(|e| self.word.ends_with(e)) {
            self.word.push('e');
        } else if doubled.iter().any(|e| self.word.ends_with(e)) {
            self.replace(1, "");
        } else if self.r1 >= self.word.len() && ends_short(self.bytes()) {
            self.word.push('e');
        }
    }

    /// A `y` behind a consonant that is not the word's first letter.
    fn final_y(&mut self) {
        let length = self.word.len();
        let bytes = self.bytes();
        if length > 2 && matches!(bytes[length - 1], b'y' | b'Y') && !is_vowel(bytes[length - 2]) {
            self.replace(1, "i");
        }
    }

    fn step2(&mut self) {
        let Some((ending, by)) = STEP2.iter().find(|(e, _)| self.word.ends_with(e)) else { return };
        let before = self.word.len().checked_sub(ending.len() + 1).map(|at| self.bytes()[at]);
        let allowed = match *ending {
            "ogi" => before == Some(b'l'),
            "li" => before.is_some_and(|c| b"cdeghkmnrt".contains(&c)),
            _ => true,
        };
        if allowed && self.in_region(self.r1, ending) {
            self.replace(ending.len(), by);
        }
    }

    fn step3(&mut self) {
        let Some((ending, by)) = STEP3.iter().find(|(e, _)| self.word.ends_with(e)) else { return };
        let region = if *ending == "ative" { self.r2 } else { self.r1 };
        if self.in_region(region, ending) && self.in_region(self.r1, ending) {
            self.replace(ending.len(), by);
        }
    }

    fn step4(&mut self) {
        let Some(ending) = STEP4.iter().find(|e| self.word.ends_with(*e)) else { return };
        let before = self.word.len().checked_sub(ending.len() + 1).map(|at| self.bytes()[at]);
        let allowed = *ending != "ion" || matches!(before, Some(b's' | b't'));
        if allowed && self.in_region(self.r2, ending) {
            self.replace(ending.len(), "");
        }
    }

    fn step5(&mut self) {
        let length = self.word.len();
        match self.bytes().last() {
            Some(b'e') => {
                let short = ends_short(&self.bytes()[..length - 1]);
                if self.in_region(self.r2, "e") || (self.in_region(self.r1, "e") && !short) {
                    self.replace(1, "");
                }
            }
            Some(b'l') if self.in_region(self.r2, "l") && self.word.ends_with("ll") => self.replace(1, ""),
            _ => {}
        }
    }
}

/// Whether the letters end in a short syllable.
fn ends_short(word: &[u8]) -> bool {
    match word {
        [first, last] => is_vowel(*first) && !is_vowel(*last),
        [.., before, vowel, last] => {
            !is_vowel(*before) && is_vowel(*vowel) && !is_vowel(*last) && !matches!(last, b'w' | b'x' | b'Y')
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answers are those of `ts_lexize('english_stem', …)` in PostgreSQL 15.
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
