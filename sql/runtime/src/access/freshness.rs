//! Fresh snapshots, when other nodes lead some ranges: a statement must see every commit that was acknowledged before it began.
//!
//! This node's snapshot does for the ranges that it leads, and for indexes under a read lease. At any snapshot, all ranges and so all indexes agree. So it is enough
//! that the *primary keys* of all rows that a statement may find are led here, whichever index it reads. Otherwise the node first
//! asks for a newer snapshot. An UPDATE or DELETE by key asks for the row's lock instead, which brings the row along.

use super::TxnHandle;
use super::read::{push_value, span_of, whole_key};
use crate::node::SqlNode;
use futures::future::BoxFuture;
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{Access, Bound, Derivation, KeyItems, ModifyAction, Plan, PlanKind, TableRead};
use sql_plan::table::{IndexSource, TableCodec};
use sql_state::info::SessionInfo;
use sql_types::Result;
use sql_types::types::Datum;
use storage::engine::Span;
use storage::key::{ColumnOrder, prefix_end};
use txn::{Key, LockMode, ReadView};

/// A statement that is about to take its snapshot.
#[derive(Clone, Copy)]
pub struct Upcoming<'s> {
    pub plan: &'s Plan,
    pub params: &'s [Datum],
    pub info: &'s SessionInfo,
}

impl TxnHandle {
    /// Whether the next statement's snapshot may miss commits of other nodes, unless `refresh_for` comes first.
    pub fn may_be_stale(&self, node: &SqlNode) -> bool {
        node.db.needs_refresh() && !self.has_lasting_snapshot()
    }

    /// Whether a statement needs no `refresh_for`.
    pub fn is_fresh_for(&self, node: &SqlNode, statement: Upcoming<'_>) -> bool {
        !self.may_be_stale(node)
            || self.spans_of(statement).is_some_and(|spans| spans.iter().all(|span| node.db.is_fresh(span)))
    }

    /// To be called when a statement has its table locks. `None`: it may read anything.
    pub fn refresh_for<'n>(
        &'n mut self,
        node: &'n SqlNode,
        statement: Option<Upcoming<'_>>,
    ) -> BoxFuture<'n, Result<()>> {
        let spans = statement.and_then(|statement| self.spans_of(statement));
        let may_lock = spans.is_some() && self.options().access == txn::Access::ReadWrite;
        let target = statement.filter(|_| may_lock).and_then(target_by_key);
        Box::pin(async move {
            if let Some((key, mode)) = target
                && !spans.iter().flatten().all(|span| node.db.is_fresh(span))
                && self.begin(node).lock_ahead(&key, mode).await.map_err(txn_error)?
            {
                return Ok(());
            }
            match spans {
                Some(spans) => node.db.refresh_for(&spans).await.map_err(txn_error),
                None => node.refresh().await,
            }
        })
    }

    /// As `start_statement`, with a snapshot that is fresh for all ranges.
    pub async fn start_fresh_statement(&mut self, node: &SqlNode) -> Result<()> {
        if self.may_be_stale(node) {
            node.refresh().await?;
        }
        self.start_statement();
        Ok(())
    }

    /// All that has committed by now, with all the transaction's own writes.
    pub async fn fresh_view(&mut self, node: &SqlNode) -> Result<ReadView> {
        node.refresh().await?;
        Ok(self.open(node).fresh_view())
    }

    /// As `fresh_view`, for a caller that looks only for entries or rows in a span.
    pub async fn fresh_view_of(&mut self, node: &SqlNode, span: &Span) -> Result<ReadView> {
        node.db.refresh_for(std::slice::from_ref(span)).await.map_err(txn_error)?;
        Ok(self.open(node).fresh_view())
    }

    /// Where all rows lie that will be read at a statement's snapshot; `None`: anywhere.
    fn spans_of(&self, Upcoming { plan, params, info }: Upcoming<'_>) -> Option<Vec<Span>> {
        if self.options().isolation.keeps_snapshot() {
            return None;
        }
        plan.plan_shape(info).ok()?;
        let footprint = plan.footprint()?;
        let params = footprint.given.and_then(|given| params.get(..given)).unwrap_or(params);
        let eval = EvalContext { call: CallContext::new(info, &plan.catalog), params };
        Some(footprint.reads.iter().map(|read| span_of_rows(read, &eval)).collect())
    }
}

/// The row that an UPDATE or DELETE names by its whole key, and the mode in which it will be locked.
fn target_by_key(Upcoming { plan, params, info }: Upcoming<'_>) -> Option<(Key, LockMode)> {
    let PlanKind::Modify(modify) = &plan.kind else { return None };
    let mode = match modify.action {
        ModifyAction::Update { .. } => LockMode::NoKeyUpdate,
        ModifyAction::Delete { .. } => LockMode::Update,
        _ => return None,
    };
    let read = modify.action.read()?;
    let Access::Key(bounds) = &read.access else { return None };
    let eval = EvalContext { call: CallContext::new(info, &plan.catalog), params };
    // A value that fails here fails the statement.
    Some((whole_key(&read.codec, bounds, &eval).ok()??, mode))
}

/// A span of primary keys that holds all rows of a read.
pub fn span_of_rows(read: &TableRead, eval: &EvalContext<'_>) -> Span {
    let narrower = |a: Span, b: Span| Span { lo: a.lo.max(b.lo), hi: a.hi.min(b.hi) };
    let span = read.paths().map(|path| span_of_path(&read.codec, &path.access, eval)).reduce(narrower);
    span.filter(|span| span.lo < span.hi).unwrap_or_else(|| read.codec.span())
}

fn span_of_path(codec: &TableCodec, access: &Access, eval: &EvalContext<'_>) -> Span {
    if let Access::Rows(range) = access
        && let Ok(Some(span)) = span_of(codec.search_key(), range, eval)
    {
        return span;
    }
    let equal: &[Bound] = match access {
        Access::Key(bounds) => bounds,
        Access::Rows(range) | Access::Index { range, .. } => &range.equal,
        Access::List(list) => match &list.items {
            KeyItems::Array { before, .. } => before,
            KeyItems::Each(_) | KeyItems::Tids(_) => &[],
        },
        Access::Current(_)
        | Access::Terms(_)
        | Access::Distance(_)
        | Access::Paths(_)
        | Access::Skip { .. }
        | Access::Sample(_)
        | Access::Union(_)
        | Access::Intersection(_) => &[],
    };
    let shared = access.index().map_or(equal.len(), |index| shared_columns(codec, index));
    let mut key = codec.search_key();
    for bound in equal.iter().take(shared).take_while(|bound| matches!(bound.derivation, Derivation::Value)) {
        // A value that fails here is a column of another table, or fails the statement.
        if !push_value(&mut key, bound, ColumnOrder::KEY, eval).unwrap_or(false) {
            break;
        }
    }
    let lo = key.finish();
    Span { hi: prefix_end(&lo), lo }
}

/// How many of the primary key's first columns an index begins with.
fn shared_columns(codec: &TableCodec, index: usize) -> usize {
    let pairs = codec.indexes[index].parts.iter().zip(codec.key_columns());
    pairs
        .take_while(|(part, column)| {
            matches!(part.source, IndexSource::Column(own) if own == *column)
                && part.ty.oid == codec.column_type(*column).oid
        })
        .count()
}
