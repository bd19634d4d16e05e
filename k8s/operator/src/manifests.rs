//! Renders a resource's objects: a `pod` with the user's `overlay`, and the `supporting` ones.

mod overlay;
mod pod;
mod supporting;

pub(crate) use pod::{BACKUP_PASSPHRASE_FILE, CONTAINER, RPC_PORT, SQL_PORT, pod};
pub(crate) use supporting::{
    claim, claim_size, client_service, disruption_budget, event, headless_service, is_current, secret,
};

/// An annotation with the digest of what an object was rendered from.
pub(crate) const REVISION: &str = "phantomdb.io/revision";
/// An annotation with [`decision::Claim::predecessor`].
pub(crate) const PREDECESSOR: &str = "phantomdb.io/predecessor";
/// An annotation with the `--locality` of a scheduled pod, for which `locality.sh` waits.
pub(crate) const LOCALITY: &str = "phantomdb.io/locality";
