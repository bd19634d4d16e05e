//! Joins of up to six tables along the foreign keys of `tests/plans/schema.sql`. The text refers to the rules of
//! `tests/plans/tables.grammar`, which supply the conditions and columns.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

const MAX_TABLES: usize = 6;

#[derive(PartialEq)]
struct Table {
    name: &'static str,
    alias: &'static str,
    /// Columns that identify a row.
    key: &'static str,
}

const COUNTRIES: Table = Table { name: "countries", alias: "n", key: "n.code" };
const ACCOUNTS: Table = Table { name: "accounts", alias: "a", key: "a.id" };
const USERS: Table = Table { name: "users", alias: "u", key: "u.id" };
const CATEGORIES: Table = Table { name: "categories", alias: "c", key: "c.id" };
const PRODUCTS: Table = Table { name: "products", alias: "p", key: "p.sku" };
const STOCK: Table = Table { name: "stock", alias: "s", key: "s.sku" };
const ORDERS: Table = Table { name: "orders", alias: "o", key: "o.id" };
const ITEMS: Table = Table { name: "items", alias: "i", key: "i.order_id, i.line" };
const PAYMENTS: Table = Table { name: "payments", alias: "y", key: "y.id" };
const REFUNDS: Table = Table { name: "refunds", alias: "f", key: "f.id" };
const REVIEWS: Table = Table { name: "reviews", alias: "r", key: "r.id" };
const JOBS: Table = Table { name: "jobs", alias: "j", key: "j.id" };
const EVENTS: Table = Table { name: "events", alias: "e", key: "e.id" };

/// The tables whose rows a statement asks for, the usual ones several times.
const STARTS: [&Table; 18] = [
    &ACCOUNTS,
    &USERS,
    &USERS,
    &USERS,
    &CATEGORIES,
    &PRODUCTS,
    &PRODUCTS,
    &STOCK,
    &ORDERS,
    &ORDERS,
    &ORDERS,
    &ORDERS,
    &ITEMS,
    &PAYMENTS,
    &REFUNDS,
    &REVIEWS,
    &JOBS,
    &EVENTS,
];

/// The referencing table, the referenced table and the join condition.
type ForeignKey = (&'static Table, &'static Table, &'static str);

const FOREIGN_KEYS: [ForeignKey; 13] = [
    (&USERS, &COUNTRIES, "n.code = u.country"),
    (&USERS, &ACCOUNTS, "a.id = u.account_id"),
    (&PRODUCTS, &CATEGORIES, "c.id = p.category_id"),
    (&STOCK, &PRODUCTS, "s.sku = p.sku"),
    (&ORDERS, &USERS, "o.user_id = u.id"),
    (&ITEMS, &ORDERS, "i.order_id = o.id"),
    (&ITEMS, &PRODUCTS, "p.sku = i.sku"),
    (&PAYMENTS, &ORDERS, "y.order_id = o.id"),
    (&REFUNDS, &PAYMENTS, "f.payment_id = y.id"),
    (&REVIEWS, &USERS, "u.id = r.user_id"),
    (&REVIEWS, &PRODUCTS, "r.sku = p.sku"),
    (&JOBS, &ORDERS, "o.id = j.order_id"),
    (&EVENTS, &USERS, "e.user_id = u.id"),
];

/// Tables in the order of joining, with the foreign key that connects each but the first to an earlier one.
struct Join {
    tables: Vec<&'static Table>,
    keys: Vec<ForeignKey>,
}

impl Join {
    /// Follows random keys of `allowed` from `start`, in both directions, until it has `size` tables or no key is left.
    fn walk(start: &'static Table, allowed: &[ForeignKey], size: usize, random: &mut StdRng) -> Join {
        let mut join = Join { tables: vec![start], keys: vec![] };
        while join.tables.len() < size {
            let has = |table: &Table| join.tables.contains(&table);
            let leaving: Vec<_> =
                allowed.iter().filter(|(child, parent, _)| has(child) != has(parent)).collect();
            let Some(&&key) = leaving.choose(random) else { break };
            join.tables.push(if has(key.0) { key.1 } else { key.0 });
            join.keys.push(key);
        }
        join
    }

    /// The FROM clause. What is joined to the nullable side of a left join is left-joined too.
    fn clause(&self, random: &mut StdRng) -> String {
        let mut text = format!("{} {}", self.tables[0].name, self.tables[0].alias);
        let mut nullable: Vec<&Table> = vec![];
        for (table, (child, parent, condition)) in self.tables[1..].iter().zip(&self.keys) {
            let is_left = nullable.contains(child) || nullable.contains(parent) || random.random_bool(0.25);
            nullable.extend(is_left.then_some(table));
            let (kind, Table { name, alias, .. }) = (if is_left { "LEFT JOIN" } else { "JOIN" }, table);
            text += &format!(" {kind} {name} {alias} ON {condition}");
            if random.random_bool(0.15) {
                text += &format!(" AND <{alias}_filter>");
            }
        }
        text
    }

    /// A reference to a rule of a random table.
    fn any(&self, rule: &str, random: &mut StdRng) -> String {
        format!("<{}_{rule}>", self.tables.choose(random).expect("a join has a table").alias)
    }

    fn list(tables: &[&Table], item: impl Fn(&Table) -> String) -> String {
        tables.iter().map(|table| item(table)).collect::<Vec<_>>().join(", ")
    }

    /// For the end of an ORDER BY: the keys of the tables that can repeat a row of the first.
    fn tiebreakers(&self) -> String {
        let joined = self.tables[1..].iter().zip(&self.keys);
        joined.filter(|(table, key)| **table == key.0).map(|(table, _)| format!(", {}", table.key)).collect()
    }
}

/// A query, with references to rules.
pub(super) fn query(random: &mut StdRng) -> String {
    let start = *STARTS.choose(random).expect("there are tables");
    let mut join = Join::walk(start, &FOREIGN_KEYS, random.random_range(1..=MAX_TABLES), random);
    let columns = Join::list(&join.tables, |table| format!("<{}_column>", table.alias));
    let filter = if random.random_bool(0.3) { join.any("filter", random) + " AND " } else { String::new() };
    let (alias, key) = (start.alias, start.key);
    if random.random_bool(0.25) {
        let (from, rest) = (join.clause(random), join.tiebreakers());
        return format!("SELECT {key}, {columns} FROM {from} WHERE {filter}<{alias}_page>{rest} <limit>");
    }
    // The table with the selective condition need not come first, and may be on the nullable side.
    if random.random_bool(0.5) {
        let first = *join.tables.choose(random).expect("a join has a table");
        join = Join::walk(first, &join.keys, MAX_TABLES, random);
    }
    let rows = format!("FROM {} WHERE {filter}<{alias}_few>", join.clause(random));
    let (column, group) = (join.any("column", random), join.any("group", random));
    match random.random_range(0..10) {
        0 => format!("SELECT count(*) {rows}"),
        1 => format!("SELECT DISTINCT {column} {rows}"),
        2 => {
            format!("SELECT {group}, count(*), count({column}) {rows} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 5")
        }
        3 | 4 => {
            let keys = Join::list(&join.tables, |table| table.key.to_owned());
            format!("SELECT {columns} {rows} ORDER BY {column} DESC, {keys} <limit>")
        }
        _ => format!("SELECT {key}, {columns} {rows}"),
    }
}
