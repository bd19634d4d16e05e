//! The URL that a server prints, with which a client on the same machine verifies the server's certificate.

use super::certificate::Certificate;
use super::{Roots, certificates, own};
use crate::config::{Authentication, Config};
use crate::start::reachable;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use rustls::pki_types::ServerName;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// `ports` are the SQL ports of one or several nodes, the first of which has `data_dir`.
pub(crate) fn connect_url(
    config: &Config,
    data_dir: &Path,
    ports: &[SocketAddr],
    password: Option<&str>,
) -> String {
    let addresses = Vec::from_iter(ports.iter().copied().map(reachable));
    let (host, parameters) = match (config.authentication, &config.tls_files) {
        (Authentication::Trust, _) => (None, "sslmode=disable".to_owned()),
        (Authentication::Password, Some((file, _))) => verification(file, &addresses),
        (Authentication::Password, None) => verification(&own::trusted_file(data_dir), &addresses),
    };
    let hosts = addresses.iter().map(|address| match &host {
        Some(host) => format!("{host}:{}", address.port()),
        None => address.to_string(),
    });
    let password = password.map(|password| format!(":{password}")).unwrap_or_default();
    format!("postgresql://postgres{password}@{}/postgres?{parameters}", Vec::from_iter(hosts).join(","))
}

/// Returns the host to use in place of the addresses, and the parameters. `file` has the server's chain, or the cluster's authority.
fn verification(file: &Path, addresses: &[SocketAddr]) -> (Option<String>, String) {
    let first = certificates(file).ok().and_then(|all| Certificate::parse(all.first()?).ok());
    // The node makes its own certificate for its addresses.
    let given = first.filter(|certificate| !own::is_authority(&certificate.der));
    let (host, mode) = match given {
        Some(given) if !addresses.iter().all(|address| given.is_for(&address.ip().into())) => {
            let host = host_of(&given);
            // A certificate may have only a wildcard, or no host at all.
            let mode = if host.is_some() { "verify-full" } else { "verify-ca" };
            (host, mode)
        }
        _ => (None, "verify-full"),
    };
    // If the file lacks the root, the client must already trust it.
    let root = std::path::absolute(file).ok().filter(|file| Roots::read(file).is_ok());
    let root =
        root.map(|file| format!("&sslrootcert={}", percent_encode(file.as_os_str().as_bytes(), ESCAPED)));
    (host, format!("sslmode={mode}{}", root.unwrap_or_default()))
}

/// Returns a host that the certificate is valid for, as a URL spells it.
fn host_of(certificate: &Certificate) -> Option<String> {
    let is_valid =
        |name: &String| ServerName::try_from(name.as_str()).is_ok_and(|it| certificate.is_for(&it));
    let host = std::iter::once("localhost".to_owned()).chain(certificate.names()).find(is_valid)?;
    Some(if matches!(host.parse(), Ok(IpAddr::V6(_))) { format!("[{host}]") } else { host })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_one_that_the_certificate_names() {
        let (dir, key) = (tempfile::tempdir().unwrap(), cluster::net::new_tls_key().unwrap());
        let (file, addresses) = (dir.path().join("a b&c"), [SocketAddr::from(([127, 0, 0, 1], 1))]);
        for (names, host, mode) in [
            ("db.example 127.0.0.1", None, "verify-full"),
            ("db.example localhost", Some("localhost"), "verify-full"),
            ("*.example db.example", Some("db.example"), "verify-full"),
            ("*.example", None, "verify-ca"),
        ] {
            let params = rcgen::CertificateParams::new(Vec::from_iter(names.split(' ').map(str::to_owned)));
            std::fs::write(&file, params.unwrap().self_signed(&key).unwrap().pem()).unwrap();
            let (named, parameters) = verification(&file, &addresses);
            assert_eq!(named.as_deref(), host, "{names}");
            assert!(parameters.starts_with(&format!("sslmode={mode}&sslrootcert=/")), "{parameters}");
            assert!(parameters.ends_with("/a%20b%26c"), "{parameters}");
        }
    }
}
