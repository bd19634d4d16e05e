//! Orders a change of an enum's labels and concurrent definitions that use the enum.
//!
//! RENAME VALUE rewrites the literals that it sees (`renamed_type`), and a write to `pg_enum` checks the uses that it sees
//! (`catalog_write`). So a new definition holds a shared lock on the enums of its literals and declared types, and the change
//! takes an exclusive one. Whichever has waited restarts with the other's catalog.

use super::renamed_type::literal_types;
use super::{change, composite};
use sql_catalog::catalog::store::{decode_row, descriptor_key, descriptors_span};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TypeDefinition};
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError};
use std::collections::BTreeSet;
use storage::engine::Direction;
use txn::{Key, KvBlock, LockMode};

const BLOCK_ROWS: usize = 256;
const BLOCK_BYTES: usize = 1 << 20;

/// Locks the enums that an object has just begun to use. `old` is what it was before.
pub(super) async fn pin(cx: &mut ExecContext<'_>, object: Oid, old: Option<&Descriptor>) -> Result<()> {
    let (catalog, mut enums) = (cx.txn.catalog().snapshot(), BTreeSet::new());
    if let Some(new) = catalog.get(object)
        && !texts(new).is_subset(&old.map(texts).unwrap_or_default())
    {
        literal_types(new, catalog, cx.info).into_iter().for_each(|ty| add_enums(catalog, ty, &mut enums));
    }
    for ty in catalog.get(object).map(|new| added_types(new, old)).unwrap_or_default() {
        add_enums(catalog, ty, &mut enums);
    }
    for ty in enums {
        let key = Key::from(descriptor_key(cx.info.database, ty));
        change::lock(cx, &key, LockMode::KeyShare).await?;
        change::require_seen(cx, &key).await?;
    }
    Ok(())
}

/// Waits for the transactions that have pinned an enum. The statement restarts if its catalog lacks a definition that may have
/// the label or a value of the enum.
pub(super) async fn exclude(cx: &mut ExecContext<'_>, ty: Oid, label: &str) -> Result<()> {
    let database = cx.info.database;
    change::lock(cx, &Key::from(descriptor_key(database, ty)), LockMode::Update).await?;
    let view = cx.txn.fresh_view(cx.node).await?;
    let (mut scan, mut block) =
        (view.scan(descriptors_span(database), Direction::Forward), KvBlock::default());
    // Other characters may be escaped.
    let has_label =
        |text: &String| label.split(|c: char| !c.is_ascii_alphanumeric()).all(|part| text.contains(part));
    while scan.next_block(BLOCK_ROWS, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
        for (_, row) in block.iter() {
            let newest = decode_row(row)?;
            let catalog = cx.txn.catalog().snapshot();
            let seen = catalog.get(newest.oid()).map(|seen| &**seen);
            if texts(&newest).difference(&seen.map(texts).unwrap_or_default()).any(has_label)
                || added_types(&newest, seen).into_iter().any(|own| composite::holds(catalog, own, ty))
            {
                return Err(SqlError::schema_changed());
            }
        }
    }
    Ok(())
}

/// The parts of a definition that may have literals.
pub(super) fn texts(object: &Descriptor) -> BTreeSet<String> {
    let mut all = BTreeSet::from_iter(object.stored_queries().iter().map(|query| query.text.clone()));
    object.for_each_expression(&mut |_, text| all.extend([text.to_owned()]));
    all.retain(|text| text.contains(['\'', '$']));
    if let Descriptor::Table(table) = object {
        all.extend(table.columns.iter().filter_map(|column| column.missing.clone()));
        all.extend(table.partition.iter().map(|partition| format!("{:?}", partition.bound)));
    }
    all
}

/// Returns the types that `new` declares and `old` does not.
fn added_types(new: &Descriptor, old: Option<&Descriptor>) -> BTreeSet<Oid> {
    &declared_types(new) - &old.map(declared_types).unwrap_or_default()
}

fn declared_types(object: &Descriptor) -> BTreeSet<Oid> {
    match object {
        Descriptor::Table(table) => table.live_columns().map(|it| it.ty.oid).collect(),
        Descriptor::Composite(ty) => ty.columns.iter().filter(|it| !it.dropped).map(|it| it.ty.oid).collect(),
        Descriptor::Function(function) => function.types().collect(),
        Descriptor::Type(ty) => match &ty.definition {
            TypeDefinition::Domain(domain) => BTreeSet::from([domain.base.oid]),
            _ => BTreeSet::new(),
        },
        _ => BTreeSet::new(),
    }
}

/// Collects the enums that the values of a type are or contain.
fn add_enums(catalog: &CatalogSnapshot, ty: Oid, enums: &mut BTreeSet<Oid>) {
    if let Some(inner) = catalog.user_array_element(ty).or_else(|| Some(catalog.domain(ty)?.base.oid)) {
        add_enums(catalog, inner, enums);
    } else if let Some(shape) = catalog.row_shape(ty) {
        shape.fields.iter().for_each(|field| add_enums(catalog, field.ty.oid, enums));
    } else if catalog.type_by_oid(ty).is_some_and(|found| found.enum_labels().is_some()) {
        enums.insert(ty);
    }
}
