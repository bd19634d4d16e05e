//! Sets of privileges, and what each kind of object has.

use serde::{Deserialize, Serialize};

/// Letter and name of each privilege, in the order in which `aclitem` prints them: the position is
/// the bit in `Privileges`.
const ALL: [(char, &str); 15] = [
    ('a', "INSERT"),
    ('r', "SELECT"),
    ('w', "UPDATE"),
    ('d', "DELETE"),
    ('D', "TRUNCATE"),
    ('x', "REFERENCES"),
    ('t', "TRIGGER"),
    ('X', "EXECUTE"),
    ('U', "USAGE"),
    ('C', "CREATE"),
    ('T', "TEMPORARY"),
    ('c', "CONNECT"),
    ('s', "SET"),
    ('A', "ALTER SYSTEM"),
    ('m', "MAINTAIN"),
];

/// A set of privileges. Stored as its letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", from = "String")]
pub struct Privileges(u16);

impl Privileges {
    pub const NONE: Privileges = Privileges(0);
    pub const INSERT: Privileges = Privileges(1);
    pub const SELECT: Privileges = Privileges(1 << 1);
    pub const UPDATE: Privileges = Privileges(1 << 2);
    pub const DELETE: Privileges = Privileges(1 << 3);
    pub const TRUNCATE: Privileges = Privileges(1 << 4);
    pub const REFERENCES: Privileges = Privileges(1 << 5);
    pub const TRIGGER: Privileges = Privileges(1 << 6);
    pub const EXECUTE: Privileges = Privileges(1 << 7);
    pub const USAGE: Privileges = Privileges(1 << 8);
    pub const CREATE: Privileges = Privileges(1 << 9);
    pub const TEMPORARY: Privileges = Privileges(1 << 10);
    pub const CONNECT: Privileges = Privileges(1 << 11);
    pub const MAINTAIN: Privileges = Privileges(1 << 14);

    /// What columns can have.
    pub const COLUMN: Privileges = Privileges(1 | 1 << 1 | 1 << 2 | 1 << 5);

    /// The privilege of that name (`TEMP` is short for `TEMPORARY`).
    pub fn named(name: &str) -> Option<Privileges> {
        let name = if name.eq_ignore_ascii_case("temp") { "temporary" } else { name };
        ALL.iter().position(|(_, known)| known.eq_ignore_ascii_case(name)).map(|bit| Privileges(1_u16 << bit))
    }

    /// Those of the letters; others are ignored.
    pub fn of_letters(letters: &str) -> Privileges {
        let bit = |letter: char| ALL.iter().position(|(known, _)| *known == letter);
        Privileges(letters.chars().filter_map(bit).fold(0, |set, bit| set | 1 << bit))
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn contains(self, all: Privileges) -> bool {
        self.0 & all.0 == all.0
    }

    pub fn intersects(self, any: Privileges) -> bool {
        self.0 & any.0 != 0
    }

    #[must_use]
    pub fn and(self, other: Privileges) -> Privileges {
        Privileges(self.0 & other.0)
    }

    #[must_use]
    pub fn with(self, other: Privileges) -> Privileges {
        Privileges(self.0 | other.0)
    }

    #[must_use]
    pub fn without(self, other: Privileges) -> Privileges {
        Privileges(self.0 & !other.0)
    }

    pub fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// Each privilege of the set with its letter and name, in PostgreSQL's order.
    pub fn each(self) -> impl Iterator<Item = (Privileges, char, &'static str)> {
        let one = |(bit, (letter, name))| (Privileges(1_u16 << bit), letter, name);
        ALL.into_iter().enumerate().map(one).filter(move |(one, ..)| self.contains(*one))
    }
}

impl From<String> for Privileges {
    fn from(letters: String) -> Privileges {
        Privileges::of_letters(&letters)
    }
}

impl From<Privileges> for String {
    fn from(set: Privileges) -> String {
        set.each().map(|(_, letter, _)| letter).collect()
    }
}

/// The kinds of objects that have privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectKind {
    Table,
    View,
    Sequence,
    Column,
    Schema,
    Database,
    Function,
    Language,
    Type,
    Tablespace,
    LargeObject,
    Saga,
    ForeignDataWrapper,
    ForeignServer,
}

impl ObjectKind {
    /// Those of `all`, and MAINTAIN on a relation. Its owner has that without an entry in the list.
    pub fn grantable(self) -> Privileges {
        match self {
            ObjectKind::Table | ObjectKind::View => self.all().with(Privileges::MAINTAIN),
            _ => self.all(),
        }
    }

    /// Every privilege that the kind has in all versions.
    pub fn all(self) -> Privileges {
        Privileges::of_letters(match self {
            ObjectKind::Table | ObjectKind::View => "arwdDxt",
            ObjectKind::Sequence => "rwU",
            ObjectKind::Column => return Privileges::COLUMN,
            ObjectKind::Schema => "UC",
            ObjectKind::Database => "CTc",
            ObjectKind::Function | ObjectKind::Saga => "X",
            ObjectKind::Language
            | ObjectKind::Type
            | ObjectKind::ForeignDataWrapper
            | ObjectKind::ForeignServer => "U",
            ObjectKind::Tablespace => "C",
            ObjectKind::LargeObject => "rw",
        })
    }

    /// What everybody may do with an object without a privilege list.
    pub fn public(self) -> Privileges {
        match self {
            ObjectKind::Database => Privileges::TEMPORARY.with(Privileges::CONNECT),
            ObjectKind::Function | ObjectKind::Saga => Privileges::EXECUTE,
            ObjectKind::Language | ObjectKind::Type => Privileges::USAGE,
            _ => Privileges::NONE,
        }
    }

    /// The word for it in errors.
    pub fn word(self) -> &'static str {
        match self {
            ObjectKind::Table => "table",
            ObjectKind::View => "view",
            ObjectKind::Sequence => "sequence",
            ObjectKind::Column => "column",
            ObjectKind::Schema => "schema",
            ObjectKind::Database => "database",
            ObjectKind::Function => "function",
            ObjectKind::Language => "language",
            ObjectKind::Type => "type",
            ObjectKind::Tablespace => "tablespace",
            ObjectKind::LargeObject => "large object",
            ObjectKind::Saga => "saga",
            ObjectKind::ForeignDataWrapper => "foreign-data wrapper",
            ObjectKind::ForeignServer => "foreign server",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_come_out_in_postgres_order() {
        assert_eq!(String::from(Privileges::of_letters("xtDdwra")), "arwdDxt");
        assert_eq!(String::from(ObjectKind::Database.all()), "CTc");
        assert_eq!(Privileges::named("temp"), Some(Privileges::TEMPORARY));
        assert_eq!(Privileges::named("drop"), None);
    }

    #[test]
    fn constants_are_their_names_bits() {
        for (one, name) in [
            (Privileges::INSERT, "INSERT"),
            (Privileges::REFERENCES, "REFERENCES"),
            (Privileges::USAGE, "USAGE"),
            (Privileges::CONNECT, "CONNECT"),
        ] {
            assert_eq!(Privileges::named(name), Some(one));
        }
    }
}
