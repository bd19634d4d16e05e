//! FROM and WHERE as a list of items and a list of predicates, with a place in the row for each column that is read.

use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_catalog::ir::{
    CTID, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, JoinKind, Query, ROW_KEY, Rewrite,
    RowLock, TABLE_OID, XMIN, rewrite,
};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};

use super::calls::{has_call, is_indexed, is_pinned};
use super::catalog_columns::settle_system_columns;
use super::deferred::Deferred;
use super::equality::derived;
use super::full_join::{has_full_join, isolate};
use super::lift::{guard, lift, lift_guarded, subjects};
use super::semi_join::semi_join;
use super::{all_of, has_subplan, parameter};
use crate::plan::nearest::distance_key;
use crate::plan::pull_up::{enclose, expand_joins, reduce_outer_joins};
use crate::plan::{BlockSample, guards_first};

/// A set of items, by their positions.
pub(super) type Items = u64;

/// Values of a row, which are numbered like parameters; aggregates need some numbers too.
const MAX_COLUMNS: usize = 60_000;

pub(super) struct Item {
    pub(super) entry: FromEntry,
    pub(super) kind: ItemKind,
    /// The columns that anything reads, system columns last, and the place of the first in the row.
    pub(super) columns: Vec<(i16, TypeRef)>,
    pub(super) at: usize,
    /// How often the query and its derived predicates name each of these columns.
    pub(super) references: Vec<usize>,
    pub(super) deferred: Deferred,
    /// Places in `columns` of those that nothing reads but null tests.
    pub(super) null_tested: Vec<usize>,
    /// The items that it reads, itself or in its ON.
    pub(super) needs: Items,
    /// The places in the row that it reads itself.
    pub(super) reads: Vec<usize>,
    pub(super) lock: Option<RowLock>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ItemKind {
    Inner,
    /// The right side of a LEFT JOIN.
    Optional,
    /// The right side of a FULL JOIN. The only other item is its left side, and WHERE counts as reading both.
    Full,
    /// The inner side of a semi-join by equalities. It may be read first: then each of its distinct rows counts once.
    Semi,
    /// The inner side of any other semi-join, and that of an anti-join. They follow the items that their conditions read.
    FirstMatch,
    Anti,
}

pub(super) struct Predicate {
    pub(super) expr: Expr,
    pub(super) items: Items,
    /// The item whose ON has it: an optional one, or the inner side of a semi- or anti-join.
    pub(super) on: Option<usize>,
    /// It follows from others.
    pub(super) is_derived: bool,
    /// It reads no item but one, and nothing of an outer query.
    pub(super) is_local: bool,
}

pub(super) struct Join {
    pub(super) items: Vec<Item>,
    /// Those without subqueries that read items, and all of ON.
    pub(super) predicates: Vec<Predicate>,
    /// The other conjuncts of WHERE: those that read no item, and those with subqueries.
    pub(super) gate: Option<Expr>,
    pub(super) late: Option<Expr>,
    /// Values of a row: those given and the columns.
    pub(super) width: usize,
    /// A subquery whose order the rows have to keep.
    pub(super) leader: Option<usize>,
    /// TABLESAMPLE of its only item.
    pub(super) sample: Option<BlockSample>,
}

/// An item while the query is taken apart: its range, and the predicates of its ON.
pub(super) type Open = (FromIndex, ItemKind, Vec<Expr>);

impl Join {
    /// Takes FROM and WHERE out of a query whose rows begin with `given` values, of which `params` are the statement's. Columns
    /// become parameters in all of it. `None`: there is something in FROM that is not read here.
    pub(super) fn take(
        query: &mut Query,
        catalog: &CatalogSnapshot,
        given: usize,
        params: usize,
    ) -> Result<Option<Join>> {
        let Some(mut open) = flatten(query, catalog)? else { return Ok(None) };
        settle_system_columns(query, &mut open)?;
        let Some(mut items) = place_columns(query, &mut open, given)? else { return Ok(None) };
        let width = items.last().map_or(given, |item| item.at + item.columns.len());
        for (item, (range, ..)) in items.iter_mut().zip(&open) {
            item.entry = std::mem::replace(&mut query.ranges[range.0 as usize], FromEntry::vacant());
            item.reads = reads_of_entry(&item.entry, &query.ctes);
        }
        query.ranges.clear();
        let mut join =
            Join { items, predicates: vec![], gate: None, late: None, width, leader: None, sample: None };
        let filter = query.filter.take();
        let conjuncts = filter.iter().flat_map(conjuncts_of).cloned();
        let is_full = join.is_full();
        let (late, plain): (Vec<Expr>, Vec<Expr>) =
            conjuncts.partition(|e| has_subplan(e) && !join.has_index_for(e, catalog));
        if late.iter().any(|e| join.is_equijoin_by_call(e)) {
            return Ok(None);
        }
        let premises: Vec<&Expr> = plain.iter().filter(|_| !is_full).collect();
        let implied = derived(&premises, &|place| join.item_of(place), catalog);
        implied.iter().for_each(|predicate| join.add_references(predicate));
        let (gate, plain): (Vec<Expr>, Vec<Expr>) = plain.into_iter().partition(|e| join.items_of(e) == 0);
        (join.gate, join.late) = (all_of(gate), all_of(late));
        let written = plain.into_iter().map(|e| (e, None, false));
        let ons = open
            .into_iter()
            .enumerate()
            .flat_map(|(at, open)| open.2.into_iter().map(move |e| (e, Some(at), false)));
        for (expr, on, is_derived) in written.chain(implied.into_iter().map(|e| (e, None, true))).chain(ons) {
            let items = if is_full { 0b11 } else { join.items_of(&expr) };
            let is_outer = |e: &Expr| matches!(e.kind, ExprKind::Param(n) if (params..given).contains(&(usize::from(n) - 1)));
            let own = on.map_or(items, |at| items | 1 << at);
            let is_local = own.count_ones() == 1 && !rewrite::any(&expr, &is_outer);
            join.predicates.push(Predicate { expr, items, on, is_derived, is_local });
        }
        for at in 0..join.items.len() {
            let of_on = join.predicates.iter().filter(|it| it.on == Some(at));
            let of_on = of_on.fold(Items::from(is_full), |all, it| all | it.items);
            let lateral = join.items[at].reads.iter().filter_map(|place| join.item_of(*place));
            join.items[at].needs = lateral.fold(of_on, |all, other| all | 1 << other) & !(1 << at);
        }
        join.leader = join.leader_of(query, catalog);
        Ok(Some(join))
    }

    pub(super) fn is_full(&self) -> bool {
        self.items.last().is_some_and(|item| item.kind == ItemKind::Full)
    }

    fn add_references(&mut self, predicate: &Expr) {
        predicate.walk(&mut |e| {
            if let ExprKind::Param(number) = e.kind
                && let Some(item) = self.item_of(usize::from(number) - 1)
            {
                let item = &mut self.items[item];
                item.references[usize::from(number) - 1 - item.at] += 1;
            }
        });
    }

    /// Whether a predicate reads one table, and calls only the functions of its indexes.
    fn has_index_for(&self, predicate: &Expr, catalog: &CatalogSnapshot) -> bool {
        let items = self.items_of(predicate);
        let item = self.items.get(items.trailing_zeros() as usize).filter(|_| items.is_power_of_two());
        item.and_then(|item| item.entry.kind.table())
            .is_some_and(|table| is_indexed(predicate, table.oid(), catalog))
    }

    /// The batch executor hashes the sides of such an equality. Here it would filter a cross join.
    fn is_equijoin_by_call(&self, predicate: &Expr) -> bool {
        let ExprKind::Call { operator, args, .. } = &predicate.kind else { return false };
        Registry::get().operator(*operator).is_some_and(|row| row.name == "=")
            && has_call(predicate)
            && self.items_of(predicate).count_ones() > 1
            && args.iter().all(|side| self.items_of(side) != 0)
    }

    /// As `nearest::distance_key`. Volatile predicates would drop rows after the sort.
    pub(super) fn distance_key<'q>(&self, query: &'q Query, catalog: &CatalogSnapshot) -> Option<&'q Expr> {
        distance_key(query).filter(|_| !self.late.as_ref().is_some_and(|late| is_pinned(late, catalog)))
    }

    /// The item whose column a place in the row is.
    pub(super) fn item_of(&self, place: usize) -> Option<usize> {
        self.items.iter().position(|item| (item.at..item.at + item.columns.len()).contains(&place))
    }

    /// The items that an expression reads outside its subqueries.
    pub(super) fn items_of(&self, e: &Expr) -> Items {
        let mut items = 0;
        e.walk(&mut |e| {
            if let ExprKind::Param(number) = e.kind
                && let Some(item) = self.item_of(usize::from(number) - 1)
            {
                items |= 1 << item;
            }
        });
        items
    }

    /// The first item if it is sorted, and for aggregates any.
    fn leader_of(&self, query: &Query, catalog: &CatalogSnapshot) -> Option<usize> {
        let is_ordered = |item: &Item| match &item.entry.kind {
            FromKind::Subquery { query, .. } if item.kind == ItemKind::Inner && item.needs == 0 => {
                !query.properties(Some(catalog)).allows(Rewrite::Reorder)
            }
            _ => false,
        };
        let first = self.items.iter().position(is_ordered)?;
        (query.is_grouped() || (first == 0 && query.order_by.is_empty())).then_some(first)
    }
}

/// The items of FROM and of subqueries in WHERE. Predicates of inner joins become a part of the filter.
fn flatten(query: &mut Query, catalog: &CatalogSnapshot) -> Result<Option<Vec<Open>>> {
    let is_whole_row = |e: &Expr| matches!(e.kind, ExprKind::Column(column) if column.column == 0);
    let mut needs_expansion = query.ranges.iter().any(|entry| matches!(entry.kind, FromKind::Join { .. }));
    query.for_each_query(0, &mut |inner, _| {
        inner.for_each_expr(&mut |e| needs_expansion |= rewrite::any(e, &is_whole_row));
    });
    if needs_expansion {
        expand_joins(query)?;
    }
    reduce_outer_joins(query);
    if !query.locking.is_empty() && has_full_join(query) {
        return Ok(None);
    }
    let is_full = isolate(query)?;
    // The range of the new subquery is the next one.
    loop {
        let next = FromItem::Range(FromIndex(query.ranges.len() as u32));
        let Some(side) = query.from.iter_mut().find_map(optional_join) else { break };
        let from = vec![std::mem::replace(side, next)];
        enclose(query, Query { from, ..Query::default() })?;
    }
    let (mut open, mut conjuncts) = (vec![], vec![]);
    if !std::mem::take(&mut query.from).into_iter().all(|item| collect(item, &mut open, &mut conjuncts)) {
        return Ok(None);
    }
    conjuncts.extend(query.filter.iter().flat_map(conjuncts_of).cloned());
    guards_first(&mut conjuncts);
    let mut filter = if is_full { std::mem::take(&mut conjuncts) } else { vec![] };
    for conjunct in conjuncts {
        let range = FromIndex(query.ranges.len() as u32);
        match semi_join(&conjunct, query, &open, catalog)? {
            Some((entry, kind, mut conditions)) => {
                query.ranges.push(entry);
                if kind == ItemKind::Semi {
                    filter.append(&mut conditions);
                }
                open.push((range, kind, conditions));
            }
            None => filter.push(conjunct),
        }
    }
    let pinned: Vec<Expr> = filter.extract_if(.., |e| is_pinned(e, catalog)).collect();
    if !is_full {
        lift_subqueries(query, &mut open, &mut filter, catalog)?;
    }
    filter.extend(pinned);
    query.filter = all_of(filter);
    let fits = |(range, _, on): &Open| is_read_here(query, *range) && !on.iter().any(has_subplan);
    Ok((open.len() <= Items::BITS as usize && open.iter().all(fits)).then_some(open))
}

/// A side of an outer join that may have no row and is a join itself.
fn optional_join(item: &mut FromItem) -> Option<&mut FromItem> {
    let FromItem::Join { kind, left, right, .. } = item else { return None };
    if *kind == JoinKind::Right {
        *kind = JoinKind::Left;
        std::mem::swap(left, right);
    }
    match (*kind, &**right) {
        (JoinKind::Left, FromItem::Join { .. }) => Some(right),
        _ => optional_join(left).or_else(|| optional_join(right)),
    }
}

fn collect(item: FromItem, open: &mut Vec<Open>, conjuncts: &mut Vec<Expr>) -> bool {
    let FromItem::Join { kind, left, right, on, .. } = item else {
        let FromItem::Range(range) = item else { return false };
        open.push((range, ItemKind::Inner, vec![]));
        return true;
    };
    let on = on.iter().flat_map(conjuncts_of).cloned();
    match (kind, *right) {
        (JoinKind::Inner | JoinKind::Cross, right) => {
            let fit = collect(*left, open, conjuncts) && collect(right, open, conjuncts);
            conjuncts.extend(on);
            fit
        }
        (JoinKind::Left | JoinKind::Full, FromItem::Range(range)) => {
            let fits = collect(*left, open, conjuncts);
            let kind = if kind == JoinKind::Full { ItemKind::Full } else { ItemKind::Optional };
            open.push((range, kind, on.collect()));
            fits
        }
        _ => false,
    }
}

fn is_read_here(query: &Query, range: FromIndex) -> bool {
    let is_locked = query.lock_on(range).is_some();
    match &query.ranges[range.0 as usize].kind {
        FromKind::Table(descriptor) | FromKind::PartitionTree(descriptor) => {
            matches!(**descriptor, Descriptor::Table(_))
        }
        FromKind::Virtual(_) => !is_locked,
        // The policies would have to be evaluated again for a row that changes before it is locked.
        FromKind::Subquery { query, .. } => !is_locked || query.secured_table().is_none(),
        FromKind::Functions { calls, .. } => !calls.iter().any(|function| has_subplan(&function.call)),
        FromKind::Values(rows) => !rows.iter().flatten().any(has_subplan),
        FromKind::Cte { .. } | FromKind::WorkTable { .. } | FromKind::Given(_) => true,
        FromKind::Join { .. } => false,
    }
}

/// Subqueries that items are found by become items, see `lift`.
fn lift_subqueries(
    query: &mut Query,
    open: &mut Vec<Open>,
    filter: &mut Vec<Expr>,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let (first, mut items) = (query.ranges.len(), vec![]);
    let all: Vec<FromIndex> = open.iter().map(|(range, ..)| *range).collect();
    let may_lock = !query.locking.is_empty();
    for (range, _, on) in open.iter_mut() {
        for predicate in on {
            lift(predicate, if may_lock { &all } else { std::slice::from_ref(range) }, first, &mut items)?;
        }
    }
    for predicate in filter.iter_mut().filter(|predicate| has_subplan(predicate)) {
        let subjects = subjects(predicate);
        if !subjects.is_empty() {
            lift(predicate, if may_lock { &all } else { &subjects }, first, &mut items)?;
            lift_guarded(predicate, first, &mut items, catalog)?;
        }
    }
    for entry in &mut query.ranges {
        if let FromKind::Functions { calls, .. } = &mut entry.kind {
            calls.iter_mut().try_for_each(|function| lift(&mut function.call, &[], first, &mut items))?;
        }
    }
    if distance_key(query)
        .is_some_and(|key| has_subplan(key) && key.properties(Some(catalog)).allows(Rewrite::Move))
    {
        lift(&mut query.order_by[0].expr, &all, first, &mut items)?;
    }
    guard(&mut items, filter, &all)?;
    open.extend((first..first + items.len()).map(|range| (FromIndex(range as u32), ItemKind::Inner, vec![])));
    query.ranges.extend(items);
    Ok(())
}

/// Gives each column that is read a place in the row, and puts parameters in place of the columns, in subqueries too.
fn place_columns(query: &mut Query, open: &mut [Open], given: usize) -> Result<Option<Vec<Item>>> {
    let mut columns: Vec<Vec<(i16, TypeRef)>> = vec![vec![]; query.ranges.len()];
    for_all(query, open, &mut |e, depth| {
        if let ExprKind::Column(column) = e.kind
            && column.levels_up == depth
        {
            let own = &mut columns[column.range.0 as usize];
            if !own.iter().any(|(number, _)| *number == column.column) {
                own.push((column.column, e.ty));
            }
        }
        Ok(())
    })?;
    let (mut items, mut places, mut at) = (vec![], vec![0; columns.len()], given);
    for (range, kind, _) in open.iter() {
        let (entry, columns) = (&query.ranges[range.0 as usize], &mut columns[range.0 as usize]);
        let is_stored = entry.kind.table().is_some();
        let lock = query.lock_on(*range).copied().filter(|_| is_stored);
        let needs_key = lock.is_some() || columns.iter().any(|(number, _)| matches!(*number, CTID | XMIN));
        let needs_table = lock.is_some() && matches!(entry.kind, FromKind::PartitionTree(_));
        for (is_needed, number, ty) in [(needs_key, ROW_KEY, Oid::BYTEA), (needs_table, TABLE_OID, Oid::OID)]
        {
            if is_needed && !columns.iter().any(|(own, _)| *own == number) {
                columns.push((number, TypeRef::of(ty)));
            }
        }
        columns.sort_by_key(|(number, _)| *number <= 0);
        let is_known =
            |number: i16| number > 0 || (is_stored && matches!(number, ROW_KEY | TABLE_OID..=CTID));
        if !columns.iter().all(|(number, _)| is_known(*number)) {
            return Ok(None);
        }
        let (entry, kind, reads) = (FromEntry::vacant(), *kind, vec![]);
        items.push(Item {
            entry,
            kind,
            columns: columns.clone(),
            at,
            references: vec![],
            deferred: Deferred::default(),
            null_tested: vec![],
            needs: 0,
            reads,
            lock,
        });
        places[range.0 as usize] = at;
        at += columns.len();
    }
    if at > MAX_COLUMNS {
        return Ok(None);
    }
    let mut references: Vec<Vec<usize>> = columns.iter().map(|own| vec![0; own.len()]).collect();
    for_all(query, open, &mut |e, depth| {
        if let ExprKind::Column(column) = e.kind
            && column.levels_up == depth
        {
            let range = column.range.0 as usize;
            let own = columns[range].iter().take_while(|(number, _)| *number != column.column).count();
            e.kind = parameter(places[range] + own)?;
            references[range][own] += 1;
        }
        Ok(())
    })?;
    for (item, (range, ..)) in items.iter_mut().zip(open.iter()) {
        item.references = std::mem::take(&mut references[range.0 as usize]);
    }
    Ok(Some(items))
}

fn for_all(query: &mut Query, open: &mut [Open], change: rewrite::Change<'_>) -> Result<()> {
    rewrite::query(query, 0, change)?;
    open.iter_mut().flat_map(|(.., on)| on).try_for_each(|predicate| rewrite::expr(predicate, 0, change))
}

/// The places in the row that an item reads. `ctes`: those of its query.
fn reads_of_entry(entry: &FromEntry, ctes: &[sql_catalog::ir::Cte]) -> Vec<usize> {
    let mut reads = vec![];
    match &entry.kind {
        FromKind::Subquery { query, .. } => add_reads(query, &mut reads),
        FromKind::Functions { .. } | FromKind::Values(_) => {
            add_reads(&Query { ranges: vec![entry.clone()], ..Query::default() }, &mut reads);
        }
        FromKind::Cte { .. } => add_reads(&Query { ctes: ctes.to_vec(), ..Query::default() }, &mut reads),
        _ => {}
    }
    reads
}

/// Adds the places in the row around it that a query reads. It has not been planned, so all its parameters are such.
pub(super) fn add_reads(query: &Query, reads: &mut Vec<usize>) {
    query.for_each_query(0, &mut |query, _| {
        query.for_each_expr(&mut |e| {
            e.walk(&mut |e| {
                if let ExprKind::Param(number) = e.kind {
                    reads.push(usize::from(number) - 1);
                }
            });
        });
    });
    reads.sort_unstable();
    reads.dedup();
}
