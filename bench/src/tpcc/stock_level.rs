//! Stock-Level (clause 2.8): how many items of a district's last 20 orders run short.

use rand::RngExt;
use rand::rngs::StdRng;
use tokio_postgres::{Client, Error, Statement};

use super::DISTRICTS;

/// What is short.
#[derive(Clone, Debug)]
pub struct Input {
    warehouse: i32,
    district: i32,
    threshold: i32,
}

impl Input {
    pub fn draw(random: &mut StdRng, warehouse: i32) -> Input {
        let district = random.random_range(1..=DISTRICTS);
        Input { warehouse, district, threshold: random.random_range(10..=20) }
    }
}

/// Its statements.
pub struct StockLevel {
    next: Statement,
    short: Statement,
}

impl StockLevel {
    pub async fn prepare(client: &Client) -> Result<StockLevel, Error> {
        Ok(StockLevel {
            next: client.prepare("SELECT d_next_o_id FROM district WHERE d_w_id = $1 AND d_id = $2").await?,
            short: client
                .prepare(
                    "SELECT count(DISTINCT s_i_id) FROM order_line, stock WHERE ol_w_id = $1 AND ol_d_id = $2 \
                     AND ol_o_id >= $3 - 20 AND ol_o_id < $3 AND s_w_id = $1 AND s_i_id = ol_i_id AND s_quantity < $4",
                )
                .await?,
        })
    }

    pub async fn run(&self, client: &Client, input: &Input) -> Result<(), Error> {
        let Input { warehouse, district, threshold } = input;
        let next: i32 = client.query_one(&self.next, &[warehouse, district]).await?.get(0);
        client.query_one(&self.short, &[warehouse, district, &next, threshold]).await.map(drop)
    }
}
