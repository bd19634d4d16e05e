//! From a function's OID to its kernel: the function groups' tables, joined with the registry.

use super::set::{self, SetFn, SetTable};
use super::{
    ScalarFn, Table, any, array, bit, cast, citext, collation, compare, crypto, cube, datetime, distance,
    document, enums, float, format, fuzzy, geometric, hash, hstore, intarray, integer, isn, json, lsn, ltree,
    money, network, numeric, pattern, range, regexp, size, tablefunc, text, textsearch, trigonometry,
    trigram, unaccent, uuid, vector, xml,
};
use rustc_hash::FxHashMap;
use sql_types::Oid;
use sql_types::registry::{ProcRow, Registry};
use std::sync::LazyLock;

const FUNCTION_GROUPS: &[&[Table]] = &[
    &[compare::TABLE, distance::TABLE, cast::TABLE, hash::TABLE, crate::aggregate::transition::TABLE],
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
        geometric::relations::TABLE,
        xml::TABLE,
        enums::TABLE,
        lsn::TABLE,
        any::TABLE,
        uuid::TABLE,
    ],
    &[array::order::TABLE, crate::crc::TABLE, crate::random::TABLE],
    crypto::TABLES,
    // Of extensions.
    &[citext::TABLE, cube::TABLE, document::TABLE, hstore::TABLE, isn::TABLE, ltree::TABLE],
    &[fuzzy::TABLE, intarray::TABLE, trigram::TABLE, unaccent::TABLE, vector::TABLE],
];

/// Every line of the tables, with those that appear in groups of a macro.
pub(super) fn lines() -> impl Iterator<Item = (&'static str, ScalarFn)> {
    let groups = hash::PAIRS.iter().chain(&ltree::TESTS).flatten().chain(network::ORDERS.iter().flatten());
    FUNCTION_GROUPS
        .iter()
        .flat_map(|family| family.iter())
        .flat_map(|table| table.iter())
        .chain(groups)
        .copied()
}

/// Functions that PostgreSQL defines in SQL, and internal names that mean different things by
/// signature.
pub(super) const BY_OID: &[(u32, ScalarFn)] = &[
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
    (2932, xml::query::xpath),
    (3050, xml::query::xpath_exists),
    (2550, datetime::integer_pl_date),
];

pub(super) const SET_FUNCTION_GROUPS: &[SetTable] = &[
    set::SETS,
    crypto::SETS,
    regexp::SETS,
    json::SETS,
    textsearch::SETS,
    citext::SETS,
    hstore::SETS,
    tablefunc::SETS,
    xml::SETS,
];

/// The kernel of a function; `None` when it is not implemented, or needs the session.
pub fn scalar(function: Oid) -> Option<ScalarFn> {
    static KERNELS: LazyLock<FxHashMap<Oid, ScalarFn>> = LazyLock::new(|| {
        let senders = Registry::get().types().iter().map(|ty| (ty.send, any::send as ScalarFn));
        any::text_functions()
            .chain(by_oid(lines()))
            .chain(senders)
            .chain(BY_OID.iter().map(|(oid, kernel)| (Oid(*oid), *kernel)))
            .collect()
    });
    KERNELS.get(&function).copied()
}

/// As `scalar`, for a function that returns a set or a row of several columns.
pub fn set_returning(function: Oid) -> Option<SetFn> {
    static KERNELS: LazyLock<FxHashMap<Oid, SetFn>> = LazyLock::new(|| {
        let lines = SET_FUNCTION_GROUPS.iter().copied().flatten().copied();
        by_oid(lines).chain([(set::EXPAND_ARRAY, set::expand_array as SetFn)]).collect()
    });
    KERNELS.get(&function).copied()
}

/// Joins the lines of tables with the registry: every signature with one of the internal names, and its kernel.
pub fn by_oid<F: Copy>(lines: impl Iterator<Item = (&'static str, F)>) -> impl Iterator<Item = (Oid, F)> {
    let by_name: FxHashMap<&str, F> = lines.collect();
    let internal = Registry::get().procs().iter().filter(|row| is_kernel(row));
    internal.filter_map(move |row| Some((row.oid, *by_name.get(row.src)?)))
}

/// Whether a kernel does the work of a function: PostgreSQL has it in C, inside the server or in a library.
pub(super) fn is_kernel(row: &ProcRow) -> bool {
    const INTERNAL: Oid = Oid(12);
    const C: Oid = Oid(13);
    matches!(row.lang, INTERNAL | C)
}
