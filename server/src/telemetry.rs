//! Logs: one subscriber for the process, as lines for people or as JSON. The filter can change while it runs.
//!
//! Lines reach standard error through a `queue`, so that nobody waits for it. `errors` counts the errors sent to clients. The
//! lines about sessions are made in `pgwire::connection_log`, `pgwire::statements` and `sql::log`. `recent` copies lines for `pg_log`.

pub(crate) mod errors;
mod queue;
mod recent;

pub(crate) use recent::take_recent;

use crate::config::{Config, ConfigError, LogFormat};
use queue::Queue;
use std::sync::OnceLock;
use std::time::Duration;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::FmtSpan;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

type Refilter = Box<dyn Fn(EnvFilter) + Send + Sync>;

/// How long a process that ends waits for a log that nobody reads.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static REFILTER: OnceLock<Refilter> = OnceLock::new();
static QUEUE: Queue = Queue::new();

pub(crate) fn filter(text: &str) -> Result<EnvFilter, ConfigError> {
    EnvFilter::try_new(text).map_err(|error| ConfigError(format!("log: {error}")))
}

/// Sends logs to standard error; an unreadable filter is an error of configuration.
pub fn init(config: &Config) -> Result<(), ConfigError> {
    let builder =
        tracing_subscriber::fmt().with_env_filter(filter(&config.log)?).with_ansi(false).with_writer(&QUEUE);
    // All spans have the target `span` and the level DEBUG, so the default filter shows none.
    let builder = builder.with_span_events(FmtSpan::CLOSE);
    // Changing the filter fails when the subscriber is gone, and with it the log.
    let (installed, refilter): (_, Refilter) = match config.log_format {
        LogFormat::Human => {
            let builder = builder.with_filter_reloading();
            let handle = builder.reload_handle();
            (
                builder.finish().with(recent::Recent).try_init(),
                Box::new(move |filter| drop(handle.reload(filter))),
            )
        }
        LogFormat::Json => {
            let builder = builder.json().with_filter_reloading();
            let handle = builder.reload_handle();
            (
                builder.finish().with(recent::Recent).try_init(),
                Box::new(move |filter| drop(handle.reload(filter))),
            )
        }
    };
    // A second start in one process (tests) keeps the first subscriber.
    if installed.is_ok() {
        let _ = REFILTER.set(refilter);
        QUEUE.start().map_err(|error| ConfigError(format!("cannot start the log: {error}")))?;
    }
    Ok(())
}

/// Changes what is logged from now on.
pub(crate) fn refilter(log: &str) -> Result<(), ConfigError> {
    let filter = filter(log)?;
    if let Some(refilter) = REFILTER.get() {
        refilter(filter);
    }
    Ok(())
}

/// Waits for the lines that are not written yet. To be called before the process ends.
pub fn flush() {
    QUEUE.flush(FLUSH_TIMEOUT);
}

/// Lines that were lost since the process began.
pub(crate) fn dropped_lines() -> u64 {
    QUEUE.dropped()
}
