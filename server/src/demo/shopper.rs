//! The load of a demo with several nodes: a client that keeps ordering through any node, and says when it had to wait.

use crate::start::print;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_postgres::{Client, NoTls};

const ORDER_INTERVAL: Duration = Duration::from_millis(20);
/// A longer gap between two orders is reported.
const NOTICED: Duration = Duration::from_millis(300);
const ORDER: &str = "INSERT INTO orders (customer_id, ordered_at, status) VALUES (1, localtimestamp, 'open')";

pub(super) async fn run(addresses: Vec<SocketAddr>, password: Option<String>) {
    let (mut orders, mut last) = (0_u64, Instant::now());
    for address in addresses.iter().cycle() {
        let client = connect(*address, password.as_deref()).await;
        while let Ok(client) = &client
            && client.batch_execute(ORDER).await.is_ok()
        {
            orders += 1;
            if last.elapsed() > NOTICED {
                print(&format!(
                    "orders go on after {:.2} s, through {address}; {orders} so far\n",
                    last.elapsed().as_secs_f64()
                ));
            }
            last = Instant::now();
            sleep(ORDER_INTERVAL).await;
        }
        sleep(ORDER_INTERVAL).await;
    }
}

async fn connect(address: SocketAddr, password: Option<&str>) -> Result<Client, tokio_postgres::Error> {
    let host = if address.ip().is_unspecified() { "localhost".to_owned() } else { address.ip().to_string() };
    let mut login = tokio_postgres::Config::new();
    login.host(host).port(address.port()).user("postgres").password(password.unwrap_or_default());
    let (client, connection) = login.application_name("demo").connect(NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}
