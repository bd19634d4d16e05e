//! TPC-C: five transactions of a wholesaler on nine tables, without think time.
//!
//! - [`load`] makes and fills the tables (`bench/tpcc`), [`random`] draws what the specification draws.
//! - [`new_order`], [`payment`], [`order_status`], [`delivery`] and [`stock_level`] are the transactions, each with its
//!   statements, its input and its steps. [`terminal`] sends them in the standard mix and retries after a retryable error.
//! - [`stats`] adds up what terminals saw. [`consistency`] is what must hold at the end.
//! - `src/commands/tpcc.rs` compares servers.
//!
//! Numbers of clauses are those of the specification, revision 5.11. What differs from it: no think time, no pause between
//! transactions, and deliveries are done at once, not queued; so results compare servers on one machine and are no TPC-C
//! results.

pub mod consistency;
pub mod decimal;
pub mod delivery;
pub mod load;
pub mod new_order;
pub mod order_status;
pub mod payment;
pub mod random;
pub mod stats;
pub mod stock_level;
pub mod terminal;

use launcher::wire::Target;
use tokio_postgres::{Client, NoTls};

/// Districts of each warehouse.
pub const DISTRICTS: i32 = 10;

/// How much is loaded.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    pub warehouses: i32,
    /// Of each district; it has as many orders.
    pub customers: i32,
    pub items: i32,
}

impl Scale {
    /// The specification's numbers of rows, or a part of them: fewer rows a warehouse, the same contention.
    pub fn new(warehouses: i32, percent: i32) -> Scale {
        Scale { warehouses, customers: 30 * percent, items: 1000 * percent }
    }
}

/// An error with everything that the server said.
pub fn describe(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(db) => format!("{} ({})", db.message(), db.code().code()),
        None => error.to_string(),
    }
}

/// Opens a connection; its traffic runs on the runtime until the client is dropped.
pub async fn connect(target: &Target) -> Result<Client, tokio_postgres::Error> {
    let mut config = tokio_postgres::Config::new();
    config.host(&target.host).port(target.next_port()).user(&target.user).dbname(&target.database);
    if let Some(password) = &target.password {
        config.password(password);
    }
    let (client, connection) = config.connect(NoTls).await?;
    // An error of the connection also reaches whoever waits for a response on it.
    tokio::spawn(connection);
    Ok(client)
}
