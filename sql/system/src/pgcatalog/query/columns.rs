//! Chooses the column names of FROM items in a deparsed view. The text must keep its meaning when reparsed, even if columns
//! were added or renamed: both sides of USING keep one name, and no other column takes it. Names that differ from the
//! relation's own are printed in a column alias list.

use rustc_hash::{FxHashMap, FxHashSet};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, StoredRelation};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, Query};

/// A column of a range.
type Key = (FromIndex, i16);

/// The names of one query's columns.
#[derive(Default)]
pub(in crate::pgcatalog) struct ColumnNames {
    names: FxHashMap<Key, String>,
    lists: FxHashMap<FromIndex, Vec<String>>,
    /// The ranges of `USING (…) AS name`.
    using_aliases: FxHashSet<FromIndex>,
}

/// The ranges that a join has of its own.
#[derive(Default)]
pub(super) struct Join {
    /// That of USING or NATURAL: the merged columns, then the others of both sides.
    pub(super) merged: Option<FromIndex>,
    pub(super) using_alias: Option<FromIndex>,
    pub(super) aliased: Option<FromIndex>,
    /// What each merged column is made of.
    pub(super) using: Vec<Vec<Key>>,
}

impl Join {
    pub(super) fn of(query: &Query, range: Option<FromIndex>, on: Option<&Expr>) -> Join {
        let Some(own) = range else { return Join::default() };
        let entry = &query.ranges[own.0 as usize];
        if !entry.alias.is_empty() {
            return Join { aliased: range, ..Join::default() };
        }
        let comparisons = match on {
            Some(Expr { kind: ExprKind::And(items), .. }) => items.iter().collect(),
            other => Vec::from_iter(other),
        };
        let sides = |comparison: &Expr| {
            let mut sides = vec![];
            comparison.walk(&mut |e| sides.extend(key_of(e)));
            sides
        };
        let mut join =
            Join { merged: range, using: comparisons.into_iter().map(sides).collect(), ..Join::default() };
        // The ranges of its aliases follow its own, and have nothing but its columns.
        for (at, next) in (own.0 + 1..).zip(&query.ranges[own.0 as usize + 1..]) {
            let is_own = |e: &Expr| key_of(e).is_some_and(|(of, _)| of == own);
            if next.alias.is_empty() || !meanings(next).is_some_and(|all| all.iter().all(is_own)) {
                break;
            }
            let same_names = next.columns.iter().zip(&entry.columns).all(|(a, b)| a.name == b.name);
            match join.using_alias.is_none() && next.columns.len() == join.using.len() && same_names {
                true => join.using_alias = Some(FromIndex(at)),
                false => join.aliased = Some(FromIndex(at)),
            }
        }
        join
    }
}

impl ColumnNames {
    /// `then`: the relations as they were when the query was written.
    pub(super) fn of(catalog: &CatalogSnapshot, query: &Query, then: &[StoredRelation]) -> ColumnNames {
        let is_bare = query.from.iter().any(|item| has_bare_column(query, item));
        let mut naming =
            Naming { catalog, query, then, is_bare, reserved: vec![], done: ColumnNames::default() };
        query.from.iter().for_each(|item| naming.reserve(item, &[]));
        for item in &query.from {
            naming.item(item, &[]);
        }
        naming.done
    }

    pub(super) fn name<'n>(&'n self, query: &'n Query, range: FromIndex, column: i16) -> Option<&'n str> {
        let own = || {
            query.ranges.get(range.0 as usize)?.columns.iter().find(|c| c.number == column).map(|c| &c.name)
        };
        self.names.get(&(range, column)).or_else(own).map(String::as_str)
    }

    /// The list after the alias of a range; `None`: it needs none.
    pub(super) fn listed(&self, range: FromIndex) -> Option<&[String]> {
        self.lists.get(&range).map(Vec::as_slice)
    }

    /// Whether a range is a join that the text has no name for.
    pub(super) fn is_unnamed(&self, query: &Query, range: FromIndex) -> bool {
        query
            .ranges
            .get(range.0 as usize)
            .is_some_and(|entry| meanings(entry).is_some() && entry.alias.is_empty())
    }

    /// A column of a join without a name is that of its side, if it is no more than that.
    pub(super) fn resolved(&self, query: &Query, column: &ColumnRef) -> ColumnRef {
        let is_open = self.is_unnamed(query, column.range) || self.using_aliases.contains(&column.range);
        let side = || {
            let all = meanings(query.ranges.get(column.range.0 as usize)?)?;
            key_of(all.get(usize::try_from(column.column - 1).ok()?)?)
        };
        match side().filter(|_| is_open) {
            Some((range, number)) => self.resolved(query, &ColumnRef { range, column: number, ..*column }),
            None => *column,
        }
    }
}

/// A current column of a FROM item. One without a key was added after the query was written.
struct Shown {
    key: Option<Key>,
    name: String,
}

struct Naming<'q> {
    catalog: &'q CatalogSnapshot,
    query: &'q Query,
    then: &'q [StoredRelation],
    /// A merged column is written without a range: then no name of USING may occur twice in the whole query.
    is_bare: bool,
    reserved: Vec<String>,
    done: ColumnNames,
}

impl Naming<'_> {
    /// Settles the names of USING, from the outermost join inwards, and gives them to the columns that are compared.
    fn reserve(&mut self, item: &FromItem, above: &[String]) {
        let FromItem::Join { left, right, on, range, .. } = item else { return };
        let join = Join::of(self.query, *range, on.as_ref());
        let mut taken = above.to_vec();
        if let Some(merged) = join.merged {
            let outer = join.aliased.unwrap_or(merged);
            for ((number, sides), column) in
                (1..).zip(&join.using).zip(&self.query.ranges[outer.0 as usize].columns)
            {
                let name = self.done.names.get(&(outer, number)).cloned().unwrap_or_else(|| {
                    let name = self.free(&column.name, &|name| taken.iter().any(|other| other == name));
                    self.reserved.extend(self.is_bare.then(|| name.clone()));
                    name
                });
                for key in sides.iter().copied().chain([(outer, number), (merged, number)]) {
                    self.done.names.insert(key, name.clone());
                }
                taken.push(name);
            }
            for (number, meaning) in
                (1..).zip(meanings(&self.query.ranges[merged.0 as usize]).unwrap_or_default())
            {
                if let (Some(name), Some(side)) =
                    (self.done.names.get(&(merged, number)).cloned(), key_of(meaning))
                {
                    self.done.names.insert(side, name);
                }
            }
        }
        self.reserve(left, &taken);
        self.reserve(right, &taken);
    }

    /// The name, with a number after it if it is taken.
    fn free(&self, name: &str, is_taken: &dyn Fn(&str) -> bool) -> String {
        let (mut free, mut number) = (name.to_owned(), 0);
        while is_taken(&free) || self.reserved.contains(&free) {
            number += 1;
            free = format!("{name}_{number}");
        }
        free
    }

    /// Names the columns of an item; `above`: the names of USING in the joins around it.
    fn item(&mut self, item: &FromItem, above: &[String]) -> Vec<Shown> {
        let (left, right, join) = match item {
            FromItem::Range(range) => return self.leaf(*range, above),
            FromItem::Join { left, right, on, range, .. } => {
                (left, right, Join::of(self.query, *range, on.as_ref()))
            }
        };
        self.done.using_aliases.extend(join.using_alias);
        let name = |number| {
            let key = (join.merged?, number);
            Some(Shown { key: Some(key), name: self.done.names.get(&key)?.clone() })
        };
        let mut shown: Vec<Shown> = (1..).take(join.using.len()).filter_map(name).collect();
        let taken: Vec<String> =
            above.iter().chain(shown.iter().map(|column| &column.name)).cloned().collect();
        let mut sides = self.item(left, &taken);
        sides.extend(self.item(right, &taken));
        sides.retain(|column| !join.using.iter().flatten().any(|key| column.key == Some(*key)));
        if let Some(merged) = join.merged {
            let places = self.places(merged);
            sides
                .iter_mut()
                .for_each(|column| column.key = column.key.and_then(|key| places.get(&key).copied()));
        }
        shown.extend(sides);
        let Some(aliased) = join.aliased else { return shown };
        let (places, entry) = (self.places(aliased), &self.query.ranges[aliased.0 as usize]);
        let wish = |column: Shown| {
            let key = column.key.and_then(|key| places.get(&key).copied());
            let written =
                key.and_then(|(_, number)| entry.columns.get(number as usize - 1)).map(|own| &own.name);
            let alias =
                written.filter(|written| column.key.and_then(|key| self.name_then(key)) != Some(*written));
            (Shown { key, name: alias.unwrap_or(&column.name).clone() }, column.name)
        };
        let wishes = shown.into_iter().map(wish).collect();
        self.settle(aliased, wishes, above)
    }

    /// The columns of a join's range by what they stand for.
    fn places(&self, range: FromIndex) -> FxHashMap<Key, Key> {
        let all = (1..).zip(meanings(&self.query.ranges[range.0 as usize]).unwrap_or_default());
        all.filter_map(|(number, meaning)| Some((key_of(meaning)?, (range, number)))).collect()
    }

    fn name_then(&self, (range, number): Key) -> Option<&String> {
        self.query.ranges[range.0 as usize].columns.iter().find(|c| c.number == number).map(|c| &c.name)
    }

    fn leaf(&mut self, range: FromIndex, above: &[String]) -> Vec<Shown> {
        let entry = &self.query.ranges[range.0 as usize];
        let today = today(self.catalog, entry);
        let was_called = |number: i16, name: &String| {
            let then =
                self.then.iter().filter(|known| Some(known.oid) == relation(entry).map(Descriptor::oid));
            then.flat_map(|known| &known.columns).any(|(own, called)| (*own, called) == (number, name))
        };
        let wish = |(number, real): (i16, String)| {
            let written =
                entry.columns.iter().find(|column| column.number == number).map(|column| &column.name);
            let name = written.filter(|written| !was_called(number, written)).unwrap_or(&real).clone();
            (Shown { key: written.map(|_| (range, number)), name }, real)
        };
        let wishes = today.into_iter().map(wish).collect();
        let shown = self.settle(range, wishes, above);
        if matches!(entry.kind, FromKind::Functions { .. }) {
            self.done.lists.insert(range, shown.iter().map(|column| column.name.clone()).collect());
        }
        shown
    }

    /// Gives each column of a range its preferred name, if that is free. With each comes the name that it has without a list.
    fn settle(&mut self, range: FromIndex, mut wishes: Vec<(Shown, String)>, above: &[String]) -> Vec<Shown> {
        let given = wishes.iter().filter_map(|(column, _)| self.done.names.get(&column.key?));
        let mut taken: FxHashSet<String> = given.chain(above).cloned().collect();
        let mut differs = false;
        // Those that the query may name choose first.
        for is_new in [false, true] {
            for (Shown { key, name }, unlisted) in
                wishes.iter_mut().filter(|(it, _)| it.key.is_none() == is_new)
            {
                let given = key.and_then(|key| self.done.names.get(&key).cloned());
                *name = given.unwrap_or_else(|| self.free(name, &|name| taken.contains(name)));
                differs |= name != unlisted;
                taken.insert(name.clone());
                self.done.names.extend(key.map(|key| (key, name.clone())));
            }
        }
        let shown: Vec<Shown> = wishes.into_iter().map(|(column, _)| column).collect();
        if differs {
            self.done.lists.insert(range, shown.iter().map(|column| column.name.clone()).collect());
        }
        shown
    }
}

/// Whether a join without a name has a merged column that is neither side's.
fn has_bare_column(query: &Query, item: &FromItem) -> bool {
    let FromItem::Join { left, right, on, range, .. } = item else { return false };
    let join = Join::of(query, *range, on.as_ref());
    let merged = join
        .merged
        .filter(|_| join.aliased.is_none())
        .and_then(|own| meanings(&query.ranges[own.0 as usize]));
    merged.is_some_and(|all| all.iter().take(join.using.len()).any(|meaning| key_of(meaning).is_none()))
        || has_bare_column(query, left)
        || has_bare_column(query, right)
}

fn key_of(e: &Expr) -> Option<Key> {
    match &e.kind {
        ExprKind::Column(column) => Some((column.range, column.column)),
        _ => None,
    }
}

/// What the columns of a join's range stand for.
fn meanings(entry: &FromEntry) -> Option<&[Expr]> {
    match &entry.kind {
        FromKind::Join { merged } => Some(merged),
        _ => None,
    }
}

fn relation(entry: &FromEntry) -> Option<&Descriptor> {
    match &entry.kind {
        FromKind::Subquery { query, .. } => query.view.as_deref(),
        other => other.table().map(|table| &**table),
    }
}

/// The current column numbers and names of a range, without a column alias list.
fn today(catalog: &CatalogSnapshot, entry: &FromEntry) -> Vec<(i16, String)> {
    if let Some(table) = relation(entry).and_then(Descriptor::as_table) {
        return table.live_columns().map(|column| (column.number, column.name.clone())).collect();
    }
    let numbers = entry.columns.iter().map(|column| column.number);
    match &entry.kind {
        FromKind::Subquery { query, .. } => {
            numbers.zip(super::visible(query).map(|t| t.name.clone())).collect()
        }
        FromKind::Functions { calls, .. } => {
            let mut written = entry.columns.iter().map(|column| (column.number, column.name.clone()));
            let mut all = vec![];
            for function in calls {
                all.extend(written.by_ref().take(function.columns.len()));
                // The fields that its row type has gained have no number in the range.
                if let Some(row) = catalog.row_shape(function.call.ty.oid) {
                    all.extend(
                        row.names.iter().skip(function.columns.len()).map(|name| (0, name.to_string())),
                    );
                }
            }
            all.into_iter().chain(written).collect()
        }
        FromKind::Values(_) => numbers.map(|number| (number, format!("column{number}"))).collect(),
        _ => entry.columns.iter().map(|column| (column.number, column.name.clone())).collect(),
    }
}
