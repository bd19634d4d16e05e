//! Generates values and predicates from a small vocabulary, so that they often match.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const WORDS: [&str; 10] = [
    "ant",
    "anthem",
    "Antler",
    "bee",
    "beetle",
    "b2",
    "été",
    "cat",
    "caterpillarsonleaves",
    "caterpillarsonleavesagain",
];
const SCALARS: [&str; 11] =
    ["1", "1.00", "10000", "1e4", "-1", "0", "-0.0", "true", "null", "\"a\"", "\"1\""];
const KEYS: [&str; 4] = ["a", "b", "c", "1"];

pub(super) const COLUMNS: &str =
    "kind int, body jsonb, paths jsonb, tags int[], words tsvector, note text, during numrange";

/// What follows `create index … on doc`, by name.
pub(super) const INDEXES: [(&str, &str); 8] = [
    ("by_body", "using gin (body)"),
    ("by_paths", "using gin (paths jsonb_path_ops) where kind > 0"),
    ("by_tags", "using gin (kind, tags)"),
    ("by_words", "using gin (words)"),
    ("by_note", "using gin (note gin_trgm_ops)"),
    ("by_parts", "using gin (string_to_array(note, ' '))"),
    ("by_during", "using gist (during)"),
    ("by_order", "(note collate \"sv-x-icu\" desc)"),
];

pub(super) struct Generator(StdRng);

impl Generator {
    pub(super) fn new(seed: u64) -> Generator {
        Generator(StdRng::seed_from_u64(seed))
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }

    fn one_of(&mut self, all: &[&'static str]) -> &'static str {
        all[self.below(all.len())]
    }

    fn some(
        &mut self,
        fewest: usize,
        max: usize,
        between: &str,
        each: impl Fn(&mut Generator) -> String,
    ) -> String {
        let count = fewest + self.below(max - fewest + 1);
        (0..count).map(|_| each(self)).collect::<Vec<_>>().join(between)
    }

    fn json(&mut self, depth: usize) -> String {
        match self.below(if depth == 0 { 1 } else { 4 }) {
            0 => self.one_of(&SCALARS).to_owned(),
            1 => format!("[{}]", self.some(0, depth, ",", |it| it.json(depth - 1))),
            _ => {
                let member = |it: &mut Generator| format!("\"{}\":{}", it.one_of(&KEYS), it.json(depth - 1));
                format!("{{{}}}", self.some(0, depth, ",", member))
            }
        }
    }

    fn tags(&mut self) -> String {
        format!("{{{}}}", self.some(0, 3, ",", |it| it.one_of(&["1", "2", "3", "4", "5", "NULL"]).to_owned()))
    }

    fn note(&mut self) -> String {
        let between = self.one_of(&[" ", " ", "-", "%", ""]);
        self.some(0, 3, between, |it| it.one_of(&WORDS).to_owned())
    }

    fn range(&mut self) -> String {
        let ends = ["", "-Infinity", "-300", "-0.5", "0", "1", "1.5", "2", "70", "1e400", "NaN", ""];
        let lower = self.below(ends.len() - 1);
        let upper = (lower + self.below(4)).min(ends.len() - 1);
        format!("{}{},{}{}", self.one_of(&["[", "("]), ends[lower], ends[upper], self.one_of(&["]", ")"]))
    }

    /// The texts of a row's values, in the order of `COLUMNS`; `None`: null.
    pub(super) fn texts(&mut self) -> Vec<Option<String>> {
        let lexeme =
            |it: &mut Generator| format!("{}{}", it.one_of(&WORDS), it.one_of(&[":1", ":2A", ":3", ""]));
        let all = [
            self.below(3).to_string(),
            self.json(3),
            self.json(3),
            self.tags(),
            self.some(0, 4, " ", lexeme),
            self.note(),
            self.range(),
        ];
        all.into_iter().map(|text| (self.below(12) > 0).then_some(text)).collect()
    }

    /// As `texts`, as a list of literals.
    pub(super) fn values(&mut self) -> String {
        let literal = |text: Option<String>| text.map_or("null".to_owned(), |text| format!("'{text}'"));
        self.texts().into_iter().map(literal).collect::<Vec<_>>().join(", ")
    }

    fn query(&mut self, depth: usize) -> String {
        match self.below(if depth == 0 { 2 } else { 6 }) {
            0 => format!("{}{}", self.one_of(&WORDS), self.one_of(&["", "", ":A"])),
            1 => format!("{}:*", self.one_of(&["a", "ant", "bee", "é", "caterpillarsonleavesa", "x"])),
            2 => format!("!({})", self.query(depth - 1)),
            _ => {
                let (left, right) = (self.query(depth - 1), self.query(depth - 1));
                format!("({left}) {} ({right})", self.one_of(&["&", "|", "<->"]))
            }
        }
    }

    fn pattern(&mut self) -> String {
        let parts =
            ["%", "%", "%", "_", "ant", "Ant", "bee", "tle", "cat", "b2", "té", " ", "-", "\\%", "\\e"];
        let ends = [self.one_of(&["%", "%", ""]), self.one_of(&["%", "%", ""])];
        format!("{}{}{}", ends[0], self.some(1, 3, "", |it| it.one_of(&parts).to_owned()), ends[1])
    }

    /// A predicate for one of `INDEXES`.
    pub(super) fn predicate(&mut self, index: usize) -> String {
        match (index, self.below(4)) {
            (0, 0) => format!("body ? '{}'", self.one_of(&KEYS)),
            (0, 1) => {
                let keys = self.some(0, 2, ",", |it| it.one_of(&["a", "b", "1", "NULL"]).to_owned());
                format!("body {} '{{{keys}}}'", self.one_of(&["?|", "?&"]))
            }
            (0, 2) => format!("(body @> '{}' or '{}' <@ body)", self.json(2), self.json(1)),
            (0, _) => format!("body @> '{}'", self.json(2)),
            (1, _) => format!("kind > 0 and paths @> '{}'", self.json(2)),
            (2, 0) => format!("kind = {}::int8 and tags @> '{}'", self.below(3), self.tags()),
            (2, 1) => format!("'{}' {} tags", self.tags(), self.one_of(&["@>", "&&", "<@", "="])),
            (2, _) => format!("tags {} '{}'", self.one_of(&["@>", "&&", "<@", "="]), self.tags()),
            (3, _) => format!("words @@ '{}'", self.query(2)),
            (4, 0) => format!("note {} '{}'", self.one_of(&["%", "%>", "%>>"]), self.note()),
            (4, _) => format!("note {} '{}'", self.one_of(&["like", "ilike"]), self.pattern()),
            (6, 0) => format!("during @> {}.0", self.below(3)),
            (6, _) => format!(
                "during {} '{}'::numrange",
                self.one_of(&["&&", "@>", "<@", "=", "-|-"]),
                self.range()
            ),
            (7, _) => format!("note collate \"sv-x-icu\" {} '{}'", self.one_of(&["<", ">="]), self.note()),
            _ => format!("string_to_array(note, ' ') && '{{{}}}'", self.one_of(&WORDS)),
        }
    }
}
