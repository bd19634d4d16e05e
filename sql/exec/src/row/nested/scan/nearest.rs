//! Reads a table by the distance of its rows from a vector (`plan::nearest`), in passes that grow until the reader has enough.
//!
//! Each pass takes `candidates` from the index, and `ranking` fetches, filters and scores them at the statement's snapshot. So
//! the index can delay a row, but never shows a wrong one, and a scan that is read to its end has given every row once.
//!
//! A filter makes passes longer. Where it pays, the search first gets the keys that pass (`prefilter`). Where a pass would cost
//! more than scoring all rows of the filter's access path, those are scored instead.

mod candidates;
mod prefilter;
mod ranking;

use super::{Feed, Read, Tuple};
use crate::row::nested::{Finding, Found, Row, Search};
use candidates::{Candidates, Target};
use prefilter::Prefilter;
use ranking::Ranking;
use sql_ann::Effort;
use sql_batch::RemoteSearch;
use sql_catalog::cancel::CancelToken;
use sql_plan::expr::EvalContext;
use sql_plan::plan::nearest::{Nearest, NearestCosts, SEARCH};
use sql_plan::plan::{Contents, NestedTable, TableRead};
use sql_runtime::access::freshness::span_of_rows;
use sql_runtime::access::read::{Cursor, table_cursor};
use sql_runtime::node::SqlNode;
use sql_types::Result;
use std::sync::Arc;
use storage::engine::Span;
use txn::ReadView;

/// A transaction that has written more rows of the table than this scans it.
const MAX_OWN_ROWS: usize = 10_000;
/// Beyond the rows that were expected, each pass looks for so many times those that have gone out.
const GROWTH: usize = 3;
/// A pass under a filter takes so many times the candidates that are enough on average.
const MARGIN: f64 = 1.25;
/// A filter may reject the neighborhood of the operand. Its rows then lie at the edge of each pass, where the index misses the
/// most. So a search that fetches rows to test them has this multiple of the effort, which costs little beside the fetches.
const FILTER_EFFORT: f32 = 2.0;
/// An exact pass keeps so many times the rows that are wanted, since another would read all rows again.
const SCAN_MARGIN: usize = 16;

pub(super) struct NearestScan<'p> {
    read: Read<'p>,
    view: ReadView,
    costs: NearestCosts,
    remote: Option<RemoteSearch>,
    passes: Passes,
}

/// What all steps of a pass read.
struct PassContext<'a> {
    node: &'a Arc<SqlNode>,
    cancel: &'a CancelToken,
    view: &'a ReadView,
    eval: EvalContext<'a>,
    read: &'a TableRead,
    nearest: &'a Nearest,
    costs: NearestCosts,
    remote: Option<&'a RemoteSearch>,
}

struct Passes {
    ranking: Ranking,
    wanted: usize,
    given: usize,
    /// `None`: it has given all its candidates, or is not used.
    index: Option<IndexPasses>,
    /// `None`: no rows are left to scan.
    scanned: Option<Scanned>,
    /// So many rows can go out before the next exact pass.
    scan_limit: usize,
}

struct IndexPasses {
    target: Target,
    candidates: Option<Candidates>,
    selectivity: f64,
    /// The candidates that have passed the filter.
    passed: usize,
    /// So many rows can go out before the next pass.
    limit: usize,
}

/// The rows that are scored without the index.
enum Scanned {
    AccessPath,
    Spans(Vec<Span>),
}

impl Search<'_, '_> {
    pub(super) fn open_nearest<'p>(&self, read: Read<'p>, row: &Row, wanted: u64) -> Result<Feed<'p>> {
        let nearest = read.nearest().expect("the caller has found a search");
        // Between two passes no scan holds the snapshot.
        let (path, eval, view) = (read.get(), self.over(row), self.view.clone().pinned());
        let costs = nearest.costs(path, &Contents::of(&self.cx.node.statistics, &view, &path.codec, &eval)?);
        let span = span_of_rows(path, &eval);
        let remote = RemoteSearch::of(&span, &view, self.call.catalog, self.cx);
        let usable = nearest.index.effort(self.call.session).zip(view.own_keys(&span, MAX_OWN_ROWS));
        let index = usable.map(|(effort, own_keys)| IndexPasses {
            target: Target { span, effort, own_keys, prefilter: None },
            candidates: None,
            selectivity: costs.selectivity,
            passed: 0,
            limit: 0,
        });
        let passes = Passes {
            ranking: Ranking::new(path.codec.width(), nearest.operand.eval(&eval, &[])?),
            wanted: usize::try_from(wanted).unwrap_or(usize::MAX),
            given: 0,
            scanned: index.is_none().then_some(Scanned::AccessPath),
            index,
            scan_limit: 0,
        };
        Ok(Feed::Nearest(Box::new(NearestScan { read, view, costs, remote, passes })))
    }

    /// The future's type is erased, so that those of other scans stay small and shallow.
    pub(super) fn next_nearest<'f>(
        &'f mut self,
        scan: &'f mut NearestScan<'_>,
        table: &'f NestedTable,
        row: &'f Row,
    ) -> Finding<'f, Option<Tuple>> {
        Box::pin(async move { self.nearest_tuple(scan, table, row).await })
    }

    async fn nearest_tuple(
        &mut self,
        scan: &mut NearestScan<'_>,
        table: &NestedTable,
        row: &Row,
    ) -> Found<Option<Tuple>> {
        let NearestScan { read, view, costs, remote, passes } = scan;
        let (nearest, read) = (read.nearest().expect("it was opened with a search"), read.get());
        let (node, cancel, eval, since) =
            (self.cx.node, self.cx.cancel, self.over(row), self.measurements.now());
        let cx =
            PassContext { node, cancel, view, eval, read, nearest, costs: *costs, remote: remote.as_ref() };
        while passes.index.as_ref().is_some_and(|index| passes.given >= index.limit) {
            match Box::pin(passes.plan_pass(&cx)).await? {
                Some(count) => {
                    self.spend(count as f64 * cx.costs.candidate)?;
                    Box::pin(passes.search(count, &cx)).await?;
                }
                None => {
                    self.spend(cx.costs.exact)?;
                    passes.give_up_index();
                }
            }
        }
        if passes.scanned.is_some() && passes.given >= passes.scan_limit {
            Box::pin(passes.scan(&cx)).await?;
        }
        passes.given += 1;
        let mut tuple = passes.ranking.pop(table, &cx).await?;
        if let Some(tuple) = tuple.as_mut().filter(|_| table.shows_writer()) {
            Box::pin(super::set_writer(table, tuple, cx.view, self.call.session)).await?;
        }
        if since.is_some() {
            (0..std::mem::take(&mut passes.ranking.removed))
                .for_each(|_| self.count_stored((table, read), None, false));
            tuple.iter().for_each(|_| self.count_stored((table, read), since, true));
        }
        Ok(tuple)
    }
}

impl Passes {
    /// The rows that the next pass is to find.
    fn goal(&self) -> usize {
        if self.given < self.wanted { self.wanted - self.given } else { (GROWTH * self.given).max(1) }
    }

    /// Returns the number of candidates for the next pass. `None`: the access path is cheaper.
    async fn plan_pass(&mut self, cx: &PassContext<'_>) -> Result<Option<usize>> {
        let goal = self.goal() as f64;
        let pays = |count: f64| SEARCH + count * cx.costs.candidate < cx.costs.exact;
        let Some(index) = self.index.as_mut().filter(|_| pays(goal)) else { return Ok(None) };
        let mut count = if index.selectivity < 1.0 { MARGIN * goal / index.selectivity } else { goal };
        let wasted = ((count - goal) * cx.costs.candidate).min(cx.costs.exact);
        if index.target.prefilter.is_none()
            && wasted > SEARCH
            && let Some(prefilter) = Box::pin(Prefilter::cheaper_than(wasted, cx)).await?
        {
            if let Some(candidates) = index.candidates.take() {
                candidates.close(&mut self.ranking.seen);
            }
            // The new search begins with the rows that have passed so far.
            (index.target.prefilter, count) = (Some(Arc::new(prefilter)), goal + index.passed as f64);
        }
        Ok(pays(count).then_some(count.ceil() as usize))
    }

    async fn search(&mut self, count: usize, cx: &PassContext<'_>) -> Result<()> {
        let Passes { index: Some(index), ranking, .. } = self else { return Ok(()) };
        if index.candidates.is_none() {
            if let Effort::Scaled(factor) = &mut index.target.effort
                && index.target.prefilter.is_none()
                && index.selectivity < 1.0
            {
                *factor *= FILTER_EFFORT;
            }
            index.candidates = Some(Candidates::open(&index.target, ranking.operand(), cx).await?);
        }
        let candidates = index.candidates.as_mut().expect("it was just opened");
        let batch = candidates.next(count, &mut ranking.seen, cx).await?;

        // The last candidates only compete with the first: nearer rows may come in the next pass.
        let (first, last) = batch.ranked.split_at(count.min(batch.ranked.len()));
        let passed = ranking.add_keys(first, cx).await?;
        index.limit = index.passed + passed;
        index.passed = index.limit + ranking.add_keys(last, cx).await?;
        index.selectivity = (passed as f64).max(0.5) / count as f64;
        ranking.add_keys(&batch.unranked, cx).await?;
        ranking.sort();
        if let Some(prefilter) = &index.target.prefilter {
            prefilter.charge_for(&batch.ranked, cx).await?;
        }
        if batch.is_last {
            self.index = None;
        }
        if !batch.spans.is_empty()
            && let Scanned::Spans(spans) = self.scanned.get_or_insert(Scanned::Spans(vec![]))
        {
            spans.extend(batch.spans);
            self.scan_limit = 0;
        }
        Ok(())
    }

    fn give_up_index(&mut self) {
        if let Some(candidates) = self.index.take().and_then(|index| index.candidates) {
            candidates.close(&mut self.ranking.seen);
        }
        (self.scanned, self.scan_limit) = (Some(Scanned::AccessPath), 0);
    }

    /// An exact pass.
    async fn scan(&mut self, cx: &PassContext<'_>) -> Result<()> {
        let cursors = match &self.scanned {
            Some(Scanned::Spans(spans)) => {
                spans.iter().map(|span| table_cursor(cx.view.clone(), span.clone(), &[])).collect()
            }
            _ => vec![Cursor::open(cx.read, cx.view.clone(), &cx.eval).await?],
        };
        let count = self.goal().saturating_mul(SCAN_MARGIN);
        match self.ranking.add_nearest(cursors, count, cx).await? {
            Some(added) => self.scan_limit = self.given + added,
            None => self.scanned = None,
        }
        Ok(())
    }
}
