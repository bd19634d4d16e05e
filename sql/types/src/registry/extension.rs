//! The extensions that CREATE EXTENSION knows.
//!
//! An extension provides objects by one or both of these means:
//! - `script` makes functions in SQL, over functions of the server's own, which are inlined,
//!   and views over them.
//! - `rows` are types, functions, operators, casts, operator classes and aggregates whose work kernels do. They are part of
//!   the registry, so that execution, storage and clients treat them as built-in ones, but names find them only in databases
//!   that have the extension, through its schema.
//!
//! To add one with rows:
//! 1. Give it free OIDs below `Oid::FIRST_USER` in the last lines of `sql/types/generate.sh`, which writes
//!    `extension/NAME.tsv` from PostgreSQL's own. OIDs are in stored tables: they stay what they are forever.
//! 2. Add it to `ALL`, and let `CREATE EXTENSION` call `require_format`: the previous release cannot read its types.
//! 3. Say how its types are read and printed: a family (`types::family`), with the variant of `Datum` that orders, hashes
//!    and stores the values rightly as they are.
//! 4. Write its functions as tables of kernels, named by the rows' `prosrc`, and add them to `lookup.rs` of
//!    `sql/functions`. `aggregate` has `min` and `max` of every type.
//!
//! PL/pgSQL is always there and has neither.

use crate::Oid;
use crate::registry::{Registry, TypeRow};
use std::ops::Range;
use std::sync::OnceLock;

pub struct Known {
    pub name: &'static str,
    pub version: &'static str,
    pub comment: &'static str,
    /// Statements that make functions in SQL, and views.
    pub script: &'static str,
    /// Lines of the name of a catalog and its columns.
    rows: &'static str,
    /// Functions of PostgreSQL's that are not implemented.
    missing: &'static [&'static str],
}

pub const PLPGSQL: Known = Known {
    name: "plpgsql",
    version: "1.0",
    comment: "PL/pgSQL procedural language",
    script: "",
    rows: "",
    missing: &[],
};

/// Those that can be created.
pub const ALL: &[Known] = &[
    Known {
        name: "bloom",
        version: "1.0",
        comment: "bloom access method - signature file based index",
        script: "",
        rows: include_str!("extension/bloom.tsv"),
        missing: &[],
    },
    Known {
        name: "btree_gin",
        version: "1.3",
        comment: "support for indexing common datatypes in GIN",
        script: "",
        rows: include_str!("extension/btree_gin.tsv"),
        missing: &[],
    },
    // The equality that exclusion constraints need is there without it.
    Known {
        name: "btree_gist",
        version: "1.7",
        comment: "support for indexing common datatypes in GiST",
        script: "",
        rows: include_str!("extension/btree_gist.tsv"),
        missing: &[],
    },
    Known {
        name: "citext",
        version: "1.6",
        comment: "data type for case-insensitive character strings",
        script: "",
        rows: include_str!("extension/citext.tsv"),
        missing: &[],
    },
    Known {
        name: "cube",
        version: "1.5",
        comment: "data type for multidimensional cubes",
        script: "",
        rows: include_str!("extension/cube.tsv"),
        missing: &[],
    },
    // PostgreSQL does not have this one, so its rows are written by hand.
    Known {
        name: "documents",
        version: "1.1",
        comment: "collections of JSON documents with MongoDB's filters and updates",
        script: include_str!("extension/documents.sql"),
        rows: include_str!("extension/documents.tsv"),
        missing: &[],
    },
    Known {
        name: "earthdistance",
        version: "1.1",
        comment: "calculate great-circle distances on the surface of the Earth",
        script: "",
        rows: include_str!("extension/earthdistance.tsv"),
        missing: &[],
    },
    Known {
        name: "fuzzystrmatch",
        version: "1.1",
        comment: "determine similarities and distance between strings",
        script: "",
        rows: include_str!("extension/fuzzystrmatch.tsv"),
        missing: &[],
    },
    Known {
        name: "hstore",
        version: "1.8",
        comment: "data type for storing sets of (key, value) pairs",
        script: "",
        rows: include_str!("extension/hstore.tsv"),
        missing: &[],
    },
    Known {
        name: "hypopg",
        version: "1.3.1",
        comment: "Hypothetical indexes for PostgreSQL",
        script: include_str!("extension/hypopg.sql"),
        rows: "",
        missing: &[],
    },
    Known {
        name: "intarray",
        version: "1.5",
        comment: "functions, operators, and index support for 1-D arrays of integers",
        script: "",
        rows: include_str!("extension/intarray.tsv"),
        missing: &[],
    },
    Known {
        name: "isn",
        version: "1.2",
        comment: "data types for international product numbering standards",
        script: "",
        rows: include_str!("extension/isn.tsv"),
        missing: &["isn_weak"],
    },
    Known {
        name: "ltree",
        version: "1.2",
        comment: "data type for hierarchical tree-like structures",
        script: "",
        rows: include_str!("extension/ltree.tsv"),
        missing: &[],
    },
    Known {
        name: "pg_stat_statements",
        version: "1.10",
        comment: "track planning and execution statistics of all SQL statements executed",
        script: include_str!("extension/pg_stat_statements.sql"),
        rows: "",
        missing: &[],
    },
    Known {
        name: "pg_trgm",
        version: "1.6",
        comment: "text similarity measurement and index searching based on trigrams",
        script: "",
        rows: include_str!("extension/pg_trgm.tsv"),
        missing: &[],
    },
    Known {
        name: "pgcrypto",
        version: "1.3",
        comment: "cryptographic functions",
        script: include_str!("extension/pgcrypto.sql"),
        rows: include_str!("extension/pgcrypto.tsv"),
        missing: &["pgp_pub_decrypt", "pgp_pub_decrypt_bytea", "pgp_pub_encrypt", "pgp_pub_encrypt_bytea"],
    },
    Known {
        name: "tablefunc",
        version: "1.0",
        comment: "functions that manipulate whole tables, including crosstab",
        script: "",
        rows: include_str!("extension/tablefunc.tsv"),
        missing: &[],
    },
    Known {
        name: "tsm_system_rows",
        version: "1.0",
        comment: "TABLESAMPLE method which accepts number of rows as a limit",
        script: "",
        rows: include_str!("extension/tsm_system_rows.tsv"),
        missing: &[],
    },
    Known {
        name: "unaccent",
        version: "1.1",
        comment: "text search dictionary that removes accents",
        script: "",
        rows: include_str!("extension/unaccent.tsv"),
        missing: &[],
    },
    Known {
        name: "uuid-ossp",
        version: "1.1",
        comment: "generate universally unique identifiers (UUIDs)",
        script: include_str!("extension/uuid-ossp.sql"),
        rows: "",
        missing: &[],
    },
    Known {
        name: "vector",
        version: "0.8.1",
        comment: "vector data type and ivfflat and hnsw access methods",
        script: "",
        rows: include_str!("extension/vector.tsv"),
        missing: &[],
    },
];

pub fn named(name: &str) -> Option<&'static Known> {
    ALL.iter().find(|known| known.name == name)
}

/// The extension among whose rows an object is.
pub fn bringing(object: Oid) -> Option<&'static Known> {
    static OBJECTS: OnceLock<Vec<(Range<Oid>, &'static Known)>> = OnceLock::new();
    let objects = OBJECTS.get_or_init(|| {
        let ranges = ALL.iter().filter_map(|known| Some((known.objects()?, known)));
        ranges.collect()
    });
    objects.iter().find(|(objects, _)| objects.contains(&object)).map(|(_, known)| *known)
}

/// The rows that extensions bring to a catalog of `pg_catalog`.
pub fn rows(catalog: &'static str) -> impl Iterator<Item = &'static str> {
    ALL.iter().flat_map(move |known| known.rows_of(catalog))
}

/// The extension that has this function in PostgreSQL, if it is not implemented here.
pub fn lacking(function: &str) -> Option<&'static Known> {
    ALL.iter().find(|known| known.missing.contains(&function))
}

impl Known {
    /// The extension that must be created first.
    pub fn requires(&self) -> Option<&'static str> {
        (self.name == "earthdistance").then_some("cube")
    }

    /// Whether CREATE EXTENSION accepts a version. An earlier one gets the current objects, which include all of its own.
    pub fn has_version(&self, version: &str) -> bool {
        version == self.version || (self.name, version) == ("documents", "1.0")
    }

    /// Whether non-superusers may create it.
    pub fn is_trusted(&self) -> bool {
        !matches!(self.name, "bloom" | "earthdistance" | "pg_stat_statements")
    }

    /// Whether PostgreSQL's extension has a function of that name and this one does not. Most of them serve
    /// PostgreSQL's indexes. A line of `omitted.txt` has the extension and names; `*` ends a prefix.
    pub fn omits(&self, name: &str) -> bool {
        let lines = include_str!("extension/omitted.txt").lines();
        let own = lines.filter_map(|line| line.strip_prefix(self.name)?.strip_prefix(' '));
        own.flat_map(str::split_whitespace)
            .any(|listed| listed.strip_suffix('*').map_or(listed == name, |prefix| name.starts_with(prefix)))
    }

    /// The rows that it brings to a catalog of `pg_catalog`.
    pub fn rows_of(&self, catalog: &'static str) -> impl Iterator<Item = &'static str> + use<> {
        self.rows.lines().filter_map(move |line| line.strip_prefix(catalog)?.strip_prefix('\t'))
    }

    /// The OIDs of what its rows describe.
    pub fn objects(&self) -> Option<Range<Oid>> {
        let oid = |line: &str| Some(Oid(line.split('\t').nth(1)?.parse().ok()?));
        let oids = || self.rows.lines().filter_map(oid);
        Some(oids().min()?..Oid(oids().max()?.0 + 1))
    }

    /// The OIDs of the objects that it brings to a catalog.
    pub fn objects_in(&self, catalog: &'static str) -> impl Iterator<Item = Oid> + use<> {
        self.rows_of(catalog).filter_map(|row| row.split('\t').next()?.parse().ok().map(Oid))
    }

    /// The types that it brings, array types included.
    pub fn types(&self) -> impl Iterator<Item = &'static TypeRow> + use<> {
        self.objects_in("pg_type").filter_map(|oid| Registry::get().type_by_oid(oid))
    }
}
