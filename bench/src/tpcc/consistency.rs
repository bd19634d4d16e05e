//! What must hold whenever nothing runs: clauses 3.3.2.1 to 3.3.2.4, and that no acknowledged order is lost.

use launcher::wire::Target;
use tokio_postgres::Error;

use super::{DISTRICTS, Scale, connect};

/// Each condition and the number of warehouses or districts that break it.
const CONDITIONS: [(&str, &str); 4] = [
    (
        "1: a warehouse's payments are those of its districts",
        "SELECT count(*) FROM warehouse JOIN (SELECT d_w_id, sum(d_ytd) AS paid FROM district GROUP BY d_w_id) d \
         ON d_w_id = w_id WHERE w_ytd <> paid",
    ),
    (
        "2: a district's next order follows the newest one, which is also the newest that is not delivered",
        "SELECT count(*) FROM district \
         JOIN (SELECT o_w_id, o_d_id, max(o_id) AS newest FROM orders GROUP BY o_w_id, o_d_id) o \
         ON o_w_id = d_w_id AND o_d_id = d_id \
         LEFT JOIN (SELECT no_w_id, no_d_id, max(no_o_id) AS open FROM new_order GROUP BY no_w_id, no_d_id) n \
         ON no_w_id = d_w_id AND no_d_id = d_id WHERE d_next_o_id - 1 <> newest OR newest <> open",
    ),
    (
        "3: the numbers of orders that are not delivered have no gaps",
        "SELECT count(*) FROM (SELECT max(no_o_id) - min(no_o_id) + 1 AS span, count(*) AS rows FROM new_order \
         GROUP BY no_w_id, no_d_id) n WHERE span <> rows",
    ),
    (
        "4: orders have the lines that they count",
        "SELECT count(*) FROM (SELECT o_w_id, o_d_id, sum(o_ol_cnt) AS counted FROM orders GROUP BY o_w_id, o_d_id) o \
         JOIN (SELECT ol_w_id, ol_d_id, count(*) AS rows FROM order_line GROUP BY ol_w_id, ol_d_id) l \
         ON ol_w_id = o_w_id AND ol_d_id = o_d_id WHERE counted <> rows",
    ),
];

/// Every broken condition in a sentence. `orders` were acknowledged since the tables were loaded.
pub async fn broken(target: &Target, scale: Scale, orders: u64) -> Result<Vec<String>, Error> {
    let client = connect(target).await?;
    let mut broken = Vec::new();
    for (condition, sql) in CONDITIONS {
        let places: i64 = client.query_one(sql, &[]).await?.get(0);
        if places > 0 {
            broken.push(format!("{condition}: broken at {places} places"));
        }
    }
    let next: i64 = client.query_one("SELECT sum(d_next_o_id) FROM district", &[]).await?.get(0);
    let made = next - i64::from(scale.warehouses * DISTRICTS) * i64::from(scale.customers + 1);
    if u64::try_from(made) != Ok(orders) {
        broken.push(format!("{orders} orders were acknowledged, {made} are there"));
    }
    Ok(broken)
}
