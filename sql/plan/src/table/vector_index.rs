//! An `hnsw` or `ivfflat` index: which rows it has, and their vectors. It has no entries, since each node derives segments from
//! the rows that it stores.

use super::index::{IndexSource, source_of};
use super::index_expr::IndexExpr;
use crate::expr::EvalContext;
use sql_ann::{Effort, Metric};
use sql_catalog::catalog::keys::{VectorDistance, vector_distance};
use sql_catalog::catalog::{AccessMethod, CatalogSnapshot, IndexDescriptor, IndexKind, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind};
use sql_state::info::SessionInfo;
use sql_types::types::{Datum, TypeRef, vector};
use sql_types::{Oid, Result};

/// pgvector's defaults for the option `lists` and for `hnsw.ef_search`.
const DEFAULT_LISTS: u32 = 100;
const DEFAULT_EF_SEARCH: f32 = 40.0;

#[derive(Debug)]
pub struct VectorIndex {
    pub oid: Oid,
    pub name: String,
    /// Queries may use it: no job is building it.
    pub is_valid: bool,
    pub metric: Metric,
    pub dimensions: usize,
    /// Positions of the columns that `value` reads, ascending.
    pub columns: Vec<usize>,
    /// The option `lists`. `None`: it is an `hnsw` index.
    pub lists: Option<u32>,
    pub source: IndexSource,
    pub predicate: Option<IndexExpr>,
    /// `vector` or `halfvec`.
    pub ty: Oid,
}

impl VectorIndex {
    /// Returns `None` if the index has no segments, or its column has lost its dimensions.
    pub(super) fn new(
        index: &IndexDescriptor,
        table: &TableDescriptor,
        catalog: &CatalogSnapshot,
    ) -> Result<Option<VectorIndex>> {
        let ([column], IndexKind::Segments) = (&index.columns[..], index.kind()) else { return Ok(None) };
        let Some(ty) = column.type_in(table).map(|ty| catalog.base_type(ty)) else { return Ok(None) };
        let (Some(distance), Ok(dimensions)) = (vector_distance(column.class), usize::try_from(ty.typmod))
        else {
            return Ok(None);
        };
        let (source, _) = source_of(column, table, catalog)?;
        let compile = |text: &String| IndexExpr::of_index(text, Some(TypeRef::of(Oid::BOOL)), table, catalog);
        let predicate = index.predicate.as_ref().map(compile).transpose()?;
        let lists =
            index.options.iter().find(|(name, _)| name == "lists").and_then(|(_, lists)| lists.parse().ok());
        Ok(Some(VectorIndex {
            oid: index.oid,
            name: index.name.clone(),
            is_valid: catalog.is_index_readable(index),
            metric: match distance {
                VectorDistance::L2 => Metric::L2,
                VectorDistance::InnerProduct => Metric::InnerProduct,
                VectorDistance::Cosine => Metric::Cosine,
            },
            dimensions,
            columns: columns_read(&source, predicate.as_ref()),
            lists: (index.method == AccessMethod::IvfFlat).then_some(lists.unwrap_or(DEFAULT_LISTS)),
            source,
            predicate,
            ty: ty.oid,
        }))
    }

    /// Returns a row's vector, or null. `None`: a partial index does not have the row.
    pub fn value(&self, row: &[Datum], eval: &EvalContext<'_>) -> Result<Option<Datum>> {
        if let Some(predicate) = &self.predicate
            && !predicate.compiled.passes(eval, row)?
        {
            return Ok(None);
        }
        match &self.source {
            IndexSource::Column(column) => Ok(Some(row[*column].clone())),
            IndexSource::Expression(expr) => expr.compiled.eval(eval, row).map(Some),
        }
    }

    /// Returns a check that is never false, but fails where `value` would. Writers compute nothing else for the index.
    pub fn write_check(&self) -> Option<Expr> {
        let boolean = |kind| Expr::new(kind, TypeRef::of(Oid::BOOL));
        let is_null = match &self.source {
            IndexSource::Column(_) => None,
            IndexSource::Expression(expr) => {
                Some(boolean(ExprKind::IsNull { arg: Box::new(expr.computed.clone()), negated: false }))
            }
        };
        let guards: Vec<&Expr> =
            is_null.iter().chain(self.predicate.iter().map(|own| &own.computed)).collect();
        let passes = boolean(ExprKind::Const(Datum::Bool(true)));
        (!guards.is_empty()).then(|| guards.into_iter().fold(passes, Expr::only_if))
    }

    /// Returns how widely a session searches the index. `None`: its settings ask for exact results.
    pub fn effort(&self, session: &SessionInfo) -> Option<Effort> {
        let setting = |name: &str| session.settings.get(name)?.parse::<f32>().ok();
        let factor = match self.lists {
            _ if session.settings.get("enable_indexscan").is_some_and(|value| value == "off") => return None,
            None => setting("hnsw.ef_search")? / DEFAULT_EF_SEARCH,
            // One probe has the calibrated recall already, and pgvector's users set ten or more.
            Some(lists) => setting("ivfflat.probes").filter(|probes| *probes < lists as f32)?.sqrt(),
        };
        Some(Effort::Scaled(factor))
    }

    /// Appends the numbers of a vector. Returns `false` for a null.
    pub fn floats(&self, value: &Datum, out: &mut Vec<f32>) -> bool {
        let Datum::Bytes(stored) = value else { return false };
        vector::append_numbers(self.ty, stored, out);
        true
    }
}

fn columns_read(source: &IndexSource, predicate: Option<&IndexExpr>) -> Vec<usize> {
    let (mut columns, computed) = match source {
        IndexSource::Column(column) => (vec![*column], None),
        IndexSource::Expression(expr) => (vec![], Some(&**expr)),
    };
    for expr in computed.into_iter().chain(predicate) {
        expr.bound.walk(&mut |e| {
            if let ExprKind::Column(read) = e.kind {
                columns.extend(usize::try_from(read.column - 1).ok());
            }
        });
    }
    columns.sort_unstable();
    columns.dedup();
    columns
}
