//! Access paths for `doc_match` with a constant filter, and for `ORDER BY doc_sort_key`: path indexes, and the primary key of a
//! collection. A filter that is a parameter becomes a constant in the custom plan of each execution.

use super::range::bound;
use super::{Choice, Chooser, score};
use crate::plan::access::{Access, Edge, Inclusive, KeyItems, KeyList, RangeBound};
use crate::plan::path_scan::{PathScan, are_points};
use sql_bind::bind::conjuncts_of;
use sql_catalog::ir::{Expr, ExprKind, SortKey};
use sql_functions::args::bytes;
use sql_functions::document::bounds::{Bounds, Interval, intersection};
use sql_functions::document::{Compiled, Filter, MATCH, Path, SORT_KEY, Sort};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::collections::BTreeSet;
use std::rc::Rc;
use storage::engine::Direction;

/// Of a union: one value would be better.
const MAX_UNION_SCORE: u32 = 3;

/// The order of a query, and the sort key that its rows follow.
struct Page<'e> {
    sort: Rc<Sort>,
    after: Option<&'e [u8]>,
}

impl<'a> Chooser<'a> {
    pub(super) fn add_document_paths(&self, all: &mut Vec<Choice>) -> Result<()> {
        let indexed = self.codec.indexes.iter().filter_map(|index| Some(index.paths.as_ref()?.column));
        let mut columns: Vec<usize> = indexed.chain(self.codec.collection).collect();
        columns.sort_unstable();
        columns.dedup();
        for column in columns {
            let (mut bounds, mut consumed) = (Bounds::default(), vec![]);
            for (at, conjunct) in self.conjuncts.iter().enumerate() {
                for filter in implied(conjunct).filter_map(|part| self.argument(part, MATCH, column)) {
                    bounds.add_filter(&*Filter::of(filter)?);
                    consumed.push(at);
                }
            }
            consumed.dedup();
            let page = self.page().filter(|_| self.codec.collection == Some(column));
            for (score, access) in self.by_bounds(column, &bounds, page.as_ref())? {
                all.push(Choice {
                    score,
                    access,
                    consumed: if score > 0 { consumed.clone() } else { vec![] },
                });
            }
        }
        Ok(())
    }

    /// As `order`; `None`: neither the access path nor the order is one of documents.
    pub(super) fn document_order(&self, access: &Access) -> Option<(usize, Direction)> {
        let page = self.codec.collection.and_then(|_| self.page());
        match (access, page) {
            (Access::Paths(scan), _) if scan.direction().is_some() => {
                Some((self.order_by.len(), scan.direction()?))
            }
            (Access::Paths(scan), None) if scan.is_of_one_key() => {
                Some(self.order(&Access::Rows(RangeBound::default())))
            }
            (Access::Paths(_), _) => Some((0, Direction::Forward)),
            (_, Some(Page { sort, .. })) if sort.paths.is_empty() => {
                let id =
                    Expr::column(self.range, *self.codec.table.key_columns.first()?, TypeRef::of(Oid::TEXT));
                let key = SortKey { expr: id, descending: sort.descends[0], nulls_first: false };
                let (sorted, direction) = Chooser { order_by: &[key], ..*self }.order(access);
                Some((sorted * self.order_by.len(), direction))
            }
            _ => None,
        }
    }

    /// The constant of `function(column, constant)`.
    fn argument<'e>(&self, call: &'e Expr, function: Oid, column: usize) -> Option<&'e Datum> {
        let ExprKind::Call { function: called, args, .. } = &call.kind else { return None };
        let [document, Expr { kind: ExprKind::Const(value), .. }] = &args[..] else { return None };
        (*called == function && self.column(document) == Some(column) && !value.is_null()).then_some(value)
    }

    /// Sort keys are unique, so what else the query sorts by does not count.
    fn page(&self) -> Option<Page<'a>> {
        let (column, key) = (self.codec.collection?, self.order_by.first().filter(|key| !key.descending)?);
        let spec = self.argument(&key.expr, SORT_KEY, column)?;
        let is_same = |other: &Datum| matches!((spec, other), (Datum::Text(a), Datum::Text(b)) if a == b);
        let after = self.conjuncts.iter().copied().flat_map(implied).find_map(|conjunct| {
            let ExprKind::Call { operator, args, .. } = &conjunct.kind else { return None };
            let [key, Expr { kind: ExprKind::Const(last), .. }] = &args[..] else { return None };
            let follows = matches!(Registry::get().operator(*operator)?.name, ">" | ">=");
            (follows && is_same(self.argument(key, SORT_KEY, column)?)).then(|| bytes(last).ok())?
        });
        Some(Page { sort: Sort::of(spec).ok()?, after })
    }

    /// The access paths that are narrower than the table or give the order, with their scores.
    fn by_bounds(
        &self,
        column: usize,
        bounds: &Bounds,
        page: Option<&Page<'_>>,
    ) -> Result<Vec<(u32, Access)>> {
        let mut all = vec![];
        if self.codec.collection == Some(column) {
            all.extend(self.by_id(bounds, page)?);
        }
        for (at, index) in self.codec.indexes.iter().enumerate() {
            let Some(paths) = index.paths.as_ref().filter(|it| it.column == column && self.is_usable(at))
            else {
                continue;
            };
            let mut scan = PathScan::new(at, paths, bounds);
            page.iter().for_each(|page| scan.sort_by(index, &page.sort, page.after));
            let bounded = scan.intervals(&vec![false; scan.paths()]);
            let score = bounded.iter().map(|keys| narrowness(keys)).sum::<u32>()
                + u32::from(index.unique && scan.is_of_one_key());
            if score > 0 || scan.direction().is_some() {
                all.push((score, Access::Paths(Box::new(scan))));
            }
        }
        for arms in &bounds.alternatives {
            let best =
                |arm| Ok(self.by_bounds(column, arm, None)?.into_iter().max_by_key(|(score, _)| *score));
            if let Some(found) = arms.iter().map(best).collect::<Result<Option<Vec<_>>>>()? {
                let score = found.iter().map(|(score, _)| *score).fold(MAX_UNION_SCORE, u32::min);
                all.push((score, Access::Union(found.into_iter().map(|(_, access)| access).collect())));
            }
        }
        Ok(all)
    }

    fn by_id(&self, bounds: &Bounds, page: Option<&Page<'_>>) -> Result<Option<(u32, Access)>> {
        let (key, path) = (self.key_parts(), Path::parse("_id")?);
        let id = |text: &str| bound(&Expr::constant(Datum::text(text), TypeRef::of(Oid::TEXT)), &key[0]);
        let allowed = bounds.of(&path).fold(vec![Interval::whole()], |all, own| intersection(&all, own));
        let mut ends = match &allowed[..] {
            [only] if *only == Interval::whole() => [None, None],
            [range] if !range.is_point() && range.ids().is_some() => range.ids().unwrap_or_default(),
            points => {
                let texts: BTreeSet<String> =
                    points.iter().filter_map(|point| point.ids().and_then(|[first, _]| first)).collect();
                let mut keys = texts.iter().map(|text| Ok(vec![id(text)?])).collect::<Result<Vec<_>>>()?;
                return Ok(Some(match keys.len() {
                    1 => (u32::MAX, Access::Key(keys.remove(0))),
                    _ => {
                        let list = KeyList {
                            index: None,
                            columns: 1,
                            whole: true,
                            items: KeyItems::Each(keys),
                            after: None,
                            further: vec![],
                            is_covering: false,
                        };
                        (u32::MAX, Access::List(list))
                    }
                }));
            }
        };
        let by_id = page.filter(|page| page.sort.paths.is_empty());
        let last = by_id.and_then(|page| Some((page.sort.split(page.after?)?.1, page.sort.descends[0])));
        if let Some((last, descends)) = last {
            ends[usize::from(descends)] = Some(last);
        }
        let edge = |text: String| Ok(Edge { values: vec![id(&text)?], inclusive: Inclusive::Yes });
        let [lower, upper]: [Result<_>; 2] = ends.map(|end| end.map(edge).transpose());
        let range = RangeBound { lower: lower?, upper: upper?, ..RangeBound::default() };
        Ok(Some((score(&range), Access::Rows(range))).filter(|(score, _)| *score > 0))
    }
}

/// A conjunct, and what it guards if it is `CASE WHEN policy THEN predicate END`. Such a predicate may bound a scan, though it is
/// evaluated only for the rows that the policy shows.
pub(super) fn implied(conjunct: &Expr) -> impl Iterator<Item = &Expr> {
    let guarded = match &conjunct.kind {
        ExprKind::Case { operand: None, arms, otherwise: None } if arms.len() == 1 => {
            conjuncts_of(&arms[0].1)
        }
        _ => vec![],
    };
    std::iter::once(conjunct).chain(guarded)
}

/// On the scale of `score`.
fn narrowness(keys: &[Interval]) -> u32 {
    match (are_points(keys), keys.len()) {
        (true, ..=1) => 4,
        (true, _) => 3,
        (false, _) => 1 + u32::from(keys.iter().all(|range| range.lo.len() > 1 && range.hi.len() > 1)),
    }
}
