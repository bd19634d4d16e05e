//! TPC-H: the same 22 queries on several engines, alternately, with their rows compared.
//!
//! - [`data`] makes the files and loads the servers. [`peer`] is an engine that runs queries.
//! - [`compare`] reports whether two results are the same. [`table`] prints times and ratios.
//! - `src/commands/tpch.rs` puts them together in a [`crate::analytics::comparison`]. Queries and tables are in `bench/tpch`.

pub mod compare;
pub mod data;
pub mod peer;
pub mod table;

/// One query.
#[derive(Clone, Copy)]
pub struct Query {
    /// `q01`.
    pub name: &'static str,
    /// Its text.
    pub sql: &'static str,
}

/// The queries of a file in which each follows a line `-- name: what it asks`, and an empty line ends it.
pub fn queries_of(file: &'static str) -> Vec<Query> {
    let query = |text: &'static str| {
        let (heading, sql) = text.strip_prefix("-- ")?.split_once('\n')?;
        Some(Query { name: heading.split_once(':')?.0, sql })
    };
    file.split("\n\n").map(|text| query(text).expect("every query of our files has its heading")).collect()
}

macro_rules! queries {
    ($($name:literal),*) => {
        &[$(Query { name: $name, sql: include_str!(concat!("../tpch/", $name, ".sql")) }),*]
    };
}

/// All of them, with the parameters that the specification gives for checking results.
pub const QUERIES: &[Query] = queries![
    "q01", "q02", "q03", "q04", "q05", "q06", "q07", "q08", "q09", "q10", "q11", "q12", "q13", "q14", "q15",
    "q16", "q17", "q18", "q19", "q20", "q21", "q22"
];
