//! The order of a B-tree index under linguistic collations.
//!
//! Such an index has two entries for a row. The first is that of any other index, with texts in byte order: it serves equality,
//! uniqueness and foreign keys, which therefore never depend on collation data. The second has `collation_key(text, collation)` in
//! place of each such text, is never unique, and lies under `second_prefix`. Writers and the planner see these entries as
//! another index, on expressions, with the same OID and name.
//!
//! Where texts with different bytes can be equal (`InexactKey`), the first entry has the key already, and
//! serves everything.
//!
//! The keys depend on the collator and its data, which a test in `functions::collation` pins. A release with other keys needs
//! a new format number, and a migration that rebuilds these indexes.

use super::covering::Included;
use super::index::{IndexCodec, IndexPart, IndexSource, source_of};
use super::index_expr::IndexExpr;
use crate::expr::{CallContext, EvalContext};
use sql_bind::bind::{is_text, output_type};
use sql_catalog::catalog::keys::second_prefix;
use sql_catalog::catalog::{AccessMethod, CatalogSnapshot, IndexColumn, IndexDescriptor, TableDescriptor};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex};
use sql_state::info::SessionInfo;
use sql_syntax::words::Deferral;
use sql_types::types::record::{NESTED_END, NESTED_START};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use storage::key::KeyKind;

/// The key that stands for a value in keys and their lookups, if values with different bytes can be equal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InexactKey {
    /// The key of a text, or of an array of texts, under this collation.
    Text(Oid),
    /// The row with keys for the fields that have a collation here. The others have `Oid::NONE`, so that entries stay valid
    /// when the type gets its first inexact attribute.
    Row(Vec<Oid>),
    /// The array of such rows.
    Rows(Vec<Oid>),
}

impl InexactKey {
    /// `None`: values of this base type are equal only if their bytes are.
    pub fn of(ty: TypeRef, catalog: &CatalogSnapshot) -> Option<InexactKey> {
        if let Some(collation) = catalog.inexact_collation(catalog.with_element_collation(ty)) {
            return Some(InexactKey::Text(collation));
        }
        let mut collations = vec![];
        for field in catalog.field_types(ty.oid)? {
            match InexactKey::of(field, catalog) {
                None => collations.push(Oid::NONE),
                Some(InexactKey::Text(collation)) => collations.push(collation),
                Some(InexactKey::Row(nested) | InexactKey::Rows(nested)) => {
                    collations.extend([NESTED_START].into_iter().chain(nested).chain([NESTED_END]));
                }
            }
        }
        let key = if catalog.is_row_type(ty.oid) { InexactKey::Row } else { InexactKey::Rows };
        collations.iter().any(|collation| *collation != Oid::NONE).then(|| key(collations))
    }

    /// Whether a type is inexact only by the collations that its fields or its element type declare.
    pub(super) fn is_declared_inside(ty: TypeRef, catalog: &CatalogSnapshot) -> bool {
        catalog.inexact_collation(ty).is_none() && InexactKey::of(ty, catalog).is_some()
    }

    /// The expression that computes the key of a value.
    pub fn over(&self, value: Expr) -> Expr {
        match self {
            InexactKey::Text(collation) => value.collation_key(*collation),
            InexactKey::Row(collations) => value.row_collation_key(collations.clone()),
            InexactKey::Rows(collations) => value.row_collation_keys(collations.clone()),
        }
    }
}

/// Whether the index would get entries with collation keys if it were built now.
pub fn is_collated(
    index: &IndexDescriptor,
    table: &TableDescriptor,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    if index.method != AccessMethod::Btree || index.holds_rows() || !index.exclusion.is_empty() {
        return Ok(false);
    }
    for column in &index.columns {
        let (source, ty) = source_of(column, table, catalog)?;
        if collation_of(column, &source, ty, catalog).is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The type of an index column, with the collation that the index has for it.
pub(super) fn collated_type(column: &IndexColumn, source: &IndexSource, ty: TypeRef) -> TypeRef {
    let collation = match (column.collation, source) {
        (Oid::NONE, IndexSource::Column(_)) => ty.collation,
        (Oid::NONE, IndexSource::Expression(expr)) => output_type(&expr.bound).collation,
        (requested, _) => requested,
    };
    TypeRef { collation, ..ty }
}

/// The linguistic collation that the second entries sort a column by. The pattern operator classes sort by bytes.
fn collation_of(
    column: &IndexColumn,
    source: &IndexSource,
    ty: TypeRef,
    catalog: &CatalogSnapshot,
) -> Option<Oid> {
    let ty = collated_type(column, source, ty);
    let has_second = is_text(ty.oid) && column.class == Oid::NONE && catalog.inexact_collation(ty).is_none();
    catalog.sort_collation(ty.collation).filter(|_| has_second)
}

impl IndexCodec {
    /// The second entries of the index that this codec is of; `None`: it has none.
    pub(super) fn second(
        &self,
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<Option<IndexCodec>> {
        let Some(prefix) =
            second_prefix(table, index).filter(|_| self.paths.is_none() || index.format.is_collated())
        else {
            return Ok(None);
        };
        let (mut parts, mut has_keys) = (self.parts.clone(), false);
        for (part, column) in parts.iter_mut().zip(&index.columns) {
            if let Some(collation) = collation_of(column, &part.source, part.ty, catalog) {
                (*part, has_keys) = (part.keyed(|text| text.collation_key(collation), table, catalog)?, true);
            }
        }
        Ok((has_keys || index.format.is_covering() && index.unique).then(|| IndexCodec {
            included: Included::of(index, table, catalog).filter(|_| self.paths.is_none()),
            unique: false,
            constraint: Oid::NONE,
            deferral: Deferral::default(),
            parts,
            prefix,
            ..self.clone()
        }))
    }
}

impl IndexPart {
    /// The position of the column whose values, or whose inexact values' keys, it holds.
    pub fn column(&self) -> Option<usize> {
        let expr = match &self.source {
            IndexSource::Column(at) => return Some(*at),
            IndexSource::Expression(expr) => &expr.bound,
        };
        let ExprKind::Call { args, .. } = &expr.kind else { return None };
        match args.first()?.kind {
            ExprKind::Column(own) if self.inexact.is_some() => usize::try_from(own.column - 1).ok(),
            _ => None,
        }
    }

    /// What it holds for a value of its `column`.
    pub fn key_of(&self, value: &Datum, catalog: &CatalogSnapshot) -> Result<Datum> {
        let (IndexSource::Expression(key), Some(at)) = (&self.source, self.column()) else {
            return Ok(value.clone());
        };
        let (session, mut row) = (SessionInfo::neutral(), vec![Datum::Null; at]);
        row.push(value.clone());
        key.compiled.eval(&EvalContext { call: CallContext::new(&session, catalog), params: &[] }, &row)
    }

    pub(super) fn keyed(
        &self,
        key: impl FnOnce(Expr) -> Expr,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<IndexPart> {
        let text = match &self.source {
            IndexSource::Expression(expr) => expr.computed.clone(),
            IndexSource::Column(at) => {
                let column = ColumnRef { levels_up: 0, range: FromIndex(0), column: *at as i16 + 1 };
                Expr::new(ExprKind::Column(column), self.ty)
            }
        };
        let key = IndexExpr::of_bound(key(text), table)?.with_folded_forms(catalog)?;
        let ty = key.bound.ty;
        Ok(IndexPart {
            source: IndexSource::Expression(Box::new(key)),
            ty,
            kind: KeyKind::Bytes,
            order: self.order,
            inexact: None,
        })
    }
}

/// What an error shows of an inexact value: the text at the end of its key, which only `citext` has.
pub(super) fn shown(key: &[u8]) -> String {
    let text = key.rsplit(|byte| *byte == 0).next().and_then(|text| std::str::from_utf8(text).ok());
    text.filter(|text| !text.is_empty() && !text.contains(char::is_control)).unwrap_or("...").to_owned()
}
