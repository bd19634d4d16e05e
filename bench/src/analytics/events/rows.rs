//! The rows of `events`. A row is a view of a page in a visit; the visit decides the visitor, the visitor decides place
//! and device, and the page decides site, address and title. So columns go together as they do in real logs.

use std::fmt::{self, Write};

use crate::analytics::generate::Dice;

/// The seconds of March.
const SECONDS: u64 = 31 * 86_400;
/// Rows over which the views of one visit are spread.
const VISIT_SPREAD: u64 = 2000;
/// The visitor whose rows a query looks for, and the rank by frequency that it has.
const SOUGHT_VISITOR: (u64, u64) = (5_101_893_276_483_117_029, 100);
/// The word that queries look for in texts, and its rank.
const SOUGHT_WORD: (&str, usize) = ("lantern", 300);
const WORDS: u64 = 4000;
const SYLLABLES: [&str; 20] = [
    "ba", "cor", "del", "en", "fi", "gar", "ho", "is", "ju", "kel", "lo", "mi", "nor", "os", "pa", "ri",
    "sun", "ta", "ul", "ve",
];
const SECTIONS: [&str; 6] = ["news", "shop", "forum", "video", "help", "travel"];
const STATUSES: [u16; 6] = [200, 304, 301, 404, 403, 500];

/// Makes the rows of a table of some size.
pub(super) struct Rows {
    count: u64,
    words: Vec<String>,
}

impl Rows {
    pub(super) fn new(count: u64) -> Rows {
        let word = |rank: u64| {
            let mut dice = Dice::of("word", rank);
            (0..2 + dice.below(3)).map(|_| SYLLABLES[dice.below(20) as usize]).collect::<String>()
        };
        let mut words: Vec<String> = (0..WORDS).map(word).collect();
        words[SOUGHT_WORD.1] = SOUGHT_WORD.0.into();
        Rows { count, words }
    }

    /// One line, with the columns of `bench/events/schema.sql`.
    pub(super) fn write(&self, id: u64, out: &mut String) -> fmt::Result {
        let mut dice = Dice::of("row", id);
        let visit = (id + dice.below(VISIT_SPREAD)) / 2;
        let rank = Dice::of("visit", visit).skewed(self.count / 4, 2);
        let visitor = if rank == SOUGHT_VISITOR.1 { SOUGHT_VISITOR.0 } else { hash("visitor", rank) };
        let page = dice.skewed(self.count / 4, 3);
        let site = (Dice::of("site", page).skewed(5000, 3) + 7) % 5000;

        let second = id * SECONDS / self.count;
        let (day, hour, minute) = (1 + second / 86_400, second / 3600 % 24, second / 60 % 60);
        write!(out, "{id}\t2025-03-{day:02} {hour:02}:{minute:02}:{:02}\t2025-03-{day:02}\t", second % 60)?;
        write!(out, "{}\t{visitor}\t{}\t{site}\t", dice.bits() >> 1, hash("session", visit))?;
        self.place(rank, out)?;
        self.page(page, site, out)?;
        self.origin(&mut dice, out)?;
        self.device(rank, out)?;
        measures(&mut dice, out)
    }

    fn word(&self, dice: &mut Dice) -> &str {
        &self.words[dice.skewed(WORDS, 2) as usize]
    }

    /// `region` to `address`.
    fn place(&self, visitor: u64, out: &mut String) -> fmt::Result {
        let household = visitor * 2 / 3;
        let mut dice = Dice::of("place", household);
        let region = dice.skewed(3000, 4);
        let country = &self.words[region as usize / 25];
        write!(out, "{region}\t{country}\t{}\t", dice.below(4_000_000_000) as i64 - 2_000_000_000)
    }

    /// `url` to `title`. Two pages share a title, whose dash is not ASCII.
    fn page(&self, page: u64, site: u64, out: &mut String) -> fmt::Result {
        let mut dice = Dice::of("page", page / 2);
        let words = [(); 3].map(|()| self.word(&mut dice));
        let (host, section) = (&self.words[(site % WORDS) as usize], SECTIONS[dice.skewed(6, 2) as usize]);
        let [first, second, third] = words;
        write!(
            out,
            "https://{host}.example/{section}/{first}-{second}-{third}?p={page}\t{}\t",
            hash("url", page)
        )?;
        for word in words {
            write!(out, "{}{} ", char::from(word.as_bytes()[0].to_ascii_uppercase()), &word[1..])?;
        }
        write!(out, "– {section}\t")
    }

    /// `referrer` to `channel`.
    fn origin(&self, dice: &mut Dice, out: &mut String) -> fmt::Result {
        if dice.percent(30) {
            out.push_str("\t0\t");
        } else {
            let rank = dice.skewed(self.count / 7, 3);
            let mut link = Dice::of("link", rank);
            let start = ["https://www.", "https://", "http://"][link.skewed(3, 2) as usize];
            let [host, directory, name] = [(); 3].map(|()| self.word(&mut link));
            write!(out, "{start}{host}.example/{directory}/{name}/{rank}\t{}\t", hash("referrer", rank))?;
        }
        if dice.percent(87) {
            out.push_str("\t0\t");
        } else {
            let mut phrase = Dice::of("phrase", dice.skewed(self.count / 8, 3));
            out.push_str(self.word(&mut phrase));
            for _ in 0..1 + phrase.below(4) {
                write!(out, " {}", self.word(&mut phrase))?;
            }
            write!(out, "\t{}\t", 1 + dice.skewed(29, 4))?;
        }
        let campaign = if dice.percent(99) { 0 } else { 1 + dice.skewed(17, 2) };
        write!(out, "{campaign}\t{}\t", dice.skewed(10, 2))
    }

    /// `maker` to `view_height`.
    fn device(&self, visitor: u64, out: &mut String) -> fmt::Result {
        let mut dice = Dice::of("device", visitor);
        if dice.percent(94) {
            out.push_str("0\t\t");
        } else {
            let model = dice.skewed(150, 3);
            write!(out, "{}\t{} {model}\t", 1 + model % 39, self.words[model as usize % 39])?;
        }
        let (browser, locale) = (dice.skewed(12, 3) as usize, dice.skewed(40, 4) as usize);
        write!(out, "{}\t{}\t{}\t", self.words[browser], dice.skewed(20, 3), self.words[locale])?;
        let screen = dice.skewed(60, 3);
        let width = 640 + (screen * 7 + 40) % 60 * 32;
        let height = width * 9 / 16;
        write!(out, "{width}\t{height}\t{}\t{}\t", width - dice.skewed(300, 3), height - dice.skewed(200, 2))
    }
}

/// `reload` to `revenue`.
fn measures(dice: &mut Dice, out: &mut String) -> fmt::Result {
    for percent in [7, 4, 8] {
        out.push_str(if dice.percent(percent) { "t\t" } else { "f\t" });
    }
    let status = STATUSES[if dice.percent(88) { 0 } else { 1 + dice.skewed(5, 2) as usize }];
    write!(out, "{status}\t{}\t", 300 + dice.skewed(2_000_000, 4))?;
    if dice.percent(20) {
        out.push_str("\\N\t");
    } else {
        write!(out, "{}\t", 20 + dice.skewed(30_000, 6))?;
    }
    write!(out, "0.{:04}\t", dice.below(10_000))?;
    if dice.percent(97) {
        return writeln!(out, "\\N");
    }
    writeln!(out, "{}.{:02}", dice.skewed(900, 3), dice.below(100))
}

/// A positive `bigint`.
fn hash(subject: &str, number: u64) -> u64 {
    Dice::of(subject, number).bits() >> 1
}
