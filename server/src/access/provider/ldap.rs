//! Checks a password by an LDAP bind (RFC 4513), on a connection of its own.

use super::Denial;
use super::directory::{Directory, Encryption, Lookup, Search, USER_NAME};
use super::ldap_health::Health;
use super::trust::Authorities;
use futures::FutureExt;
use ldap3::exop::Exop;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, SearchEntry, SearchOptions, StdStream};
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use std::collections::BTreeMap;
use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::Semaphore;
use tokio_rustls::TlsConnector;

/// For all of a login's requests to one server.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The responses hold a few names.
const MAX_RESPONSE_BYTES: u64 = 8 << 10;
const START_TLS: &str = "1.3.6.1.4.1.1466.20037";
/// Asks for entries without their attributes.
const NO_ATTRIBUTES: &str = "1.1";
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const BUSY_OR_UNAVAILABLE: [u32; 2] = [51, 52];

/// Each check takes three file descriptors.
const MAX_CHECKS: usize = 16;
/// Each server has its own permits, so that one that hangs holds up no login by another.
static SERVERS: Mutex<BTreeMap<(String, u16), Arc<Server>>> = Mutex::new(BTreeMap::new());

type Failure = Box<dyn Error + Send + Sync>;
/// The distinguished name, or why the server does not accept the credentials.
type Verdict = Result<String, String>;

struct Server {
    host: String,
    port: u16,
    checks: Semaphore,
    health: Mutex<Health>,
}

/// The first server that gives a verdict decides. Those that are known to be silent are asked last.
pub(super) async fn verify(directory: &Directory, role: &str, password: &str) -> Result<String, Denial> {
    // Such a bind is anonymous, and can succeed.
    if password.is_empty() {
        return Err(Denial::Invalid("the password is empty".to_owned()));
    }
    let (silent, responsive): (Vec<_>, Vec<_>) =
        directory.servers.iter().map(Server::at).partition(|server| server.health.lock().is_silent());
    for server in silent.iter().filter(|server| server.health.lock().claim_probe(Instant::now())) {
        tokio::spawn(server.clone().probe(directory.encryption, directory.authorities.clone()));
    }
    let mut failures = Vec::new();
    for server in responsive.into_iter().chain(silent) {
        let check = |ldap| bind(ldap, &directory.lookup, role, password);
        match server.ask(directory.encryption, &directory.authorities, check).await {
            Ok(verdict) => return verdict.map_err(Denial::Invalid),
            Err(why) => failures.push(format!("LDAP server {}, port {}: {why}", server.host, server.port)),
        }
    }
    Err(Denial::Unavailable(failures.join("; ")))
}

impl Server {
    fn at(address: &(String, u16)) -> Arc<Server> {
        let (host, port) = address.clone();
        let new =
            || Arc::new(Server { host, port, checks: Semaphore::new(MAX_CHECKS), health: Mutex::default() });
        SERVERS.lock().entry(address.clone()).or_insert_with(new).clone()
    }

    /// Finds out by an anonymous bind whether the server responds again. Even a refusal tells that.
    async fn probe(self: Arc<Self>, encryption: Encryption, authorities: Authorities) {
        let bind = |mut ldap: Ldap| async move { ldap.simple_bind("", "").await.map_err(Failure::from) };
        _ = self.ask(encryption, &authorities, bind).await;
    }

    /// Waits for a permit, runs the requests within the timeout, and records the outcome in the server's health.
    async fn ask<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        encryption: Encryption,
        authorities: &Authorities,
        requests: impl FnOnce(Ldap) -> F,
    ) -> Result<T, String> {
        let queued = Instant::now();
        let _permit = self.checks.acquire().await;
        if self.health.lock().was_found_silent_since(queued) {
            return Err("no response to the logins before this one".to_owned());
        }
        let began = Instant::now();
        // ldap3 panics on some malformed responses.
        let asked = AssertUnwindSafe(self.connect(encryption, authorities, requests)).catch_unwind();
        let outcome = match tokio::time::timeout(TIMEOUT, asked).await {
            Ok(Ok(outcome)) => outcome.map_err(|error| error.to_string()),
            Ok(Err(_)) => Err("malformed response".to_owned()),
            Err(_) => Err(format!("no response within {TIMEOUT:?}")),
        };
        match outcome {
            Ok(_) => self.health.lock().record_response(Instant::now()),
            Err(_) => self.health.lock().record_failure(began, Instant::now()),
        }
        outcome
    }

    async fn connect<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        encryption: Encryption,
        authorities: &Authorities,
        requests: impl FnOnce(Ldap) -> F,
    ) -> Result<T, Failure> {
        let mut socket = TcpStream::connect((self.host.as_str(), self.port)).await?;
        socket.set_nodelay(true)?;
        match encryption {
            Encryption::None => return over(socket, requests).await,
            Encryption::StartTls => over(&mut socket, start_tls).await?,
            Encryption::Tls => {}
        }
        let connector = TlsConnector::from(Arc::new(authorities.ldap_config().await?));
        over(connector.connect(ServerName::try_from(self.host.clone())?, socket).await?, requests).await
    }
}

/// Runs requests over a stream. ldap3 gets one end of a socket pair, because it takes only sockets, and reads without a limit.
async fn over<T, F: Future<Output = Result<T, Failure>>>(
    stream: impl AsyncRead + AsyncWrite,
    requests: impl FnOnce(Ldap) -> F,
) -> Result<T, Failure> {
    let (mut near, far) = UnixStream::pair()?;
    let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(far.into_std()?));
    let (connection, ldap) = LdapConnAsync::with_settings(settings, "ldapi:///").await?;
    let (reader, writer) = tokio::io::split(stream);
    let mut bounded = tokio::io::join(reader.take(MAX_RESPONSE_BYTES), writer);
    tokio::select! {
        biased;
        outcome = requests(ldap) => outcome,
        Err(error) = connection.drive() => Err(error.into()),
        Err(error) = tokio::io::copy_bidirectional(&mut near, &mut bounded) => Err(error.into()),
    }
}

async fn start_tls(mut ldap: Ldap) -> Result<(), Failure> {
    ldap.extended(Exop { name: Some(START_TLS.to_owned()), val: None }).await?.success()?;
    Ok(())
}

async fn bind(mut ldap: Ldap, lookup: &Lookup, role: &str, password: &str) -> Result<Verdict, Failure> {
    let name = match lookup {
        Lookup::Affixes { prefix, suffix } => format!("{prefix}{}{suffix}", ldap3::dn_escape(role)),
        Lookup::Search(search) => match find(&mut ldap, search, role).await? {
            Ok(name) => name,
            denied => return Ok(denied),
        },
    };
    match ldap.simple_bind(&name, password).await?.rc {
        0 => Ok(Ok(name)),
        code if BUSY_OR_UNAVAILABLE.contains(&code) => Err(format!("result code {code}").into()),
        code => Ok(Err(format!("the LDAP bind failed with result code {code}"))),
    }
}

async fn find(ldap: &mut Ldap, search: &Search, role: &str) -> Result<Verdict, Failure> {
    ldap.simple_bind(&search.bind_dn, &search.bind_password).await?.success()?;
    let filter = search.filter.replace(USER_NAME, &ldap3::ldap_escape(role));
    let ldap = ldap.with_search_options(SearchOptions::new().sizelimit(2));
    let found = ldap.search(&search.base, search.scope, &filter, vec![NO_ATTRIBUTES.to_owned()]).await?;
    if found.0.len() > 1 || found.1.rc == SIZE_LIMIT_EXCEEDED {
        return Ok(Err("the LDAP search found several entries".to_owned()));
    }
    let name = found.success()?.0.pop().map(|entry| SearchEntry::construct(entry).dn);
    Ok(name.filter(|name| !name.is_empty()).ok_or_else(|| "the LDAP search found no entry".to_owned()))
}
