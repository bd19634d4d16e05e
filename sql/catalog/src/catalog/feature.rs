//! Feature gates for the parts of catalog records that older builds would ignore.
//!
//! Records are JSON whose fields are only added, and a build ignores a field that it does not know. Where that would
//! change what the database does (who may read a row, which rows exclude each other), the field belongs to a feature. A
//! data directory names the features that its records carry, each before the first such record is written
//! (`Requirements`), and a build opens no directory that names one it does not know.

use super::keys::has_nested_key;
use super::placement::{REPLICAS, option, policy};
use super::sagas::{SAGA_SCHEMA, is_upgraded};
use super::{AccessMethod, Bindings, CatalogSnapshot, Column, Descriptor, TableDescriptor, Trigger};
use sql_syntax::words::{Fires, TableMethod, TriggerEvent};
use sql_types::Oid;
use sql_types::registry::RangeRow;
use sql_types::types::TypeRef;
use std::sync::Arc;

/// A part of a record that a reader must not ignore.
#[derive(Debug)]
pub struct Feature {
    /// As the directory names it.
    pub name: &'static str,
    /// Whether an object's record carries it, among those of its database.
    pub is_in: fn(&Descriptor, &CatalogSnapshot) -> bool,
}

/// An extension whose types and functions only builds that know it can read.
macro_rules! extension {
    ($extension:literal, $feature:literal) => {
        Feature {
            name: $feature,
            is_in: |object, _| matches!(object, Descriptor::Extension(extension) if extension.name == $extension),
        }
    };
}

/// The serialized state of such a transaction has a part that older builds take for corruption.
pub const PREPARED_SERIALIZABLE: Feature = Feature { name: "prepared-serializable", is_in: |_, _| false };

/// Older builds would commit a prepared transaction without the parts of its state that lie with its tables.
pub const PREPARED_IN_TABLES: Feature = Feature { name: "prepared-in-tables", is_in: |_, _| false };

/// Older builds would commit a row that conflicts with one of a prepared transaction under an exclusion constraint.
pub const EXCLUSION_CLAIMS: Feature = Feature { name: "exclusion-claims", is_in: |_, _| false };

/// Older builds would ignore the settings that ALTER SYSTEM has stored.
pub const SYSTEM_SETTINGS: Feature = Feature { name: "alter-system", is_in: |_, _| false };

/// Older builds cannot read the descriptor of a range of several spans, nor the split that makes one.
pub const SPAN_SETS: Feature = Feature { name: "span-sets", is_in: |_, _| false };

/// Older builds cannot apply a move of spans from one range to another.
pub const SPAN_MOVES: Feature = Feature { name: "span-moves", is_in: |_, _| false };

/// Older builds would neither find nor update a document whose `_id` is an integer or a UUID.
pub const TYPED_DOCUMENT_IDS: Feature = Feature { name: "typed-document-ids", is_in: |_, _| false };

/// Older builds would commit without logging their changes, and reserve no LSNs for those of other nodes.
pub const CHANGE_LOG: Feature = Feature { name: "change-log", is_in: |_, _| false };

/// Older builds would take a row with an out-of-line value for corrupt.
pub const OUT_OF_LINE_VALUES: Feature = Feature { name: "out-of-line-values", is_in: |_, _| false };

/// Older builds would compute other entries for some expression indexes (`table::stale_index`).
pub const INDEX_EXPRESSIONS: Feature = Feature { name: "index-expressions-1", is_in: |_, _| false };

/// Older builds would ignore the collations of a row's fields and of a function's signature in index entries.
pub const INDEX_COLLATIONS: Feature = Feature { name: "index-expressions-2", is_in: |_, _| false };

/// The rows of a partition would be looked for in its partitioned table, those of a child not at all. Tables that are not
/// migrated yet do not have it: older members of a cluster may still become leader.
pub const PARTITION_TREES: Feature = Feature {
    name: "families-of-tables",
    is_in: |object, _| {
        table_of(object).is_some_and(|table| {
            table.partitioned.as_ref().is_some_and(|key| !key.is_plain())
                || table.partition.as_ref().is_some_and(|partition| partition.has_rows)
                || !table.inherits.is_empty()
        })
    },
};

/// Older builds cannot read such a record.
pub const SUBSCRIPTIONS: Feature =
    Feature { name: "subscriptions", is_in: |object, _| matches!(object, Descriptor::Subscription(_)) };

/// Older builds cannot read such a record, nor start a saga in the tables that go with it.
pub const SAGA_OBJECTS: Feature = Feature {
    name: "saga-objects",
    is_in: |object, catalog| match object {
        Descriptor::Table(table) => Some(table.schema) == catalog.schema(SAGA_SCHEMA) && is_upgraded(catalog),
        other => matches!(other, Descriptor::Saga(_)),
    },
};

/// All features of this build. A released feature is never removed.
pub const FEATURES: &[Feature] = &[
    Feature {
        name: "row-security",
        is_in: |object, _| {
            let security = table_of(object).map(|table| &table.row_security);
            security.is_some_and(|security| security.enabled || !security.policies.is_empty())
        },
    },
    Feature {
        name: "exclusion-constraints",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if !index.exclusion.is_empty()),
    },
    Feature {
        // Without the stored bindings, names would resolve to the querying user's tables.
        name: "subqueries-in-policies",
        is_in: |object, _| {
            let policies = table_of(object).map_or(&[][..], |table| &table.row_security.policies);
            let relations = policies.iter().flat_map(|p| p.using_relations.iter().chain(&p.check_relations));
            relations.count() > 0
        },
    },
    extension!("bloom", "extension-bloom"),
    extension!("btree_gin", "extension-btree_gin"),
    extension!("btree_gist", "extension-btree_gist"),
    extension!("citext", "extension-citext"),
    extension!("cube", "extension-cube"),
    extension!("earthdistance", "extension-earthdistance"),
    extension!("fuzzystrmatch", "extension-fuzzystrmatch"),
    extension!("hstore", "extension-hstore"),
    extension!("intarray", "extension-intarray"),
    extension!("isn", "extension-isn"),
    extension!("ltree", "extension-ltree"),
    extension!("pg_stat_statements", "extension-pg_stat_statements"),
    extension!("pg_trgm", "extension-pg_trgm"),
    extension!("documents", "extension-documents"),
    extension!("tablefunc", "extension-tablefunc"),
    extension!("tsm_system_rows", "extension-tsm_system_rows"),
    extension!("unaccent", "extension-unaccent"),
    extension!("vector", "extension-vector"),
    Feature { name: "sparse-vectors", is_in: has_sparse_vector },
    Feature {
        // Its members would be dumped and dropped as ordinary objects.
        name: "external-extensions",
        is_in: |object, _| matches!(object, Descriptor::Extension(it) if it.external.is_some()),
    },
    Feature {
        // Such a body would run with the caller's privileges, or find the caller's tables.
        name: "functions-with-a-session",
        is_in: |object, _| matches!(object, Descriptor::Function(function) if function.has_own_session()),
    },
    Feature {
        // The body would be taken for an empty one.
        name: "unquoted-function-bodies",
        is_in: |object, _| matches!(object, Descriptor::Function(function) if function.unquoted.is_some()),
    },
    Feature {
        name: "aggregates",
        is_in: |object, _| matches!(object, Descriptor::Function(function) if function.aggregate.is_some()),
    },
    Feature { name: "collations", is_in: |object, _| matches!(object, Descriptor::Collation(_)) },
    Feature { name: "changed-builtins", is_in: |object, _| matches!(object, Descriptor::Builtin(_)) },
    Feature { name: "rules", is_in: |object, _| matches!(object, Descriptor::Rule(_)) },
    Feature { name: "operators", is_in: |object, _| matches!(object, Descriptor::Operator(_)) },
    Feature { name: "operator-families", is_in: |object, _| matches!(object, Descriptor::OperatorFamily(_)) },
    Feature { name: "foreign-data", is_in: |object, _| matches!(object, Descriptor::Foreign(_)) },
    Feature { name: "event-triggers", is_in: |object, _| matches!(object, Descriptor::EventTrigger(_)) },
    SUBSCRIPTIONS,
    Feature {
        name: "text-search-objects",
        is_in: |object, _| {
            matches!(object, Descriptor::TextSearchConfiguration(_) | Descriptor::TextSearchDictionary(_))
        },
    },
    Feature {
        // Every write to the table would fail.
        name: "builtin-triggers",
        is_in: |object, _| object.triggers().iter().any(|trigger| trigger.function < Oid::FIRST_USER),
    },
    Feature {
        // Their nulls would be taken for their values.
        name: "virtual-columns",
        is_in: |object, _| table_of(object).is_some_and(|table| table.computed_columns().next().is_some()),
    },
    Feature { name: "locales", is_in: |object, catalog| catalog.uses_locales(object) },
    Feature {
        // Any number of clients could connect.
        name: "database-connection-limits",
        is_in: |object, _| matches!(object, Descriptor::Database(database) if database.connection_limit.is_some()),
    },
    Feature {
        // Clients could connect to a closed database, or drop a template.
        name: "database-flags",
        is_in: |object, _| matches!(object, Descriptor::Database(it) if it.marked_template || it.refuses_connections),
    },
    Feature { name: "range-types", is_in: |object, _| RangeRow::of_user(object.oid()).is_some() },
    Feature {
        name: "casts",
        is_in: |object, _| matches!(object, Descriptor::Database(database) if !database.casts.is_empty()),
    },
    Feature {
        // They would run at another time, without their tables, or make the record unreadable.
        name: "constraint-triggers",
        is_in: |object, _| {
            let is_one = |trigger: &Trigger| {
                trigger.constraint.is_some()
                    || trigger.old_table.is_some()
                    || trigger.new_table.is_some()
                    || trigger.fires != Fires::Origin
                    || trigger.events.contains(&TriggerEvent::Truncate)
            };
            table_of(object).is_some_and(|table| table.triggers.iter().any(is_one))
        },
    },
    Feature {
        // Keys of arrays, ranges, rows, `jsonb` and `tsvector`.
        name: "nested-keys",
        is_in: |object, catalog| match object {
            Descriptor::Index(index) => {
                catalog.table(index.table).is_some_and(|table| has_nested_keys(table, catalog))
            }
            object => table_of(object).is_some_and(|table| has_nested_keys(table, catalog)),
        },
    },
    Feature {
        // Rows would be written without their entries.
        name: "inverted-indexes",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if index.inverted),
    },
    Feature {
        // The same, by builds that have entries for GIN alone.
        name: "range-indexes",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if index.inverted && index.method != AccessMethod::Gin),
    },
    Feature {
        // The same, by builds that have none for BRIN, and for GiST only those of ranges.
        name: "gist-and-brin-indexes",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if index.version_2_entries),
    },
    Feature {
        // Rows would be written without their entries in the order of the collation.
        name: "collated-indexes",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if index.collation_keys),
    },
    Feature {
        // Entries would be written without these columns, whose values would be taken for row keys.
        name: "included-columns",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if index.stores_included),
    },
    Feature {
        // Rows would change without their segments, and no replica would answer a search.
        name: "vector-indexes",
        is_in: |object, _| matches!(object, Descriptor::Index(index) if index.has_segments),
    },
    PARTITION_TREES,
    SAGA_OBJECTS,
    Feature {
        // The values of one side would be looked up on the other without their conversion.
        name: "foreign-keys-with-casts",
        is_in: |object, catalog| table_of(object).is_some_and(|table| has_converted_key(table, catalog)),
    },
    Feature {
        // All columns of the key would be set.
        name: "foreign-keys-that-set-some-columns",
        is_in: |object, _| {
            table_of(object)
                .is_some_and(|table| table.foreign_keys.iter().any(|key| !key.set_columns.is_empty()))
        },
    },
    Feature {
        // Rows would pass unchecked, reach the table without a trigger or a default, or be read with other privileges.
        name: "views-that-act",
        is_in: |object, _| {
            let Descriptor::View(view) = object else { return false };
            view.check_option().is_some()
                || view.is_security_invoker()
                || !view.triggers.is_empty()
                || view.columns.iter().any(|column| column.default.is_some())
        },
    },
    Feature {
        // Their rows would be looked for in the LSM.
        name: "btree-tables",
        is_in: |object, _| table_of(object).is_some_and(|table| table.method() == TableMethod::Btree),
    },
    Feature {
        // The old name would be looked up, and find another object or none.
        name: "renamed-objects-in-expressions",
        is_in: |object, _| object.any_expression(|text| Bindings::of(text).renamed),
    },
    Feature {
        // Such a definition could not be parsed, or would call a user-defined function of the same name.
        name: "sql-json",
        is_in: |object, _| {
            let is_used = sql_syntax::json::is_used;
            object.any_expression(|text| is_used(text, &[]))
                || object.stored_queries().iter().any(|query| is_used(&query.text, &query.functions))
        },
    },
    Feature {
        // Such an expression could not be parsed, or ONLY would be taken for a table.
        name: "verbatim-expressions",
        is_in: |object, _| object.any_expression(sql_syntax::verbatim::is_needed),
    },
    Feature {
        // Rows would be stored in any region, with any number of replicas.
        name: "tablespaces",
        is_in: |object, _| {
            matches!(object, Descriptor::Tablespace(_))
                || object.tablespace().is_some()
                || table_of(object).is_some_and(|table| option(&table.options, REPLICAS).is_some())
        },
    },
    Feature {
        // A dead replica would be replaced in another region.
        name: "strict-regions",
        is_in: |object, _| matches!(object, Descriptor::Tablespace(it) if policy(&it.options).is_strict),
    },
    Feature { name: "postgres-18", is_in: Descriptor::needs_postgres_18 },
    // These are not catalog records, so the code that first writes one registers the feature.
    LARGE_OBJECTS_FEATURE,
    COMMIT_MARKS,
    LOCAL_COMMIT_MARKS,
    TYPED_DOCUMENT_IDS,
    INDEX_EXPRESSIONS,
    INDEX_COLLATIONS,
    PREPARED_SERIALIZABLE,
    PREPARED_IN_TABLES,
    EXCLUSION_CLAIMS,
    SYSTEM_SETTINGS,
    SPAN_SETS,
    SPAN_MOVES,
    CHANGE_LOG,
    OUT_OF_LINE_VALUES,
    Feature {
        // Sessions would begin with other settings.
        name: "settings-of-roles-in-databases",
        is_in: |object, _| match object {
            Descriptor::Database(database) => !database.role_settings.is_empty(),
            Descriptor::Role(role) => !role.settings_of_all.is_empty(),
            _ => false,
        },
    },
    Feature {
        name: "publications",
        is_in: |object, _| match object {
            Descriptor::Database(database) => !database.capture.is_off(),
            other => matches!(other, Descriptor::Publication(_)),
        },
    },
];

/// Whether a column of one of the table's keys or indexes holds container values.
fn has_nested_keys(table: &TableDescriptor, catalog: &CatalogSnapshot) -> bool {
    let is_nested = |ty: TypeRef| {
        let base = catalog.base_type(ty).oid;
        base == Oid::TSVECTOR || has_nested_key(base, catalog)
    };
    let indexes =
        catalog.indexes_of(table.oid).filter(|index| index.is_sorted() && index.exclusion.is_empty());
    indexes.flat_map(|index| &index.columns).any(|column| column.type_in(table).is_some_and(is_nested))
}

/// Whether a foreign key from or to the table pairs `character` or `date` with another type.
fn has_converted_key(table: &TableDescriptor, catalog: &CatalogSnapshot) -> bool {
    let is_special = |table: &TableDescriptor, number: &i16| {
        table
            .column(*number)
            .is_some_and(|it| matches!(catalog.base_type(it.ty).oid, Oid::BPCHAR | Oid::DATE))
    };
    table.foreign_keys.iter().map(|key| (table, key)).chain(catalog.keys_over(table)).any(|(child, key)| {
        let mut pairs = key.columns.iter().zip(&key.referenced_columns);
        let parent = catalog.table(key.referenced_table);
        parent.is_some_and(|parent| pairs.any(|(from, to)| is_special(child, from) != is_special(parent, to)))
    })
}

/// Whether an object declares a value of type `sparsevec`, which the extension lacks in older builds.
fn has_sparse_vector(object: &Descriptor, catalog: &CatalogSnapshot) -> bool {
    let is_sparse = |ty: Oid| matches!(ty, Oid::SPARSEVEC | Oid::SPARSEVEC_ARRAY);
    let has_column = |columns: &[Column]| columns.iter().any(|column| is_sparse(column.ty.oid));
    match object {
        Descriptor::View(view) => has_column(&view.columns),
        Descriptor::Composite(composite) => has_column(&composite.columns),
        Descriptor::Type(_) => is_sparse(catalog.base_type(TypeRef::of(object.oid())).oid),
        Descriptor::Function(function) => function.types().any(is_sparse),
        Descriptor::Index(index) => {
            index.columns.iter().filter_map(|it| it.expr_type).any(|ty| is_sparse(ty.oid))
        }
        other => table_of(other).is_some_and(|table| has_column(&table.columns)),
    }
}

fn table_of(object: &Descriptor) -> Option<&TableDescriptor> {
    match object {
        Descriptor::Table(table) => Some(table),
        Descriptor::ShadowTable(shadow_table) => Some(&shadow_table.table),
        _ => None,
    }
}

/// The data directory's list of required features.
pub trait Requirements: std::fmt::Debug + Send + Sync {
    /// From now on only builds that know the feature open the directory. Waits for the disk the first time.
    fn require(&self, feature: &'static Feature) -> storage::Result<()>;
}

/// Storage that nobody else will ever open.
impl Requirements for () {
    fn require(&self, _: &'static Feature) -> storage::Result<()> {
        Ok(())
    }
}

/// To be called before the objects' records are written. `catalog` has them.
pub(super) fn require_all<'o>(
    requirements: &dyn Requirements,
    objects: impl Iterator<Item = &'o Arc<Descriptor>>,
    catalog: &CatalogSnapshot,
) -> storage::Result<()> {
    for object in objects {
        let mut carried = FEATURES.iter().filter(|feature| (feature.is_in)(object, catalog));
        carried.try_for_each(|feature| requirements.require(feature))?;
    }
    Ok(())
}

/// A build that does not know them would leave them out of copies of databases.
pub const LARGE_OBJECTS_FEATURE: Feature = Feature { name: "large-objects", is_in: |_, _| false };

/// A build that does not know them could not resolve a commit after a failover, and would never remove them.
pub const COMMIT_MARKS: Feature = Feature { name: "commit-marks", is_in: |_, _| false };

/// A build that does not know them would resolve their commits to false.
pub const LOCAL_COMMIT_MARKS: Feature = Feature { name: "local-commit-marks", is_in: |_, _| false };

#[cfg(test)]
mod tests {
    use super::super::*;
    use serde::de::{DeserializeOwned, Deserializer, Error, Visitor, value};

    /// Takes the names of a struct's fields from its `Deserialize`, and reads nothing.
    struct FieldNames<'n>(&'n mut &'static [&'static str]);

    impl<'de> Deserializer<'de> for FieldNames<'_> {
        type Error = value::Error;

        fn deserialize_struct<V: Visitor<'de>>(
            self,
            _: &'static str,
            fields: &'static [&'static str],
            _: V,
        ) -> Result<V::Value, value::Error> {
            *self.0 = fields;
            Err(value::Error::custom("their names are enough"))
        }

        fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, value::Error> {
            Err(value::Error::custom("not a struct"))
        }

        serde::forward_to_deserialize_any! {
            bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
            newtype_struct seq tuple tuple_struct map enum identifier ignored_any
        }
    }

    fn fields<T: DeserializeOwned>() -> String {
        let mut names: &[&str] = &[];
        assert!(T::deserialize(FieldNames(&mut names)).is_err());
        let name = std::any::type_name::<T>().rsplit("::").next().unwrap_or_default();
        format!("{name}: {}\n", names.join(" "))
    }

    /// A field that is new here is one that every build before this one ignores. If that changes what the database
    /// does, give it a feature in `FEATURES`; then add it to `fields.txt`.
    #[test]
    fn every_field_of_a_record_has_been_looked_at() {
        let all = [
            fields::<DatabaseDescriptor>(),
            fields::<RoleDescriptor>(),
            fields::<TablespaceDescriptor>(),
            fields::<SchemaDescriptor>(),
            fields::<TableDescriptor>(),
            fields::<IndexDescriptor>(),
            fields::<SequenceDescriptor>(),
            fields::<ViewDescriptor>(),
            fields::<TypeDescriptor>(),
            fields::<CompositeDescriptor>(),
            fields::<FunctionDescriptor>(),
            fields::<ExtensionDescriptor>(),
            fields::<ExternalExtension>(),
            fields::<ShadowTableDescriptor>(),
            fields::<RoleSettings>(),
            fields::<AclItem>(),
            fields::<DefaultAcl>(),
            fields::<UserCast>(),
            fields::<CollationDescriptor>(),
            fields::<SagaDescriptor>(),
            fields::<OperatorDescriptor>(),
            fields::<OperatorFamilyDescriptor>(),
            fields::<OperatorClass>(),
            fields::<FamilyMember>(),
            fields::<RuleDescriptor>(),
            fields::<EventTriggerDescriptor>(),
            fields::<SubscriptionDescriptor>(),
            fields::<SubscriptionOptions>(),
            fields::<ForeignDescriptor>(),
            fields::<ForeignTable>(),
            fields::<TextSearchConfiguration>(),
            fields::<TextSearchDictionary>(),
            fields::<BuiltinDescriptor>(),
            fields::<UserAggregate>(),
            fields::<AggregateMode>(),
            fields::<Membership>(),
            fields::<Column>(),
            fields::<CheckConstraint>(),
            fields::<ForeignKey>(),
            fields::<FunctionColumn>(),
            fields::<FunctionArg>(),
            fields::<IndexColumn>(),
            fields::<PartitionKey>(),
            fields::<Partition>(),
            fields::<PublicationDescriptor>(),
            fields::<PublicationMember>(),
            fields::<RowSecurity>(),
            fields::<Policy>(),
            fields::<SequencePosition>(),
            fields::<RowLayout>(),
            fields::<ExtendedStatistics>(),
            fields::<Trigger>(),
            fields::<TriggerConstraint>(),
            fields::<sql_types::types::EnumValue>(),
            fields::<Domain>(),
            fields::<MaterializedView>(),
            fields::<crate::catalog::UnquotedBody>(),
            fields::<StoredQuery>(),
            fields::<StoredRowType>(),
            fields::<Bindings>(),
            fields::<StoredRelation>(),
            fields::<TypeRef>(),
        ];
        assert_eq!(all.concat(), include_str!("fields.txt"));
    }
}
