//! This node's rows of `pg_encryption_keys`. They travel like its history.

use cluster::proto::history::{EncryptionKey, Record, record::Body};
use storage::vfs::{EncryptedDir, KeyState, KeyUsage};

/// A node without encryption has one row, so that it cannot be overlooked.
pub(crate) fn key_records(dir: Option<&EncryptedDir>) -> storage::Result<Vec<Record>> {
    let record = |key| Record { body: Some(Body::EncryptionKey(key)), ..Record::default() };
    let Some(dir) = dir else {
        let state = KeyState::Plaintext.name().to_owned();
        return Ok(vec![record(EncryptionKey { state, ..EncryptionKey::default() })]);
    };
    let master_key = dir.keyring().master.id();
    let key = |usage: KeyUsage| EncryptionKey {
        state: usage.state.name().to_owned(),
        master_key: Some(master_key.to_string()),
        data_key: usage.key.map(|key| key.to_string()),
        created: usage.created,
        files: Some(usage.files),
        bytes: Some(usage.bytes),
    };
    Ok(dir.usage()?.into_iter().map(key).map(record).collect())
}
