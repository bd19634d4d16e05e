//! The context of a function call. Session and catalog stay behind `Caller`.

use super::random::Random;
use sql_types::types::format::OutputFormat;
use sql_types::types::locale::{Collation, Ctype};
use sql_types::types::{Datum, Io, TypeLookup, TypeRef};
use sql_types::version::{Behavior, PostgresVersion};
use sql_types::{Oid, Result};

/// A scalar function. The caller returns NULL for a strict function with a NULL argument, so such a kernel never sees one.
pub type ScalarFn = fn(&KernelContext<'_>, &[Datum]) -> Result<Datum>;

/// A function group's table: PostgreSQL's internal function name and the kernel.
pub(crate) type Table = &'static [(&'static str, ScalarFn)];

/// The statement that calls a kernel.
pub trait Caller: TypeLookup {
    /// `now()`, in microseconds since 2000-01-01 UTC.
    fn transaction_start(&self) -> i64;

    /// `statement_timestamp()`, in the same unit.
    fn statement_start(&self) -> i64;

    /// A setting by its lower-case name.
    fn setting(&self, name: &str) -> Option<&str>;

    /// Changes a setting for the session, when the statement ends.
    fn set(&self, name: &str, value: String);

    /// Sends a NOTICE to the client, if there is one.
    fn notice(&self, _message: String) {}

    /// The session's generator.
    fn random(&self) -> &Random;

    /// Any collation, the database's default one included.
    fn collation(&self, collation: Oid) -> Option<Collation<'_>>;

    /// The database's `LC_CTYPE`. Text search and trigrams follow it, whatever the collation is.
    fn ctype(&self) -> Ctype;

    /// The version whose stems the database has.
    fn stemmers(&self) -> PostgresVersion {
        PostgresVersion::default()
    }

    /// The token types of a user-defined text search configuration, each with its dictionaries.
    fn text_search_mappings(&self, _configuration: Oid) -> Option<&[(i32, Vec<Oid>)]> {
        None
    }

    /// The template and the options of a user-defined text search dictionary.
    fn text_search_dictionary(&self, _dictionary: Oid) -> Option<(Oid, &[(String, String)])> {
        None
    }

    /// The rows of a query, each a record.
    fn query(&self, text: &str) -> Result<Vec<Datum>>;
}

/// One call.
#[derive(Clone, Copy)]
pub struct KernelContext<'a> {
    pub caller: &'a dyn Caller,
    pub fmt: &'a OutputFormat,
    /// The actual types of the arguments, for functions over `any` and `anyelement`.
    pub args: &'a [Oid],
    /// The actual result type.
    pub result: Oid,
    /// The columns that FROM makes of the row that a function returns; empty elsewhere.
    pub columns: &'a [(String, TypeRef)],
    /// The collation of the arguments, if it is not the default one.
    pub collation: Option<Oid>,
}

impl KernelContext<'_> {
    pub fn behavior(&self) -> &'static Behavior {
        self.fmt.postgres_version.behavior()
    }

    /// Reads and prints values under the caller's settings and catalog.
    pub fn io(&self) -> Io<'_> {
        Io { fmt: self.fmt, lookup: self.caller, now: Some(self.caller.transaction_start()) }
    }

    pub(crate) fn default_collation(&self) -> Collation<'_> {
        self.caller.collation(Oid::DEFAULT_COLLATION).unwrap_or(Collation::C)
    }

    /// The actual type of an argument; `unknown` when the caller gave none.
    pub fn arg_type(&self, at: usize) -> Oid {
        self.args.get(at).copied().unwrap_or(Oid::UNKNOWN)
    }
}
