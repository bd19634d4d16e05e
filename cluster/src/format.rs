//! The format number, which keeps a binary away from data that it cannot read.
//!
//! A release reads the data of every earlier format, and shares a cluster only with the previous release. The number is stored in
//! a data directory (its file `STORE`), in each file of a backup, and in the meta group. A binary refuses a number above its own.
//!
//! A node without a network writes the current format from its first start. A cluster keeps the previous one until all members have
//! announced the current one, and then its leader raises the number for good (`net::format`). [`Node::format`](crate::Node::format)
//! tells what may be written now.
//!
//! # Changing what is stored, or sent between nodes
//!
//! All changes between two releases share one number. If the previous release would misread or ignore something new:
//! 1. Call `sql::node::require_format` in the statement that first writes it. That fails with 55000 during a rolling upgrade, and
//!    there is no second code path. Work in the background waits until `TxnDb::format` is [`Format::CURRENT`].
//! 2. Convert what older releases have stored in the SQL layer's `migrate`.
//!
//! The first such change after a release raises both constants by one.
//!
//! # Names
//!
//! The releases of formats 1 and 2 compare names of features instead of numbers, and refuse a name that they do not know. So members,
//! the meta group and backups state a format as names: `format-3` for 3, and names that the previous release knows for 2.

/// A version of everything that is stored, or sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Format(pub u32);

/// The previous release is the only one of its format that knows this name, and its restore copies the name to the new directory.
const PREVIOUS_NAME: &str = "out-of-line-values";

/// The previous release uses a feature only if all members know its name. This list never changes, and goes with the next number.
const PREVIOUS_FEATURES: &str = "\
    aggregates alter-system btree-tables builtin-triggers casts change-log changed-builtins cluster collated-indexes \
    collations commit-marks constraint-triggers credential-rotation database-connection-limits database-flags direct-commits \
    event-triggers exclusion-constraints extension-bloom extension-btree_gin extension-btree_gist extension-citext \
    extension-cube extension-documents extension-earthdistance extension-fuzzystrmatch extension-hstore extension-intarray \
    extension-isn extension-ltree extension-pg_stat_statements extension-pg_trgm extension-tablefunc \
    extension-tsm_system_rows extension-unaccent extension-vector external-extensions families-of-tables foreign-data \
    foreign-keys-that-set-some-columns foreign-keys-with-casts functions-with-a-session gist-and-brin-indexes \
    included-columns index-expressions-1 index-expressions-2 inverted-indexes large-objects local-commit-marks locales \
    nested-keys operator-families operators out-of-line-values partial-replicas pending-restore postgres-18 \
    prepared-in-tables prepared-serializable publications range-indexes range-leaders range-spills range-types \
    renamed-objects-in-expressions row-security rules saga-objects settings-of-roles-in-databases span-moves span-sets \
    sparse-vectors sql-json stored-epochs strict-regions subqueries-in-policies subscriptions tablespaces \
    text-search-objects typed-document-ids unquoted-function-bodies vector-indexes verbatim-expressions views-that-act";

impl Format {
    /// This stands for all releases before the previous one. Their data opens, but their nodes cannot share a cluster with this one.
    pub const OLDER: Format = Format(1);
    pub const PREVIOUS: Format = Format(2);
    pub const CURRENT: Format = Format(3);

    /// The highest format that some names state.
    pub fn of_names(names: impl IntoIterator<Item = impl AsRef<str>>) -> Format {
        let of_name = |name: &str| match name.strip_prefix("format-") {
            Some(number) => Format(number.parse().unwrap_or(u32::MAX)),
            None if name == PREVIOUS_NAME => Format::PREVIOUS,
            None => Format::OLDER,
        };
        names.into_iter().map(|name| of_name(name.as_ref())).max().unwrap_or(Format::OLDER)
    }

    /// A name that the releases below this format refuse. It is empty for `OLDER`.
    pub fn name(self) -> String {
        match self {
            Format::OLDER => String::new(),
            Format::PREVIOUS => PREVIOUS_NAME.to_owned(),
            Format(number) => format!("format-{number}"),
        }
    }

    /// All names that a node of this format knows.
    pub fn known_names(self) -> Vec<String> {
        let features = PREVIOUS_FEATURES.split_whitespace().filter(|_| self >= Format::PREVIOUS);
        let numbers = (Format::PREVIOUS.0 + 1..=self.0).map(|number| Format(number).name());
        features.map(str::to_owned).chain(numbers).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_state_their_format() {
        for format in [Format::OLDER, Format::PREVIOUS, Format::CURRENT, Format(12)] {
            assert_eq!(Format::of_names([format.name()]), format);
            assert_eq!(Format::of_names(format.known_names()), format);
        }
        assert_eq!(Format::of_names(["cluster", "row-security"]), Format::OLDER);
        assert!(Format::of_names(["format-x"]) > Format::CURRENT);
    }
}
