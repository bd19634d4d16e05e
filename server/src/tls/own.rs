//! The certificates that a node keeps in `certs/`, unless the operator gives it one.
//!
//! | File | Content |
//! |---|---|
//! | `server.crt` | what clients trust: the authority, and during its rotation also the next one |
//! | `server.key` | the key of the authority that signs |
//! | `node.pem` | a line that names the authority and the hosts, then the certificate that the node presents, and its key |
//!
//! In a cluster the first two are copies of the member's credentials. Earlier releases have stored a self-signed certificate there.
//! Clients trust exactly that one, so the node presents it until its cluster has an authority. A certificate that an operator has put
//! there is never replaced.

use super::common_name;
use cluster::net::{SqlAuthority, SqlTrust};
use std::io;
use std::path::{Path, PathBuf};
use storage::vfs::{RealVfs, Vfs, is_encrypted, read_file, replace_file, unless_gone};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

const TRUSTED: &str = "server.crt";
const SIGNING_KEY: &str = "server.key";
const PRESENTED: &str = "node.pem";
/// The common name of the self-signed certificates of earlier releases.
const SELF_SIGNED: &str = "rcgen self signed cert";

/// The contents of `server.crt` and `server.key`.
#[derive(Clone, Default, PartialEq)]
struct Stored {
    certificates: String,
    key: String,
}

pub(super) fn directory(data_dir: &Path) -> PathBuf {
    data_dir.join("certs")
}

pub(super) fn trusted_file(data_dir: &Path) -> PathBuf {
    directory(data_dir).join(TRUSTED)
}

/// Whether a node has made this certificate to sign those of the nodes.
pub(super) fn is_authority(certificate: &[u8]) -> bool {
    common_name(certificate).starts_with(SqlAuthority::NAME_PREFIX)
}

/// The authority that a node has used alone. It goes on if the node founds a cluster.
pub(crate) fn authority(data_dir: &Path) -> io::Result<Option<SqlAuthority>> {
    Ok(Stored::read(&directory(data_dir))?.authority())
}

/// Brings the files up to date, and returns the chain to present and its key, in PEM.
pub(super) fn certificate(data_dir: &Path, hosts: &[String], trust: &SqlTrust) -> io::Result<String> {
    let dir = directory(data_dir);
    let found = Stored::read(&dir)?;
    let stored = found.following(trust)?;
    stored.write(&dir, &found).map_err(io::Error::other)?;
    match stored.authority() {
        Some(authority) => issued(&dir.join(PRESENTED), &authority, hosts),
        None if stored.is_foreign() => Ok(format!("{}\n{}", stored.certificates, stored.key)),
        None => {
            tracing::info!(
                "this node presents the self-signed certificate of an earlier version (docs/operating/access.md)"
            );
            Ok(format!("{}\n{}", stored.blocks().next().unwrap_or_default(), stored.key))
        }
    }
}

/// The certificate stays the same across restarts, because a browser remembers the one that its user has accepted.
fn issued(file: &Path, authority: &SqlAuthority, hosts: &[String]) -> io::Result<String> {
    let name = SqlAuthority::name_of(&authority.key).unwrap_or_default();
    let (heading, last) = (format!("{name} for {}\n", hosts.join(", ")), read(file)?);
    if last.starts_with(&heading) {
        return Ok(last);
    }
    let text = heading + &authority.issue(hosts)?;
    // A node must start on a full disk.
    if let Err(error) = replace_file(&RealVfs, file, text.as_bytes()) {
        tracing::warn!(%error, "the certificate is not stored, so the next start presents another one");
    }
    Ok(text)
}

/// A missing file is empty. One that is not encrypted may be read-only.
fn read(file: &Path) -> io::Result<String> {
    if !file.try_exists()? {
        return Ok(String::new());
    }
    let bytes = match is_encrypted(file) {
        true => read_file(&RealVfs, file).map_err(io::Error::other)?,
        false => std::fs::read(file)?,
    };
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn name_in(block: &str) -> String {
    CertificateDer::from_pem_slice(block.as_bytes()).map(|der| common_name(&der)).unwrap_or_default()
}

impl Stored {
    fn read(dir: &Path) -> io::Result<Stored> {
        Ok(Stored { certificates: read(&dir.join(TRUSTED))?, key: read(&dir.join(SIGNING_KEY))? })
    }

    fn blocks(&self) -> impl Iterator<Item = &str> {
        self.certificates.split_inclusive("-----END CERTIFICATE-----\n")
    }

    fn is_complete(&self) -> bool {
        !self.certificates.is_empty() && !self.key.is_empty()
    }

    fn is_foreign(&self) -> bool {
        let name = name_in(&self.certificates);
        self.is_complete() && name != SELF_SIGNED && !name.starts_with(SqlAuthority::NAME_PREFIX)
    }

    fn authority(&self) -> Option<SqlAuthority> {
        let name = SqlAuthority::name_of(&self.key)?;
        let certificate = self.blocks().find(|block| name_in(block) == name)?;
        Some(SqlAuthority { certificate: certificate.to_owned(), key: self.key.clone() })
    }

    /// What the files are to hold.
    fn following(&self, trust: &SqlTrust) -> io::Result<Stored> {
        let mut next = match &trust.signer {
            _ if self.is_foreign() => return Ok(self.clone()),
            Some(signer) => Stored { certificates: String::new(), key: signer.key.clone() },
            None if self.is_complete() => self.clone(),
            None => {
                SqlAuthority::generate().map(|it| Stored { certificates: it.certificate, key: it.key })?
            }
        };
        for certificate in &trust.certificates {
            if !next.certificates.contains(certificate) {
                next.certificates += certificate;
            }
        }
        Ok(next)
    }

    /// Writes the files that differ from those that were `found`.
    fn write(&self, dir: &Path, found: &Stored) -> storage::Result<()> {
        RealVfs.create_dir_all(dir)?;
        if !found.is_complete() {
            // After a crash, a certificate without its key must not look as if it belonged to the new key.
            unless_gone(RealVfs.remove(&dir.join(TRUSTED)))?;
        }
        if self.key != found.key {
            replace_file(&RealVfs, &dir.join(SIGNING_KEY), self.key.as_bytes())?;
        }
        if self.certificates != found.certificates || !found.is_complete() {
            // `replace_file` alone would write to `server.tmp`, which gets encrypted like the key.
            let staged = dir.join("trusted.crt");
            replace_file(&RealVfs, &staged, self.certificates.as_bytes())?;
            RealVfs.rename(&staged, &dir.join(TRUSTED))?;
            RealVfs.sync_dir(dir)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::Roots;
    use crate::tls::certificate::Purpose;
    use std::fs;
    use tokio_rustls::rustls::pki_types::{ServerName, UnixTime};

    fn presented(dir: &Path, host: &str, trust: &SqlTrust) -> String {
        certificate(dir, &[host.to_owned()], trust).unwrap()
    }

    fn trusted(dir: &Path) -> String {
        fs::read_to_string(trusted_file(dir)).unwrap()
    }

    fn verifies(trusted: &str, presented: &str, host: &str) -> bool {
        let roots = Roots::of(&Vec::from_iter(CertificateDer::pem_slice_iter(trusted.as_bytes()).flatten()));
        let shown = CertificateDer::from_pem_slice(presented.as_bytes()).unwrap();
        let name = ServerName::try_from(host).unwrap();
        roots.verify(&shown, &[], Purpose::Server, Some(&name), UnixTime::now()).is_ok()
    }

    fn store_self_signed(dir: &Path, name: &str) -> String {
        let key = cluster::net::new_tls_key().unwrap();
        let mut params = rcgen::CertificateParams::new(["a".to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        fs::create_dir(directory(dir)).unwrap();
        fs::write(directory(dir).join(TRUSTED), params.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(directory(dir).join(SIGNING_KEY), key.serialize_pem()).unwrap();
        trusted(dir)
    }

    #[test]
    fn a_lone_node_keeps_its_authority_and_follows_its_host_names() {
        let (dir, alone) = (tempfile::tempdir().unwrap(), SqlTrust::default());
        let first = presented(dir.path(), "a", &alone);
        let copy = trusted(dir.path());
        assert!(verifies(&copy, &first, "a") && !verifies(&copy, &first, "b"));
        assert_eq!(presented(dir.path(), "a", &alone), first);
        assert!(verifies(&copy, &presented(dir.path(), "b", &alone), "b"));
        assert_eq!(authority(dir.path()).unwrap().unwrap().certificate, copy);
    }

    #[test]
    fn a_self_signed_certificate_serves_until_the_authority_of_the_cluster_signs() {
        let (dir, next) = (tempfile::tempdir().unwrap(), SqlAuthority::generate().unwrap());
        let old = store_self_signed(dir.path(), SELF_SIGNED);
        assert!(verifies(&old, &presented(dir.path(), "a", &SqlTrust::default()), "a"));

        let trust = SqlTrust { signer: None, certificates: vec![next.certificate.clone()] };
        let (before, both) = (presented(dir.path(), "a", &trust), trusted(dir.path()));
        assert!(verifies(&old, &before, "a") && verifies(&both, &before, "a"));

        let after = presented(dir.path(), "a", &SqlTrust { signer: Some(next.clone()), ..trust });
        assert!(verifies(&both, &after, "a") && !verifies(&old, &after, "a"));
        assert_eq!(trusted(dir.path()), next.certificate);
    }

    #[test]
    fn the_certificate_of_an_operator_is_never_replaced() {
        let (dir, shared) = (tempfile::tempdir().unwrap(), SqlAuthority::generate().unwrap());
        let own = store_self_signed(dir.path(), "db.example.com");
        let trust = SqlTrust { certificates: vec![shared.certificate.clone()], signer: Some(shared) };
        assert!(verifies(&own, &presented(dir.path(), "a", &trust), "a"));
        assert_eq!(trusted(dir.path()), own);
    }
}
