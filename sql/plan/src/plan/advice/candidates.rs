//! The B-tree indexes that a query could use: columns that are compared for equality, then one with a range, or the sort keys.

use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::keys::has_key;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, rewrite};
use sql_types::Oid;
use sql_types::registry::Registry;
use std::collections::BTreeSet;

const MAX_COLUMNS: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub(super) table: Oid,
    /// Not empty.
    pub(super) columns: Vec<i16>,
}

/// How a query uses the columns of one table, each in the order of the text.
#[derive(Default)]
struct Uses {
    /// Equal to a value that is known before the query reads anything, and to a column of another table.
    equal: Vec<i16>,
    joined: Vec<i16>,
    bounded: Vec<i16>,
    /// Sort keys, or the argument of `min` or `max`.
    sorted: Vec<i16>,
}

pub(super) fn candidates(query: &Query, catalog: &CatalogSnapshot) -> BTreeSet<Candidate> {
    let mut found = BTreeSet::new();
    query.for_each_query(0, &mut |query, _| {
        for (at, entry) in (0..).zip(&query.ranges) {
            if let FromKind::Table(stored) = &entry.kind
                && let Descriptor::Table(table) = &**stored
            {
                let lists = Uses::of(query, FromIndex(at)).lists();
                found.extend(lists.into_iter().filter_map(|columns| candidate(table, columns, catalog)));
            }
        }
    });
    found
}

fn candidate(table: &TableDescriptor, all: Vec<i16>, catalog: &CatalogSnapshot) -> Option<Candidate> {
    let has_order =
        |number: &i16| table.column(*number).is_some_and(|it| has_key(catalog.base_type(it.ty).oid, catalog));
    let mut seen = BTreeSet::new();
    let columns = all.into_iter().filter(|number| seen.insert(*number)).take_while(has_order);
    let columns: Vec<i16> = columns.take(MAX_COLUMNS).collect();
    (!columns.is_empty()).then_some(Candidate { table: table.oid, columns })
}

impl Uses {
    fn of(query: &Query, range: FromIndex) -> Uses {
        let (mut uses, mut conditions) = (Uses::default(), query.filter.iter().collect());
        query.from.iter().for_each(|item| join_conditions(item, &mut conditions));
        conditions.into_iter().flat_map(conjuncts_of).for_each(|condition| uses.add(condition, range));
        uses.sorted = query.order_by.iter().map_while(|key| column_of(&key.expr, range)).collect();
        if let [only] = &query.targets[..]
            && let ExprKind::Aggregate(call) = &only.expr.kind
            && Registry::get().proc(call.function).is_some_and(|row| matches!(row.name, "min" | "max"))
        {
            uses.sorted.extend(call.args.iter().filter_map(|arg| column_of(arg, range)));
        }
        uses
    }

    fn add(&mut self, condition: &Expr, range: FromIndex) {
        let (operator, sides): (_, [&Expr; 2]) = match &condition.kind {
            ExprKind::Call { operator, args, .. } if let [left, right] = &args[..] => {
                (operator, [left, right])
            }
            ExprKind::ArrayOp { operator, all: false, left, array, .. } => (operator, [left, array]),
            ExprKind::IsNull { arg, negated: false } => return self.equal.extend(column_of(arg, range)),
            _ => return,
        };
        let reads = |e: &Expr, test: &dyn Fn(FromIndex) -> bool| {
            rewrite::any(
                e,
                &|e| matches!(&e.kind, ExprKind::Column(it) if it.levels_up == 0 && test(it.range)),
            )
        };
        for [own, other] in [sides, [sides[1], sides[0]]] {
            let list = match Registry::get().operator(*operator).map(|row| row.name) {
                _ if reads(other, &|read| read == range) => continue,
                Some("=") if reads(other, &|_| true) => &mut self.joined,
                Some("=") => &mut self.equal,
                Some("<" | "<=" | ">" | ">=") => &mut self.bounded,
                _ => continue,
            };
            list.extend(column_of(own, range));
        }
    }

    fn lists(self) -> Vec<Vec<i16>> {
        let Uses { equal, joined, bounded, sorted } = self;
        let mut prefixes = vec![vec![], equal.clone(), joined.clone(), [&equal[..], &joined[..]].concat()];
        prefixes.extend(equal.iter().chain(&joined).map(|column| vec![*column]));
        let mut suffixes = vec![vec![], sorted];
        suffixes.extend(bounded.into_iter().map(|column| vec![column]));
        prefixes
            .iter()
            .flat_map(|prefix| suffixes.iter().map(|suffix| [&prefix[..], &suffix[..]].concat()))
            .collect()
    }
}

fn join_conditions<'q>(item: &'q FromItem, all: &mut Vec<&'q Expr>) {
    if let FromItem::Join { left, right, on, .. } = item {
        join_conditions(left, all);
        join_conditions(right, all);
        all.extend(on);
    }
}

fn column_of(expr: &Expr, range: FromIndex) -> Option<i16> {
    match &expr.kind {
        ExprKind::Column(it) => {
            (it.levels_up == 0 && it.range == range && it.column > 0).then_some(it.column)
        }
        ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => column_of(arg, range),
        _ => None,
    }
}
