//! `tablefunc`: rows turned into columns, trees out of tables, and random numbers. The first two run queries that their
//! arguments hold.

use super::KernelContext;
use super::args::{float8, int4, invalid, text};
use super::set::{Rows, SetTable, rows};
use rand::RngExt;
use rustc_hash::{FxHashMap, FxHashSet};
use sql_types::types::{Datum, Record, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sql_types::{interrupt, memory};
use std::sync::Arc;

/// The rows of a query, each a record.
fn query(cx: &KernelContext<'_>, text: &str) -> Result<Vec<Arc<Record>>> {
    let row = |row| match row {
        Datum::Record(row) => Ok(row),
        _ => Err(SqlError::internal("a query's row is no record")),
    };
    let rows = cx.caller.query(text)?;
    // Their fields are printed.
    rows.iter().try_for_each(|row| memory::reserve_output(row).map(drop))?;
    rows.into_iter().map(row).collect()
}

fn shown(cx: &KernelContext<'_>, (ty, value): &(Oid, Datum)) -> Option<String> {
    cx.io().to_text(*ty, value)
}

/// A column of the result from its text.
fn value(cx: &KernelContext<'_>, column: &(String, TypeRef), text: Option<&str>) -> Result<(Oid, Datum)> {
    let value = text.map_or(Ok(Datum::Null), |text| cx.io().input(column.1, text))?;
    Ok((column.1.oid, value))
}

fn mismatch(message: &str, detail: &str) -> SqlError {
    SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail)
}

/// 0A000 where nothing says what columns the result has.
fn require_columns(cx: &KernelContext<'_>) -> Result<()> {
    if !cx.columns.is_empty() {
        return Ok(());
    }
    let message = "function returning record called in context that cannot accept type record";
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

/// `crosstab(source)`: the values of rows with the same first column side by side, in the rows' order.
fn crosstab(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    require_columns(cx)?;
    let source = query(cx, text(&args[0])?)?;
    let incompatible =
        || SqlError::new(SqlState::SYNTAX_ERROR, "return and sql tuple descriptions are incompatible");
    if let Some(first) = source.first() {
        let [name, _, cell] = &first.fields[..] else {
            let detail = "The provided SQL must return 3 columns: rowid, category, and values.";
            return Err(invalid("invalid source data SQL statement").with_detail(detail));
        };
        if name.0 != cx.columns[0].1.oid {
            let detail = "SQL rowid datatype does not match return rowid datatype.";
            return Err(mismatch("invalid return type", detail));
        }
        if cx.columns.len() < 2 || cx.columns[1..].iter().any(|(_, ty)| ty.oid != cell.0) {
            return Err(incompatible());
        }
    }
    let group = |group: &[(Option<String>, &Record)]| {
        let cells = group.iter().map(|(_, row)| row.fields[2].clone());
        let missing = cx.columns.iter().skip(1 + group.len()).map(|(_, ty)| (ty.oid, Datum::Null));
        let fields = [group[0].1.fields[0].clone()].into_iter().chain(cells).take(cx.columns.len());
        Datum::record(fields.chain(missing).collect())
    };
    Ok(rows(named(cx, &source).chunk_by(|one, other| one.0 == other.0).map(group).collect()))
}

/// Rows behind their names, which are in the first column.
fn named<'r>(cx: &KernelContext<'_>, source: &'r [Arc<Record>]) -> Vec<(Option<String>, &'r Record)> {
    source.iter().map(|row| (row.fields.first().and_then(|name| shown(cx, name)), &**row)).collect()
}

/// `crosstab(source, categories)`: each value in the column of its category, which is in the last column but one.
fn crosstab_by_category(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    require_columns(cx)?;
    let syntax = |message: &str| SqlError::new(SqlState::SYNTAX_ERROR, message);
    let mut places: FxHashMap<String, usize> = FxHashMap::default();
    for row in query(cx, text(&args[1])?)? {
        let [category] = &row.fields[..] else { return Err(syntax(NO_CATEGORIES)) };
        let category = shown(cx, category)
            .ok_or_else(|| syntax("provided \"categories\" SQL must not return NULL values"))?;
        let place = places.len();
        if places.insert(category, place).is_some() {
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, "duplicate category name"));
        }
    }
    if places.is_empty() {
        return Err(syntax(NO_CATEGORIES));
    }
    let source = query(cx, text(&args[0])?)?;
    let Some(first) = source.first() else { return Ok(rows(vec![])) };
    let width = first.fields.len();
    if width < 3 {
        let detail = "The provided SQL must return 3  columns; rowid, category, and values.";
        return Err(invalid("invalid source data SQL statement").with_detail(detail));
    }
    let (own, wanted) = (width - 2, width - 2 + places.len());
    if wanted != cx.columns.len() {
        let detail = format!(
            "Query-specified return tuple has {} columns but crosstab returns {wanted}.",
            cx.columns.len()
        );
        return Err(syntax("invalid return type").with_detail(detail));
    }
    let group = |group: &[(Option<String>, &Record)]| {
        let mut cells: Vec<Option<String>> = group[0].1.fields[..own].iter().map(|v| shown(cx, v)).collect();
        cells.resize(wanted, None);
        for (_, row) in group {
            let place = shown(cx, &row.fields[own]).and_then(|category| places.get(&category));
            if let Some(place) = place {
                cells[own + place] = shown(cx, &row.fields[own + 1]);
            }
        }
        let cells = cx.columns.iter().zip(&cells).map(|(column, cell)| value(cx, column, cell.as_deref()));
        Ok(Datum::record(cells.collect::<Result<_>>()?))
    };
    let groups =
        named(cx, &source).chunk_by(|one, other| one.0 == other.0).map(group).collect::<Result<_>>()?;
    Ok(rows(groups))
}

const NO_CATEGORIES: &str = "provided \"categories\" SQL must return 1 column of at least one row";

/// The arguments of `connectby`.
struct Tree {
    /// The names of the table and of the columns with keys and with the keys above them.
    names: [String; 3],
    order: Option<String>,
    start: String,
    /// 0: all levels.
    max_levels: i32,
    /// Separates the keys of a branch; `None`: no column shows it.
    between: Option<String>,
}

/// `connectby(table, key, parent, [order,] start, levels [, between])`.
fn connect(cx: &KernelContext<'_>, args: &[Datum], ordered: bool) -> Result<Rows> {
    require_columns(cx)?;
    let word = |at: usize| text(&args[at]).map(str::to_owned);
    let from = if ordered { 4 } else { 3 };
    let tree = Tree {
        names: [word(0)?, word(1)?, word(2)?],
        order: ordered.then(|| word(3)).transpose()?,
        start: word(from)?,
        max_levels: int4(&args[from + 1])?,
        between: (args.len() > from + 2).then(|| word(from + 2)).transpose()?,
    };
    tree.check_columns(cx)?;
    tree.rows(cx).map(rows)
}

impl Tree {
    fn check_columns(&self, cx: &KernelContext<'_>) -> Result<()> {
        let rejected = |detail: &str| Err(mismatch("invalid return type", detail));
        let types: Vec<Oid> = cx.columns.iter().map(|(_, ty)| ty.oid).collect();
        let wanted = 3 + usize::from(self.between.is_some()) + usize::from(self.order.is_some());
        if types.len() != wanted {
            return rejected("Query-specified return tuple has wrong number of columns.");
        }
        if types[0] != types[1] {
            return rejected("First two columns must be the same type.");
        }
        if types[2] != Oid::INT4 {
            return rejected("Third column must be type integer.");
        }
        if self.between.is_some() && types[3] != Oid::TEXT {
            return rejected("Fourth column must be type text.");
        }
        if self.order.is_some() && types[wanted - 1] != Oid::INT4 {
            return rejected("Last column must be type integer.");
        }
        Ok(())
    }

    /// The keys below each key, in order.
    fn children(&self, cx: &KernelContext<'_>) -> Result<FxHashMap<String, Vec<String>>> {
        let [table, key, parent] = &self.names;
        let order = self.order.as_ref().map_or_else(String::new, |order| format!(" ORDER BY {order}"));
        let pairs = format!(
            "SELECT {key}, {parent} FROM {table} WHERE {key} IS NOT NULL AND {parent} IS NOT NULL AND {key} <> {parent}{order}"
        );
        let mut children: FxHashMap<String, Vec<String>> = FxHashMap::default();
        for row in query(cx, &pairs)? {
            let [key, parent] = &row.fields[..] else { return Err(SqlError::internal("no pair of keys")) };
            if key.0 != cx.columns[0].1.oid {
                let detail = "SQL key field datatype does not match return key field datatype.";
                return Err(mismatch("invalid return type", detail));
            }
            if let (Some(key), Some(parent)) = (shown(cx, key), shown(cx, parent)) {
                children.entry(parent).or_default().push(key);
            }
        }
        Ok(children)
    }

    /// Each key before those below it.
    fn rows(&self, cx: &KernelContext<'_>) -> Result<Vec<Datum>> {
        let children = self.children(cx)?;
        let mut found = vec![];
        // Keys that are left to be shown, with their levels, the last one first.
        let mut left: Vec<(&str, usize)> = vec![(&self.start, 0)];
        let mut branch: Vec<&str> = vec![];
        let mut above: FxHashSet<&str> = FxHashSet::default();
        while let Some((key, level)) = left.pop() {
            for gone in branch.drain(level..) {
                above.remove(gone);
            }
            if !above.insert(key) {
                return Err(SqlError::new(SqlState::INVALID_RECURSION, "infinite recursion detected"));
            }
            interrupt::check(1 + level)?;
            let _memory =
                memory::reserve_growth(size_of_val(&found[..]) + 1, size_of::<Datum>() * found.capacity())?;
            found.push(self.row(cx, &branch, key, found.len())?);
            branch.push(key);
            if self.max_levels <= 0 || level < self.max_levels as usize {
                let below = children.get(key).into_iter().flatten().rev();
                left.extend(below.map(|key| (key.as_str(), level + 1)));
            }
        }
        Ok(found)
    }

    fn row(&self, cx: &KernelContext<'_>, branch: &[&str], key: &str, before: usize) -> Result<Datum> {
        let mut fields =
            vec![value(cx, &cx.columns[0], Some(key))?, value(cx, &cx.columns[1], branch.last().copied())?];
        fields.push((Oid::INT4, Datum::Int4(branch.len() as i32)));
        if let Some(between) = &self.between {
            let keys: Vec<&str> = branch.iter().copied().chain([key]).collect();
            fields.push((Oid::TEXT, Datum::text(keys.join(between))));
        }
        if self.order.is_some() {
            fields.push((Oid::INT4, Datum::Int4(before as i32 + 1)));
        }
        Ok(Datum::record(fields))
    }
}

/// `normal_rand(count, mean, deviation)`, by the method of Box and Muller.
fn normal(_: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let count = usize::try_from(int4(&args[0])?).map_err(|_| invalid("number of rows cannot be negative"))?;
    let (mean, deviation) = (float8(&args[1])?, float8(&args[2])?);
    let number = move || {
        let [length, angle]: [f64; 2] = rand::rng().random();
        let length = (-2.0 * (1.0 - length).ln()).sqrt();
        Datum::Float8(mean + deviation * length * (std::f64::consts::TAU * angle).cos())
    };
    Ok(Box::new(std::iter::repeat_with(number).take(count).map(Ok)))
}

pub(crate) const SETS: SetTable = &[
    ("crosstab", crosstab),
    ("crosstab_hash", crosstab_by_category),
    ("connectby_text", |cx, args| connect(cx, args, false)),
    ("connectby_text_serial", |cx, args| connect(cx, args, true)),
    ("normal_rand", normal),
];
