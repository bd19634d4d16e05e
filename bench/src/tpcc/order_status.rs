//! Order-Status (clause 2.6): what became of a customer's last order.

use rand::RngExt;
use rand::rngs::StdRng;
use tokio_postgres::{Client, Error, Statement};

use super::payment::{BY_NAME, Customer};
use super::{DISTRICTS, Scale};

/// The customer.
#[derive(Clone, Debug)]
pub struct Input {
    warehouse: i32,
    district: i32,
    customer: Customer,
}

impl Input {
    pub fn draw(random: &mut StdRng, scale: Scale, warehouse: i32) -> Input {
        let district = random.random_range(1..=DISTRICTS);
        Input { warehouse, district, customer: Customer::draw(random, scale) }
    }
}

/// Its statements.
pub struct OrderStatus {
    by_name: Statement,
    customer: Statement,
    order: Statement,
    lines: Statement,
}

impl OrderStatus {
    pub async fn prepare(client: &Client) -> Result<OrderStatus, Error> {
        Ok(OrderStatus {
            by_name: client.prepare(BY_NAME).await?,
            customer: client
                .prepare(
                    "SELECT c_balance, c_first, c_middle, c_last FROM customer \
                     WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3",
                )
                .await?,
            order: client
                .prepare(
                    "SELECT o_id, o_entry_d, o_carrier_id FROM orders WHERE o_w_id = $1 AND o_d_id = $2 \
                     AND o_c_id = $3 ORDER BY o_id DESC LIMIT 1",
                )
                .await?,
            lines: client
                .prepare(
                    "SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM order_line \
                     WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3",
                )
                .await?,
        })
    }

    pub async fn run(&self, client: &Client, input: &Input) -> Result<(), Error> {
        let Input { warehouse, district, customer } = input;
        let number = customer.number(client, &self.by_name, *warehouse, *district).await?;
        client.query_one(&self.customer, &[warehouse, district, &number]).await?;
        // Each customer has ordered once while loading.
        let order: i32 = client.query_one(&self.order, &[warehouse, district, &number]).await?.get(0);
        client.query(&self.lines, &[warehouse, district, &order]).await.map(drop)
    }
}
