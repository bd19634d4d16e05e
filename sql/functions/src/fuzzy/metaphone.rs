//! Metaphone, the rules of Lawrence Philips of 1990: consonants as English says them, vowels only at the start.

/// A word in upper case, and what its letters have around them.
struct Word(Vec<u8>);

impl Word {
    /// 0 beyond the ends.
    fn at(&self, place: usize) -> u8 {
        self.0.get(place).copied().unwrap_or_default()
    }

    fn before(&self, place: usize, by: usize) -> u8 {
        place.checked_sub(by).map_or(0, |place| self.at(place))
    }
}

fn is_vowel(letter: u8) -> bool {
    matches!(letter, b'A' | b'E' | b'I' | b'O' | b'U')
}

/// Vowels that make C and G soft.
fn softens(letter: u8) -> bool {
    matches!(letter, b'E' | b'I' | b'Y')
}

/// The code of a word, of `length` letters at most. X is the sound of sh, 0 that of th.
pub(super) fn code(word: &str, length: usize) -> String {
    let letters = word.bytes().map(|byte| byte.to_ascii_uppercase());
    let word = Word(letters.skip_while(|letter| !letter.is_ascii_alphabetic()).collect());
    let (start, mut place) = beginning(&word);
    let mut code = start.to_owned();
    while place < word.0.len() && code.len() < length {
        let letter = word.at(place);
        let is_double = word.before(place, 1) == letter && letter != b'C';
        if letter.is_ascii_alphabetic() && !is_double {
            let (sound, more) = sound(&word, place);
            code.push_str(sound);
            place += more;
        }
        place += 1;
    }
    code.truncate(length);
    code
}

/// The sound that a word begins with where that has rules of its own, and the letters that it takes.
fn beginning(word: &Word) -> (&'static str, usize) {
    match (word.at(0), word.at(1)) {
        (b'A', b'E') => ("E", 2),
        (b'G' | b'K' | b'P', b'N') => ("N", 2),
        (b'X', _) => ("S", 1),
        (b'W', b'R') => ("R", 2),
        (b'W', next) if is_vowel(next) => ("W", 2),
        (b'W', _) => ("", 1),
        (b'A', _) => ("A", 1),
        (b'E', _) => ("E", 1),
        (b'I', _) => ("I", 1),
        (b'O', _) => ("O", 1),
        (b'U', _) => ("U", 1),
        _ => ("", 0),
    }
}

/// The sound of a letter, and how many more letters go into it.
fn sound(word: &Word, place: usize) -> (&'static str, usize) {
    let (before, next, second) = (word.before(place, 1), word.at(place + 1), word.at(place + 2));
    match word.at(place) {
        b'B' if before != b'M' => ("B", 0),
        b'C' => match next {
            b'I' if second == b'A' => ("X", 0),
            next if softens(next) && before == b'S' => ("", 0),
            next if softens(next) => ("S", 0),
            b'H' if second == b'R' || before == b'S' => ("K", 1),
            b'H' => ("X", 1),
            _ => ("K", 0),
        },
        b'D' if next == b'G' && softens(second) => ("J", 1),
        b'D' => ("T", 0),
        b'G' => match next {
            // As in night, not as in laugh.
            b'H' if matches!(word.before(place, 3), b'B' | b'D' | b'H') || word.before(place, 4) == b'H' => {
                ("", 0)
            }
            b'H' => ("F", 1),
            b'N' if !second.is_ascii_alphabetic() || (second == b'E' && word.at(place + 3) == b'D') => {
                ("", 0)
            }
            b'N' => ("K", 0),
            next if softens(next) && before != b'G' => ("J", 0),
            _ => ("K", 0),
        },
        b'H' if is_vowel(next) && !matches!(before, b'C' | b'G' | b'P' | b'S' | b'T') => ("H", 0),
        b'K' if before != b'C' => ("K", 0),
        b'P' if next == b'H' => ("F", 0),
        b'P' => ("P", 0),
        b'Q' => ("K", 0),
        b'S' => match (next, second) {
            (b'I', b'O' | b'A') => ("X", 0),
            (b'H', _) => ("X", 1),
            (b'C', b'H') if word.at(place + 3) == b'W' => ("X", 2),
            _ => ("S", 0),
        },
        b'T' => match (next, second) {
            (b'I', b'O' | b'A') => ("X", 0),
            (b'H', _) => ("0", 1),
            _ => ("T", 0),
        },
        b'V' | b'F' => ("F", 0),
        b'W' if is_vowel(next) => ("W", 0),
        b'X' => ("KS", 0),
        b'Y' if is_vowel(next) => ("Y", 0),
        b'Z' => ("S", 0),
        b'J' => ("J", 0),
        b'L' => ("L", 0),
        b'M' => ("M", 0),
        b'N' => ("N", 0),
        b'R' => ("R", 0),
        _ => ("", 0),
    }
}
