//! Kernels: what the built-in functions and operators compute, one scalar definition a function.
//!
//! A family's file holds its functions and a table of (PostgreSQL's internal name `prosrc`,
//! kernel); the registry joins the names to `pg_proc`'s OIDs, so that one line serves every
//! signature PostgreSQL implements with the same function. `BY_OID` holds the few that PostgreSQL
//! writes in SQL. What stands in no table is not built: `scalar` answers `None`.
//!
//! - Numbers: `integer`, `float`, `trigonometry`, `numeric`, `money`; `size` for bytes.
//! - Texts: `text`, `pattern` (LIKE), `regexp`, `format` (`to_char`, `to_date`), `textsearch`,
//!   `collation` (order and case by language) over `locale`.
//! - `datetime`, `array`, `range`, `json`, `xml`, `bit` (and bytes), `network`, `geometric`, `enums`,
//!   `system`, `lock` (advisory locks), `lsn`, `uuid`, `crypto`.
//! - Of extensions: `citext`, `hstore`, `ltree`.
//! - Of every type: `compare`, `distance`, `cast`, `hash`.
//! - `set`: functions that return rows. `aggregate`: states of the aggregates.

pub mod aggregate;
pub mod args;
pub mod array;
mod bit;
pub mod cast;
mod citext;
mod collation;
pub mod compare;
mod crypto;
pub mod datetime;
mod distance;
mod enums;
pub mod float;
mod format;
mod fuzzy;
mod geometric;
mod hash;
mod hstore;
mod intarray;
pub mod integer;
pub mod json;
mod locale;
mod lock;
mod lsn;
mod ltree;
mod money;
mod network;
pub mod numeric;
pub mod pattern;
mod range;
mod regexp;
pub mod set;
mod size;
pub mod system;
mod tablefunc;
pub mod text;
mod textsearch;
mod transaction;
mod trigonometry;
mod trigram;
mod unaccent;
mod uuid;
mod vector;
mod xml;

pub use aggregate::{AggregateKernel, AggregateState, Hypothetical, aggregate, hypothetical};
pub use locale::check_locale;

use crate::catalog::CatalogSnapshot;
use crate::expr::EvalContext;
use crate::pgcatalog::privilege::{item_text, read_item};
use crate::pgcatalog::{Names, functions};
use crate::registry::{ProcRow, Registry};
use crate::session::info::SessionInfo;
use crate::types::format::OutputFormat;
use crate::types::{Datum, EnumLabels, Io, RowShape, TypeLookup, TypeRef};
use crate::{Oid, Result, SqlError};
use rustc_hash::FxHashMap;
use std::sync::{Arc, OnceLock};

/// What a call may know beside its arguments.
#[derive(Clone, Copy, Debug)]
pub struct CallContext<'a> {
    pub session: &'a SessionInfo,
    pub fmt: &'a OutputFormat,
    pub catalog: &'a CatalogSnapshot,
    /// The actual types of the arguments, for functions over `any` and `anyelement`.
    pub args: &'a [Oid],
    /// The actual result type.
    pub result: Oid,
    /// The columns that FROM makes of the row that a function answers; empty elsewhere.
    pub columns: &'a [(String, TypeRef)],
    /// Where the expression may call functions of the user.
    pub users: Option<&'a dyn UserFunctions>,
}

/// Runs functions of the user, which are statements, for an expression.
pub trait UserFunctions: std::fmt::Debug + Sync {
    /// The answers for arguments of the declared types: one, unless the function returns a set. Fails as it does.
    fn call(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Vec<Datum>>;
}

/// A scalar function. The caller answers NULL for a strict function with a NULL argument, so such
/// a kernel never sees one.
pub type ScalarFn = fn(&CallContext<'_>, &[Datum]) -> Result<Datum>;

/// A family's table: PostgreSQL's internal function name and the kernel.
pub(crate) type Table = &'static [(&'static str, ScalarFn)];

const FAMILIES: &[&[Table]] = &[
    &[compare::TABLE, distance::TABLE, cast::TABLE, hash::TABLE],
    &[integer::TABLE, float::TABLE, trigonometry::TABLE, numeric::TABLE, money::TABLE, size::TABLE],
    text::TABLES,
    &[collation::TABLE, pattern::TABLE, regexp::TABLE, format::TABLE, textsearch::TABLE],
    datetime::TABLES,
    json::TABLES,
    &[
        array::TABLE,
        range::TABLE,
        bit::TABLE,
        network::TABLE,
        geometric::TABLE,
        xml::TABLE,
        enums::TABLE,
        lock::TABLE,
        lsn::TABLE,
        transaction::TABLE,
        system::TABLE,
        uuid::TABLE,
    ],
    crypto::TABLES,
    functions::TABLES,
    // Of extensions.
    &[citext::TABLE, hstore::TABLE, ltree::TABLE],
    &[fuzzy::TABLE, intarray::TABLE, trigram::TABLE, unaccent::TABLE, vector::TABLE],
];

/// Every line of the tables, with those that stand in groups of a macro.
fn lines() -> impl Iterator<Item = (&'static str, ScalarFn)> {
    let groups = hash::PAIRS.iter().chain(&ltree::TESTS).flatten().chain(network::ORDERS.iter().flatten());
    FAMILIES.iter().flat_map(|family| family.iter()).flat_map(|table| table.iter()).chain(groups).copied()
}

/// Functions that PostgreSQL defines in SQL, and internal names that mean different things by
/// signature.
const BY_OID: &[(u32, ScalarFn)] = &[
    (879, text::lpad2),
    (880, text::rpad2),
    (1285, text::quote_literal_any),
    (1290, text::quote_nullable_any),
    (1708, numeric::round1),
    (1710, numeric::trunc1),
    (1741, numeric::log10),
    (1481, numeric::log10),
    (1812, text::bit_length),
    (1810, text::bit_length),
    (1811, text::bit_length),
    (2003, text::concat_any),
    (2004, text::concat_any),
    (2631, network::int8pl_inet),
    (5023, lsn::numeric_pl_pg_lsn),
    (3935, system::sleep_for),
    (3936, system::sleep_until),
    (1176, datetime::instant_of),
    (1296, datetime::time_pl_date),
    (1298, datetime::timetz_pl_date),
    (1305, datetime::overlaps_with_intervals),
    (1306, datetime::overlaps_with_intervals),
    (1307, datetime::overlaps_with_intervals),
    (1309, datetime::overlaps_with_intervals),
    (1310, datetime::overlaps_with_intervals),
    (1311, datetime::overlaps_with_intervals),
    (2042, datetime::overlaps_with_intervals),
    (2043, datetime::overlaps_with_intervals),
    (2044, datetime::overlaps_with_intervals),
    (2074, regexp::substring_similar),
    (1386, datetime::age1),
    (2059, datetime::age1),
    (1384, datetime::date_part_date),
    (1848, datetime::swap_pl_interval),
    (2546, datetime::swap_pl_interval),
    (2547, datetime::swap_pl_interval),
    (2548, datetime::swap_pl_interval),
    (2549, datetime::swap_pl_interval),
    (2550, datetime::integer_pl_date),
];

/// The kernel of a function; `None` when it is not built.
pub fn scalar(function: Oid) -> Option<ScalarFn> {
    static KERNELS: OnceLock<FxHashMap<Oid, ScalarFn>> = OnceLock::new();
    let kernels = KERNELS.get_or_init(|| {
        let by_name: FxHashMap<&str, ScalarFn> = lines().collect();
        let internal = Registry::get().procs().iter().filter(|row| is_kernel(row));
        let senders = Registry::get().types().iter().map(|ty| (ty.send, system::send as ScalarFn));
        internal
            .filter_map(|row| by_name.get(row.src).map(|kernel| (row.oid, *kernel)))
            .chain(senders)
            .chain(
                BY_OID
                    .iter()
                    .chain(functions::BY_OID.iter().copied().flatten())
                    .map(|(oid, kernel)| (Oid(*oid), *kernel)),
            )
            .collect()
    });
    kernels.get(&function).copied()
}

/// `nextval(regclass)`: column defaults that are nothing but it are run by INSERT itself.
pub const NEXTVAL: Oid = Oid(1574);

/// Whether a kernel does the work of a function: PostgreSQL has it in C, inside the server or in a library.
fn is_kernel(row: &ProcRow) -> bool {
    const INTERNAL: Oid = Oid(12);
    const C: Oid = Oid(13);
    matches!(row.lang, INTERNAL | C)
}

impl<'a> CallContext<'a> {
    /// The context of a statement; a call adds the types of its arguments.
    pub fn new(session: &'a SessionInfo, catalog: &'a CatalogSnapshot) -> CallContext<'a> {
        let (fmt, result) = (&session.format, Oid::UNKNOWN);
        CallContext { session, fmt, catalog, args: &[], result, columns: &[], users: None }
    }
}

impl CallContext<'_> {
    /// Calls a function of the user.
    pub fn answers(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Vec<Datum>> {
        let users = self.users;
        let users =
            users.ok_or_else(|| SqlError::not_built("calling a user-defined function in this context"))?;
        users.call(function, types, args)
    }

    /// Reads and prints values under the call's settings and catalog.
    pub fn io(&self) -> Io<'_> {
        Io { fmt: self.fmt, lookup: self, now: Some(self.session.transaction_start) }
    }

    /// The actual type of an argument; `unknown` when the caller gave none.
    pub fn arg_type(&self, at: usize) -> Oid {
        self.args.get(at).copied().unwrap_or(Oid::UNKNOWN)
    }
}

impl TypeLookup for CatalogSnapshot {
    fn acl_item(&self, text: &str) -> Result<String> {
        Ok(item_text(&read_item(text, self)?, self))
    }

    fn enum_labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.type_by_oid(ty)?.enum_labels()
    }

    fn array_element(&self, ty: Oid) -> Option<Oid> {
        self.user_array_element(ty)
    }

    fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        self.row_shape(ty)
    }

    fn domain_base(&self, ty: Oid) -> Option<TypeRef> {
        self.domain(ty).map(|domain| self.base_type(domain.base))
    }

    fn check_domain(&self, ty: Oid, value: &Datum) -> Result<()> {
        CallContext::new(&SessionInfo::neutral(), self).check_domain(ty, value)
    }

    fn type_name(&self, ty: Oid) -> Option<String> {
        Names { catalog: self, session: &SessionInfo::neutral() }.type_name(ty)
    }
}

impl<'a> CallContext<'a> {
    fn names(&self) -> Names<'a> {
        Names { catalog: self.catalog, session: self.session }
    }
}

impl TypeLookup for CallContext<'_> {
    fn enum_labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.catalog.enum_labels(ty)
    }

    fn array_element(&self, ty: Oid) -> Option<Oid> {
        self.catalog.array_element(ty)
    }

    fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        self.catalog.row_shape(ty)
    }

    fn domain_base(&self, ty: Oid) -> Option<TypeRef> {
        self.catalog.domain_base(ty)
    }

    fn check_domain(&self, ty: Oid, value: &Datum) -> Result<()> {
        self.catalog.domain_rules(ty)?.check(&EvalContext { call: *self, params: &[] }, value)
    }

    fn type_name(&self, ty: Oid) -> Option<String> {
        self.names().type_name(ty)
    }

    fn reg_input(&self, ty: Oid, name: &str) -> Result<Option<Oid>> {
        self.names().reg_input(ty, name)
    }

    fn reg_output(&self, ty: Oid, value: Oid) -> Option<String> {
        self.names().reg_output(ty, value)
    }

    fn acl_item(&self, text: &str) -> Result<String> {
        self.catalog.acl_item(text)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn session() -> SessionInfo {
        SessionInfo {
            catalog: Default::default(),
            random: Default::default(),
            kept: Default::default(),
            trigger_depth: Default::default(),
            pid: 1,
            database: Oid(5),
            database_name: Arc::from("postgres"),
            role: Oid::BOOTSTRAP_ROLE,
            role_name: Arc::from("postgres"),
            authenticated: Oid::BOOTSTRAP_ROLE,
            session_role: Oid::BOOTSTRAP_ROLE,
            session_role_name: Arc::from("postgres"),
            superuser: true,
            behalf: Default::default(),
            changed_from: None,
            search_path: Arc::from([Oid::PUBLIC]),
            transaction_start: 0,
            statement_start: 0,
            format: OutputFormat::default(),
            lock_timeout: None,
            sequences: Default::default(),
            nap: Default::default(),
            effects: Default::default(),
            sessions: Default::default(),
            node: None,
            locks: Default::default(),
            settings: Arc::default(),
            saga: None,
        }
    }

    /// Calls a function by signature with arguments in text form; the answer in text form, or the
    /// error's code and message.
    pub(crate) fn call(signature: &str, args: &[&str]) -> String {
        let registry = Registry::get();
        let (name, types) = signature.trim_end_matches(')').split_once('(').unwrap();
        let types: Vec<Oid> = types
            .split(',')
            .filter(|ty| !ty.is_empty())
            .map(|ty| crate::types::builtin_type_named(ty).unwrap_or_else(|| panic!("type {ty}")))
            .collect();
        let matches = |p: &&&crate::registry::ProcRow| {
            p.args.len() == types.len()
                && p.args.iter().zip(&types).all(|(a, b)| a == b || registry.binary_coercible(*b, *a))
        };
        let exact = registry.procs_named(name).iter().find(|p| *p.args == types[..]);
        let row = exact.or_else(|| registry.procs_named(name).iter().find(matches));
        let variadic = || registry.procs_named(name).iter().find(|p| p.variadic != Oid::NONE);
        let row = row.or_else(variadic).unwrap_or_else(|| panic!("no {signature}"));
        let kernel = scalar(row.oid).unwrap_or_else(|| panic!("{signature} has no kernel"));
        let (session, catalog) = (session(), CatalogSnapshot::default());
        let cx = CallContext { args: &types, result: row.ret, ..CallContext::new(&session, &catalog) };
        let io = cx.io();
        let read = |(ty, text): (&Oid, &&str)| match *text {
            "NULL" => Datum::Null,
            text => io.input(TypeRef::of(*ty), text).unwrap(),
        };
        let values: Vec<_> = types.iter().zip(args).map(read).collect();
        match kernel(&cx, &values) {
            Ok(value) => {
                let ret = match row.ret {
                    Oid::ANYELEMENT | Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY => types[0],
                    ret => ret,
                };
                io.to_text(ret, &value).unwrap_or_else(|| "NULL".to_owned())
            }
            Err(error) => format!("!{} {}", error.code().code(), error.message()),
        }
    }

    #[test]
    fn every_table_line_names_a_function() {
        let registry = Registry::get();
        let sources: std::collections::HashSet<_> =
            registry.procs().iter().filter(|row| is_kernel(row)).map(|row| row.src).collect();
        let mut seen = std::collections::HashSet::new();
        for (name, _) in lines() {
            assert!(sources.contains(name), "{name} is no internal function of PostgreSQL 15");
            assert!(seen.insert(name), "{name} stands in two tables");
        }
        for (oid, _) in BY_OID {
            assert!(registry.proc(Oid(*oid)).is_some(), "{oid}");
        }
    }

    /// Each line of `kernels/cases.txt`: a call, `=>`, and PostgreSQL 15's answer.
    #[test]
    fn answers_as_postgres() {
        let mut wrong = Vec::new();
        for line in include_str!("kernels/cases.txt").lines().filter(|line| !line.is_empty()) {
            let (call_text, answer) = line.split_once(" => ").unwrap();
            let mut parts = call_text.split(" | ");
            let signature = parts.next().unwrap();
            let args: Vec<_> = parts.collect();
            let ours = call(signature, &args);
            if ours != answer {
                wrong.push(format!("{line}, not {ours}"));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }
}
