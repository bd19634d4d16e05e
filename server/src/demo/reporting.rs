//! What gives the console something to show: a report that lacks an index, two sessions that want one row, and a saga that is
//! stuck. All of it is in the schema `reporting`, so the shop's tables are never locked.

use super::shopper::Shops;
use std::time::Duration;
use tokio::time::sleep;
use tokio_postgres::Error;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long the row is locked, and the pause after that.
const HOLD: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_secs(3);

const SETUP: &str = "
    CREATE SCHEMA reporting;
    CREATE TABLE reporting.page_views (id int PRIMARY KEY, visitor int NOT NULL, path text NOT NULL);
    INSERT INTO reporting.page_views SELECT n, n * 7 % 2000, '/products/' || n % 16 + 1 FROM generate_series(1, 20000) n;
    CREATE TABLE reporting.totals (name text PRIMARY KEY, total bigint NOT NULL);
    INSERT INTO reporting.totals VALUES ('views', 0);
    CREATE TABLE reporting.newsletters (issue int PRIMARY KEY);
    INSERT INTO reporting.newsletters VALUES (1);
    CREATE SAGA reporting.publish(issue int) AS (
        STEP announce DO $$ INSERT INTO reporting.totals VALUES ('issue ' || $issue, 0) $$ PIVOT,
        STEP send DO $$ INSERT INTO reporting.newsletters VALUES ($issue) $$ RETRY (max 1));
    SELECT saga_start('reporting.publish', ROW(1))";
const REPORT: &str = "SELECT path, count(*) FROM reporting.page_views WHERE visitor = $1 GROUP BY path";
const RECOUNT: &str = "BEGIN; UPDATE reporting.totals SET total = (SELECT count(*) FROM reporting.page_views) WHERE name = 'views'";
const COUNT_ONE: &str = "UPDATE reporting.totals SET total = total + 1 WHERE name = 'views'";

/// Never ends. After an error, such as that of a killed node, it connects again.
pub(super) async fn run(shops: &Shops) {
    while let Err(error) = set_up(shops).await {
        tracing::debug!(%error, "the demo's reports are not set up yet");
        sleep(PAUSE).await;
    }
    loop {
        drop(tokio::try_join!(report(shops), contend(shops)));
        sleep(PAUSE).await;
    }
}

async fn set_up(shops: &Shops) -> Result<(), Error> {
    let client = shops.connect_any().await?;
    if client.query_one("SELECT to_regnamespace('reporting') IS NULL", &[]).await?.try_get(0)? {
        client.batch_execute(SETUP).await?;
    }
    client.batch_execute("ANALYZE reporting.page_views").await
}

async fn report(shops: &Shops) -> Result<(), Error> {
    let client = shops.connect_any().await?;
    for visitor in (0..2000_i32).cycle() {
        client.query(REPORT, &[&visitor]).await?;
        sleep(REPORT_INTERVAL).await;
    }
    Ok(())
}

async fn contend(shops: &Shops) -> Result<(), Error> {
    let (holder, waiter) = (shops.connect_any().await?, shops.connect_any().await?);
    loop {
        holder.batch_execute(RECOUNT).await?;
        let release = async {
            sleep(HOLD).await;
            holder.batch_execute("COMMIT").await
        };
        tokio::try_join!(release, waiter.batch_execute(COUNT_ONE))?;
        sleep(PAUSE).await;
    }
}
