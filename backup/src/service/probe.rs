//! Checks that every node can use a schedule's location, because any of them may become the leader.
//!
//! The leader writes the file `probe-<random>/probe`. Each follower must find it, write it again, and have the same passphrase. A node
//! that is down or joins later is asked when it connects, and its failure shows as the schedule's error.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cluster::proto::backup::{self as proto, Written};
use cluster::rpc::{self, Channel};
use cluster::{Format, NodeId};
use futures::future::join_all;
use object_store::PutMode;
use tokio::time::{Instant, sleep, timeout};

use super::{Run, Service};
use crate::error::wrong;
use crate::repository::{passphrase, require_repository};
use crate::store::{Location, Store};
use crate::{Error, RepositoryConfig, Result, Work};

/// It allows for the retries of a request to an object store.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// After an election, the followers connect within this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time between two checks of a schedule, after a success and after a failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// See [`cluster::proto::decode`].
const MAX_FIELDS: usize = 16;

impl Service {
    /// Fails if a live follower cannot use a location.
    pub(super) async fn require_shared(&self, place: &RepositoryConfig) -> Result<()> {
        let began = Instant::now();
        while self.channels().len() < self.live_followers().len() && began.elapsed() < CONNECT_TIMEOUT {
            sleep(POLL_INTERVAL).await;
        }
        self.probe(place, self.channels()).await?.map_or(Ok(()), wrong)
    }

    /// Those of the previous release know no probe.
    fn live_followers(&self) -> BTreeSet<NodeId> {
        let Some(node) = self.db.node() else { return BTreeSet::new() };
        let is_live = |id| node.followers().get(&id).is_some_and(|follower| follower.is_live);
        let members =
            node.members().present().into_iter().filter(|it| it.state.stays() && it.id != node.id());
        members
            .filter(|it| is_live(it.id) && it.profile.format() >= Format::CURRENT)
            .map(|it| it.id)
            .collect()
    }

    fn channels(&self) -> Vec<Arc<Channel>> {
        let (live, followers) = (self.live_followers(), self.followers.lock());
        followers.values().filter(|it| live.contains(&it.peer()) && !it.is_closed()).cloned().collect()
    }

    /// Returns why a follower cannot use the location. An error is the leader's own.
    async fn probe(&self, place: &RepositoryConfig, channels: Vec<Arc<Channel>>) -> Result<Option<String>> {
        if channels.is_empty() {
            return Ok(None);
        }
        let (nonce, own) = (rand::random(), place.clone());
        let (probe, passphrase_digest) = Work::run(move |work| {
            let (digest, store) = (digest(&own, nonce)?, open(&own)?);
            store.put(work, &file(nonce), nonce.to_le_bytes().into(), PutMode::Overwrite)?;
            Ok((ProbeFile { store: Some(store), nonce }, digest))
        })
        .await?;
        let request = proto::Share {
            location: place.location.clone(),
            passphrase_file: place.passphrase_file.clone(),
            probe: Some(proto::Probe { nonce, passphrase_digest: passphrase_digest.into() }),
            ..proto::Share::default()
        };
        let asked = Vec::from_iter(channels.iter().map(|channel| self.ask(channel, &request)));
        let failure = join_all(asked).await.into_iter().flatten().next();
        probe.remove().await;
        Ok(failure)
    }

    /// A node that goes down meanwhile has not failed the probe.
    async fn ask(&self, channel: &Arc<Channel>, request: &proto::Share) -> Option<String> {
        let why = match timeout(ANSWER_TIMEOUT, channel.call(rpc::Service::Backup, request)).await {
            Ok(Ok(response)) => match cluster::proto::decode::<Written>(response, MAX_FIELDS) {
                Some(written) => written.error?,
                None => "its response is malformed".to_owned(),
            },
            Err(_) if self.live_followers().contains(&channel.peer()) => "it does not answer".to_owned(),
            Ok(Err(_)) | Err(_) => return None,
        };
        Some(format!(
            "any node can become the leader, but node {} cannot use the location: {why}",
            channel.peer().0
        ))
    }
}

/// Probes again whenever a follower has connected, and from time to time.
pub(super) async fn watch(service: Arc<Service>, run: Arc<Run>) {
    let (mut asked, mut next) = (Vec::<Weak<Channel>>::new(), Instant::now());
    loop {
        sleep(POLL_INTERVAL).await;
        let is_new = |channel: &Arc<Channel>| {
            !channel.is_closed() && asked.iter().all(|it| it.as_ptr() != Arc::as_ptr(channel))
        };
        if Instant::now() < next && !service.followers.lock().values().any(is_new) {
            continue;
        }
        let channels = service.channels();
        if Instant::now() < next && !channels.iter().any(is_new) {
            continue;
        }
        asked = channels.iter().map(Arc::downgrade).collect();
        // The backups report what fails on the leader itself.
        let failure = check(&service, &run.schedule.place, channels).await;
        next = Instant::now() + if matches!(failure, Ok(None)) { CHECK_INTERVAL } else { RETRY_INTERVAL };
        let failure = failure.unwrap_or_default();
        let before = std::mem::replace(&mut run.now.lock().probe_error, failure.clone());
        if let (None, Some(error)) = (before, failure) {
            tracing::error!(schedule = run.schedule.name, error, "the backups would stop at a failover");
        }
    }
}

/// It writes nothing below the mount point of a disk that is not mounted.
async fn check(
    service: &Service,
    place: &RepositoryConfig,
    channels: Vec<Arc<Channel>>,
) -> Result<Option<String>> {
    if !channels.is_empty() {
        let place = place.clone();
        Work::run(move |work| require_repository(work, &open(&place)?)).await?;
    }
    service.probe(place, channels).await
}

/// A follower's side.
pub(super) fn answer(work: &Work, place: &RepositoryConfig, probe: &proto::Probe) -> Result<()> {
    let (store, file) = (open(place)?, file(probe.nonce));
    let unseen =
        || Error::Wrong(format!("it does not see the files that the leader writes to {}", store.name()));
    let found = store.get(work, &[&file])?.pop().flatten().ok_or_else(unseen)?;
    store.put(work, &file, found, PutMode::Overwrite)?;
    if digest(place, probe.nonce)? != probe.passphrase_digest {
        return wrong("its passphrase file differs from the leader's");
    }
    Ok(())
}

/// Dropping it removes the file in the background, as when the statement is cancelled.
struct ProbeFile {
    store: Option<Store>,
    nonce: u64,
}

impl ProbeFile {
    async fn remove(mut self) {
        if let Some(removal) = self.start_removal() {
            drop(removal.await);
        }
    }

    /// A bucket may forbid removals, and a file that stays harms nothing.
    fn start_removal(&mut self) -> Option<tokio::task::JoinHandle<Result<()>>> {
        let (store, file) = (self.store.take()?, file(self.nonce));
        let runtime = tokio::runtime::Handle::try_current().ok()?;
        Some(runtime.spawn(Work::run(move |work| store.remove(work, &[&file]))))
    }
}

impl Drop for ProbeFile {
    fn drop(&mut self) {
        drop(self.start_removal());
    }
}

fn open(place: &RepositoryConfig) -> Result<Store> {
    Store::open(&Location::parse(&place.location)?)
}

/// It has a directory of its own, because removing the last file of a directory removes that too.
fn file(nonce: u64) -> String {
    format!("probe-{nonce:016x}/probe")
}

fn digest(place: &RepositoryConfig, nonce: u64) -> Result<Vec<u8>> {
    let passphrase = place.passphrase_file.as_deref().map(passphrase).transpose()?.unwrap_or_default();
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &nonce.to_le_bytes());
    Ok(ring::hmac::sign(&key, &passphrase).as_ref().to_vec())
}
