//! `pg_opfamily`, `pg_opclass`, `pg_amop` and `pg_amproc`.

use sql_catalog::catalog::builtin::value::{flag, letter, name, oid};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{FamilyMember, OperatorFamilyDescriptor, VirtualTable};
use sql_syntax::words::MemberKind;
use sql_types::oid::derived;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;

pub(crate) const PG_OPCLASS: Oid = Oid(2616);
pub(crate) const PG_OPFAMILY: Oid = Oid(2753);
const PG_AMOP: Oid = Oid(2602);
const PG_AMPROC: Oid = Oid(2603);

pub(super) fn catalog_of(it: &OperatorFamilyDescriptor) -> Oid {
    if it.class.is_some() { PG_OPCLASS } else { PG_OPFAMILY }
}

/// Each member with its catalog and OID.
pub(super) fn members(of: &OperatorFamilyDescriptor) -> impl Iterator<Item = (Oid, Oid, &FamilyMember)> {
    (1..).zip(&of.members).map(|(number, member)| {
        let catalog = if member.kind == MemberKind::Operator { PG_AMOP } else { PG_AMPROC };
        (catalog, derived::member(of.oid, number), member)
    })
}

pub(super) fn rows(table: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows(table.name).to_vec();
    rows.extend(builtin::brought(table.name, cx.catalog));
    for family in cx.catalog.operator_families() {
        rows.extend((catalog_of(family) == table.oid).then(|| family_row(family)));
        let listed = members(family).filter(|(catalog, ..)| *catalog == table.oid);
        rows.extend(listed.map(|(_, own, member)| member_row(family, own, member)));
    }
    Ok(rows)
}

fn family_row(it: &OperatorFamilyDescriptor) -> Row {
    let mut row = vec![oid(it.oid), oid(it.method.oid()), name(&it.name), oid(it.schema), oid(it.owner)];
    if let Some(class) = it.class {
        row.extend([oid(class.family), oid(class.input), flag(class.is_default), oid(class.storage)]);
    }
    row
}

fn member_row(of: &OperatorFamilyDescriptor, own: Oid, member: &FamilyMember) -> Row {
    let mut row = [own, of.family(), member.types[0], member.types[1]].map(oid).to_vec();
    row.push(Datum::Int2(member.number));
    match member.kind {
        MemberKind::Operator => {
            row.extend([letter('s'), oid(member.object), oid(of.method.oid()), oid(Oid::NONE)])
        }
        MemberKind::Function => row.push(oid(member.object)),
    }
    row
}
