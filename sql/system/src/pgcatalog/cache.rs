//! The cache of system catalog rows. They are computed once, with an index on each column that a query has looked up.
//!
//! Rows that depend only on the schema are cached for all sessions, for the most recently used catalog versions. Rows that also
//! depend on the session (its settings, its role's privileges) are computed for each query. A query that names a few
//! objects gets only their rows, unless all are cached.

use super::{CatalogCx, source, versions};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::{VirtualColumn, VirtualTable};
use sql_types::types::{self, Datum};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result};
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use storage::Ts;

/// Maximum number of cached rows, about 1 KiB each.
const MAX_ROWS: usize = 30_000;
/// If a key matches this few rows, no other key is tried.
const FEW: usize = 4;
/// A longer list of OIDs reads all rows, which are then cached.
const MAX_LISTED: usize = 16;

/// Catalogs whose rows depend only on the schema, the search path and the statistics.
const SCHEMA_CATALOGS: &[&str] = &[
    "pg_attrdef",
    "pg_attribute",
    "pg_auth_members",
    "pg_authid",
    "pg_class",
    "pg_constraint",
    "pg_database",
    "pg_depend",
    "pg_description",
    "pg_enum",
    "pg_index",
    "pg_inherits",
    "pg_namespace",
    "pg_operator",
    "pg_proc",
    "pg_rewrite",
    "pg_roles",
    "pg_sequence",
    "pg_trigger",
    "pg_type",
];

/// The positions of rows by the hash of their value in a column.
type Index = FxHashMap<u64, Vec<u32>>;

/// What a column may be equal to.
pub struct KeyValues {
    pub position: usize,
    pub values: Vec<Datum>,
}

/// Rows of one relation.
pub struct CatalogRows {
    /// Whether no row is missing.
    whole: bool,
    rows: Cow<'static, [Row]>,
    columns: &'static [VirtualColumn],
    /// By position of the column.
    indexes: Mutex<FxHashMap<usize, Arc<Index>>>,
}

impl CatalogRows {
    pub fn new(rows: impl Into<Cow<'static, [Row]>>, columns: &'static [VirtualColumn]) -> CatalogRows {
        CatalogRows { whole: true, rows: rows.into(), columns, indexes: Mutex::default() }
    }

    /// The same rows with others appended.
    pub fn with(&self, more: Vec<Row>) -> CatalogRows {
        let rows: Vec<Row> = self.rows.iter().cloned().chain(more).collect();
        CatalogRows { whole: self.whole, ..CatalogRows::new(rows, self.columns) }
    }

    pub fn is_whole(&self) -> bool {
        self.whole
    }

    pub fn all(&self) -> &[Row] {
        &self.rows
    }

    /// Calls `visit` for the rows that have one of a key's values, and perhaps for others; of several keys the one with
    /// the fewest rows counts.
    pub fn each(&self, keys: &[KeyValues], visit: &mut dyn FnMut(&Row) -> Result<()>) -> Result<()> {
        let mut min: Option<(usize, Arc<Index>, Vec<u64>)> = None;
        for KeyValues { position, values } in keys {
            let ty = self.type_of(*position);
            let hashes = values.iter().filter(|value| !value.is_null()).map(|value| types::hash(ty, value));
            let mut hashes: Vec<u64> = hashes.collect();
            hashes.sort_unstable();
            hashes.dedup();
            let index = self.index(*position);
            let count: usize = hashes.iter().filter_map(|hash| index.get(hash)).map(Vec::len).sum();
            if min.as_ref().is_none_or(|(known, ..)| count < *known) {
                min = Some((count, index, hashes));
            }
            if count < FEW {
                break;
            }
        }
        let Some((_, index, hashes)) = min else { return self.rows.iter().try_for_each(visit) };
        let mut places: Vec<&u32> = hashes.iter().filter_map(|hash| index.get(hash)).flatten().collect();
        // Applications rely on the order of a catalog's rows, as MediaWiki does on that of a key's columns.
        places.sort_unstable();
        places.into_iter().map(|at| &self.rows[*at as usize]).try_for_each(visit)
    }

    fn type_of(&self, position: usize) -> Oid {
        self.columns.get(position).map_or(Oid::UNKNOWN, |column| column.ty.oid)
    }

    fn index(&self, position: usize) -> Arc<Index> {
        let mut indexes = self.indexes.lock();
        let index = indexes.entry(position).or_insert_with(|| {
            let mut index = Index::default();
            for (at, row) in (0..).zip(self.rows.iter()) {
                if let Some(value) = row.get(position).filter(|value| !value.is_null()) {
                    index.entry(types::hash(self.type_of(position), value)).or_default().push(at);
                }
            }
            Arc::new(index)
        });
        index.clone()
    }
}

impl std::fmt::Debug for CatalogRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} rows", self.rows.len())
    }
}

/// What the cached rows depend on.
#[derive(Debug, Default, PartialEq, Eq)]
struct CacheKey {
    database: Oid,
    version: Ts,
    local_version: u32,
    path: Vec<Oid>,
    statistics: u64,
    frozen_xid: Oid,
    postgres_version: PostgresVersion,
}

impl CacheKey {
    fn of(cx: &CatalogCx<'_>) -> CacheKey {
        CacheKey {
            database: cx.catalog.database,
            version: cx.catalog.version,
            local_version: cx.catalog.local_version,
            path: cx.names().path(),
            frozen_xid: cx.frozen_xid(),
            postgres_version: cx.session.postgres_version(),
            statistics: cx.statistics.map_or(0, |statistics| statistics.version()),
        }
    }
}

struct CacheEntry {
    relation: Oid,
    seen: CacheKey,
    rows: Arc<CatalogRows>,
}

/// A node's cached rows, most recently used first.
#[derive(Default)]
pub struct CatalogCache(Mutex<VecDeque<CacheEntry>>);

impl CatalogCache {
    /// The rows of a relation as a statement sees them: all, or at least those with the values of `keys`.
    pub fn rows(
        &self,
        table: &'static VirtualTable,
        cx: &CatalogCx<'_>,
        keys: &[KeyValues],
    ) -> Result<Arc<CatalogRows>> {
        versions::report_incomplete_dump(table, cx)?;
        let complete = |rows: Vec<Row>| CatalogRows::new(versions::complete(table, rows), &table.row_columns);
        let builtin = source::builtin_rows(table, cx.catalog);
        let of_schema = source::is_builtin(table) || SCHEMA_CATALOGS.contains(&table.name);
        let is_cached = table.schema == Oid::PG_CATALOG && of_schema;
        let seen = match builtin {
            Some(_) => Some(CacheKey::default()),
            None => is_cached.then(|| CacheKey::of(cx)),
        };
        if let Some(rows) = seen.as_ref().and_then(|seen| self.find(table.oid, seen)) {
            return Ok(rows);
        }
        let of_one_object = keys.iter().find_map(|key| match &key.values[..] {
            [value] => source::rows_of(table, cx, key.position, value),
            _ => None,
        });
        if let Some(rows) =
            of_one_object.or_else(|| keys.iter().find_map(|key| of_few_objects(table, cx, key)))
        {
            return Ok(Arc::new(CatalogRows { whole: false, ..complete(rows?) }));
        }
        let rows = Arc::new(match builtin {
            Some(rows) => CatalogRows::new(rows, &table.columns),
            None => complete(source::rows(table, cx)?),
        });
        if let Some(seen) = seen {
            self.keep(CacheEntry { relation: table.oid, seen, rows: rows.clone() });
        }
        Ok(rows)
    }

    fn find(&self, relation: Oid, seen: &CacheKey) -> Option<Arc<CatalogRows>> {
        let mut cache = self.0.lock();
        let at = cache.iter().position(|cached| cached.relation == relation && cached.seen == *seen)?;
        let cached = cache.remove(at)?;
        let rows = cached.rows.clone();
        cache.push_front(cached);
        Some(rows)
    }

    fn keep(&self, new: CacheEntry) {
        let mut cache = self.0.lock();
        cache.push_front(new);
        let mut room = MAX_ROWS;
        cache.retain(|cached| {
            let rows = cached.rows.all().len();
            let fits = rows <= room;
            room = room.saturating_sub(rows);
            fits
        });
    }
}

/// The rows for a short list of OIDs, if they are cheaper to compute than all.
fn of_few_objects(table: &VirtualTable, cx: &CatalogCx<'_>, key: &KeyValues) -> Option<Result<Vec<Row>>> {
    let as_oid = |value: &Datum| if let Datum::Oid(oid) = value { Some(*oid) } else { None };
    if !(2..=MAX_LISTED).contains(&key.values.len()) {
        return None;
    }
    let mut all = vec![];
    for oid in key.values.iter().map(as_oid).collect::<Option<BTreeSet<Oid>>>()? {
        match source::rows_of(table, cx, key.position, &Datum::Oid(oid))? {
            Ok(rows) => all.extend(rows.into_iter().filter(|row| as_oid(&row[key.position]) == Some(oid))),
            Err(error) => return Some(Err(error)),
        }
    }
    Some(Ok(all))
}

impl std::fmt::Debug for CatalogCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CatalogCache")
    }
}
