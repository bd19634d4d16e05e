//! The objects that a descriptor holds, each as `pg_depend` names it.

use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_state::info::event::ObjectAddress;
use sql_types::Oid;
use sql_types::oid::derived;

use super::cast::PG_CAST;
use super::comment::{PG_CONSTRAINT, PG_TRIGGER, PG_TYPE};
use super::depend::{PG_ATTRDEF, PG_POLICY, PG_REWRITE, PG_STATISTIC_EXT, address, rule_of};
use super::relation::PG_CLASS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartKind {
    /// The descriptor's own object.
    Whole,
    /// What exists only with it: its row type, its array type, the rule of a view.
    Internal,
    Column(i16),
    Default(i16),
    Constraint,
    Trigger,
    Policy,
    Statistics,
    PublicationMember,
    Cast,
}

#[derive(Clone, Copy, Debug)]
pub struct Part<'c> {
    pub address: ObjectAddress,
    pub kind: PartKind,
    pub name: &'c str,
    /// The descriptor.
    pub holder: Oid,
}

/// The whole object comes first. Nothing for what has no row in a system catalog.
pub fn parts<'c>(catalog: &'c CatalogSnapshot, descriptor: &'c Descriptor) -> Vec<Part<'c>> {
    let (own, mut parts) = (descriptor.oid(), vec![]);
    let mut add = |kind, class, object, name| {
        let column = if let PartKind::Column(number) = kind { number } else { 0 };
        parts.push(Part { address: ObjectAddress { class, object, column }, kind, name, holder: own });
    };
    match descriptor {
        Descriptor::Database(database) => {
            database.casts.iter().for_each(|it| add(PartKind::Cast, PG_CAST, it.oid, ""))
        }
        Descriptor::Index(index) => {
            add(PartKind::Whole, PG_CLASS, own, &index.name);
            if index.constraint != Oid::NONE {
                add(PartKind::Constraint, PG_CONSTRAINT, index.constraint, &index.name);
            }
        }
        Descriptor::Builtin(_) => {}
        other => {
            address(other).into_iter().for_each(|(class, oid)| add(PartKind::Whole, class, oid, other.name()))
        }
    }
    if let Descriptor::Type(ty) = descriptor {
        add(PartKind::Internal, PG_TYPE, ty.array_oid, "");
    }
    if let Some(columns) = catalog.row_columns(derived::row_type(own)) {
        match descriptor {
            Descriptor::Composite(_) => add(PartKind::Internal, PG_CLASS, own, ""),
            _ => add(PartKind::Internal, PG_TYPE, derived::row_type(own), ""),
        }
        add(PartKind::Internal, PG_TYPE, derived::row_array(own), "");
        for column in columns.iter().filter(|column| !column.dropped) {
            add(PartKind::Column(column.number), PG_CLASS, own, &column.name);
            if column.default.is_some() || column.generated.is_some() {
                let default = derived::member(own, column.number as u32);
                add(PartKind::Default(column.number), PG_ATTRDEF, default, &column.name);
            }
        }
    }
    if !descriptor.stored_queries().is_empty() && descriptor.as_table().is_some() {
        add(PartKind::Internal, PG_REWRITE, rule_of(own), "");
    }
    let of_domain = catalog.domain(own).into_iter().flat_map(|domain| &domain.checks);
    of_domain.for_each(|it| add(PartKind::Constraint, PG_CONSTRAINT, it.oid, &it.name));
    descriptor.triggers().iter().for_each(|it| add(PartKind::Trigger, PG_TRIGGER, it.oid, &it.name));
    for member in descriptor.publications() {
        add(PartKind::PublicationMember, super::publication::catalog_of(descriptor), member.oid, "");
    }
    if let Descriptor::Table(table) = descriptor {
        table.checks.iter().for_each(|it| add(PartKind::Constraint, PG_CONSTRAINT, it.oid, &it.name));
        table.foreign_keys.iter().for_each(|it| add(PartKind::Constraint, PG_CONSTRAINT, it.oid, &it.name));
        table.row_security.policies.iter().for_each(|it| add(PartKind::Policy, PG_POLICY, it.oid, &it.name));
        table.statistics.iter().for_each(|it| add(PartKind::Statistics, PG_STATISTIC_EXT, it.oid, &it.name));
    }
    parts
}
