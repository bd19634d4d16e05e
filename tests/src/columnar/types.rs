//! The column types, as `tests/columnar/types.txt` describes them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

/// What the file's types need in the database.
pub(super) const SCHEMA: &str = "CREATE EXTENSION citext; CREATE DOMAIN quantity AS integer CHECK (VALUE >= 0); \
    CREATE TYPE mood AS ENUM ('low', 'middling', 'high'); CREATE TYPE pair AS (n integer, t text)";

pub(super) static TYPES: LazyLock<Vec<Type>> =
    LazyLock::new(|| parse(include_str!("../../columnar/types.txt")));

/// What can be done with two values; each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Compare {
    None,
    Equality,
    Order,
    Extremes,
}

/// A paragraph of the file.
pub(super) struct Type {
    /// As CREATE TABLE takes it, with its collation.
    pub(super) name: &'static str,
    lines: BTreeMap<&'static str, Vec<&'static str>>,
}

impl Type {
    pub(super) fn named(name: &str) -> &'static Type {
        TYPES.iter().find(|found| found.name == name).expect("the file names only its own types")
    }

    /// The items of a line; none if there is no such line.
    pub(super) fn items(&self, line: &str) -> &[&'static str] {
        self.lines.get(line).map_or(&[], Vec::as_slice)
    }

    pub(super) fn compare(&self) -> Compare {
        match self.items("compare") {
            ["none"] => Compare::None,
            ["equality"] => Compare::Equality,
            ["order"] => Compare::Order,
            _ => Compare::Extremes,
        }
    }

    /// As a cast takes it.
    pub(super) fn cast(&self) -> &'static str {
        self.name.split_once(" COLLATE").map_or(self.name, |(cast, _)| cast)
    }

    /// What may be compared of a value that stands for several equal ones.
    pub(super) fn shown(&self, value: &str) -> String {
        self.items("shown").first().unwrap_or(&"@c").replace("@c", value)
    }
}

fn parse(file: &'static str) -> Vec<Type> {
    let mut types: Vec<Type> = vec![];
    for paragraph in file.split("\n\n").filter(|paragraph| !paragraph.starts_with('#')) {
        let (name, rest) = paragraph.split_once('\n').expect("a type has values");
        let mut lines = BTreeMap::new();
        for line in rest.lines() {
            match line.split_once(": ").expect("a line has a key") {
                ("like", model) => {
                    lines.clone_from(
                        &types.iter().find(|found| found.name == model).expect("an earlier type").lines,
                    );
                }
                (key, items) => drop(lines.insert(key, items.split(" | ").collect())),
            }
        }
        types.push(Type { name, lines });
    }
    types
}

/// A value's text from its pattern; `number` is below 10,000.
pub(super) fn fill(pattern: &str, number: u64, label: &str) -> String {
    let date = format!("{}-{:02}-{:02}", 1999 + number / 336, 1 + number / 28 % 12, 1 + number % 28);
    let time = format!("{:02}:{:02}:{:02}", number / 420, number / 7 % 60, number % 7 * 8);
    let parts = [
        ("{n}", number.to_string()),
        ("{0n}", format!("{number:04}")),
        ("{date}", date),
        ("{time}", time),
        ("{long}", "1234567890".repeat(40)),
        ("{label}", label.into()),
        ("{space}", " ".into()),
        ("{empty}", String::new()),
    ];
    parts.iter().fold(pattern.to_owned(), |text, (name, part)| text.replace(name, part))
}
