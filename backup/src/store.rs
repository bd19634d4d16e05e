//! Files by name at a `location`: in a `directory`, or in an object store. Files are written atomically.

mod directory;
mod federation;
mod location;

pub(crate) use location::Location;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, PutPayload};
use storage::Ts;

use crate::{Error, Result, Work};

/// Retries of a write that the object store rejects with a conflict. The backoff doubles: three seconds in all.
const MAX_CONFLICT_RETRIES: u32 = 6;
const CONFLICT_BACKOFF: Duration = Duration::from_millis(50);

/// See the module documentation.
pub(crate) struct Store {
    name: String,
    kind: StoreKind,
}

enum StoreKind {
    Directory(PathBuf),
    Bucket(Arc<dyn ObjectStore>),
}

#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// By the store's clock.
    pub(crate) written: Ts,
}

impl Store {
    pub(crate) fn open(location: &Location) -> Result<Store> {
        let kind = match location {
            Location::Directory(path) => StoreKind::Directory(path.clone()),
            Location::Bucket(bucket) => {
                let prefix = Path::parse(&bucket.prefix).map_err(|error| Error::Wrong(error.to_string()))?;
                StoreKind::Bucket(Arc::new(PrefixStore::new(bucket.connect()?, prefix)))
            }
        };
        Ok(Store { name: location.name(), kind })
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// A file as messages call it.
    pub(crate) fn show(&self, file: &str) -> String {
        format!("{}/{file}", self.name)
    }

    /// Durable on return. With `PutMode::Create` a file that is there stays as it is.
    pub(crate) fn put(&self, work: &Work, file: &str, bytes: Vec<u8>, mode: PutMode) -> Result<()> {
        work.check()?;
        match &self.kind {
            StoreKind::Directory(root) => directory::put(&root.join(file), &bytes, mode == PutMode::Create),
            StoreKind::Bucket(bucket) => work.wait(async {
                let written = put_object(bucket, &Path::from(file), bytes.into(), mode).await;
                written.map_err(|error| self.failed("write", file, error))
            }),
        }
    }

    /// `None` for each that is not there. An object store gets the requests for all of them at once.
    pub(crate) fn get(&self, work: &Work, files: &[&str]) -> Result<Vec<Option<Vec<u8>>>> {
        work.check()?;
        let bucket = match &self.kind {
            StoreKind::Directory(root) => {
                return files.iter().map(|file| directory::get(&root.join(file))).collect();
            }
            StoreKind::Bucket(bucket) => bucket,
        };
        let get = async |file: &&str| {
            let read = async { bucket.get(&Path::from(*file)).await?.bytes().await };
            match read.await {
                Ok(bytes) => Ok(Some(bytes.into())),
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                Err(error) => Err(self.failed("read", file, error)),
            }
        };
        work.wait(futures::future::try_join_all(files.iter().map(get)))
    }

    /// All files below a directory, in any order.
    pub(crate) fn list(&self, work: &Work, directory: &str) -> Result<Vec<Listed>> {
        work.check()?;
        match &self.kind {
            StoreKind::Directory(root) => {
                let mut found = vec![];
                directory::list(root, directory, &mut found).map(|()| found)
            }
            StoreKind::Bucket(bucket) => {
                let listed = bucket.list(Some(&Path::from(directory))).map_ok(|object| Listed {
                    name: object.location.to_string(),
                    bytes: object.size,
                    written: Ts::from_millis(object.last_modified.timestamp_millis().max(0) as u64),
                });
                work.wait(listed.map_err(|error| self.failed("list", directory, error)).try_collect())
            }
        }
    }

    /// One that is gone already is no error.
    pub(crate) fn remove(&self, work: &Work, files: &[&str]) -> Result<()> {
        let bucket = match &self.kind {
            StoreKind::Directory(root) => {
                return files
                    .iter()
                    .try_for_each(|file| work.check().and_then(|()| directory::remove(&root.join(file))));
            }
            StoreKind::Bucket(bucket) => bucket,
        };
        let paths: Vec<_> = files.iter().map(|file| Ok(Path::from(*file))).collect();
        let removed = bucket.delete_stream(stream::iter(paths).boxed()).map(|removed| match removed {
            Ok(_) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("remove files of", "", error)),
        });
        work.wait(removed.try_collect())
    }

    fn failed(&self, op: &'static str, file: &str, source: object_store::Error) -> Error {
        Error::Store { op, file: self.show(file), source: Box::new(source) }
    }
}

/// `object_store` reports every HTTP 409 as `AlreadyExists`, also one that means "not stored, try again".
async fn put_object(
    bucket: &Arc<dyn ObjectStore>,
    path: &Path,
    payload: PutPayload,
    mode: PutMode,
) -> object_store::Result<()> {
    let mut retries = 0;
    loop {
        let source = match bucket.put_opts(path, payload.clone(), mode.clone().into()).await {
            Err(object_store::Error::AlreadyExists { source, .. }) => source,
            result => return result.map(drop),
        };
        if mode == PutMode::Create {
            match bucket.get(path).await {
                Err(object_store::Error::NotFound { .. }) => {}
                found => return found.map(drop),
            }
        }
        if retries == MAX_CONFLICT_RETRIES {
            return Err(object_store::Error::Generic { store: "object store", source });
        }
        tokio::time::sleep(CONFLICT_BACKOFF * (1 << retries)).await;
        retries += 1;
    }
}

#[cfg(test)]
mod tests;
