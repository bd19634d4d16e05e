//! The addresses of other nodes' names. A lost node is dialed many times a second, which must not flood DNS.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;

use super::link::{HANDSHAKE_TIMEOUT, within};

/// A node that returns at a new address is found at most this much later.
const TTL: Duration = Duration::from_secs(1);

/// Failures are cached too: the name of a stopped pod does not exist.
type Answer = Result<Vec<SocketAddr>, (io::ErrorKind, String)>;

/// The recent answers by name, each with the monotonic time at which it expires.
#[derive(Default)]
pub(super) struct DnsCache(Mutex<BTreeMap<String, (Duration, Answer)>>);

impl DnsCache {
    /// Awaits `lookup` only if `name` has no recent answer.
    pub(super) async fn resolve(
        &self,
        name: &str,
        now: Duration,
        lookup: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    ) -> io::Result<Vec<SocketAddr>> {
        let cached = self.0.lock().get(name).filter(|(expiry, _)| now < *expiry).cloned();
        let answer = match cached {
            Some((_, answer)) => answer,
            None => {
                let answer = lookup.await.map_err(|error| (error.kind(), error.to_string()));
                let mut answers = self.0.lock();
                answers.retain(|_, (expiry, _)| now < *expiry);
                answers.insert(name.to_owned(), (now + TTL, answer.clone()));
                answer
            }
        };
        answer.map_err(|(kind, message)| io::Error::new(kind, message))
    }
}

pub(super) async fn lookup(name: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(within(HANDSHAKE_TIMEOUT, tokio::net::lookup_host(name)).await?.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn answers_and_failures_last_for_the_ttl() {
        let (cache, addresses) = (DnsCache::default(), vec![SocketAddr::from(([127, 0, 0, 1], 1))]);
        let found = || std::future::ready(Ok(addresses.clone()));
        let missing = || std::future::ready(Err(io::Error::other("no such name")));
        assert!(cache.resolve("a", Duration::ZERO, missing()).await.is_err());
        assert!(cache.resolve("b", TTL / 2, found()).await.is_ok());
        assert!(cache.resolve("a", TTL / 2, found()).await.is_err());
        assert_eq!(cache.resolve("a", TTL, found()).await.unwrap(), addresses);
        assert_eq!(cache.resolve("a", TTL, missing()).await.unwrap(), addresses);
    }
}
