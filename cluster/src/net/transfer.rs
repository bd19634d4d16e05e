//! A snapshot on the wire: its applied indexes; the reply whether it is wanted; its chunks; an empty message; the reply whether
//! it is installed. Disks are read and written on threads of their own.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use storage::engine::{Engine as _, WriteBatch};
use tracing::instrument;

use super::link::{Link, Purpose, within};
use super::{Net, NetError, Rejection, wire};
use crate::NodeId;
use crate::driver::covers;
use crate::snapshot::{AppliedIndexes, Export};

/// A transfer of which no chunk passes for this long has failed. Installing may take any time, while the connection is open.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failure: a full disk, say, would be filled again at once.
const AFTER_FAILURE: Duration = Duration::from_secs(1);

pub(super) type Verdict = Result<(), Rejection>;

#[instrument(target = "span", level = "debug", name = "send_snapshot", skip_all, fields(node = to.0))]
pub(super) async fn send(net: Arc<Net>, to: NodeId, export: Export) {
    let sent = try_send(&net, to, export).await;
    match &sent {
        Ok(bytes) => tracing::info!(node = to.0, bytes, "a snapshot has been installed on a node"),
        Err(error) => {
            tracing::warn!(node = to.0, %error, "a snapshot did not reach a node; it will be retried");
            tokio::time::sleep(AFTER_FAILURE).await;
        }
    }
    if let Ok(node) = net.node() {
        node.snapshot_sent(to, sent.is_ok());
    }
}

async fn try_send(net: &Net, to: NodeId, mut export: Export) -> Result<u64, NetError> {
    let mut link = net.dial(to, Purpose::Snapshot).await?;
    wire::write(&mut link, export.applied_indexes.clone()).await?;
    within(CHUNK_TIMEOUT, wire::read::<Verdict>(&mut link)).await??;
    let mut bytes = 0;
    loop {
        let chunk;
        (chunk, export) = run_blocking(move || Ok((export.next_chunk()?, export))).await?;
        let payload = chunk.as_ref().map_or(&[][..], WriteBatch::as_bytes);
        within(CHUNK_TIMEOUT, wire::write_message(&mut link, payload)).await?;
        net.sent_bytes.fetch_add(payload.len() as u64, Relaxed);
        bytes += payload.len() as u64;
        if chunk.is_none() {
            wire::read::<Verdict>(&mut link).await??;
            return Ok(bytes);
        }
    }
}

#[instrument(target = "span", level = "debug", name = "receive_snapshot", skip_all)]
pub(super) async fn receive(net: &Net, mut link: Link) -> Result<(), NetError> {
    let applied_indexes = within(CHUNK_TIMEOUT, wire::read::<AppliedIndexes>(&mut link)).await?;
    let (only_one, node) = (net.importing.try_lock(), net.node()?);
    let later = |why: &str| Err(Rejection::Later(why.to_owned()));
    let wanted: Verdict = match only_one {
        Err(_) => later("it is busy with another snapshot"),
        Ok(_) if !covers(&applied_indexes, &node.engine().ranges().map_err(crate::Error::from)?) => {
            later("it is ahead in some range")
        }
        Ok(_) => Ok(()),
    };
    wire::write(&mut link, wanted.clone()).await?;
    wanted?;
    let installed = take_in(net, &mut link, applied_indexes).await;
    let inbox = net.inbox.clone();
    run_blocking(move || inbox.discard()).await?;
    let verdict: Verdict = installed.or_else(|error| {
        tracing::warn!(%error, "a snapshot was not installed");
        later(&error.to_string())
    });
    Ok(wire::write(&mut link, verdict).await?)
}

async fn take_in(net: &Net, link: &mut Link, applied_indexes: AppliedIndexes) -> Result<(), NetError> {
    let inbox = net.inbox.clone();
    let mut import = run_blocking(move || inbox.receive()).await?;
    loop {
        let chunk = within(CHUNK_TIMEOUT, wire::read_message(link, wire::MAX_LENGTH)).await?;
        if chunk.is_empty() {
            break;
        }
        import = run_blocking(move || import.add(&WriteBatch::from_bytes(chunk)?).map(|()| import)).await?;
    }
    run_blocking(move || import.finish()).await?;
    let installed = net.node()?.install(applied_indexes);
    Ok(installed.await.map(drop).map_err(crate::Error::from)?)
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> crate::Result<T> + Send + 'static,
) -> Result<T, NetError> {
    Ok(tokio::task::spawn_blocking(work).await.map_err(io::Error::other)??)
}
