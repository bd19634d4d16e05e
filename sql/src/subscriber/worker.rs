//! The life of a subscription's worker: it claims the subscription, copies and streams, and starts over after an error.

use super::copy;
use super::local::{LocalSession, Subscription};
use super::stream::{Culprit, Stream};
use sql_runtime::access::subscription::Publisher;
use sql_runtime::access::subscription::progress::{Failure, Progress};
use sql_runtime::node::ConnectionMode;
use sql_types::quote::quote_identifier;
use sql_types::types::now;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use txn::{LockMode, Lsn};

const MIN_BACKOFF: Duration = Duration::from_millis(100);
/// This is PostgreSQL's default of `wal_retrieve_retry_interval`.
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// The slot may be held for this long by the connection of the worker before.
const SLOT_RELEASE: Duration = Duration::from_secs(1);

enum Fault {
    Copy(SqlError),
    Apply(SqlError, Culprit),
}

impl From<SqlError> for Fault {
    fn from(error: SqlError) -> Fault {
        Fault::Apply(error, Culprit::None)
    }
}

/// Whether another attempt may succeed without an operator.
pub(super) fn is_transient(code: SqlState) -> bool {
    let classes = [SqlState::SERIALIZATION_FAILURE, SqlState::ADMIN_SHUTDOWN].map(SqlState::class);
    classes.contains(&code.class()) || [SqlState::CONNECTION_FAILURE, SqlState::OBJECT_IN_USE].contains(&code)
}

/// Ends when the subscription has reached its `stop_lsn`.
pub(super) async fn supervise(of: Arc<Subscription>) {
    let (mut backoff, mut singly_until) = (MIN_BACKOFF, None);
    loop {
        let began = Instant::now();
        let Err(fault) = attempt(&of, singly_until).await else { return };
        if began.elapsed() > MAX_BACKOFF {
            backoff = MIN_BACKOFF;
        }
        let (Fault::Copy(error) | Fault::Apply(error, _)) = &fault;
        let code = error.code();
        match fault {
            _ if code == SqlState::ADMIN_SHUTDOWN => {}
            Fault::Apply(_, Culprit::None) if code == SqlState::OBJECT_IN_USE && backoff < SLOT_RELEASE => {}
            Fault::Apply(_, Culprit::OneUpTo(last)) if code != SqlState::CONNECTION_FAILURE => {
                singly_until = Some(last)
            }
            fault => {
                if let Err(error) = Box::pin(record(&of, fault)).await {
                    tracing::debug!(%error, subscription = %of.definition.name, "an error was not recorded");
                }
            }
        }
        tokio::time::sleep(backoff).await;
        backoff = MAX_BACKOFF.min(backoff * 2);
    }
}

async fn attempt(of: &Arc<Subscription>, singly_until: Option<Lsn>) -> Result<(), Fault> {
    let local = LocalSession::open(of, None)?;
    of.run(local.session.handle().clone(), Box::pin(work(local, singly_until))).await?
}

async fn work(mut local: LocalSession, singly_until: Option<Lsn>) -> Result<(), Fault> {
    let of = local.of.clone();
    let slot = of
        .definition
        .slot
        .as_ref()
        .ok_or_else(|| SqlError::internal("an enabled subscription has no slot"))?;
    claim(&mut local).await?;
    loop {
        let mut publisher = of.connect(ConnectionMode::Replication).await?;
        let progress = check_slot(&mut local, &mut publisher, slot).await?;
        let tables = local.tables().await?;
        if tables.iter().any(|known| known.state.needs_copy()) {
            copy::all(&mut local, publisher, tables).await.map_err(Fault::Copy)?;
            continue;
        }
        let mut stream = Stream::new(local, publisher, &progress, &tables, singly_until);
        let ended = stream.run(slot).await;
        return ended.map_err(|error| Fault::Apply(error, stream.culprit()));
    }
}

async fn claim(local: &mut LocalSession) -> Result<()> {
    let mut progress = local.lock(LockMode::Update).await?;
    progress.epoch += 1;
    local.epoch = progress.epoch;
    local.save(&progress).await
}

/// Fails unless the slot can send exactly what has not been applied. A slot that is used for the first time starts where it is.
async fn check_slot(local: &mut LocalSession, publisher: &mut Publisher, slot: &str) -> Result<Progress> {
    let (confirmed, current) = (publisher.confirmed_lsn(slot).await?, publisher.current_lsn().await?);
    let mut progress = local.fence(LockMode::Update).await?;
    let applied = progress.applied.unwrap_or_default();
    let fault = if applied > current.max(confirmed) {
        format!("the publisher is at {current}, but the subscription has applied its changes up to {applied}")
    } else if confirmed > applied && progress.slot.as_deref() == Some(slot) {
        format!("replication slot \"{slot}\" no longer has the changes from {applied} to {confirmed}")
    } else {
        (progress.applied, progress.slot) = (Some(applied.max(confirmed)), Some(slot.to_owned()));
        progress.failure.take_if(|it| it.error.code == SqlState::CONNECTION_FAILURE && it.lsn.is_none());
        return local.save(&progress).await.map(|()| progress);
    };
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, fault)
        .with_hint("Drop the subscription, empty its tables and create it again."))
}

async fn record(of: &Arc<Subscription>, fault: Fault) -> Result<()> {
    let (Fault::Copy(error) | Fault::Apply(error, _)) = &fault;
    let lsn = if let Fault::Apply(_, Culprit::Transaction(lsn)) = fault { Some(lsn) } else { None };
    let (it, error) = (&of.definition, error.fields().clone());
    let disables = it.options.disable_on_error && !is_transient(error.code);
    tracing::warn!(
        subscription = %it.name,
        code = error.code.code(),
        error = %error.message,
        table = error.table.as_deref(),
        lsn = lsn.map(tracing::field::display),
        disables,
        "a subscription has failed"
    );
    let mut local = LocalSession::open(of, None)?;
    let mut progress = local.lock(LockMode::Update).await?;
    if disables {
        // The owner may not alter a subscription with `password_required = false`.
        local.session.act_for(Some(Oid::BOOTSTRAP_ROLE)).await?;
        local.execute(&format!("ALTER SUBSCRIPTION {} DISABLE", quote_identifier(&it.name))).await?;
    }
    match fault {
        Fault::Copy(_) => progress.copy_errors += 1,
        Fault::Apply(..) => progress.apply_errors += 1,
    }
    progress.failure = Some(Failure { time: now(), error, lsn });
    local.save(&progress).await
}
