//! A follower's side of `shares`: it reads its replicas at the backup's closed timestamp, as for a follower read.

use std::sync::Arc;

use bytes::Bytes;
use cluster::Node;
use cluster::proto::backup::{self as proto, Written};
use cluster::rpc::{Channel, Handler};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message as _;
use storage::Ts;
use storage::engine::{ApplyState, RangeId, Span};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use txn::{ClosedTimestamp, Replica};

use super::probe;
use super::shares::MAX_FIELDS;
use crate::error::wrong;
use crate::manifest::Part;
use crate::take::{BackupSource, Progress, Share, write_share};
use crate::{BackupId, Manifest, Repository, RepositoryConfig, Result, Work, contents};

/// Serves `Service::Backup` on a follower's channel to the meta leader.
pub struct ShareWriter(Arc<Writer>, Handle);

struct Writer {
    node: Arc<Node>,
    replica: Arc<Replica>,
    /// For the next share of that backup: a key takes long to derive.
    last: Mutex<Option<Arc<Opened>>>,
}

struct Opened {
    id: BackupId,
    repository: Repository,
    parent: Option<Manifest>,
}

impl ShareWriter {
    /// It works on the caller's runtime.
    pub fn new(node: Arc<Node>, replica: Arc<Replica>) -> ShareWriter {
        ShareWriter(Arc::new(Writer { node, replica, last: Mutex::default() }), Handle::current())
    }
}

impl Handler for ShareWriter {
    fn handle(&self, _: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let task = AbortOnDropHandle::new(self.1.spawn(self.0.clone().write(body)));
        let failed = |error: String| Written { error: Some(error), ..Written::default() };
        let response =
            move |written: Result<Written>| written.unwrap_or_else(|error| failed(error.to_string()));
        task.map(move |ended| {
            ended.map_or_else(|error| failed(error.to_string()), response).encode_to_vec().into()
        })
        .boxed()
    }
}

impl Writer {
    async fn write(self: Arc<Self>, body: Bytes) -> Result<Written> {
        let Some(request) = cluster::proto::decode::<proto::Share>(body, MAX_FIELDS) else {
            return wrong("the request is malformed");
        };
        if let Some(asked) = request.probe.clone() {
            let place = place_of(&request);
            return Work::run(move |work| probe::answer(work, &place, &asked))
                .await
                .map(|()| Written::default());
        }
        let applied =
            |it: &proto::Applied| (RangeId(it.range), ApplyState { applied: it.index, term: it.term });
        let applied_indexes = request.applied.iter().map(applied).collect();
        let closed = ClosedTimestamp { ts: Ts(request.ts), applied_indexes, horizon: Ts(request.horizon) };
        let replacements = self.replica.replacements();
        self.node.reach(closed.applied_indexes.clone()).await.or_else(|_| wrong("this node is behind"))?;
        self.replica.admit(&closed)?;
        let export = self.replica.db().export(&[txn::lasting()], closed.ts).await?;
        Work::run(move |work| {
            let span = |it: &proto::Span| Span { lo: it.lo.to_vec(), hi: it.hi.to_vec() };
            let (opened, spans) =
                (self.open(work, &request)?, Vec::from_iter(request.spans.iter().map(span)));
            let share =
                Share { number: request.number as usize, keys: span(&request.keys.unwrap_or_default()) };
            let source = BackupSource {
                id: &opened.id,
                export: &export,
                spans: &spans,
                parent: opened.parent.as_ref(),
                unchanged: &request.unchanged.iter().map(span).collect(),
            };
            let progress = Mutex::<Progress>::default();
            let parts = write_share(work, &opened.repository, &source, &share, &progress)?;
            if self.replica.replacements() != replacements {
                return wrong("this node has installed a snapshot meanwhile");
            }
            tracing::info!(
                id = opened.id.0,
                parts = parts.len(),
                "this node has written a share of a backup"
            );
            let entries_read = progress.lock().entries_read;
            Ok(Written { parts: parts.into_iter().map(encode).collect(), entries_read, error: None })
        })
        .await
    }

    fn open(&self, work: &Work, request: &proto::Share) -> Result<Arc<Opened>> {
        if let Some(last) = self.last.lock().clone().filter(|last| last.id.0 == request.backup) {
            return Ok(last);
        }
        let node = self.node.clone();
        let repository = Repository::open(work, &place_of(request))?.for_source(move || node.format());
        let Some(id) = BackupId::parse(&request.backup).filter(|_| repository.id.0 == request.repository)
        else {
            return wrong("this node finds other backups at the location");
        };
        let read = |parent: &String| {
            let name = BackupId(parent.clone()).manifest_file();
            contents::manifest(&repository, &name, &repository.get(work, &name)?)
        };
        let parent = request.parent.as_ref().map(read).transpose()?;
        Ok(self.last.lock().insert(Arc::new(Opened { id, repository, parent })).clone())
    }
}

fn place_of(request: &proto::Share) -> RepositoryConfig {
    RepositoryConfig { location: request.location.clone(), passphrase_file: request.passphrase_file.clone() }
}

fn encode(Part { first, number, entries, bytes }: Part) -> proto::Part {
    proto::Part { first: first.0.into(), number: number.unwrap_or(0) as u64, entries, bytes }
}
