//! Mock authentication: the SCRAM exchange for a name that has no password must look like that of a role that has one.
//!
//! A client sees the salt and the iteration count. Verifiers that were imported may have another count or salt length than those
//! made here, so a mock takes both from the stored verifiers. A name keeps its mock while the set of these parameters is the same.

use super::scram::{Parameters, Verifier};
use crate::role::Services;
use parking_lot::Mutex;
use ring::hmac;
use sql::catalog::{CatalogSnapshot, Descriptor};
use sql::session::run::Login;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Those of the verifiers that this server makes.
const DEFAULT_PARAMETERS: Parameters = Parameters { iterations: 4096, salt_length: 16 };
/// Any role can store a verifier for itself. It must not make the logins of mistyped names arbitrarily expensive.
const MAX_ITERATIONS: u32 = 1_000_000;
const MAX_SALT_LENGTH: usize = 256;

/// The parameters of the stored verifiers, cached for one version of the catalog.
#[derive(Default)]
pub(crate) struct MockVerifiers(Mutex<Option<(u64, Arc<BTreeSet<Parameters>>)>>);

impl MockVerifiers {
    fn parameters(&self, version: u64, catalog: Option<&CatalogSnapshot>) -> Arc<BTreeSet<Parameters>> {
        let mut cached = self.0.lock();
        cached.take_if(|(of, _)| *of != version);
        let stored = || catalog.into_iter().flat_map(stored_parameters).collect();
        cached.get_or_insert_with(|| (version, Arc::new(stored()))).1.clone()
    }
}

/// The verifier for the exchange with a client. The mock is made for every name, so that the timing reveals nothing either.
pub(super) fn verifier(services: &Services, name: &str, login: &Login) -> Verifier {
    // Roles are the same in all databases.
    let (version, catalog) = (services.sql.catalog.last_published(), services.sql.catalog.all().pop());
    let parameters = services.mock_verifiers.parameters(version, catalog.as_deref());
    let mock = mock(&services.mock_secret, name, &parameters);
    // A password keeps its salt when it expires.
    let expired =
        || Verifier::parse(catalog.as_ref()?.role(name)?.verifier.as_ref()?).map(Verifier::disabled);
    login.verifier().and_then(Verifier::parse).or_else(expired).unwrap_or(mock)
}

fn stored_parameters(catalog: &CatalogSnapshot) -> impl Iterator<Item = Parameters> {
    let verifiers = catalog.objects().filter_map(|object| match &**object {
        Descriptor::Role(role) => Verifier::parse(role.verifier.as_ref()?),
        _ => None,
    });
    verifiers
        .map(|verifier| verifier.parameters())
        .filter(|it| it.iterations <= MAX_ITERATIONS && it.salt_length <= MAX_SALT_LENGTH)
}

fn mock(secret: &[u8], name: &str, parameters: &BTreeSet<Parameters>) -> Verifier {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
    // No name has a zero byte, so no client can request the hash of another name's suffix.
    let hash = |suffix: &str| hmac::sign(&key, [name, suffix].concat().as_bytes()).as_ref().to_vec();
    // Rendezvous hashing: new parameters change the mocks of few names.
    let chosen = parameters.iter().max_by_key(|it| hash(&format!("\0{}:{}", it.iterations, it.salt_length)));
    let Parameters { iterations, salt_length } = chosen.copied().unwrap_or(DEFAULT_PARAMETERS);
    let salt = (0..).flat_map(|block| hash(&"\0".repeat(block))).take(salt_length).collect();
    Verifier::mock(iterations, salt)
}
