//! Makes the tables and fills them (clause 4.3.3), a warehouse at a time, with COPY.

use std::fmt::Write;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::SinkExt;
use futures::future::try_join_all;
use launcher::wire::Target;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio_postgres::{Client, Error};

use super::random::{LAST_NAME_LOAD, digits, last_name, name, text};
use super::{DISTRICTS, Scale, connect};

/// Warehouses that are loaded at one time.
const LOADERS: usize = 4;
/// Bytes that go into one message.
const CHUNK: usize = 256 * 1024;
const NOW: &str = "2026-01-01 00:00:00+00";

/// Fills a database that has none of the tables; returns how long it took.
pub async fn load(target: &Target, scale: Scale) -> Result<Duration, Error> {
    let began = Instant::now();
    let client = connect(target).await?;
    client.batch_execute(include_str!("../../tpcc/schema.sql")).await?;
    items(&client, scale).await?;
    let next = AtomicI32::new(1);
    let loaders = (0..LOADERS).map(|_| async {
        let client = connect(target).await?;
        loop {
            let warehouse = next.fetch_add(1, Ordering::Relaxed);
            if warehouse > scale.warehouses {
                return Ok::<_, Error>(());
            }
            fill(&client, warehouse, scale).await?;
        }
    });
    try_join_all(loaders).await?;
    for statement in include_str!("../../tpcc/keys.sql").split_inclusive(';') {
        client.batch_execute(statement).await?;
    }
    client.batch_execute("VACUUM").await?;
    client.batch_execute("ANALYZE").await?;
    Ok(began.elapsed())
}

/// Divides PhantomDB's warehouses evenly over `ranges` ranges. All of them read the items.
pub async fn split(target: &Target, scale: Scale, ranges: i32) -> Result<(), tokio_postgres::Error> {
    let client = connect(target).await?;
    if ranges > 1 {
        client.batch_execute("ALTER TABLE item SET (replicas = all)").await?;
    }
    for range in 1..ranges {
        let first = 1 + i64::from(range) * i64::from(scale.warehouses) / i64::from(ranges);
        client.execute("SELECT pg_split_range('warehouse', $1::int8)", &[&first]).await?;
    }
    Ok(())
}

/// Rows in COPY's text format, made by `row` from their numbers.
async fn copy(
    client: &Client,
    table: &str,
    rows: impl Iterator<Item = i32>,
    mut row: impl FnMut(i32, &mut String) -> std::fmt::Result,
) -> Result<(), Error> {
    let sink = client.copy_in::<_, Bytes>(&format!("COPY {table} FROM STDIN")).await?;
    let mut sink = std::pin::pin!(sink);
    let mut chunk = String::with_capacity(2 * CHUNK);
    for number in rows {
        row(number, &mut chunk).expect("a String takes everything");
        if chunk.len() > CHUNK {
            sink.send(std::mem::take(&mut chunk).into()).await?;
        }
    }
    sink.send(chunk.into()).await?;
    sink.finish().await.map(drop)
}

async fn items(client: &Client, scale: Scale) -> Result<(), Error> {
    let mut random = StdRng::seed_from_u64(0);
    copy(client, "item", 1..=scale.items, |id, out| {
        let (image, cents) = (random.random_range(1..=10_000), random.random_range(100..=10_000));
        let name = text(&mut random, 14, 24);
        writeln!(out, "{id}\t{image}\t{name}\t{}\t{}", money(cents), data(&mut random))
    })
    .await
}

/// One in ten has the word that makes a brand (clause 4.3.3.1).
fn data(random: &mut StdRng) -> String {
    let mut data = text(random, 26, 50);
    if random.random_range(0..10) == 0 {
        let at = random.random_range(0..=data.len() - 8);
        data.replace_range(at..at + 8, "ORIGINAL");
    }
    data
}

fn money(cents: i32) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}

/// Street, street, city, state, zip.
fn address(random: &mut StdRng) -> String {
    let streets = format!("{}\t{}\t{}", text(random, 10, 20), text(random, 10, 20), text(random, 10, 20));
    format!("{streets}\t{}\t{}11111", text(random, 2, 2), digits(random, 4))
}

async fn fill(client: &Client, warehouse: i32, scale: Scale) -> Result<(), Error> {
    let random = &mut StdRng::seed_from_u64(u64::from(warehouse.unsigned_abs()));
    copy(client, "warehouse", warehouse..=warehouse, |id, out| {
        let (name, tax) = (text(random, 6, 10), random.random_range(0..=2000));
        writeln!(out, "{id}\t{name}\t{}\t0.{tax:04}\t300000", address(random))
    })
    .await?;
    copy(client, "stock", 1..=scale.items, |item, out| {
        write!(out, "{item}\t{warehouse}\t{}", random.random_range(10..=100))?;
        (0..DISTRICTS).try_for_each(|_| write!(out, "\t{}", text(random, 24, 24)))?;
        writeln!(out, "\t0\t0\t0\t{}", data(random))
    })
    .await?;
    let next = scale.customers + 1;
    copy(client, "district", 1..=DISTRICTS, |id, out| {
        let (name, tax) = (text(random, 6, 10), random.random_range(0..=2000));
        writeln!(out, "{id}\t{warehouse}\t{name}\t{}\t0.{tax:04}\t30000\t{next}", address(random))
    })
    .await?;
    for district in 1..=DISTRICTS {
        customers(client, warehouse, district, scale, random).await?;
        orders(client, warehouse, district, scale, random).await?;
    }
    Ok(())
}

async fn customers(
    client: &Client,
    warehouse: i32,
    district: i32,
    scale: Scale,
    random: &mut StdRng,
) -> Result<(), Error> {
    copy(client, "customer", 1..=scale.customers, |id, out| {
        let last = if id <= 1000 { name(id - 1) } else { last_name(random, LAST_NAME_LOAD, scale.customers) };
        let credit = if random.random_range(0..10) == 0 { "BC" } else { "GC" };
        write!(out, "{id}\t{district}\t{warehouse}\t{}\tOE\t{last}\t", text(random, 8, 16))?;
        write!(out, "{}\t{}\t{NOW}\t{credit}\t50000\t", address(random), digits(random, 16))?;
        let discount = random.random_range(0..=5000);
        writeln!(out, "0.{discount:04}\t-10\t10\t1\t0\t{}", text(random, 300, 500))
    })
    .await?;
    copy(client, "history", 1..=scale.customers, |customer, out| {
        let place = format!("{district}\t{warehouse}");
        writeln!(out, "{customer}\t{place}\t{place}\t{NOW}\t10\t{}", text(random, 12, 24))
    })
    .await
}

/// An order of each customer; the newest three in ten are not delivered yet.
async fn orders(
    client: &Client,
    warehouse: i32,
    district: i32,
    scale: Scale,
    random: &mut StdRng,
) -> Result<(), Error> {
    let mut customers: Vec<i32> = (1..=scale.customers).collect();
    customers.shuffle(random);
    let delivered = scale.customers * 7 / 10;
    let mut lines = String::new();
    copy(client, "orders", 1..=scale.customers, |id, out| {
        let customer = customers[usize::try_from(id - 1).unwrap_or_default()];
        let count = random.random_range(5..=15);
        let carrier = if id <= delivered { random.random_range(1..=10).to_string() } else { "\\N".into() };
        for number in 1..=count {
            let item = random.random_range(1..=scale.items);
            let (date, cents) =
                if id <= delivered { (NOW, 0) } else { ("\\N", random.random_range(1..=999_999)) };
            let (amount, info) = (money(cents), text(random, 24, 24));
            write!(lines, "{id}\t{district}\t{warehouse}\t{number}\t{item}\t{warehouse}\t{date}\t5\t")?;
            writeln!(lines, "{amount}\t{info}")?;
        }
        writeln!(out, "{id}\t{district}\t{warehouse}\t{customer}\t{NOW}\t{carrier}\t{count}\t1")
    })
    .await?;
    copy(client, "order_line", 0..1, |_, out| out.write_str(&lines)).await?;
    copy(client, "new_order", delivered + 1..=scale.customers, |id, out| {
        writeln!(out, "{id}\t{district}\t{warehouse}")
    })
    .await
}
