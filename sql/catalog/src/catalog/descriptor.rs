//! Descriptors: the catalog stores each object as JSON in the value of its row. Fields are only added, with a default; a field
//! never changes its meaning.
//!
//! A file for each kind of object; `access` has roles and privilege lists, `column`, `constraint`, `partition`, `policy` and
//! `trigger` have what a table is made of; `shadow_table`: its shadow table.

mod access;
mod aggregate;
mod builtin;
mod cast;
mod collation;
mod column;
mod constraint;
mod event_trigger;
mod extension;
mod foreign;
mod function;
mod index;
mod operator;
mod operator_family;
mod partition;
mod policy;
mod publication;
mod rule;
mod saga;
mod schema;
mod sequence;
mod shadow_table;
mod subscription;
mod table;
mod tablespace;
mod text_search;
mod trigger;
mod types;
mod view;

pub use access::*;
pub use aggregate::*;
pub use builtin::*;
pub use cast::*;
pub use collation::*;
pub use column::*;
pub use constraint::*;
pub use event_trigger::*;
pub use extension::*;
pub use foreign::*;
pub use function::*;
pub use index::*;
pub use operator::*;
pub use operator_family::*;
pub use partition::*;
pub use policy::*;
pub use publication::*;
pub use rule::*;
pub use saga::*;
pub use schema::*;
pub use sequence::*;
pub use shadow_table::*;
pub use subscription::*;
pub use table::*;
pub use tablespace::*;
pub use text_search::*;
pub use trigger::*;
pub use types::*;
pub use view::*;

use serde::{Deserialize, Serialize};
use sql_types::Oid;
use std::borrow::Cow;

/// One object of the catalog.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Descriptor {
    Database(DatabaseDescriptor),
    Role(RoleDescriptor),
    Tablespace(TablespaceDescriptor),
    Schema(SchemaDescriptor),
    Table(TableDescriptor),
    Index(IndexDescriptor),
    Sequence(SequenceDescriptor),
    View(ViewDescriptor),
    Type(TypeDescriptor),
    Composite(CompositeDescriptor),
    Function(FunctionDescriptor),
    Collation(CollationDescriptor),
    Publication(PublicationDescriptor),
    Saga(SagaDescriptor),
    Extension(ExtensionDescriptor),
    Builtin(BuiltinDescriptor),
    TextSearchDictionary(TextSearchDictionary),
    TextSearchConfiguration(TextSearchConfiguration),
    EventTrigger(EventTriggerDescriptor),
    Subscription(SubscriptionDescriptor),
    Foreign(ForeignDescriptor),
    Operator(OperatorDescriptor),
    OperatorFamily(OperatorFamilyDescriptor),
    Rule(RuleDescriptor),
    #[serde(rename = "successor")]
    ShadowTable(ShadowTableDescriptor),
}

impl Descriptor {
    /// The columns that can have a privilege list.
    pub fn grantable_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        let (own, system): (&[Column], &[Column]) = match self {
            Descriptor::Table(table) => (&table.columns, &table.system_columns),
            Descriptor::View(view) => (&view.columns, &[]),
            _ => (&[], &[]),
        };
        own.iter().chain(system).filter(|column| !column.dropped)
    }

    pub fn oid(&self) -> Oid {
        match self {
            Descriptor::Database(d) => d.oid,
            Descriptor::Role(d) => d.oid,
            Descriptor::Tablespace(d) => d.oid,
            Descriptor::Schema(d) => d.oid,
            Descriptor::Table(d) => d.oid,
            Descriptor::Index(d) => d.oid,
            Descriptor::Sequence(d) => d.oid,
            Descriptor::View(d) => d.oid,
            Descriptor::Type(d) => d.oid,
            Descriptor::Composite(d) => d.oid,
            Descriptor::Function(d) => d.oid,
            Descriptor::Collation(d) => d.oid,
            Descriptor::Publication(d) => d.oid,
            Descriptor::Saga(d) => d.oid,
            Descriptor::Extension(d) => d.oid,
            Descriptor::Builtin(d) => d.oid,
            Descriptor::TextSearchDictionary(d) => d.oid,
            Descriptor::OperatorFamily(d) => d.oid,
            Descriptor::TextSearchConfiguration(d) => d.oid,
            Descriptor::EventTrigger(d) => d.oid,
            Descriptor::Subscription(d) => d.oid,
            Descriptor::Foreign(d) => d.oid,
            Descriptor::Operator(d) => d.oid,
            Descriptor::Rule(d) => d.oid,
            Descriptor::ShadowTable(d) => d.oid,
        }
    }

    /// The database it belongs to; `Oid::NONE` for what all databases share.
    pub fn database(&self) -> Oid {
        match self {
            Descriptor::Database(_) | Descriptor::Role(_) | Descriptor::Tablespace(_) => Oid::NONE,
            Descriptor::Schema(d) => d.database,
            Descriptor::Table(d) => d.database,
            Descriptor::Index(d) => d.database,
            Descriptor::Sequence(d) => d.database,
            Descriptor::View(d) => d.database,
            Descriptor::Type(d) => d.database,
            Descriptor::Composite(d) => d.database,
            Descriptor::Function(d) => d.database,
            Descriptor::Collation(d) => d.database,
            Descriptor::Publication(d) => d.database,
            Descriptor::Saga(d) => d.database,
            Descriptor::Extension(d) => d.database,
            Descriptor::Builtin(d) => d.database,
            Descriptor::TextSearchDictionary(d) => d.database,
            Descriptor::OperatorFamily(d) => d.database,
            Descriptor::TextSearchConfiguration(d) => d.database,
            Descriptor::EventTrigger(d) => d.database,
            Descriptor::Subscription(d) => d.database,
            Descriptor::Foreign(d) => d.database,
            Descriptor::Operator(d) => d.database,
            Descriptor::Rule(d) => d.database,
            Descriptor::ShadowTable(d) => d.table.database,
        }
    }

    /// The same object in another database. What all databases share stays.
    pub fn in_database(mut self, database: Oid) -> Descriptor {
        match &mut self {
            Descriptor::Database(_) | Descriptor::Role(_) | Descriptor::Tablespace(_) => {}
            Descriptor::Schema(d) => d.database = database,
            Descriptor::Table(d) => d.database = database,
            Descriptor::Index(d) => d.database = database,
            Descriptor::Sequence(d) => d.database = database,
            Descriptor::View(d) => d.database = database,
            Descriptor::Type(d) => d.database = database,
            Descriptor::Composite(d) => d.database = database,
            Descriptor::Function(d) => d.database = database,
            Descriptor::Collation(d) => d.database = database,
            Descriptor::Publication(d) => d.database = database,
            Descriptor::Saga(d) => d.database = database,
            Descriptor::Extension(d) => d.database = database,
            Descriptor::Builtin(d) => d.database = database,
            Descriptor::TextSearchDictionary(d) => d.database = database,
            Descriptor::OperatorFamily(d) => d.database = database,
            Descriptor::TextSearchConfiguration(d) => d.database = database,
            Descriptor::EventTrigger(d) => d.database = database,
            Descriptor::Subscription(d) => d.database = database,
            Descriptor::Foreign(d) => d.database = database,
            Descriptor::Operator(d) => d.database = database,
            Descriptor::Rule(d) => d.database = database,
            Descriptor::ShadowTable(d) => d.table.database = database,
        }
        self
    }

    /// The schema that contains the object.
    pub fn schema(&self) -> Option<Oid> {
        match self {
            Descriptor::Database(_)
            | Descriptor::Role(_)
            | Descriptor::Tablespace(_)
            | Descriptor::Publication(_)
            | Descriptor::Schema(_) => None,
            // It goes with its table. An extension is in no schema, though its functions are.
            Descriptor::ShadowTable(_) | Descriptor::Extension(_) | Descriptor::Builtin(_) => None,
            Descriptor::Table(d) => Some(d.schema),
            Descriptor::Index(d) => Some(d.schema),
            Descriptor::Sequence(d) => Some(d.schema),
            Descriptor::View(d) => Some(d.schema),
            Descriptor::Type(d) => Some(d.schema),
            Descriptor::Composite(d) => Some(d.schema),
            Descriptor::Function(d) => Some(d.schema),
            Descriptor::Collation(d) => Some(d.schema),
            Descriptor::Saga(d) => Some(d.schema),
            Descriptor::TextSearchDictionary(d) => Some(d.schema),
            Descriptor::OperatorFamily(d) => Some(d.schema),
            Descriptor::TextSearchConfiguration(d) => Some(d.schema),
            Descriptor::Foreign(_) | Descriptor::EventTrigger(_) | Descriptor::Rule(_) => None,
            Descriptor::Operator(d) => Some(d.schema),
            Descriptor::Subscription(_) => None,
        }
    }

    pub fn schema_mut(&mut self) -> Option<&mut Oid> {
        match self {
            Descriptor::Table(d) => Some(&mut d.schema),
            Descriptor::Index(d) => Some(&mut d.schema),
            Descriptor::Sequence(d) => Some(&mut d.schema),
            Descriptor::View(d) => Some(&mut d.schema),
            Descriptor::Type(d) => Some(&mut d.schema),
            Descriptor::Composite(d) => Some(&mut d.schema),
            Descriptor::Function(d) => Some(&mut d.schema),
            Descriptor::Collation(d) => Some(&mut d.schema),
            Descriptor::Saga(d) => Some(&mut d.schema),
            Descriptor::TextSearchDictionary(d) => Some(&mut d.schema),
            Descriptor::TextSearchConfiguration(d) => Some(&mut d.schema),
            Descriptor::OperatorFamily(d) => Some(&mut d.schema),
            Descriptor::Operator(d) => Some(&mut d.schema),
            Descriptor::Database(_)
            | Descriptor::Role(_)
            | Descriptor::Tablespace(_)
            | Descriptor::Publication(_)
            | Descriptor::Schema(_)
            | Descriptor::ShadowTable(_)
            | Descriptor::Extension(_)
            | Descriptor::Builtin(_)
            | Descriptor::EventTrigger(_)
            | Descriptor::Subscription(_)
            | Descriptor::Foreign(_)
            | Descriptor::Rule(_) => None,
        }
    }

    pub fn owner_mut(&mut self) -> Option<&mut Oid> {
        match self {
            Descriptor::Database(d) => Some(&mut d.owner),
            Descriptor::Tablespace(d) => Some(&mut d.owner),
            Descriptor::Schema(d) => Some(&mut d.owner),
            Descriptor::Table(d) => Some(&mut d.owner),
            Descriptor::Sequence(d) => Some(&mut d.owner),
            Descriptor::View(d) => Some(&mut d.owner),
            Descriptor::Type(d) => Some(&mut d.owner),
            Descriptor::Composite(d) => Some(&mut d.owner),
            Descriptor::Function(d) => Some(&mut d.owner),
            Descriptor::Collation(d) => Some(&mut d.owner),
            Descriptor::Publication(d) => Some(&mut d.owner),
            Descriptor::Saga(d) => Some(&mut d.owner),
            Descriptor::Extension(d) => Some(&mut d.owner),
            Descriptor::Builtin(d) => Some(&mut d.owner),
            Descriptor::TextSearchDictionary(d) => Some(&mut d.owner),
            Descriptor::OperatorFamily(d) => Some(&mut d.owner),
            Descriptor::TextSearchConfiguration(d) => Some(&mut d.owner),
            Descriptor::EventTrigger(d) => Some(&mut d.owner),
            Descriptor::Subscription(d) => Some(&mut d.owner),
            Descriptor::Foreign(d) => Some(&mut d.owner),
            Descriptor::Operator(d) => Some(&mut d.owner),
            Descriptor::Index(_) | Descriptor::Role(_) | Descriptor::Rule(_) | Descriptor::ShadowTable(_) => {
                None
            }
        }
    }

    /// Its privilege list, to change it; `None` for what has none.
    pub fn acl_mut(&mut self) -> Option<&mut Option<Vec<AclItem>>> {
        match self {
            Descriptor::Database(d) => Some(&mut d.acl),
            Descriptor::Tablespace(d) => Some(&mut d.acl),
            Descriptor::Schema(d) => Some(&mut d.acl),
            Descriptor::Table(d) => Some(&mut d.acl),
            Descriptor::Sequence(d) => Some(&mut d.acl),
            Descriptor::View(d) => Some(&mut d.acl),
            Descriptor::Type(d) => Some(&mut d.acl),
            Descriptor::Composite(d) => Some(&mut d.acl),
            Descriptor::Function(d) => Some(&mut d.acl),
            Descriptor::Saga(d) => Some(&mut d.acl),
            Descriptor::Foreign(d) => Some(&mut d.acl),
            Descriptor::Builtin(d) => Some(&mut d.acl),
            Descriptor::Index(_)
            | Descriptor::Role(_)
            | Descriptor::ShadowTable(_)
            | Descriptor::Publication(_)
            | Descriptor::Collation(_)
            | Descriptor::TextSearchDictionary(_)
            | Descriptor::OperatorFamily(_)
            | Descriptor::TextSearchConfiguration(_)
            | Descriptor::EventTrigger(_)
            | Descriptor::Subscription(_)
            | Descriptor::Operator(_)
            | Descriptor::Rule(_)
            | Descriptor::Extension(_) => None,
        }
    }

    /// The tablespace that it names.
    pub fn tablespace(&self) -> Option<Oid> {
        match self {
            Descriptor::Database(d) => d.tablespace,
            Descriptor::Table(d) => d.tablespace,
            Descriptor::Index(d) => d.tablespace,
            Descriptor::ShadowTable(d) => d.table.tablespace,
            _ => None,
        }
    }

    /// A table, or a view in the shape of one: what can have defaults and triggers.
    pub fn as_table(&self) -> Option<Cow<'_, TableDescriptor>> {
        match self {
            Descriptor::Table(table) => Some(Cow::Borrowed(table)),
            Descriptor::View(view) => Some(Cow::Owned(view.as_table())),
            _ => None,
        }
    }

    pub fn triggers(&self) -> &[Trigger] {
        match self {
            Descriptor::Table(table) => &table.triggers,
            Descriptor::View(view) => &view.triggers,
            _ => &[],
        }
    }

    pub fn name(&self) -> &str {
        match self {
            Descriptor::Database(d) => &d.name,
            Descriptor::Role(d) => &d.name,
            Descriptor::Tablespace(d) => &d.name,
            Descriptor::Schema(d) => &d.name,
            Descriptor::Table(d) => &d.name,
            Descriptor::Index(d) => &d.name,
            Descriptor::Sequence(d) => &d.name,
            Descriptor::View(d) => &d.name,
            Descriptor::Type(d) => &d.name,
            Descriptor::Composite(d) => &d.name,
            Descriptor::Function(d) => &d.name,
            Descriptor::Collation(d) => &d.name,
            Descriptor::Publication(d) => &d.name,
            Descriptor::Saga(d) => &d.name,
            Descriptor::Extension(d) => &d.name,
            Descriptor::Builtin(d) => &d.name,
            Descriptor::TextSearchDictionary(d) => &d.name,
            Descriptor::OperatorFamily(d) => &d.name,
            Descriptor::TextSearchConfiguration(d) => &d.name,
            Descriptor::EventTrigger(d) => &d.name,
            Descriptor::Subscription(d) => &d.name,
            Descriptor::Foreign(d) => &d.name,
            Descriptor::Operator(d) => &d.name,
            Descriptor::Rule(d) => &d.name,
            Descriptor::ShadowTable(d) => &d.table.name,
        }
    }
}
