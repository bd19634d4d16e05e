//! Which task reads which keys of a scan.
//!
//! A table is cut into slices: by range, then by segment or by key distance. Slices that every node stores go to the tasks in key
//! order, and each of the others to the replica that has least so far. The result covers all keys, whatever the estimates were.

use super::scope::Scope;
use crate::env::QueryEnv;
use crate::scan::{Piece, ScanExec};
use bytes::Bytes;
use cluster::proto::tasks::{Cut, request, response};
use futures::future::join_all;
use rustc_hash::FxHashMap;
use sql_catalog::txn_error;
use sql_plan::table::TableCodec;
use sql_types::Result;
use std::sync::Arc;
use storage::engine::Span;
use storage::key::KeyKind;
use txn::ReadView;

/// A smaller scan is not worth a stage. A row of another node costs as much as `REMOTE_ROW` local ones.
const MIN_ROWS: f64 = 100_000.0;
const REMOTE_ROW: f64 = 100.0;
/// So many slices for each task keep the shares within about a tenth of each other.
const SLICES_PER_TASK: usize = 4;

/// A scan that other nodes can run.
pub(super) struct TableScan {
    id: usize,
    tables: Vec<(Piece, Arc<TableCodec>, Vec<Slice>)>,
    /// In local rows.
    cost: f64,
    /// This node lacks some of its rows.
    pub(super) is_remote: bool,
}

#[derive(Clone, Debug)]
struct Slice {
    span: Span,
    rows: f64,
    /// `None`: every node stores it.
    replicas: Option<Vec<u64>>,
}

/// The boundaries between the tasks' keys. They lack the table's prefix, so that another table can follow them.
#[derive(Debug)]
pub(super) struct Cuts {
    /// Ascending, from the empty key on: each key with the task that reads up to the next one.
    bounds: Vec<(Vec<u8>, usize)>,
    /// Set if each bound is a whole value of the first key column, so that rows with equal values meet in one task.
    pub(super) first_column: Option<KeyKind>,
    rows: f64,
}

struct TableShare {
    whole: Piece,
    codec: Arc<TableCodec>,
    cuts: Arc<Cuts>,
}

/// Of all divided scans of a query.
pub(super) struct Shares {
    nodes: Vec<u64>,
    /// By `ScanExec::id`, with `TableScan::cost`.
    scans: FxHashMap<usize, (Vec<TableShare>, f64)>,
}

impl TableScan {
    pub(super) fn of(scan: &ScanExec, scope: &Scope, env: &QueryEnv) -> Option<TableScan> {
        let whole = scan.plan().whole_pieces(env)?;
        let (mut tables, mut cost, mut is_remote) = (vec![], 0.0, false);
        for (piece, codec) in whole {
            let slices = by_range(&piece, env);
            let is_local = |slice: &Slice| env.session.node.db.ranges().is_span_local(&slice.span);
            cost +=
                slices.iter().map(|it| it.rows * if is_local(it) { 1.0 } else { REMOTE_ROW }).sum::<f64>();
            is_remote |= !slices.iter().all(is_local);
            tables.push((piece, codec, slices));
        }
        let is_visible = |codec: &TableCodec| scope.shows_table(codec, env);
        let is_divided = (scope.is_forced || cost >= MIN_ROWS)
            && is_visible(&scan.plan().read.codec)
            && tables.iter().all(|(_, codec, _)| is_visible(codec));
        is_divided.then(|| TableScan { id: scan.id(), tables, cost, is_remote })
    }

    /// Of each of its placed ranges.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &[u64]> {
        self.tables.iter().flat_map(|(_, _, slices)| slices).filter_map(|slice| slice.replicas.as_deref())
    }
}

/// Neighbouring global ranges make one slice.
fn by_range(piece: &Piece, env: &QueryEnv) -> Vec<Slice> {
    let (ranges, mut rest, mut slices) =
        (env.session.node.db.ranges(), piece.span.clone(), Vec::<Slice>::new());
    while ranges.has_placed()
        && rest.lo < rest.hi
        && let Some((route, span)) = ranges.first_part(&rest)
    {
        let placed = ranges.get(route.range).filter(|range| range.is_placed());
        let replicas = placed.map(|range| range.voters().into_iter().map(|node| node.0).collect());
        rest.lo.clone_from(&span.hi);
        match slices.last_mut().filter(|last| last.replicas.is_none() && replicas.is_none()) {
            Some(last) => last.span.hi = span.hi,
            None => slices.push(Slice { span, rows: 0.0, replicas }),
        }
    }
    if rest.lo < rest.hi {
        slices.push(Slice { span: rest, rows: 0.0, replicas: None });
    }
    let rows = piece.rows / slices.len() as f64;
    slices.into_iter().map(|slice| Slice { rows, ..slice }).collect()
}

/// Keys that divide a local span into at most so many parts of about equal size.
pub(super) fn cut_keys(view: &ReadView, db: &txn::TxnDb, span: &Span, parts: usize) -> Result<Vec<Vec<u8>>> {
    let mut segments = db.copies().map_or(vec![], |copies| copies.segments(span));
    segments.retain(|segment| segment.span.lo > span.lo);
    if segments.len() >= parts {
        return Ok((1..parts)
            .map(|part| segments[(segments.len() + 1) * part / parts - 1].span.lo.clone())
            .collect());
    }
    Ok(view.split_span(span, parts).map_err(txn_error)?.into_iter().skip(1).map(|part| part.lo).collect())
}

impl Slice {
    /// A node that does not answer leaves the slice whole.
    async fn divided(self, parts: usize, nodes: &[u64], scope: &Scope, env: &QueryEnv) -> Result<Vec<Slice>> {
        let db = &env.session.node.db;
        let holder = self.replicas.iter().flatten().find(|node| nodes.contains(node));
        let mut keys = match holder.filter(|_| !db.ranges().is_span_local(&self.span)) {
            _ if parts < 2 => vec![],
            None => cut_keys(&env.view, db, &self.span, parts)?,
            Some(node) => {
                let (lo, hi) = (self.span.lo.clone().into(), self.span.hi.clone().into());
                let cut = request::Kind::Cut(Cut { lo, hi, parts: parts as u32 });
                match scope.service.workers.call_briefly(*node, Bytes::new(), cut).await.map(|it| it.kind) {
                    Ok(Some(response::Kind::Cuts(cuts))) => cuts.keys.into_iter().map(Vec::from).collect(),
                    _ => vec![],
                }
            }
        };
        keys.retain(|key| self.span.lo < *key && *key < self.span.hi);
        let rows = self.rows / (keys.len() + 1) as f64;
        let ends = keys.iter().chain([&self.span.hi]);
        let spans = [&self.span.lo].into_iter().chain(&keys).zip(ends);
        let slice = |(lo, hi): (&Vec<u8>, &Vec<u8>)| Slice {
            span: Span { lo: lo.clone(), hi: hi.clone() },
            rows,
            replicas: self.replicas.clone(),
        };
        Ok(spans.map(slice).collect())
    }
}

/// The task of each slice. A placed one stays with the task of its neighbour up to an even share, so that few segments are cut.
fn assign(slices: &[&Slice], nodes: &[u64], keeps_order: bool) -> Vec<usize> {
    let weight = |slice: &Slice| slice.rows.max(f64::EPSILON);
    let stores =
        |slice: &Slice, task: usize| slice.replicas.as_ref().is_none_or(|it| it.contains(&nodes[task]));
    let is_free = |slice: &Slice| keeps_order || (0..nodes.len()).all(|task| stores(slice, task));
    let [free, placed] = [true, false].map(|wanted| {
        slices.iter().filter(|slice| is_free(slice) == wanted).map(|slice| weight(slice)).sum::<f64>()
    });
    let (count, mut loads, mut before, mut last) =
        (nodes.len() as f64, vec![0.0_f64; nodes.len()], 0.0, None);
    let task_of = |slice: &&Slice| {
        let half = weight(slice) / 2.0;
        if is_free(slice) {
            before += weight(slice);
            return (((before - half) / free * count) as usize).min(nodes.len() - 1);
        }
        let least = (0..nodes.len()).min_by_key(|task| (!stores(slice, *task), loads[*task].to_bits()));
        let task = last
            .filter(|last| stores(slice, *last) && loads[*last] + half <= placed / count)
            .or(least)
            .unwrap_or(0);
        loads[task] += weight(slice);
        *last.insert(task)
    };
    slices.iter().map(task_of).collect()
}

impl Cuts {
    /// A bound moves down to the beginning of its first column's value, unless that empties the slice before it.
    fn new(codec: &TableCodec, slices: &[Slice], tasks: &[usize]) -> Cuts {
        let suffix = |at: usize| slices[at].span.lo.strip_prefix(codec.prefix()).unwrap_or_default();
        let changes = || (1..slices.len()).filter(|at| tasks[*at] != tasks[at - 1]);
        let kind = codec.leading_key().map(|(_, kind)| kind);
        let first_value = |at: usize| {
            let value = codec.key_suffix(codec.first_key_column(&slices[at].span.lo).ok()?);
            (value > suffix(at - 1)).then(|| (value.to_vec(), tasks[at]))
        };
        let aligned: Option<Vec<_>> = changes().map(first_value).collect();
        let first_column = kind.filter(|_| aligned.is_some());
        let mut bounds =
            aligned.unwrap_or_else(|| changes().map(|at| (suffix(at).to_vec(), tasks[at])).collect());
        bounds.insert(0, (vec![], tasks.first().copied().unwrap_or(0)));
        Cuts { bounds, first_column, rows: slices.iter().map(|slice| slice.rows).sum() }
    }

    /// The parts of a table's span, each with its task.
    fn spans<'c>(&'c self, prefix: &'c [u8], span: &'c Span) -> impl Iterator<Item = (Span, usize)> + 'c {
        let key = move |at: usize| self.bounds.get(at).map(|(suffix, _)| [prefix, suffix].concat());
        let part = move |at: usize| {
            let lo = key(at)?.max(span.lo.clone());
            let hi = key(at + 1).filter(|key| *key < span.hi).unwrap_or_else(|| span.hi.clone());
            (lo < hi).then_some((Span { lo, hi }, self.bounds[at].1))
        };
        (0..self.bounds.len()).filter_map(part)
    }
}

impl Shares {
    /// `keeps_order`: the tasks read in key order, wherever the replicas are.
    pub(super) async fn divide(
        scans: Vec<TableScan>,
        nodes: &[u64],
        keeps_order: bool,
        scope: &Scope,
        env: &QueryEnv,
    ) -> Result<Shares> {
        let mut shares = Shares { nodes: nodes.to_vec(), scans: FxHashMap::default() };
        for TableScan { id, mut tables, cost, .. } in scans {
            let count = tables.iter().map(|(_, _, slices)| slices.len()).sum::<usize>().max(1);
            let rows: f64 = tables.iter().map(|(piece, ..)| piece.rows).sum();
            for (_, _, slices) in &mut tables {
                let divided = std::mem::take(slices).into_iter().map(|slice| {
                    let part = if rows > 0.0 { slice.rows / rows } else { 1.0 / count as f64 };
                    slice.divided(
                        (part * (nodes.len() * SLICES_PER_TASK) as f64).round() as usize,
                        nodes,
                        scope,
                        env,
                    )
                });
                *slices = join_all(divided).await.into_iter().collect::<Result<Vec<_>>>()?.concat();
            }
            let all: Vec<&Slice> = tables.iter().flat_map(|(_, _, slices)| slices).collect();
            let mut tasks = assign(&all, nodes, keeps_order).into_iter();
            let share = |(whole, codec, slices): (Piece, Arc<TableCodec>, Vec<Slice>)| {
                let tasks: Vec<usize> = tasks.by_ref().take(slices.len()).collect();
                TableShare { whole, cuts: Arc::new(Cuts::new(&codec, &slices, &tasks)), codec }
            };
            shares.scans.insert(id, (tables.into_iter().map(share).collect(), cost));
        }
        Ok(shares)
    }

    /// What the coordinator would pay for a scan, in local rows. `None`: the scan is not divided.
    pub(super) fn cost(&self, scan: &ScanExec) -> Option<f64> {
        self.scans.get(&scan.id()).map(|(_, cost)| *cost)
    }

    /// Of a scan of one table.
    pub(super) fn cuts(&self, scan: &ScanExec) -> Option<Arc<Cuts>> {
        let (tables, _) = self.scans.get(&scan.id()).filter(|_| scan.plan().partition_tree.is_none())?;
        tables.first().map(|table| table.cuts.clone())
    }

    /// What one task reads.
    pub(super) fn pieces(&self, scan: &ScanExec, task: usize) -> Option<Vec<Piece>> {
        let mut pieces = vec![];
        for TableShare { whole, codec, cuts } in &self.scans.get(&scan.id())?.0 {
            let spans: Vec<_> = cuts.spans(codec.prefix(), &whole.span).collect();
            let rows = whole.rows / spans.len() as f64;
            let own = spans.into_iter().filter(|(_, of)| *of == task);
            pieces.extend(own.map(|(span, _)| Piece { child_table: whole.child_table, span, rows }));
        }
        Some(pieces)
    }

    /// Lets the scans of the smaller side follow the cuts of the larger one, and returns these. `None`: the keys differ in type,
    /// or tasks would read rows that their nodes do not store.
    pub(super) fn colocate(&mut self, a: &Arc<Cuts>, b: &Arc<Cuts>, env: &QueryEnv) -> Option<Arc<Cuts>> {
        let (kept, dropped) = if a.rows >= b.rows { (a, b) } else { (b, a) };
        let tables = self.scans.values_mut().flat_map(|(tables, _)| tables);
        let followers: Vec<_> = tables.filter(|table| Arc::ptr_eq(&table.cuts, dropped)).collect();
        let is_stored = |table: &&mut TableShare| {
            kept.spans(table.codec.prefix(), &table.whole.span).all(|(span, task)| {
                let node = cluster::NodeId(self.nodes[task]);
                let ranges = env.session.node.db.ranges();
                ranges.all_overlapping(&span, |range| !range.is_placed() || range.has_replica(node))
            })
        };
        if a.first_column != b.first_column || !followers.iter().all(is_stored) {
            return None;
        }
        followers.into_iter().for_each(|table| table.cuts = kept.clone());
        Some(kept.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn slice(rows: f64, replicas: Option<&[u64]>) -> Slice {
        Slice { span: Span { lo: vec![], hi: vec![] }, rows, replicas: replicas.map(<[u64]>::to_vec) }
    }

    #[test]
    fn global_slices_go_to_the_tasks_in_key_order() {
        let slices = [1.0, 1.0, 2.0, 0.5, 0.5, 1.0].map(|rows| slice(rows, None));
        assert_eq!(assign(&slices.each_ref(), &[1, 2, 3], false), [0, 0, 1, 2, 2, 2]);
    }

    #[test]
    fn a_placed_slice_goes_to_its_least_loaded_replica_or_else_to_any_node() {
        let slices = [&[2, 3][..], &[2, 3], &[3], &[9]].map(|replicas| slice(1.0, Some(replicas)));
        assert_eq!(assign(&slices.each_ref(), &[1, 2, 3], false), [1, 2, 2, 0]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn every_key_of_a_span_is_read_by_one_task(
            bounds in prop::collection::btree_set(prop::collection::vec(0..4u8, 1..3), 0..6),
            [lo, hi, key] in prop::array::uniform3(prop::collection::vec(0..4u8, 0..3)),
        ) {
            let bounds = [vec![]].into_iter().chain(bounds).zip((0..3).cycle()).collect();
            let cuts = Cuts { bounds, first_column: None, rows: 0.0 };
            let [lo, hi, key] = [lo, hi, key].map(|suffix| [&[7], &suffix[..]].concat());
            let span = Span { lo, hi };
            let readers = cuts.spans(&[7], &span).filter(|(part, _)| part.contains(&key)).count();
            prop_assert_eq!(readers, usize::from(span.contains(&key)));
        }
    }
}
