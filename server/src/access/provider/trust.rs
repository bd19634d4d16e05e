//! How the server knows that it is talking to the provider: by a certificate, or because the provider is on this machine.

use super::ProviderOptions;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

static SYSTEM_AUTHORITIES: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// The file of the option `tls_ca`, or else the system's authorities.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Authorities(Option<PathBuf>);

impl Authorities {
    pub(super) fn parse(options: &mut ProviderOptions) -> Authorities {
        Authorities(options.take("tls_ca").map(PathBuf::from))
    }

    pub(super) async fn client_config(&self) -> Result<ClientConfig, String> {
        let file = self.0.clone();
        let read = tokio::task::spawn_blocking(move || match file {
            Some(file) => crate::tls::certificates(&file).map_err(|error| error.to_string()),
            None => Ok(SYSTEM_AUTHORITIES.clone()),
        });
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(read.await.map_err(|error| error.to_string())??);
        let builder = ClientConfig::builder_with_provider(cluster::net::crypto_provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
        Ok(builder.with_root_certificates(roots).with_no_client_auth())
    }
}

/// `host` is a name or an address, perhaps in brackets.
pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
