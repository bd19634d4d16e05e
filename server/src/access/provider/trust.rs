//! How the server knows that it is talking to the provider: by a certificate, or because the provider is on this machine.

use super::ProviderOptions;
use crate::tls::{Roots, ServerCheck};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use std::error::Error;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

static SYSTEM_AUTHORITIES: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

type Failure = Box<dyn Error + Send + Sync>;

/// The file of the option `tls_ca`, or else the system's authorities.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Authorities(Option<PathBuf>);

impl Authorities {
    pub(super) fn parse(options: &mut ProviderOptions) -> Authorities {
        Authorities(options.take("tls_ca").map(PathBuf::from))
    }

    /// Verifies a certificate as libpq does under `sslmode=verify-full`.
    pub(super) async fn ldap_config(&self) -> Result<ClientConfig, Failure> {
        let file = self.0.clone();
        let read = tokio::task::spawn_blocking(move || match file {
            Some(file) => Roots::read(&file),
            None => Ok(Roots::of_system()),
        });
        Ok(ServerCheck::ChainAndName(read.await??).into_config()?.with_no_client_auth())
    }

    /// Verifies a certificate by the rules of the web.
    pub(super) async fn https_config(&self) -> Result<ClientConfig, Failure> {
        let file = self.0.clone();
        let read = tokio::task::spawn_blocking(move || match file {
            Some(file) => crate::tls::certificates(&file),
            None => Ok(SYSTEM_AUTHORITIES.clone()),
        });
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(read.await??);
        let builder = ClientConfig::builder_with_provider(cluster::net::crypto_provider());
        Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
    }
}

/// `host` is a name or an address, perhaps in brackets.
pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
