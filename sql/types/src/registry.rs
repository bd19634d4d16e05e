//! PostgreSQL 15's built-in types, functions, operators, casts, aggregates and operator classes:
//! the rows that name and type resolution, execution and `pg_catalog` all read.
//!
//! `sql/types/generate.sh` writes `registry/data/*.tsv` from a fresh PostgreSQL 15 cluster;
//! they are compiled in and parsed once, on first use.
//! - `table`: the TSV files as columns and rows, for `pg_catalog` too (`table::catalog`).
//! - `rows`: the typed rows.
//! - `opclass`: default operator classes and binary coercion.
//!
//! The objects of extensions (`extension`) are here too, found by OID as the others, by name in lists of their own: a
//! database has only those of the extensions that were created in it.

pub mod extension;
pub mod opclass;
pub mod rows;
pub mod table;
mod user_range;

pub use opclass::{BtreeClass, HashClass};
pub use rows::{
    AggregateKind, AggregateRow, CastContext, CastMethod, CastRow, CollationRow, OperatorKind, OperatorRow,
    ProcKind, ProcRow, RangeRow, TypeKind, TypeRow, Volatility,
};

use crate::Oid;
use crate::version::PostgresVersion;
use rustc_hash::FxHashMap;
use std::sync::OnceLock;

/// All built-in objects. Rows live as long as the process.
#[derive(Debug)]
pub struct Registry {
    types: &'static [TypeRow],
    types_by_oid: FxHashMap<Oid, &'static TypeRow>,
    types_by_name: FxHashMap<&'static str, &'static TypeRow>,
    procs: &'static [ProcRow],
    procs_by_oid: FxHashMap<Oid, &'static ProcRow>,
    procs_by_name: FxHashMap<&'static str, Vec<&'static ProcRow>>,
    newer_procs: FxHashMap<&'static str, Vec<&'static ProcRow>>,
    operators: &'static [OperatorRow],
    operators_by_oid: FxHashMap<Oid, &'static OperatorRow>,
    operators_by_name: FxHashMap<&'static str, Vec<&'static OperatorRow>>,
    extension_procs: FxHashMap<&'static str, Vec<&'static ProcRow>>,
    extension_operators: FxHashMap<&'static str, Vec<&'static OperatorRow>>,
    casts: FxHashMap<(Oid, Oid), &'static CastRow>,
    cast_rows: &'static [CastRow],
    newer_casts: Vec<CastRow>,
    aggregates: FxHashMap<Oid, &'static AggregateRow>,
    ranges: Vec<RangeRow>,
    collations: &'static [CollationRow],
    btree: FxHashMap<Oid, BtreeClass>,
    hash: FxHashMap<Oid, HashClass>,
}

impl Registry {
    /// The registry; parses the compiled-in catalogs on the first call (a few milliseconds).
    pub fn get() -> &'static Registry {
        static REGISTRY: OnceLock<Registry> = OnceLock::new();
        REGISTRY.get_or_init(Registry::load)
    }

    fn load() -> Registry {
        let types = leak(rows::types(), |row| row.oid);
        let procs = leak(rows::procs(), |row| row.oid);
        let operators = leak(rows::operators(), |row| row.oid);
        let (newer_casts, cast_rows): (Vec<_>, Vec<_>) = rows::casts().into_iter().partition(|cast| {
            find(procs, cast.function, |row| row.oid).is_some_and(|row| row.since > PostgresVersion::V15)
        });
        let cast_rows: &'static [CastRow] = Vec::leak(cast_rows);
        let aggregates: &'static [AggregateRow] = Vec::leak(rows::aggregates());
        let own_procs =
            procs.iter().filter(|row| row.namespace != Oid::NONE && row.since == PostgresVersion::V15);
        let own_operators = operators.iter().filter(|row| row.namespace != Oid::NONE);
        let extension_procs = procs.iter().filter(|row| row.namespace == Oid::NONE);
        let extension_operators = operators.iter().filter(|row| row.namespace == Oid::NONE);
        Registry {
            types,
            types_by_oid: types.iter().map(|row| (row.oid, row)).collect(),
            types_by_name: types
                .iter()
                .filter(|row| row.namespace == Oid::PG_CATALOG)
                .map(|row| (row.name, row))
                .collect(),
            procs,
            procs_by_oid: procs.iter().map(|row| (row.oid, row)).collect(),
            // Those of information_schema have names of their own.
            procs_by_name: by_name(own_procs, |row| row.name),
            newer_procs: by_name(procs.iter().filter(|row| row.since > PostgresVersion::V15), |row| row.name),
            operators,
            operators_by_oid: operators.iter().map(|row| (row.oid, row)).collect(),
            operators_by_name: by_name(own_operators, |row| row.name),
            extension_procs: by_name(extension_procs, |row| row.name),
            extension_operators: by_name(extension_operators, |row| row.name),
            casts: cast_rows.iter().map(|row| ((row.source, row.target), row)).collect(),
            cast_rows,
            newer_casts,
            aggregates: aggregates.iter().map(|row| (row.function, row)).collect(),
            ranges: rows::ranges(),
            collations: leak(rows::collations(), |row| row.oid),
            btree: opclass::btree_classes(operators),
            hash: opclass::hash_classes(operators),
        }
    }

    /// A built-in type by OID.
    pub fn type_by_oid(&self, oid: Oid) -> Option<&'static TypeRow> {
        self.types_by_oid.get(&oid).copied()
    }

    /// A type of `pg_catalog` by its catalog name (`int4`, `_text`, `"char"` without quotes).
    pub fn type_by_name(&self, name: &str) -> Option<&'static TypeRow> {
        self.types_by_name.get(name).copied()
    }

    /// Every built-in type, by OID.
    pub fn types(&self) -> &'static [TypeRow] {
        self.types
    }

    /// The functions, procedures, aggregates and window functions of that name that `pg_catalog` has in every version.
    pub fn procs_named(&self, name: &str) -> &[&'static ProcRow] {
        self.procs_by_name.get(name).map_or(&[], Vec::as_slice)
    }

    /// Those that came after PostgreSQL 15.
    pub fn newer_procs_named(&self, name: &str) -> &[&'static ProcRow] {
        self.newer_procs.get(name).map_or(&[], Vec::as_slice)
    }

    /// Those that a version has.
    pub fn procs_named_in(
        &self,
        version: PostgresVersion,
        name: &str,
    ) -> impl Iterator<Item = &&'static ProcRow> {
        self.procs_named(name)
            .iter()
            .chain(self.newer_procs_named(name))
            .filter(move |row| row.since <= version)
    }

    /// The functions and aggregates of that name that extensions bring.
    pub fn extension_procs_named(&self, name: &str) -> &[&'static ProcRow] {
        self.extension_procs.get(name).map_or(&[], Vec::as_slice)
    }

    /// A built-in function by OID, `information_schema`'s included.
    pub fn proc(&self, oid: Oid) -> Option<&'static ProcRow> {
        self.procs_by_oid.get(&oid).copied()
    }

    /// Every built-in function, by OID.
    pub fn procs(&self) -> &'static [ProcRow] {
        self.procs
    }

    /// The operators of that name, prefix and infix.
    pub fn operators_named(&self, name: &str) -> &[&'static OperatorRow] {
        self.operators_by_name.get(name).map_or(&[], Vec::as_slice)
    }

    /// The operators of that name that extensions bring.
    pub fn extension_operators_named(&self, name: &str) -> &[&'static OperatorRow] {
        self.extension_operators.get(name).map_or(&[], Vec::as_slice)
    }

    /// The `=` that a function carries out.
    pub fn equality(&self, function: Oid) -> Option<&'static OperatorRow> {
        let all = self.operators_named("=").iter().chain(self.extension_operators_named("="));
        all.copied().find(|row| row.function == function)
    }

    /// An operator by OID.
    pub fn operator(&self, oid: Oid) -> Option<&'static OperatorRow> {
        self.operators_by_oid.get(&oid).copied()
    }

    /// As `operator`, for `=`, `<>`, `<`, `<=`, `>` and `>=` of a type with an operator class. Only these agree with `compare`:
    /// those of `box`, for example, compare areas.
    pub fn comparison(&self, oid: Oid) -> Option<&'static OperatorRow> {
        let has_class =
            |ty| self.default_btree_opclass(ty).is_some() || self.default_hash_opclass(ty).is_some();
        self.operator(oid)
            .filter(|row| matches!(row.name, "=" | "<>" | "<" | "<=" | ">" | ">=") && has_class(row.left))
    }

    /// Every built-in operator, by OID.
    pub fn operators(&self) -> &'static [OperatorRow] {
        self.operators
    }

    /// The row of `pg_cast` from one type to another. A row of a type to itself is its
    /// length-coercion function.
    pub fn cast(&self, source: Oid, target: Oid) -> Option<&'static CastRow> {
        self.casts.get(&(source, target)).copied()
    }

    /// A cast that came after PostgreSQL 15. `cast` omits these, so that a user's own cast comes first.
    pub fn newer_cast(&self, source: Oid, target: Oid) -> Option<&CastRow> {
        self.newer_casts.iter().find(|row| (row.source, row.target) == (source, target))
    }

    /// Every other cast, by OID of its row.
    pub fn casts(&self) -> &'static [CastRow] {
        self.cast_rows
    }

    /// What `pg_aggregate` says of an aggregate function.
    pub fn aggregate(&self, function: Oid) -> Option<&'static AggregateRow> {
        self.aggregates.get(&function).copied()
    }

    /// What `pg_range` says of a range type or a multirange type.
    pub fn range(&self, ty: Oid) -> Option<RangeRow> {
        let own = self.ranges.iter().find(|row| row.range == ty || row.multirange == ty);
        own.copied().or_else(|| RangeRow::of_user(ty))
    }

    /// A built-in constructor of ranges or multiranges by its kernel, which makes whatever type its call has.
    pub fn range_constructor(&self, kernel: &str) -> Option<&'static ProcRow> {
        let mut all = self.procs_named("int4range").iter().chain(self.procs_named("int4multirange"));
        all.find(|row| row.src == kernel).copied()
    }

    /// A collation by OID.
    pub fn collation(&self, oid: Oid) -> Option<&'static CollationRow> {
        find(self.collations, oid, |row| row.oid)
    }

    /// Every built-in collation, by OID.
    pub fn collations(&self) -> &'static [CollationRow] {
        self.collations
    }

    /// A collation of `pg_catalog` by name.
    pub fn collation_named(&self, name: &str) -> Option<&'static CollationRow> {
        self.collations.iter().find(|row| row.name == name)
    }

    /// Operators and comparison function of the type's default btree class, found for the type
    /// itself or one that it is binary-coercible to (varchar: `text_ops`; any array: `array_ops`).
    /// Types outside the registry: pass `Oid::ANYENUM` for an enum, `Oid::RECORD` for a row.
    pub fn default_btree_opclass(&self, ty: Oid) -> Option<&BtreeClass> {
        opclass::candidates(self, ty).find_map(|ty| self.btree.get(&ty))
    }

    /// As `default_btree_opclass`, for the hash access method.
    pub fn default_hash_opclass(&self, ty: Oid) -> Option<&HashClass> {
        opclass::candidates(self, ty).find_map(|ty| self.hash.get(&ty))
    }

    /// Whether a value of one type can stand for the other as it is, without a function, where an
    /// implicit coercion is allowed; domains and polymorphic types as PostgreSQL's own rule.
    pub fn binary_coercible(&self, from: Oid, to: Oid) -> bool {
        opclass::binary_coercible(self, from, to)
    }

    /// The element type of a true array (`int4[]`). `None` for `oidvector`, `int2vector`, `name` and all other types.
    pub fn array_element(&self, ty: Oid) -> Option<Oid> {
        let row = self.type_by_oid(ty)?;
        (row.category == 'A' && row.elem != Oid::NONE && row.len == -1 && !row.is_vector())
            .then_some(row.elem)
    }

    /// The type's array type.
    pub fn array_of(&self, ty: Oid) -> Option<Oid> {
        self.type_by_oid(ty).map(|row| row.array).filter(|array| *array != Oid::NONE)
    }
}

/// Rows that live as long as the process, sorted by OID.
fn leak<T>(mut rows: Vec<T>, key: impl Fn(&T) -> Oid) -> &'static [T] {
    rows.sort_unstable_by_key(key);
    Vec::leak(rows)
}

fn by_name<T: 'static>(
    rows: impl Iterator<Item = &'static T>,
    name: impl Fn(&T) -> &'static str,
) -> FxHashMap<&'static str, Vec<&'static T>> {
    let mut named: FxHashMap<_, Vec<_>> = FxHashMap::default();
    for row in rows {
        named.entry(name(row)).or_default().push(row);
    }
    named
}

/// The row with that OID in rows sorted by it.
fn find<T>(rows: &'static [T], oid: Oid, key: impl Fn(&T) -> Oid) -> Option<&'static T> {
    rows.binary_search_by_key(&oid, key).ok().map(|at| &rows[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_every_row_of_postgres_15() {
        let is_theirs = |oid: Oid| oid < Oid(15_000) && extension::bringing(oid).is_none();
        let registry = Registry::get();
        assert_eq!(registry.types().iter().filter(|row| is_theirs(row.oid)).count(), 611);
        assert_eq!(
            registry
                .procs()
                .iter()
                .filter(|row| is_theirs(row.oid) && row.since == PostgresVersion::V15)
                .count(),
            3244
        );
        assert_eq!(registry.operators().iter().filter(|row| is_theirs(row.oid)).count(), 799);
        assert_eq!(
            registry.casts().iter().filter(|row| is_theirs(row.source) && is_theirs(row.target)).count(),
            229
        );
    }

    #[test]
    fn resolves_rows_by_name_and_oid() {
        let registry = Registry::get();
        assert_eq!(registry.type_by_name("int4").unwrap().oid, Oid::INT4);
        assert_eq!(registry.type_by_oid(Oid::TEXT_ARRAY).unwrap().elem, Oid::TEXT);
        assert_eq!(registry.procs_named("abs").len(), 6);
        let plus = registry.operators_named("+").iter().find(|o| o.left == Oid::INT4 && o.right == Oid::INT4);
        assert_eq!(plus.unwrap().function, Oid(177));
        assert_eq!(registry.cast(Oid::INT4, Oid::INT8).unwrap().context, CastContext::Implicit);
        assert_eq!(registry.aggregate(Oid(2108)).unwrap().transition, Oid(1841));
        let substring = registry.procs_named("substring");
        assert!(substring.iter().any(|p| *p.args == [Oid::TEXT, Oid::INT4]));
        let make_interval = registry.procs_named("make_interval")[0];
        assert_eq!((make_interval.defaults, make_interval.arg_names.len()), (7, 7));
    }

    #[test]
    fn finds_default_operator_classes() {
        let registry = Registry::get();
        let int4 = registry.default_btree_opclass(Oid::INT4).unwrap();
        assert_eq!((int4.lt, int4.eq, int4.compare), (Oid(97), Oid(96), Oid(351)));
        assert_eq!(int4.eq_function, Oid(65));
        let varchar = registry.default_btree_opclass(Oid::VARCHAR).unwrap();
        assert_eq!(varchar.compare, Oid(360));
        assert_eq!(registry.default_btree_opclass(Oid::INT4_ARRAY).unwrap().compare, Oid(382));
        assert!(registry.default_btree_opclass(Oid::JSON).is_none());
        assert_eq!(registry.default_hash_opclass(Oid::UUID).unwrap().hash, Oid(2963));
    }

    #[test]
    fn knows_binary_coercion() {
        let registry = Registry::get();
        assert!(registry.binary_coercible(Oid::VARCHAR, Oid::TEXT));
        assert!(!registry.binary_coercible(Oid::NAME, Oid::TEXT));
        assert!(registry.binary_coercible(Oid::INT4, Oid::OID));
        assert!(!registry.binary_coercible(Oid::OID, Oid::INT4));
        assert!(registry.binary_coercible(Oid::INT4_ARRAY, Oid::ANYARRAY));
        assert!(!registry.binary_coercible(Oid::INT4, Oid::ANYARRAY));
    }
}
