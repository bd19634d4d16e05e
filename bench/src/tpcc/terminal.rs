//! A terminal: one connection that sends the standard mix (clause 5.2.3), each transaction until it is done.

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use launcher::wire::Target;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio_postgres::{Client, Error};

use super::delivery::{self, Delivery};
use super::new_order::{self, NewOrder};
use super::order_status::{self, OrderStatus};
use super::payment::{self, Payment};
use super::stats::{Kind, Stats};
use super::stock_level::{self, StockLevel};
use super::{Scale, connect, describe};
use crate::isolation::Level;

/// Serialization failure and deadlock: the transaction is to be retried.
const RETRYABLE: [&str; 2] = ["40001", "40P01"];

/// A transaction with its input, the same for every attempt.
enum Work {
    NewOrder(new_order::Input),
    Payment(payment::Input),
    OrderStatus(order_status::Input),
    Delivery(delivery::Input),
    StockLevel(stock_level::Input),
}

impl Work {
    fn draw(random: &mut StdRng, scale: Scale, warehouse: i32) -> Work {
        match random.random_range(0..100) {
            0..45 => Work::NewOrder(new_order::Input::draw(random, scale, warehouse)),
            45..88 => Work::Payment(payment::Input::draw(random, scale, warehouse)),
            88..92 => Work::OrderStatus(order_status::Input::draw(random, scale, warehouse)),
            92..96 => Work::Delivery(delivery::Input::draw(random, warehouse)),
            _ => Work::StockLevel(stock_level::Input::draw(random, warehouse)),
        }
    }

    fn kind(&self) -> Kind {
        match self {
            Work::NewOrder(_) => Kind::NewOrder,
            Work::Payment(_) => Kind::Payment,
            Work::OrderStatus(_) => Kind::OrderStatus,
            Work::Delivery(_) => Kind::Delivery,
            Work::StockLevel(_) => Kind::StockLevel,
        }
    }
}

/// A connection with everything prepared.
struct Terminal {
    client: Client,
    begin: String,
    new_order: NewOrder,
    payment: Payment,
    order_status: OrderStatus,
    delivery: Delivery,
    stock_level: StockLevel,
}

impl Terminal {
    async fn new(target: &Target, level: Level) -> Result<Terminal, Error> {
        let client = connect(target).await?;
        Ok(Terminal {
            begin: format!("BEGIN ISOLATION LEVEL {}", level.sql()),
            new_order: NewOrder::prepare(&client).await?,
            payment: Payment::prepare(&client).await?,
            order_status: OrderStatus::prepare(&client).await?,
            delivery: Delivery::prepare(&client).await?,
            stock_level: StockLevel::prepare(&client).await?,
            client,
        })
    }

    /// One attempt; returns whether it was committed.
    async fn attempt(&self, work: &Work) -> Result<bool, Error> {
        let client = &self.client;
        client.batch_execute(&self.begin).await?;
        let commits = match work {
            Work::NewOrder(input) => self.new_order.run(client, input).await?,
            Work::Payment(input) => self.payment.run(client, input).await.map(|()| true)?,
            Work::OrderStatus(input) => self.order_status.run(client, input).await.map(|()| true)?,
            Work::Delivery(input) => self.delivery.run(client, input).await.map(|()| true)?,
            Work::StockLevel(input) => self.stock_level.run(client, input).await.map(|()| true)?,
        };
        client.batch_execute(if commits { "COMMIT" } else { "ROLLBACK" }).await?;
        Ok(commits)
    }

    /// Attempts until it is done.
    async fn finish(&self, work: &Work, stats: &mut Stats) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let error = match self.attempt(work).await {
                Ok(commits) => {
                    stats.done(work.kind(), began.elapsed());
                    stats.orders += u64::from(commits && work.kind() == Kind::NewOrder);
                    return Ok(());
                }
                Err(error) => error,
            };
            let sqlstate = error.code().map_or("", |code| code.code());
            if !RETRYABLE.contains(&sqlstate) {
                return Err(format!("{:?}: {}", work.kind(), describe(&error)));
            }
            stats.rejected(sqlstate);
            self.client.batch_execute("ROLLBACK").await.map_err(|error| describe(&error))?;
        }
    }
}

/// How long and how fast terminals run.
#[derive(Clone, Copy)]
pub struct Pace {
    pub warm_up: Duration,
    pub time: Duration,
    /// The most transactions a second that they begin together.
    pub rate: Option<NonZeroU32>,
}

/// Runs terminals, each at a warehouse of its own as far as there are enough, for a time. What they did while warming
/// up counts only as orders; `on_warm` is called when that is over.
pub async fn run(
    target: &Target,
    scale: Scale,
    level: Level,
    terminals: usize,
    Pace { warm_up, time, rate }: Pace,
    on_warm: impl FnOnce(),
) -> Result<Stats, String> {
    let opened = try_join_all((0..terminals).map(|_| Terminal::new(target, level))).await;
    let opened = opened.map_err(|error| format!("opening the terminals: {}", describe(&error)))?;
    let began = Instant::now();
    let interval = rate.map(|rate| Duration::from_secs(terminals as u64) / rate.get());
    let running: Vec<_> = opened
        .into_iter()
        .zip((1..=scale.warehouses).cycle())
        .map(|(terminal, warehouse)| {
            tokio::spawn(async move {
                let mut random = rand::make_rng::<StdRng>();
                let (mut warming, mut stats) = (Stats::default(), Stats::default());
                let mut due = tokio::time::Instant::now();
                while began.elapsed() < warm_up + time {
                    if let Some(interval) = interval {
                        due += interval.mul_f64(random.random_range(0.5..1.5));
                        tokio::time::sleep_until(due).await;
                    }
                    let work = Work::draw(&mut random, scale, warehouse);
                    let current = if began.elapsed() < warm_up { &mut warming } else { &mut stats };
                    terminal.finish(&work, current).await?;
                }
                stats.orders += warming.orders;
                Ok::<_, String>(stats)
            })
        })
        .collect();
    tokio::time::sleep_until((began + warm_up).into()).await;
    on_warm();
    let mut sum = Stats::default();
    for terminal in running {
        sum.add(terminal.await.map_err(|error| error.to_string())??);
    }
    Ok(sum)
}
