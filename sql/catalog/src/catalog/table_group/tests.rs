use super::*;
use crate::catalog::{Column, ForeignKey, IndexColumn};
use storage::engine::{RangeId, Span};
use storage::key::{KeyKind, KeyWriter};

const FIRST: u32 = Oid::FIRST_USER.0;

/// Two columns of one type. `references`: a column, and the table to whose first column it refers.
fn table(number: u32, ty: Oid, key_columns: &[i16], references: &[(i16, u32)]) -> Descriptor {
    let column = |number| Column::new(number, format!("c{number}"), TypeRef::of(ty));
    let foreign_key = |&(column, to): &(i16, u32)| ForeignKey {
        columns: vec![column],
        referenced_table: Oid(FIRST + to),
        referenced_columns: vec![1],
        ..Default::default()
    };
    Descriptor::Table(TableDescriptor {
        oid: Oid(FIRST + number),
        name: number.to_string(),
        storage_id: u64::from(FIRST + number),
        columns: vec![column(1), column(2)],
        key_columns: key_columns.to_vec(),
        foreign_keys: references.iter().map(foreign_key).collect(),
        ..Default::default()
    })
}

fn index(number: u32, table: u32, column: i16, descending: bool) -> Descriptor {
    Descriptor::Index(IndexDescriptor {
        oid: Oid(FIRST + number),
        name: number.to_string(),
        table: Oid(FIRST + table),
        number,
        columns: vec![IndexColumn { column, descending, ..Default::default() }],
        ..Default::default()
    })
}

/// Warehouses (1), items (2), stock (3) with three indexes, history (4), and a table whose key is of another type (5).
fn catalog() -> CatalogSnapshot {
    let objects = [
        table(1, Oid::INT8, &[1], &[]),
        table(2, Oid::INT4, &[1], &[]),
        table(3, Oid::INT2, &[1, 2], &[(2, 2), (1, 1)]),
        table(4, Oid::INT4, &[], &[(2, 3), (1, 2)]),
        table(5, Oid::NUMERIC, &[1], &[(1, 1)]),
        table(6, Oid::INT4, &[], &[]),
        index(7, 3, 1, false),
        index(8, 3, 1, true),
        index(9, 3, 2, false),
        index(10, 1, 2, false),
    ];
    CatalogSnapshot::of(Oid(5), objects.into_iter())
}

fn value(value: i64) -> GroupValue {
    let mut key = KeyWriter::new();
    key.push_i64(value, ColumnOrder::KEY);
    GroupValue::read(key.as_bytes(), KeyKind::I64, ColumnOrder::KEY).unwrap()
}

fn numbers(group: &TableGroup) -> Vec<u32> {
    let members = group.members.iter().map(|member| member.index.unwrap_or(member.table));
    members.chain(group.keyless.iter().map(|table| table.oid)).map(|oid| oid.0 - FIRST).collect()
}

#[test]
fn foreign_keys_between_first_key_columns_make_a_group() {
    let catalog = catalog();
    let all: Vec<_> = TableGroup::all(&catalog).iter().map(numbers).collect();
    assert_eq!(all, [&[1, 3, 7, 8, 4][..], &[2, 9], &[5]]);
    assert_eq!(Vec::from_iter(TableGroup::of_lone_indexes(&catalog).iter().map(numbers)), [[10]]);
    for table in [1, 3, 4] {
        assert_eq!(numbers(&TableGroup::of(&catalog, Oid(FIRST + table)).unwrap()), all[0]);
    }
    assert!(TableGroup::of(&catalog, Oid(FIRST + 6)).is_none());
}

#[test]
fn every_member_divides_at_the_same_value_whatever_its_width_and_order() {
    let group = TableGroup::of(&catalog(), Oid(FIRST + 1)).unwrap();
    let values = [-100_000, -32_768, -1, 0, 255, 256, 32_767, 100_000];
    for (at, of_row) in values.iter().flat_map(|at| values.map(|of_row| (*at, of_row))) {
        for key in group.members.iter().filter_map(|member| member.key_of(&value(of_row))) {
            let key = [&key[..], b"\xff\xff"].concat();
            assert_eq!(group.spans_from(&value(at)).contains(&key), of_row >= at, "{of_row} at {at}");
            assert_eq!(group.value_of(&key), Some(value(of_row)));
        }
    }
}

#[test]
fn each_range_gets_row_ids_of_its_own_in_any_order_of_splits() {
    let group = TableGroup::of(&catalog(), Oid(FIRST + 1)).unwrap();
    let orders: [Vec<i64>; 3] = [
        (1..128).collect(),
        (1..128).rev().collect(),
        (1..128u8).map(|n| i64::from(n.reverse_bits() >> 1)).collect(),
    ];
    for order in orders {
        let mut ranges = vec![SpanSet::from(Span { lo: vec![3], hi: vec![] })];
        for at in order.into_iter().map(value) {
            let key = group.first().key_of(&at).unwrap();
            let parent = ranges.iter_mut().find(|held| held.contains(&key)).unwrap();
            let given = group.split(parent, &at).unwrap();
            *parent = parent.difference(&given);
            assert_eq!((group.split(parent, &at), group.split(&given, &at)), (None, None));
            ranges.push(given);
        }
        for held in &ranges {
            let mut key = KeyWriter::table(u64::from(FIRST + 4), 0);
            key.push_i64(group.first_row_id(Oid(FIRST + 4), held).unwrap() + 77, ColumnOrder::KEY);
            assert!(held.contains(key.as_bytes()));
        }
        let others = [1, 3, u64::from(FIRST + 2), UNLOGGED_SIDS + 3];
        assert!(others.iter().all(|storage| ranges[0].contains(&table_prefix(*storage, 0))));
    }
}

/// Ranges by id, of which the first holds all other keys.
struct Layout(Vec<SpanSet>);

impl Layout {
    /// Only the warehouses are split, at 10 and 20.
    fn new(group: &TableGroup) -> Layout {
        let mut layout = Layout(vec![Span { lo: vec![3], hi: vec![] }.into()]);
        for at in [10, 20] {
            layout.split(layout.0.len() - 1, group.first().span_from(&value(at)).unwrap());
        }
        layout
    }

    fn split(&mut self, range: usize, span: Span) {
        let given = self.0[range].intersection(&span.into());
        self.0[range] = self.0[range].difference(&given);
        self.0.push(given);
    }

    fn parts(&self, span: &Span) -> SpanParts {
        let held =
            (0..).zip(&self.0).map(|(id, held)| (RangeId(id), held.intersection(&span.clone().into())));
        let mut parts: SpanParts =
            held.flat_map(|(id, held)| Vec::from_iter(held.iter().map(|span| (id, span.clone())))).collect();
        parts.sort_by_key(|(_, span)| span.lo.clone());
        parts
    }

    fn align(&mut self, group: &TableGroup) {
        for SpanMove { source, target, span } in group.misplaced(&|span| self.parts(span)) {
            let (source, target) = (source.0 as usize, target.0 as usize);
            self.0[source] = self.0[source].difference(&span.clone().into());
            self.0[target] = self.0[target].iter().cloned().chain([span]).collect();
        }
        assert_eq!(group.misplaced(&|span| self.parts(span)), []);
    }

    fn range_of(&self, key: &[u8]) -> usize {
        self.0.iter().position(|held| held.contains(key)).unwrap()
    }
}

#[test]
fn later_members_follow_the_splits_of_their_group() {
    let group = TableGroup::of(&catalog(), Oid(FIRST + 1)).unwrap();
    let mut layout = Layout::new(&group);
    layout.align(&group);
    for member in &group.members {
        let ranges = [9, 10, 19, 20].map(|of_row| layout.range_of(&member.key_of(&value(of_row)).unwrap()));
        assert_eq!(ranges, [0, 1, 1, 2], "{member:?}");
    }
    let row_ids: BTreeSet<_> =
        layout.0.iter().map(|held| group.first_row_id(Oid(FIRST + 4), held).unwrap()).collect();
    assert_eq!(row_ids.len(), 3);
}

#[test]
fn a_split_by_size_within_one_value_stays() {
    let group = TableGroup::of(&catalog(), Oid(FIRST + 1)).unwrap();
    let (mut layout, stock) = (Layout::new(&group), &group.members[1]);
    layout.align(&group);
    let middle = [&stock.key_of(&value(15)).unwrap()[..], b"\x80\x07"].concat();
    layout.split(1, Span { lo: middle, hi: stock.span().hi });
    assert_eq!(group.misplaced(&|span| layout.parts(span)), []);
}
