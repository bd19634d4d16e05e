//! The catalog: descriptors of databases, schemas, tables, indexes, … stored as ordinary MVCC rows.
//!
//! - `descriptor`: what an object is, as stored.
//! - `CatalogSnapshot`: an immutable, versioned view of all descriptors of one database; a
//!   transaction with DDL of its own works on a private copy, a `TxnCatalog`. `update` changes one.
//! - `rows`: types whose values are rows; `partition_tree`: partition trees; `inherited`: what children inherit; `collations`, `text_search`.
//! - `migrate`: the forms that older releases have stored.
//! - `keys`: types that keys can have. `table_group`: tables that split together. `sequences`, `sagas`.
//! - `tablespaces`: their names; `placement`: the policies that they give to storage.
//! - `expressions`: where expressions are stored; `bindings` and `stored_text`: how they refer to objects.
//! - `referrers`: the objects that refer to a relation or a type.
//! - `references`: foreign keys and indexes across partitions. `naming`: generated names.
//! - `builtin`: the relations and rows that every database has; `changed_builtins`: what it has changed about them.
//! - `publications`: the tables that they have, and replica identities.
//! - `store`: the rows of the system tables, and the newest committed snapshot of each database; `history`: older ones.
//! - `older`: the newest catalog for a transaction that keeps its snapshot; `as_of`: an old schema with the latest privileges and code.

mod as_of;
mod bindings;
pub mod builtin;
mod changed_builtins;
mod collations;
pub mod descriptor;
mod expressions;
mod history;
mod inherited;
pub mod keys;
pub mod migrate;
mod naming;
mod not_null;
mod older;
mod operator_families;
mod overlay;
mod partition_tree;
pub mod placement;
mod postgres_18;
mod publications;
mod references;
mod referrers;
mod rows;
pub mod sagas;
pub mod sequences;
pub mod store;
pub mod stored_text;
mod table_group;
mod tablespaces;
mod text_search;
mod update;

pub use bindings::{
    Bindings, CALL_KEY, CATALOG_18_KEY, EXTENSION_KEY, OPERATOR_KEY, SCHEMA_KEY, SQL_18_KEY, literal_key,
    role_key, role_of_key,
};
pub use builtin::definition::{
    VirtualColumn, VirtualTable, virtual_named, virtual_named_in, virtual_table, virtual_table_by_oid,
    virtual_table_in, virtual_tables, virtual_tables_in,
};
pub use changed_builtins::{PLPGSQL_EXTENSION, PLPGSQL_LANGUAGE};
pub use descriptor::*;
pub use expressions::ExpressionOwner;
pub use keys::key_kind;
pub use keys::{has_key, has_nested_key, storage_of};
pub use naming::{MAX_NAME_LENGTH, made_up_names};
pub use not_null::NotNull;
pub use overlay::{Change, TxnCatalog};
pub use partition_tree::ColumnMap;
pub use postgres_18::{NEWER_ROLES, is_newer_role};
pub use publications::PublishedAs;
pub use references::KeyOfTable;
pub use rows::domain_row;
pub use sequences::retyped as retyped_sequence;
pub use sequences::{NEXTVAL, sequence_of};
pub use store::CatalogStore;
pub use stored_text::{function_oid_name, stored_functions};
pub use table_group::{GroupMember, GroupValue, ROW_COUNTER_BITS, SpanMove, SpanParts, TableGroup};
pub use tablespaces::no_tablespace;
pub use text_search::TextSearchKind;

use crate::memo::Memo;
use rustc_hash::FxHasher;
use sql_types::Oid;
use sql_types::registry::{RangeRow, Registry, extension};
use sql_types::types::TypeRef;
use std::hash::BuildHasherDefault;
use std::sync::{Arc, OnceLock};
use storage::Ts;

/// The name prefix of temporary schemas.
pub(crate) const TEMPORARY_SCHEMA: &str = "pg_temp_";

// Persistent collections: a changed copy shares all but one path with its original.
type HashedMap<K, V> = rpds::HashTrieMapSync<K, V, BuildHasherDefault<FxHasher>>;
type OrderedMap<K, V> = rpds::RedBlackTreeMapSync<K, V>;
type OrderedSet<K> = rpds::RedBlackTreeSetSync<K>;

/// All descriptors visible at one timestamp. A clone takes constant time, and a change logarithmic time.
#[derive(Clone, Debug, Default)]
pub struct CatalogSnapshot {
    /// Commit timestamp of the newest descriptor in it; plans are cached under it.
    pub version: Ts,
    /// Distinguishes the snapshots of transactions with uncommitted DDL; 0 for committed snapshots.
    pub local_version: u32,
    pub database: Oid,
    objects: HashedMap<Oid, Arc<Descriptor>>,
    /// The same by OID, from the first scan on. A walk through the map would miss the processor's cache at every step.
    sorted: Arc<OnceLock<Vec<Arc<Descriptor>>>>,
    /// (schema, relation name) -> relation (tables, indexes, sequences, views, composite types share a
    /// name space).
    relations: OrderedMap<(Oid, String), Oid>,
    schemas: OrderedMap<String, Oid>,
    types: OrderedMap<(Oid, String), Oid>,
    /// Array type -> its element type, for types that are not built in.
    arrays: HashedMap<Oid, Oid>,
    /// By schema, name and OID.
    functions: OrderedSet<(Oid, String, Oid)>,
    collations: OrderedMap<(Oid, String), Oid>,
    /// Operators by name and OID, whatever their schemas and operands.
    operators: OrderedSet<(String, Oid)>,
    operator_families: OrderedSet<Oid>,
    sagas: OrderedMap<(Oid, String), Oid>,
    publications: OrderedMap<String, Oid>,
    roles: OrderedMap<String, Oid>,
    databases: OrderedMap<String, Oid>,
    tablespaces: OrderedMap<String, Oid>,
    extensions: OrderedMap<String, Oid>,
    text_search: OrderedMap<(TextSearchKind, Oid, String), Oid>,
    event_triggers: OrderedMap<String, Oid>,
    subscriptions: OrderedMap<String, Oid>,
    /// By relation and name.
    rules: OrderedMap<(Oid, String), Oid>,
    /// Built-in object -> the record of its changes.
    builtins: HashedMap<(BuiltinClass, Oid), Oid>,
    /// Table -> its indexes, in creation (OID) order.
    indexes: HashedMap<Oid, Vec<Oid>>,
    /// Referenced table -> tables with a foreign key to it.
    referenced_by: HashedMap<Oid, Vec<Oid>>,
    /// Table -> its partitions, or the tables that inherit from it, in creation (OID) order. No list is empty.
    children: HashedMap<Oid, Vec<Oid>>,
    /// Each table with its `has_newer_stems`.
    stems: OrderedSet<(bool, Oid)>,
    /// Table -> its shadow table.
    shadow_tables: HashedMap<Oid, Oid>,
    /// Pairs of a name and an object that has it, or has a constraint with it.
    names: OrderedSet<(String, Oid)>,
    /// Pairs of an OID and an object that refers to it.
    referrers: OrderedSet<(Oid, Oid)>,
    /// The objects whose texts may have one.
    row_literals: OrderedSet<Oid>,
    /// What was compiled from its objects: shared by its clones and dropped by the first change.
    pub compiled: Arc<Memo<Oid>>,
    /// Set if its privileges and code are newer than the snapshot of its transaction.
    pub older: Option<older::OlderSnapshot>,
}

impl CatalogSnapshot {
    /// The catalog of a database with these objects, the shared ones among them.
    pub fn of(database: Oid, objects: impl Iterator<Item = Descriptor>) -> CatalogSnapshot {
        let mut snapshot = CatalogSnapshot { database, ..Default::default() };
        objects.for_each(|object| snapshot.put(object));
        snapshot
    }

    /// The user-defined casts.
    pub fn casts(&self) -> &[UserCast] {
        match self.get(self.database).map(|found| &**found) {
            Some(Descriptor::Database(database)) => &database.casts,
            _ => &[],
        }
    }

    pub fn cast(&self, source: Oid, target: Oid) -> Option<&UserCast> {
        self.casts().iter().find(|cast| (cast.source, cast.target) == (source, target))
    }

    pub fn get(&self, oid: Oid) -> Option<&Arc<Descriptor>> {
        self.objects.get(&oid)
    }

    /// All objects, oldest first.
    pub fn objects(&self) -> impl Iterator<Item = &Arc<Descriptor>> {
        let sort = || {
            let mut all: Vec<_> = self.objects.iter().map(|(oid, object)| (*oid, object)).collect();
            all.sort_unstable_by_key(|(oid, _)| *oid);
            all.into_iter().map(|(_, object)| object.clone()).collect()
        };
        self.sorted.get_or_init(sort).iter()
    }

    pub fn object_count(&self) -> usize {
        self.objects.size()
    }

    /// The objects of all kinds and schemas that have a name, or a constraint with it, oldest first.
    pub fn objects_by_name(&self, name: &str) -> impl Iterator<Item = &Descriptor> + use<'_> {
        let named = self.names.range((name.to_owned(), Oid::NONE)..=(name.to_owned(), Oid(u32::MAX)));
        named.filter_map(|(_, oid)| Some(&**self.get(*oid)?))
    }

    pub fn schema(&self, name: &str) -> Option<Oid> {
        self.schemas.get(name).copied()
    }

    /// Whether a schema is a session's temporary schema.
    pub fn is_temporary(&self, schema: Oid) -> bool {
        self.get(schema).is_some_and(|schema| schema.name().starts_with(TEMPORARY_SCHEMA))
    }

    pub fn role(&self, name: &str) -> Option<&RoleDescriptor> {
        self.roles
            .get(name)
            .and_then(|oid| self.role_by_oid(*oid))
            .or_else(|| NEWER_ROLES.iter().find(|it| it.name == name))
    }

    pub fn role_by_oid(&self, oid: Oid) -> Option<&RoleDescriptor> {
        match self.get(oid).map(|d| &**d) {
            Some(Descriptor::Role(role)) => Some(role),
            _ => NEWER_ROLES.iter().find(|it| it.oid == oid),
        }
    }

    pub fn database(&self, name: &str) -> Option<&DatabaseDescriptor> {
        match self.databases.get(name).and_then(|oid| self.get(*oid)).map(|d| &**d) {
            Some(Descriptor::Database(database)) => Some(database),
            _ => None,
        }
    }

    /// The relation of that name in a schema: table, index, sequence, view or composite type.
    pub fn relation(&self, schema: Oid, name: &str) -> Option<&Arc<Descriptor>> {
        self.relations.get(&(schema, name.to_owned())).and_then(|oid| self.get(*oid))
    }

    pub fn table(&self, oid: Oid) -> Option<&TableDescriptor> {
        match self.get(oid).map(|d| &**d) {
            Some(Descriptor::Table(table)) => Some(table),
            _ => None,
        }
    }

    pub fn view(&self, oid: Oid) -> Option<&ViewDescriptor> {
        match &**self.get(oid)? {
            Descriptor::View(view) => Some(view),
            _ => None,
        }
    }

    pub fn index(&self, oid: Oid) -> Option<&IndexDescriptor> {
        match self.get(oid).map(|d| &**d) {
            Some(Descriptor::Index(index)) => Some(index),
            _ => None,
        }
    }

    pub fn sequence(&self, oid: Oid) -> Option<&SequenceDescriptor> {
        match self.get(oid).map(|d| &**d) {
            Some(Descriptor::Sequence(sequence)) => Some(sequence),
            _ => None,
        }
    }

    /// The sequence of a serial or identity column. A serial column that became an identity has two of them, until the first is
    /// dropped: the newer one is used.
    pub fn sequence_of_column(&self, table: Oid, column: i16) -> Option<&SequenceDescriptor> {
        self.sequence(*self.sequences_of_column(table, column).last()?)
    }

    /// All that the column owns, oldest first.
    pub fn sequences_of_column(&self, table: Oid, column: i16) -> Vec<Oid> {
        let owned = self.owned_sequences(table).filter(|it| it.owned_by == Some((table, column)));
        owned.map(|sequence| sequence.oid).collect()
    }

    /// The sequence of an identity column, which a partition may share with a table above it.
    pub fn identity_sequence(&self, table: &TableDescriptor, column: &Column) -> Option<&SequenceDescriptor> {
        let above =
            |it: &TableDescriptor| self.sequence_of_column(it.oid, it.column_named(&column.name)?.number);
        self.sequence_of_column(table.oid, column.number)
            .or_else(|| self.partitioned_above(table).find_map(above))
    }

    /// Whether a partition's column has the identity of a table above it.
    pub fn shares_identity(&self, table: &TableDescriptor, column: &Column) -> bool {
        column.identity.is_some()
            && table.partition.is_some()
            && self.sequence_of_column(table.oid, column.number).is_none()
    }

    /// The identity column whose sequence it is, with its table: the two go together.
    pub fn identity_of(&self, sequence: &SequenceDescriptor) -> Option<(&TableDescriptor, &Column)> {
        let (table, column) = sequence.owned_by?;
        let counts = self.sequence_of_column(table, column).is_some_and(|found| found.oid == sequence.oid);
        let table = self.table(table).filter(|_| counts)?;
        table.column(column).filter(|column| column.identity.is_some()).map(|column| (table, column))
    }

    /// The indexes of a table, oldest first.
    pub fn indexes_of(&self, table: Oid) -> impl Iterator<Item = &IndexDescriptor> {
        self.indexes.get(&table).into_iter().flatten().filter_map(|oid| self.index(*oid))
    }

    /// The shadow table of a table during an online ALTER TABLE.
    pub fn shadow_table_of(&self, table: Oid) -> Option<&ShadowTableDescriptor> {
        match &**self.get(*self.shadow_tables.get(&table)?)? {
            Descriptor::ShadowTable(shadow_table) => Some(shadow_table),
            _ => None,
        }
    }

    /// The tables that have a shadow table.
    pub fn with_shadow_tables(&self) -> impl Iterator<Item = Oid> {
        self.shadow_tables.keys().copied()
    }

    /// Tables whose foreign keys point at `table`.
    pub fn referencing(&self, table: Oid) -> impl Iterator<Item = &TableDescriptor> {
        self.referenced_by.get(&table).into_iter().flatten().filter_map(|oid| self.table(*oid))
    }

    /// Tables with a foreign key to a table that has children. Only these have `derived_keys`.
    pub fn referencing_parents(&self) -> impl Iterator<Item = &TableDescriptor> {
        self.children.keys().flat_map(|parent| self.referencing(*parent))
    }

    /// The enum or domain of that name in a schema; `type_named` knows row types too.
    pub fn user_type(&self, schema: Oid, name: &str) -> Option<Oid> {
        self.types.get(&(schema, name.to_owned())).copied()
    }

    /// A type that is not built in; array types have no descriptor of their own.
    pub fn type_by_oid(&self, oid: Oid) -> Option<&TypeDescriptor> {
        match self.get(oid).map(|d| &**d) {
            Some(Descriptor::Type(ty)) => Some(ty),
            _ => None,
        }
    }

    /// The element type of a user-defined type's array type.
    pub fn user_array_element(&self, array: Oid) -> Option<Oid> {
        self.arrays.get(&array).copied().or_else(|| self.row_of_array(array))
    }

    /// The array type of a type that is not built in.
    pub fn user_array_of(&self, element: Oid) -> Option<Oid> {
        let own = self.type_by_oid(element).map(|ty| ty.array_oid);
        let of_extension = || Registry::get().array_of(element).filter(|ty| self.arrays.contains_key(ty));
        own.or_else(|| self.array_of_row(element)).or_else(of_extension)
    }

    pub fn domain(&self, oid: Oid) -> Option<&Domain> {
        match &self.type_by_oid(oid)?.definition {
            TypeDefinition::Domain(domain) => Some(domain),
            _ => None,
        }
    }

    /// What values of a type are: those of a domain are its base type's. A column may have a collation of its own.
    pub fn base_type(&self, ty: TypeRef) -> TypeRef {
        let mut base = ty;
        while base.oid >= Oid::FIRST_USER
            && let Some(domain) = self.domain(base.oid)
        {
            let collation = if base.collation == Oid::NONE { domain.base.collation } else { base.collation };
            base = TypeRef { collation, ..domain.base };
        }
        base
    }

    /// `ArrayValue::element_for` of a declared element type.
    pub fn value_element(&self, declared: Oid) -> Oid {
        sql_types::types::ArrayValue::element_for(declared, self.base_type(TypeRef::of(declared)).oid)
    }

    /// The type whose operator classes serve a type: enums share one, rows another, arrays a third.
    pub fn class_type(&self, ty: Oid) -> Oid {
        let base = self.base_type(TypeRef::of(ty)).oid;
        if base == Oid::RECORD_ARRAY {
            Oid::ANYARRAY
        } else if Registry::get().type_by_oid(base).is_some() {
            base
        } else if let Some(row) = RangeRow::of_user(base) {
            if row.range == base { Oid::ANYRANGE } else { Oid::ANYMULTIRANGE }
        } else if self.is_row_type(base) {
            Oid::RECORD
        } else if self.user_array_element(base).is_some() {
            Oid::ANYARRAY
        } else {
            Oid::ANYENUM
        }
    }

    pub fn function(&self, oid: Oid) -> Option<&FunctionDescriptor> {
        match self.get(oid).map(|d| &**d) {
            Some(Descriptor::Function(function)) => Some(function),
            _ => None,
        }
    }

    pub fn operator(&self, oid: Oid) -> Option<&OperatorDescriptor> {
        match &**self.get(oid)? {
            Descriptor::Operator(operator) => Some(operator),
            _ => None,
        }
    }

    pub fn has_operators(&self) -> bool {
        !self.operators.is_empty()
    }

    /// The user-defined operators.
    pub fn operators(&self) -> impl Iterator<Item = &OperatorDescriptor> {
        self.operators.iter().filter_map(|(_, oid)| self.operator(*oid))
    }

    /// Those of a name, in all schemas.
    pub fn operators_named(&self, name: &str) -> impl Iterator<Item = &OperatorDescriptor> + use<'_> {
        let named = self.operators.range((name.to_owned(), Oid::NONE)..(name.to_owned(), Oid(u32::MAX)));
        named.filter_map(|(_, oid)| self.operator(*oid))
    }

    /// In the order of their names, in which they fire.
    pub fn event_triggers(&self) -> impl Iterator<Item = &EventTriggerDescriptor> {
        self.event_triggers.values().filter_map(|oid| match &**self.get(*oid)? {
            Descriptor::EventTrigger(trigger) => Some(trigger),
            _ => None,
        })
    }

    /// The rules of a relation in the order of their names, in which they fire.
    pub fn rules_of(&self, relation: Oid) -> impl Iterator<Item = &RuleDescriptor> {
        let from = self.rules.range((relation, String::new())..);
        from.take_while(move |((of, _), _)| *of == relation).filter_map(|(_, oid)| self.rule(*oid))
    }

    pub fn rule(&self, oid: Oid) -> Option<&RuleDescriptor> {
        match &**self.get(oid)? {
            Descriptor::Rule(rule) => Some(rule),
            _ => None,
        }
    }

    pub fn extension(&self, name: &str) -> Option<&ExtensionDescriptor> {
        match self.extensions.get(name).and_then(|oid| self.get(*oid)).map(|d| &**d) {
            Some(Descriptor::Extension(extension)) => Some(extension),
            _ => None,
        }
    }

    /// Those of the database.
    pub fn extensions(&self) -> impl Iterator<Item = &ExtensionDescriptor> {
        self.extensions.keys().filter_map(|name| self.extension(name))
    }

    /// The schema of an object of the registry that one of the database's extensions brings.
    pub fn schema_by_extension(&self, object: Oid) -> Option<Oid> {
        if self.extensions.is_empty() {
            return None;
        }
        self.extension(extension::bringing(object)?.name).map(|extension| extension.schema)
    }

    /// Whether the database has an object of the registry: all but those of extensions that are not there.
    pub fn has(&self, object: Oid) -> bool {
        extension::bringing(object).is_none_or(|known| self.extension(known.name).is_some())
    }

    /// The functions of a name, in all schemas.
    pub fn functions_of_name(&self, name: &str) -> Vec<&FunctionDescriptor> {
        self.objects_by_name(name).filter_map(|object| self.function(object.oid())).collect()
    }

    /// The functions of that name in a schema.
    pub fn functions_named(&self, schema: Oid, name: &str) -> impl Iterator<Item = &FunctionDescriptor> {
        let all = (schema, name.to_owned(), Oid::NONE)..=(schema, name.to_owned(), Oid(u32::MAX));
        self.functions.range(all).filter_map(|(_, _, oid)| self.function(*oid))
    }

    /// All functions of a schema.
    pub fn functions_in(&self, schema: Oid) -> impl Iterator<Item = &Arc<Descriptor>> {
        self.functions
            .range((schema, String::new(), Oid::NONE)..)
            .take_while(move |(own, ..)| *own == schema)
            .filter_map(|(_, _, oid)| self.get(*oid))
    }

    /// Types of a schema by name.
    pub fn types_in(&self, schema: Oid) -> impl Iterator<Item = &Arc<Descriptor>> {
        self.types
            .range((schema, String::new())..)
            .take_while(move |((s, _), _)| *s == schema)
            .filter_map(|(_, oid)| self.get(*oid))
    }

    /// Relations of a schema by name.
    pub fn relations_in(&self, schema: Oid) -> impl Iterator<Item = &Arc<Descriptor>> {
        self.relations
            .range((schema, String::new())..)
            .take_while(move |((s, _), _)| *s == schema)
            .filter_map(|(_, oid)| self.get(*oid))
    }

    pub fn schemas(&self) -> impl Iterator<Item = (&str, Oid)> {
        self.schemas.iter().map(|(name, oid)| (name.as_str(), *oid))
    }
}

/// A schema's name, for error fields.
pub fn schema_name(catalog: &CatalogSnapshot, schema: Oid) -> String {
    catalog.get(schema).map_or_else(String::new, |d| d.name().to_owned())
}
