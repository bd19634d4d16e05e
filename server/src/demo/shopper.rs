//! The load of a demo with several nodes: shops that each sell from a range of their own, and say when they had to wait.

use crate::start::print;
use std::fmt::Write;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_postgres::{Client, Error, NoTls, SimpleQueryMessage};

const SALE_INTERVAL: Duration = Duration::from_millis(20);
/// A longer gap between two sales is reported.
const NOTICED: Duration = Duration::from_millis(300);
/// The foreign key makes them one table group.
const TABLES: &str = "
    CREATE TABLE shops (id int PRIMARY KEY, revenue numeric(12,2) NOT NULL DEFAULT 0);
    CREATE TABLE sales (
        shop_id int REFERENCES shops (id),
        id uuid DEFAULT gen_random_uuid(),
        product_id int NOT NULL,
        price numeric(10,2) NOT NULL,
        PRIMARY KEY (shop_id, id))";
const SALE: &str = "
    WITH sale AS (
        INSERT INTO sales (shop_id, product_id, price) SELECT $1, id, price FROM products WHERE id = $2 RETURNING price)
    UPDATE shops SET revenue = revenue + (SELECT price FROM sale) WHERE id = $1";
const LEADERS: &str = "
    SELECT format('shop %s      range %s, led by node %s, %s sales', s.id, r.id, r.leader,
                  (SELECT count(*) FROM sales WHERE shop_id = s.id))
    FROM shops s
    JOIN pg_range_spans p ON p.table_name = 'shops'::regclass AND p.index_name IS NULL
        AND s.id >= coalesce(p.start_value::int, s.id) AND s.id < coalesce(p.end_value::int, s.id + 1)
    JOIN pg_ranges r ON r.id = p.range_id
    ORDER BY s.id";

/// The demo's clients. There is one shop for each node.
#[derive(Clone)]
pub(super) struct Shops {
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) password: Option<String>,
}

impl Shops {
    /// Makes the tables, and a range for each shop.
    pub(super) async fn open(&self) -> Result<(), Error> {
        let (client, count) = (self.connect_any().await?, self.addresses.len());
        client
            .batch_execute(&format!("{TABLES}; INSERT INTO shops SELECT generate_series(1, {count})"))
            .await?;
        client
            .batch_execute(&format!("SELECT pg_split_range('shops', id) FROM generate_series(2, {count}) id"))
            .await
    }

    /// Whether every voter leads a range, as far as there are ranges.
    pub(super) async fn are_spread(&self) -> Result<bool, Error> {
        let query = "SELECT bool_and(led_ranges > 0) FROM pg_nodes WHERE role IN ('leader', 'voter')";
        self.connect_any().await?.query_one(query, &[]).await?.try_get(0)
    }

    /// A line for each shop.
    pub(super) async fn leaders(&self) -> Result<String, Error> {
        let mut text = String::new();
        for message in self.connect_any().await?.simple_query(LEADERS).await? {
            if let SimpleQueryMessage::Row(row) = message {
                // Writing to a string does not fail.
                let _ = writeln!(text, "  {}", row.try_get(0)?.unwrap_or_default());
            }
        }
        Ok(text)
    }

    /// Never ends.
    pub(super) async fn run(self) {
        let sales = futures::future::join_all((1..).take(self.addresses.len()).map(|shop| self.sell(shop)));
        tokio::join!(sales, super::reporting::run(&self));
    }

    /// Through the node with the shop's number, and through the next one when that fails.
    async fn sell(&self, shop: i32) {
        let (mut products, mut last) = ((1..).take(super::PRODUCTS.len()).cycle(), Instant::now());
        for address in self.addresses.iter().cycle().skip(shop as usize - 1) {
            let client = self.connect(*address).await;
            while let (Ok(client), Some::<i32>(product)) = (&client, products.next())
                && client.execute(SALE, &[&shop, &product]).await.is_ok()
            {
                if last.elapsed() > NOTICED {
                    let seconds = last.elapsed().as_secs_f64();
                    print(&format!("shop {shop} sells again after {seconds:.2} s, through {address}\n"));
                }
                last = Instant::now();
                sleep(SALE_INTERVAL).await;
            }
            sleep(SALE_INTERVAL).await;
        }
    }

    pub(super) async fn connect_any(&self) -> Result<Client, Error> {
        self.connect_first(&self.addresses).await
    }

    async fn connect(&self, address: SocketAddr) -> Result<Client, Error> {
        self.connect_first(&[address]).await
    }

    async fn connect_first(&self, addresses: &[SocketAddr]) -> Result<Client, Error> {
        let mut login = tokio_postgres::Config::new();
        for address in addresses.iter().copied().map(crate::start::reachable) {
            login.host(address.ip().to_string()).port(address.port());
        }
        login.user("postgres").password(self.password.as_deref().unwrap_or_default());
        let (client, connection) = login.application_name("demo").connect(NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }
}
