//! The certificate authority of the SQL and HTTP ports. It is part of every member's credentials, so one file verifies all nodes.
//!
//! It is separate from the authority of the rpc port, because clients keep a copy of it. Only a rotation that asks for it replaces it.

use std::io;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde::{Deserialize, Serialize};

use super::new_tls_key;

/// Its certificate and its key are in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SqlAuthority {
    pub certificate: String,
    pub key: String,
}

/// What a cluster has decided about the certificates of its SQL ports. It is empty for a node that is alone.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SqlTrust {
    /// `None`: each node signs for itself, as in a cluster that an earlier release has founded.
    pub signer: Option<SqlAuthority>,
    /// The certificates that clients should trust, in PEM. During a rotation these include the next signer's.
    pub certificates: Vec<String>,
}

impl SqlAuthority {
    /// The common name of every such authority begins with this.
    pub const NAME_PREFIX: &str = "PhantomDB authority ";

    pub fn generate() -> io::Result<SqlAuthority> {
        let key = new_tls_key().map_err(io::Error::other)?;
        let certificate = params(&key).self_signed(&key).map_err(io::Error::other)?.pem();
        Ok(SqlAuthority { certificate, key: key.serialize_pem() })
    }

    /// The common name that an authority with this key has. `None`: the text is no key.
    pub fn name_of(key: &str) -> Option<String> {
        KeyPair::from_pem(key).ok().map(|key| name(&key))
    }

    /// Returns a server's certificate for some host names and IP addresses, followed by its new key, in PEM.
    pub fn issue(&self, hosts: &[String]) -> io::Result<String> {
        let issue = || -> Result<String, rcgen::Error> {
            let (own, key) = (KeyPair::from_pem(&self.key)?, new_tls_key()?);
            let mut server = CertificateParams::new(hosts)?;
            server.distinguished_name.push(DnType::CommonName, "PhantomDB node");
            server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            // Python's default checks require it.
            server.use_authority_key_identifier_extension = true;
            Ok(server.signed_by(&key, &Issuer::new(params(&own), own))?.pem() + &key.serialize_pem())
        };
        issue().map_err(io::Error::other)
    }
}

/// Each authority has a name of its own, because OpenSSL tries only one of the trusted certificates that have the same subject.
fn name(key: &KeyPair) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, key.public_key_raw());
    let id = digest.as_ref().iter().take(8).fold(0, |id, byte| (id << 8) | u64::from(*byte));
    format!("{}{id:016x}", SqlAuthority::NAME_PREFIX)
}

fn params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name(key));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}
