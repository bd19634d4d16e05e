//! Double Metaphone, the rules of Lawrence Philips of 2000: how a name sounds in English, and how it may have sounded where
//! it comes from.
//!
//! Each letter has its rules in the order in which they are tried; the first that fits says the sounds and how many
//! letters they take. X is the sound of sh, 0 that of th, A any vowel at the start.

/// Letters of a code.
const LENGTH: usize = 4;

#[derive(Default)]
pub(super) struct Codes {
    pub(super) first: String,
    /// The same, unless the name may sound otherwise.
    pub(super) second: String,
}

/// The sounds of the first code and of the second one, and the letters that they take.
type Sound = (&'static str, &'static str, usize);

const fn both(sound: &'static str, letters: usize) -> Sound {
    (sound, sound, letters)
}

pub(super) fn codes(text: &str) -> Codes {
    let word = Word::new(text);
    let mut codes = Codes::default();
    let mut place = 0;
    if word.begins(&["GN", "KN", "PN", "WR", "PS"]) {
        place = 1;
    }
    if word.begins(&["X"]) {
        (codes.first, codes.second) = ("S".to_owned(), "S".to_owned());
        place = 1;
    }
    while place < word.length() && codes.first.len().min(codes.second.len()) < LENGTH {
        let (first, second, letters) = word.sound(place as isize);
        codes.first.push_str(first);
        codes.second.push_str(second);
        place += letters;
    }
    codes.first.truncate(LENGTH);
    codes.second.truncate(LENGTH);
    codes
}

/// A name in upper case.
struct Word {
    letters: Vec<u8>,
    is_slavic_or_german: bool,
}

impl Word {
    fn new(text: &str) -> Word {
        let upper = text.to_ascii_uppercase();
        let is_slavic_or_german = ["W", "K", "CZ", "WITZ"].iter().any(|part| upper.contains(part));
        Word { letters: upper.into_bytes(), is_slavic_or_german }
    }

    fn length(&self) -> usize {
        self.letters.len()
    }

    fn is_last(&self, at: isize) -> bool {
        at + 1 == self.length() as isize
    }

    /// A letter; blanks follow the name.
    fn at(&self, at: isize) -> u8 {
        match usize::try_from(at) {
            Ok(at) => self.letters.get(at).copied().unwrap_or(b' '),
            Err(_) => 0,
        }
    }

    /// Whether one of the parts appears there.
    fn has(&self, at: isize, parts: &[&str]) -> bool {
        let matches_at = |part: &&str| (at..).zip(part.bytes()).all(|(at, letter)| self.at(at) == letter);
        at >= 0 && parts.iter().any(matches_at)
    }

    fn begins(&self, parts: &[&str]) -> bool {
        self.has(0, parts)
    }

    fn is_vowel(&self, at: isize) -> bool {
        matches!(self.at(at), b'A' | b'E' | b'I' | b'O' | b'U' | b'Y')
    }

    fn is_germanic(&self) -> bool {
        self.begins(&["VAN ", "VON ", "SCH"])
    }

    /// 2 where the letter is doubled.
    fn doubled(&self, at: isize) -> usize {
        if self.at(at + 1) == self.at(at) { 2 } else { 1 }
    }

    fn sound(&self, at: isize) -> Sound {
        match self.at(at) {
            b'A' | b'E' | b'I' | b'O' | b'U' | b'Y' => both(if at == 0 { "A" } else { "" }, 1),
            b'B' => both("P", self.doubled(at)),
            b'C' => self.c(at),
            b'D' => self.d(at),
            b'F' | b'V' => both("F", self.doubled(at)),
            b'G' => self.g(at),
            b'H' if (at == 0 || self.is_vowel(at - 1)) && self.is_vowel(at + 1) => both("H", 2),
            b'J' => self.j(at),
            b'K' | b'Q' => both("K", self.doubled(at)),
            b'L' => self.l(at),
            b'M' => {
                let is_dumb =
                    self.has(at - 1, &["UMB"]) && (self.is_last(at + 1) || self.has(at + 2, &["ER"]));
                both("M", if is_dumb { 2 } else { self.doubled(at) })
            }
            b'N' => both("N", self.doubled(at)),
            b'P' if self.at(at + 1) == b'H' => both("F", 2),
            b'P' => both("P", if self.has(at + 1, &["P", "B"]) { 2 } else { 1 }),
            b'R' => {
                let is_french = self.is_last(at)
                    && !self.is_slavic_or_german
                    && self.has(at - 2, &["IE"])
                    && !self.has(at - 4, &["ME", "MA"]);
                (if is_french { "" } else { "R" }, "R", self.doubled(at))
            }
            b'S' => self.s(at),
            b'T' => self.t(at),
            b'W' => self.w(at),
            b'X' => {
                let is_french = self.is_last(at)
                    && (self.has(at - 3, &["IAU", "EAU"]) || self.has(at - 2, &["AU", "OU"]));
                let letters = if self.has(at + 1, &["C", "X"]) { 2 } else { 1 };
                both(if is_french { "" } else { "KS" }, letters)
            }
            b'Z' if self.at(at + 1) == b'H' => both("J", 2),
            b'Z' => {
                let is_hard = self.has(at + 1, &["ZO", "ZI", "ZA"])
                    || (self.is_slavic_or_german && at > 0 && self.at(at - 1) != b'T');
                ("S", if is_hard { "TS" } else { "S" }, self.doubled(at))
            }
            _ => both("", 1),
        }
    }

    fn c(&self, at: isize) -> Sound {
        let is_germanic = at > 1
            && !self.is_vowel(at - 2)
            && self.has(at - 1, &["ACH"])
            && self.at(at + 2) != b'I'
            && (self.at(at + 2) != b'E' || self.has(at - 2, &["BACHER", "MACHER"]));
        if is_germanic {
            return both("K", 2);
        }
        if at == 0 && self.has(at, &["CAESAR"]) {
            return both("S", 2);
        }
        if self.has(at, &["CHIA"]) {
            return both("K", 2);
        }
        if self.has(at, &["CH"]) {
            return self.ch(at);
        }
        if self.has(at, &["CZ"]) && !self.has(at - 2, &["WICZ"]) {
            return ("S", "X", 2);
        }
        if self.has(at + 1, &["CIA"]) {
            return both("X", 3);
        }
        if self.has(at, &["CC"]) && !(at == 1 && self.at(0) == b'M') {
            if !self.has(at + 2, &["I", "E", "H"]) || self.has(at + 2, &["HU"]) {
                return both("K", 2);
            }
            let is_latin = (at == 1 && self.at(0) == b'A') || self.has(at - 1, &["UCCEE", "UCCES"]);
            return both(if is_latin { "KS" } else { "X" }, 3);
        }
        if self.has(at, &["CK", "CG", "CQ"]) {
            return both("K", 2);
        }
        if self.has(at, &["CI", "CE", "CY"]) {
            return ("S", if self.has(at, &["CIO", "CIE", "CIA"]) { "X" } else { "S" }, 2);
        }
        if self.has(at + 1, &[" C", " Q", " G"]) {
            return both("K", 3);
        }
        let is_double = self.has(at + 1, &["C", "K", "Q"]) && !self.has(at + 1, &["CE", "CI"]);
        both("K", if is_double { 2 } else { 1 })
    }

    fn ch(&self, at: isize) -> Sound {
        if at > 0 && self.has(at, &["CHAE"]) {
            return ("K", "X", 2);
        }
        let is_greek = at == 0
            && self.has(1, &["HARAC", "HARIS", "HOR", "HYM", "HIA", "HEM"])
            && !self.begins(&["CHORE"]);
        let before_consonant = (at == 0 || self.has(at - 1, &["A", "O", "U", "E"]))
            && self.has(at + 2, &["L", "R", "N", "M", "B", "H", "F", "V", "W", " "]);
        if is_greek
            || self.is_germanic()
            || self.has(at - 2, &["ORCHES", "ARCHIT", "ORCHID"])
            || self.has(at + 2, &["T", "S"])
            || before_consonant
        {
            return both("K", 2);
        }
        match at {
            0 => both("X", 2),
            _ if self.begins(&["MC"]) => both("K", 2),
            _ => ("X", "K", 2),
        }
    }

    fn d(&self, at: isize) -> Sound {
        if self.has(at, &["DG"]) {
            return if self.has(at + 2, &["I", "E", "Y"]) { both("J", 3) } else { both("TK", 2) };
        }
        both("T", if self.has(at, &["DT", "DD"]) { 2 } else { 1 })
    }

    fn g(&self, at: isize) -> Sound {
        let next = self.at(at + 1);
        if next == b'H' {
            return self.gh(at);
        }
        if next == b'N' {
            if at == 1 && self.is_vowel(0) && !self.is_slavic_or_german {
                return ("KN", "N", 2);
            }
            let is_silent = !self.has(at + 2, &["EY"]) && !self.is_slavic_or_german;
            return (if is_silent { "N" } else { "KN" }, "KN", 2);
        }
        if self.has(at + 1, &["LI"]) && !self.is_slavic_or_german {
            return ("KL", "L", 2);
        }
        const AT_START: &[&str] = &["Y", "ES", "EP", "EB", "EL", "EY", "IB", "IL", "IN", "IE", "EI", "ER"];
        if at == 0 && self.has(1, AT_START) {
            return ("K", "J", 2);
        }
        if self.has(at + 1, &["ER", "Y"])
            && !self.begins(&["DANGER", "RANGER", "MANGER"])
            && !self.has(at - 1, &["E", "I", "RGY", "OGY"])
        {
            return ("K", "J", 2);
        }
        if self.has(at + 1, &["E", "I", "Y"]) || self.has(at - 1, &["AGGI", "OGGI"]) {
            if self.is_germanic() || self.has(at + 1, &["ET"]) {
                return both("K", 2);
            }
            return ("J", if self.has(at + 1, &["IER "]) { "J" } else { "K" }, 2);
        }
        both("K", self.doubled(at))
    }

    fn gh(&self, at: isize) -> Sound {
        if at > 0 && !self.is_vowel(at - 1) {
            return both("K", 2);
        }
        if at == 0 {
            return both(if self.at(2) == b'I' { "J" } else { "K" }, 2);
        }
        if self.has(at - 2, &["B", "H", "D"])
            || self.has(at - 3, &["B", "H", "D"])
            || self.has(at - 4, &["B", "H"])
        {
            return both("", 2);
        }
        if self.at(at - 1) == b'U' && self.has(at - 3, &["C", "G", "L", "R", "T"]) {
            return both("F", 2);
        }
        both(if self.at(at - 1) == b'I' { "" } else { "K" }, 2)
    }

    fn j(&self, at: isize) -> Sound {
        let is_jose = self.has(at, &["JOSE"]);
        if is_jose || self.begins(&["SAN "]) {
            let is_spanish = (at == 0 && self.at(at + 4) == b' ') || self.begins(&["SAN "]);
            return (if is_spanish { "H" } else { "J" }, "H", 1);
        }
        let letters = self.doubled(at);
        if at == 0 {
            return ("J", "A", letters);
        }
        if self.is_vowel(at - 1) && !self.is_slavic_or_german && self.has(at + 1, &["A", "O"]) {
            return ("J", "H", letters);
        }
        if self.is_last(at) {
            return ("J", "", letters);
        }
        let is_silent =
            self.has(at + 1, &["L", "T", "K", "S", "N", "M", "B", "Z"]) || self.has(at - 1, &["S", "K", "L"]);
        both(if is_silent { "" } else { "J" }, letters)
    }

    fn l(&self, at: isize) -> Sound {
        if self.at(at + 1) != b'L' {
            return both("L", 1);
        }
        let last = self.length() as isize - 1;
        let is_spanish = (at == last - 2 && self.has(at - 1, &["ILLO", "ILLA", "ALLE"]))
            || ((self.has(last - 1, &["AS", "OS"]) || self.has(last, &["A", "O"]))
                && self.has(at - 1, &["ALLE"]));
        ("L", if is_spanish { "" } else { "L" }, 2)
    }

    fn s(&self, at: isize) -> Sound {
        if self.has(at - 1, &["ISL", "YSL"]) {
            return both("", 1);
        }
        if at == 0 && self.has(at, &["SUGAR"]) {
            return ("X", "S", 1);
        }
        if self.has(at, &["SH"]) {
            return both(if self.has(at + 1, &["HEIM", "HOEK", "HOLM", "HOLZ"]) { "S" } else { "X" }, 2);
        }
        if self.has(at, &["SIO", "SIA"]) {
            return ("S", if self.is_slavic_or_german { "S" } else { "X" }, 3);
        }
        if (at == 0 && self.has(1, &["M", "N", "L", "W"])) || self.has(at + 1, &["Z"]) {
            return ("S", "X", if self.has(at + 1, &["Z"]) { 2 } else { 1 });
        }
        if self.has(at, &["SC"]) {
            return self.sc(at);
        }
        let is_french = self.is_last(at) && self.has(at - 2, &["AI", "OI"]);
        (if is_french { "" } else { "S" }, "S", if self.has(at + 1, &["S", "Z"]) { 2 } else { 1 })
    }

    fn sc(&self, at: isize) -> Sound {
        if self.at(at + 2) != b'H' {
            return both(if self.has(at + 2, &["I", "E", "Y"]) { "S" } else { "SK" }, 3);
        }
        if self.has(at + 3, &["ER", "EN"]) {
            return ("X", "SK", 3);
        }
        if self.has(at + 3, &["OO", "UY", "ED", "EM"]) {
            return both("SK", 3);
        }
        let is_german = at == 0 && !self.is_vowel(3) && self.at(3) != b'W';
        ("X", if is_german { "S" } else { "X" }, 3)
    }

    fn t(&self, at: isize) -> Sound {
        if self.has(at, &["TION", "TIA", "TCH"]) {
            return both("X", 3);
        }
        if self.has(at, &["TH", "TTH"]) {
            let is_plain = self.has(at + 2, &["OM", "AM"]) || self.is_germanic();
            return (if is_plain { "T" } else { "0" }, "T", 2);
        }
        both("T", if self.has(at + 1, &["T", "D"]) { 2 } else { 1 })
    }

    fn w(&self, at: isize) -> Sound {
        if self.has(at, &["WR"]) {
            return both("R", 2);
        }
        let start = match at {
            0 if self.is_vowel(1) => ("A", "F"),
            0 if self.has(0, &["WH"]) => ("A", "A"),
            _ => ("", ""),
        };
        let is_polish = (self.is_last(at) && self.is_vowel(at - 1))
            || self.has(at - 1, &["EWSKI", "EWSKY", "OWSKI", "OWSKY"])
            || self.begins(&["SCH"]);
        if is_polish {
            return ("", "F", 1);
        }
        if self.has(at, &["WICZ", "WITZ"]) {
            return if at == 0 { ("ATS", "FFX", 4) } else { ("TS", "FX", 4) };
        }
        (start.0, start.1, 1)
    }
}
