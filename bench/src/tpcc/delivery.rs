//! Delivery (clause 2.7): the oldest open order of each district of a warehouse is delivered.

use rand::RngExt;
use rand::rngs::StdRng;
use tokio_postgres::{Client, Error, Statement};

use super::DISTRICTS;
use super::decimal::Decimal;

/// Who delivers.
#[derive(Clone, Debug)]
pub struct Input {
    warehouse: i32,
    carrier: i32,
}

impl Input {
    pub fn draw(random: &mut StdRng, warehouse: i32) -> Input {
        Input { warehouse, carrier: random.random_range(1..=10) }
    }
}

/// Its statements.
pub struct Delivery {
    oldest: Statement,
    delivered: Statement,
    order: Statement,
    lines: Statement,
    amount: Statement,
    customer: Statement,
}

impl Delivery {
    pub async fn prepare(client: &Client) -> Result<Delivery, Error> {
        Ok(Delivery {
            oldest: client
                .prepare(
                    "SELECT no_o_id FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 \
                     ORDER BY no_o_id LIMIT 1 FOR UPDATE",
                )
                .await?,
            delivered: client
                .prepare("DELETE FROM new_order WHERE no_w_id = $1 AND no_d_id = $2 AND no_o_id = $3")
                .await?,
            order: client
                .prepare(
                    "UPDATE orders SET o_carrier_id = $4 WHERE o_w_id = $1 AND o_d_id = $2 AND o_id = $3 \
                     RETURNING o_c_id",
                )
                .await?,
            lines: client
                .prepare(
                    "UPDATE order_line SET ol_delivery_d = now() WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3",
                )
                .await?,
            amount: client
                .prepare(
                    "SELECT sum(ol_amount) FROM order_line WHERE ol_w_id = $1 AND ol_d_id = $2 AND ol_o_id = $3",
                )
                .await?,
            customer: client
                .prepare(
                    "UPDATE customer SET c_balance = c_balance + $4, c_delivery_cnt = c_delivery_cnt + 1 \
                     WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3",
                )
                .await?,
        })
    }

    /// A district without an open order is passed over; so is one whose oldest order somebody else has just delivered.
    pub async fn run(&self, client: &Client, input: &Input) -> Result<(), Error> {
        let Input { warehouse, carrier } = input;
        for district in 1..=DISTRICTS {
            let Some(oldest) = client.query_opt(&self.oldest, &[warehouse, &district]).await? else {
                continue;
            };
            let order: i32 = oldest.get(0);
            client.execute(&self.delivered, &[warehouse, &district, &order]).await?;
            let row = client.query_one(&self.order, &[warehouse, &district, &order, carrier]).await?;
            let customer: i32 = row.get(0);
            client.execute(&self.lines, &[warehouse, &district, &order]).await?;
            let amount: Decimal =
                client.query_one(&self.amount, &[warehouse, &district, &order]).await?.get(0);
            client.execute(&self.customer, &[warehouse, &district, &customer, &amount]).await?;
        }
        Ok(())
    }
}
