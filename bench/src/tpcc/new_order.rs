//! New-Order (clause 2.4): a customer orders 5 to 15 items. One in a hundred names an item that does not exist and is
//! rolled back.

use rand::RngExt;
use rand::rngs::StdRng;
use tokio_postgres::{Client, Error, Statement};

use super::decimal::Decimal;
use super::random;
use super::{DISTRICTS, Scale};

/// What the customer orders.
#[derive(Clone, Debug)]
pub struct Input {
    warehouse: i32,
    district: i32,
    customer: i32,
    lines: Vec<Line>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Line {
    supplier: i32,
    item: i32,
    quantity: i32,
}

impl Input {
    pub fn draw(random: &mut StdRng, scale: Scale, warehouse: i32) -> Input {
        let mut line = || {
            let is_remote = scale.warehouses > 1 && random.random_range(0..100) == 0;
            let supplier = if is_remote { other_warehouse(random, scale, warehouse) } else { warehouse };
            let item = random::item(random, scale.items);
            Line { supplier, item, quantity: random.random_range(1..=10) }
        };
        let mut lines: Vec<Line> = (0..15).map(|_| line()).collect();
        lines.truncate(random.random_range(5..=15));
        // Everybody takes the rows of the stock in one order, so that nobody waits in a ring.
        lines.sort_unstable();
        if random.random_range(0..100) == 0
            && let Some(last) = lines.last_mut()
        {
            last.item = scale.items + 1;
        }
        let district = random.random_range(1..=DISTRICTS);
        Input { warehouse, district, customer: random::customer(random, scale.customers), lines }
    }
}

/// Any warehouse but this one.
pub(super) fn other_warehouse(random: &mut StdRng, scale: Scale, warehouse: i32) -> i32 {
    (warehouse + random.random_range(1..scale.warehouses) - 1) % scale.warehouses + 1
}

/// Its statements.
pub struct NewOrder {
    customer: Statement,
    district: Statement,
    order: Statement,
    undelivered: Statement,
    item: Statement,
    stock: Statement,
    take: Statement,
    line: Statement,
}

impl NewOrder {
    pub async fn prepare(client: &Client) -> Result<NewOrder, Error> {
        Ok(NewOrder {
            customer: client
                .prepare(
                    "SELECT c_discount, c_last, c_credit, w_tax FROM customer, warehouse \
                     WHERE w_id = $1 AND c_w_id = w_id AND c_d_id = $2 AND c_id = $3",
                )
                .await?,
            district: client
                .prepare(
                    "UPDATE district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = $1 AND d_id = $2 \
                     RETURNING d_next_o_id - 1, d_tax",
                )
                .await?,
            order: client
                .prepare(
                    "INSERT INTO orders (o_id, o_d_id, o_w_id, o_c_id, o_entry_d, o_ol_cnt, o_all_local) \
                     VALUES ($1, $2, $3, $4, now(), $5, $6)",
                )
                .await?,
            undelivered: client
                .prepare("INSERT INTO new_order (no_o_id, no_d_id, no_w_id) VALUES ($1, $2, $3)")
                .await?,
            item: client.prepare("SELECT i_price, i_name, i_data FROM item WHERE i_id = $1").await?,
            stock: client
                .prepare(
                    "SELECT s_quantity, s_data, s_dist_01, s_dist_02, s_dist_03, s_dist_04, s_dist_05, s_dist_06, \
                     s_dist_07, s_dist_08, s_dist_09, s_dist_10 FROM stock WHERE s_i_id = $1 AND s_w_id = $2 FOR UPDATE",
                )
                .await?,
            take: client
                .prepare(
                    "UPDATE stock SET s_quantity = $3, s_ytd = s_ytd + $4, s_order_cnt = s_order_cnt + 1, \
                     s_remote_cnt = s_remote_cnt + $5 WHERE s_i_id = $1 AND s_w_id = $2",
                )
                .await?,
            line: client
                .prepare(
                    "INSERT INTO order_line (ol_o_id, ol_d_id, ol_w_id, ol_number, ol_i_id, ol_supply_w_id, \
                     ol_quantity, ol_amount, ol_dist_info) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)",
                )
                .await?,
        })
    }

    /// Whether the order is valid; if not, it is to be rolled back.
    pub async fn run(&self, client: &Client, input: &Input) -> Result<bool, Error> {
        let Input { warehouse, district, customer, lines } = input;
        client.query_one(&self.customer, &[warehouse, district, customer]).await?;
        let order: i32 = client.query_one(&self.district, &[warehouse, district]).await?.get(0);
        let count = i32::try_from(lines.len()).unwrap_or_default();
        let all_local = i32::from(lines.iter().all(|line| line.supplier == *warehouse));
        client.execute(&self.order, &[&order, district, warehouse, customer, &count, &all_local]).await?;
        client.execute(&self.undelivered, &[&order, district, warehouse]).await?;
        for (number, line) in (1i32..).zip(lines) {
            let Line { supplier, item, quantity } = line;
            let Some(found) = client.query_opt(&self.item, &[item]).await? else { return Ok(false) };
            let Decimal(price) = found.get(0);
            let stock = client.query_one(&self.stock, &[item, supplier]).await?;
            let left: i32 = stock.get(0);
            let left = if left >= quantity + 10 { left - quantity } else { left - quantity + 91 };
            let remote = i32::from(supplier != warehouse);
            client.execute(&self.take, &[item, supplier, &left, quantity, &remote]).await?;
            let info: &str = stock.get(usize::try_from(1 + district).unwrap_or_default());
            let amount = Decimal(price * i64::from(*quantity));
            client
                .execute(
                    &self.line,
                    &[&order, district, warehouse, &number, item, supplier, quantity, &amount, &info],
                )
                .await?;
        }
        Ok(true)
    }
}
