//! The placement policy of each key span of a database, from the options of tablespaces and tables.
//!
//! Options are stored as text, which DDL has checked. A table has the policy of its tablespace, with the number of replicas
//! from its own options or those of the nearest partitioned table above it. An index has its table's policy unless it is in
//! another tablespace.

use super::keys::index_prefixes;
use super::{CatalogSnapshot, Descriptor, Persistence, TableDescriptor, storage_of};
use sql_types::Oid;
use storage::key::prefix_span;
use txn::SpanSet;
use txn::placement::{MAX_VOTERS, Policy, Replicas, Survive};

pub const REGIONS: &str = "regions";
pub const REPLICAS: &str = "replicas";
pub const SURVIVE: &str = "survive";
pub const STRICT: &str = "strict";

/// The fewest replicas, and regions, of which a majority is left when a region fails.
pub const MIN_TO_SURVIVE_REGION: u8 = 3;

/// Storage of one table that is in one tablespace.
#[derive(Debug, PartialEq, Eq)]
pub struct PlacedStorage {
    pub tablespace: Oid,
    pub policy: Policy,
    pub spans: SpanSet,
}

impl CatalogSnapshot {
    /// The storage of all tables, shadow tables and indexes that are not temporary. No two entries overlap.
    pub fn placed_storage(&self) -> Vec<PlacedStorage> {
        let tables = self.objects().filter_map(|object| match &**object {
            Descriptor::Table(table) => Some(table),
            Descriptor::ShadowTable(shadow_table) => Some(&shadow_table.table),
            _ => None,
        });
        tables.flat_map(|table| self.placed_storage_of(table)).collect()
    }

    /// The same of one table or shadow table.
    pub fn placed_storage_of(&self, table: &TableDescriptor) -> Vec<PlacedStorage> {
        if self.is_placed(table) { self.storage_by_tablespace(table) } else { vec![] }
    }

    /// The policy of a tablespace. The built-in ones have the default.
    pub fn tablespace_policy(&self, tablespace: Oid) -> Policy {
        self.tablespace(tablespace).map_or_else(Policy::default, |found| policy(&found.options))
    }

    /// Whether the rows of a table, or of any table below it, must not be stored outside some regions.
    pub fn has_regional_rows(&self, table: &TableDescriptor) -> bool {
        self.partition_tree(table.oid)
            .iter()
            .any(|it| self.tablespace_policy(self.tablespace_of(it)).is_strict)
    }

    /// Whether any table of the cluster can have such rows.
    pub fn has_strict_tablespace(&self) -> bool {
        self.tablespaces.values().any(|oid| self.tablespace_policy(*oid).is_strict)
    }

    fn is_placed(&self, table: &TableDescriptor) -> bool {
        let has_rows = match table.partitioned {
            Some(_) => self.is_unmigrated(table),
            None => table.partition.as_ref().is_none_or(|partition| partition.has_rows),
        };
        has_rows && table.persistence != Persistence::Temporary
    }

    /// The table keeps its whole prefix but for the indexes elsewhere, so that a new index falls inside.
    fn storage_by_tablespace(&self, table: &TableDescriptor) -> Vec<PlacedStorage> {
        let home = self.tablespace_of(table);
        let (mut all, mut rest) = (vec![], SpanSet::from(storage_of(table)));
        for index in self.indexes_of(table.oid).filter(|index| index.has_entries()) {
            let Some(tablespace) = index.tablespace.filter(|own| *own != home) else { continue };
            let spans: SpanSet = index_prefixes(table, index).iter().map(|it| prefix_span(it)).collect();
            rest = rest.difference(&spans);
            all.push(PlacedStorage { tablespace, policy: self.tablespace_policy(tablespace), spans });
        }
        all.push(PlacedStorage { tablespace: home, policy: self.table_policy(table), spans: rest });
        all
    }

    fn table_policy(&self, table: &TableDescriptor) -> Policy {
        let policy = self.tablespace_policy(self.tablespace_of(table));
        let mut with_above = std::iter::once(table).chain(self.partitioned_above(table));
        match with_above.find_map(|table| option(&table.options, REPLICAS).and_then(replicas)) {
            // The tablespace may have changed since the table got its number.
            Some(replicas) if are_enough(replicas, policy.survive) => Policy { replicas, ..policy },
            _ => policy,
        }
    }
}

/// The policy that the options of a tablespace describe.
pub fn policy(options: &[(String, String)]) -> Policy {
    let regions = option(options, REGIONS).map(regions).unwrap_or_default();
    Policy {
        replicas: option(options, REPLICAS).and_then(replicas).unwrap_or_default(),
        survive: option(options, SURVIVE).and_then(survive).unwrap_or_default(),
        is_strict: option(options, STRICT).map_or(!regions.is_empty(), |value| value == "on"),
        regions,
    }
}

pub fn option<'o>(options: &'o [(String, String)], name: &str) -> Option<&'o str> {
    options.iter().find(|(known, _)| known == name).map(|(_, value)| &value[..])
}

/// `None`: neither `all` nor an odd number up to `MAX_VOTERS`.
pub fn replicas(value: &str) -> Option<Replicas> {
    if value.eq_ignore_ascii_case("all") {
        return Some(Replicas::All);
    }
    (1..=MAX_VOTERS).step_by(2).find(|count| count.to_string() == value).map(Replicas::Count)
}

/// `None`: neither `zone` nor `region`.
pub fn survive(value: &str) -> Option<Survive> {
    match &*value.to_ascii_lowercase() {
        "zone" => Some(Survive::Zone),
        "region" => Some(Survive::Region),
        _ => None,
    }
}

/// The names of a list with commas, unchecked.
pub fn regions(value: &str) -> Vec<String> {
    value.split(',').map(|name| name.trim().to_owned()).collect()
}

/// Whether a policy may combine the two.
pub fn are_enough(replicas: Replicas, survive: Survive) -> bool {
    survive == Survive::Zone || !matches!(replicas, Replicas::Count(count) if count < MIN_TO_SURVIVE_REGION)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{DatabaseDescriptor, IndexDescriptor, ShadowTableDescriptor, TablespaceDescriptor};
    use storage::key::table_prefix;

    const DATABASE: Oid = Oid(20_000);
    const EU: Oid = Oid(20_001);
    const WORLD: Oid = Oid(20_002);

    fn options(all: &[(&str, &str)]) -> Vec<(String, String)> {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn table(id: u32) -> TableDescriptor {
        TableDescriptor { oid: Oid(id), name: id.to_string(), storage_id: id.into(), ..Default::default() }
    }

    /// A database in `EU`.
    fn catalog(objects: impl IntoIterator<Item = Descriptor>) -> CatalogSnapshot {
        let tablespace = |oid: Oid, given: &[(&str, &str)]| {
            let (name, options) = (oid.to_string(), options(given));
            Descriptor::Tablespace(TablespaceDescriptor { oid, name, options, ..Default::default() })
        };
        let shared = [
            Descriptor::Database(DatabaseDescriptor {
                oid: DATABASE,
                tablespace: Some(EU),
                ..Default::default()
            }),
            tablespace(EU, &[(REGIONS, "eu")]),
            tablespace(WORLD, &[(REGIONS, "us, eu, ap"), (SURVIVE, "region"), (REPLICAS, "5")]),
        ];
        CatalogSnapshot::of(DATABASE, shared.into_iter().chain(objects))
    }

    fn policies_at(catalog: &CatalogSnapshot, storage_id: u64, index: u32) -> Vec<Policy> {
        let key = table_prefix(storage_id, index);
        catalog
            .placed_storage()
            .into_iter()
            .filter(|it| it.spans.contains(&key))
            .map(|it| it.policy)
            .collect()
    }

    fn eu() -> Policy {
        Policy { regions: vec!["eu".into()], is_strict: true, ..Policy::default() }
    }

    fn world() -> Policy {
        let regions = vec!["us".into(), "eu".into(), "ap".into()];
        Policy { replicas: Replicas::Count(5), regions, survive: Survive::Region, is_strict: true }
    }

    #[test]
    fn regions_are_strict_unless_the_tablespace_says_otherwise() {
        assert!(policy(&options(&[(REGIONS, "eu")])).is_strict);
        assert!(!policy(&options(&[(REGIONS, "eu"), (STRICT, "off")])).is_strict);
        assert_eq!(policy(&[]), Policy::default());
    }

    #[test]
    fn an_index_is_with_its_table_unless_it_names_a_tablespace() {
        let (oid, tablespace) = (Oid(30_001), Some(WORLD));
        let index = IndexDescriptor { oid, table: Oid(30_000), number: 1, tablespace, ..Default::default() };
        let catalog = catalog([Descriptor::Table(table(30_000)), Descriptor::Index(index)]);
        assert_eq!(policies_at(&catalog, 30_000, 0), [eu()]);
        assert_eq!(policies_at(&catalog, 30_000, 1), [world()]);
        assert_eq!(policies_at(&catalog, 30_000, 2), [eu()]);
    }

    #[test]
    fn a_table_overrides_the_replicas_unless_a_region_must_be_survived() {
        let single = |id| TableDescriptor { options: options(&[(REPLICAS, "1")]), ..table(id) };
        let tables = [single(30_000), TableDescriptor { tablespace: Some(WORLD), ..single(30_001) }];
        let catalog = catalog(tables.map(Descriptor::Table));
        assert_eq!(policies_at(&catalog, 30_000, 0), [Policy { replicas: Replicas::Count(1), ..eu() }]);
        assert_eq!(policies_at(&catalog, 30_001, 0), [world()]);
    }

    #[test]
    fn shadow_tables_are_placed_and_temporary_tables_are_not() {
        let next = TableDescriptor { storage_id: 30_001, ..table(30_000) };
        let catalog = catalog([
            Descriptor::ShadowTable(ShadowTableDescriptor {
                oid: Oid(30_002),
                table: next,
                ..Default::default()
            }),
            Descriptor::Table(TableDescriptor { persistence: Persistence::Temporary, ..table(30_003) }),
        ]);
        assert_eq!(policies_at(&catalog, 30_001, 0), [eu()]);
        assert!(policies_at(&catalog, 30_003, 0).is_empty());
    }
}
