//! One X.509 certificate of any version (RFC 5280): its key, its names, and the extensions that OpenSSL acts on.

use bcder::decode::{BytesSource, Constructed, Content, DecodeError};
use bcder::{BitString, Mode, OctetString, Oid, Tag};
use bytes::Bytes;
use rustls::CertificateError;
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::IpAddr;
use x509_certificate::X509Certificate;
use x509_certificate::rfc5280::{self, AlgorithmIdentifier, Extension};

/// The bits of the extension `keyUsage`.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_ENCIPHERMENT: u8 = 0x20;
const KEY_AGREEMENT: u8 = 0x08;
const KEY_CERT_SIGN: u8 = 0x04;

type Decoded<T> = Result<T, DecodeError<Infallible>>;

/// The end of a connection that presents a certificate.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Server,
    Client,
}

#[derive(Debug)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    parsed: X509Certificate,
    extensions: Extensions,
}

/// `None` stands for an extension that the certificate lacks.
#[derive(Debug, Default)]
struct Extensions {
    is_authority: Option<bool>,
    /// The number of further authorities that may follow this one.
    path_length: Option<u32>,
    key_usage: Option<u8>,
    extended_key_usage: Option<Vec<String>>,
    netscape_type: Option<u8>,
    key_id: Option<Bytes>,
    issuer_key_id: Option<Bytes>,
    host_names: Vec<String>,
    addresses: Vec<IpAddr>,
    constrains_names: bool,
    has_unknown_critical: bool,
}

impl Certificate {
    pub(super) fn parse(der: &CertificateDer<'_>) -> Result<Certificate, CertificateError> {
        let parsed = X509Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
        let (mut extensions, mut seen) = (Extensions::default(), BTreeSet::new());
        for extension in parsed.iter_extensions() {
            let read =
                Mode::Ber.decode(extension.value.to_bytes(), |value| extensions.read(extension, value));
            if read.is_err() || !seen.insert(extension.id.0.clone()) {
                return Err(CertificateError::BadEncoding);
            }
        }
        Ok(Certificate { der: der.clone().into_owned(), parsed, extensions })
    }

    /// Returns `None` for a kind of key that we cannot verify signatures with.
    pub(super) fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'static>> {
        let algorithms = cluster::net::crypto_provider().signature_verification_algorithms.all;
        let kind = algorithms.iter().find(|algorithm| self.has_key_for(**algorithm))?.public_key_alg_id();
        Some(rustls::sign::public_key_to_spki(&kind, self.parsed.public_key_data()))
    }

    fn has_key_for(&self, algorithm: &dyn SignatureVerificationAlgorithm) -> bool {
        *algorithm.public_key_alg_id()
            == *content(&self.parsed.tbs_certificate().subject_public_key_info.algorithm)
    }

    /// Whether this certificate's key has made the signature.
    pub(super) fn verifies(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        self.has_key_for(algorithm)
            && algorithm.verify_signature(&self.parsed.public_key_data(), message, signature).is_ok()
    }

    /// Compares only the names and the identifiers of the keys.
    fn names_as_issuer(&self, issuer: &Certificate) -> bool {
        let ids = self.extensions.issuer_key_id.as_ref().zip(issuer.extensions.key_id.as_ref());
        self.parsed.issuer_name() == issuer.parsed.subject_name()
            && ids.is_none_or(|(named, own)| named == own)
    }

    /// The signature of such a certificate proves nothing, so it is not checked.
    pub(super) fn is_self_signed(&self) -> bool {
        self.names_as_issuer(self)
    }

    pub(super) fn is_signed_by(&self, issuer: &Certificate) -> bool {
        let whole: &rfc5280::Certificate = self.parsed.as_ref();
        let (named, signed) = (&whole.signature_algorithm, &whole.tbs_certificate);
        let Some(message) = signed.raw_data.as_ref().filter(|_| self.names_as_issuer(issuer)) else {
            return false;
        };
        let (id, signature) = (content(named), whole.signature.octet_bytes());
        let algorithms = cluster::net::crypto_provider().signature_verification_algorithms.all;
        *named == signed.signature
            && whole.signature.unused() == 0
            && algorithms
                .iter()
                .any(|it| *it.signature_alg_id() == *id && issuer.verifies(*it, message, &signature))
    }

    pub(super) fn check_validity(&self, time: UnixTime) -> Result<(), CertificateError> {
        let unix = |seconds: i64| {
            UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds.try_into().unwrap_or(0)))
        };
        let not_before = unix(self.parsed.validity_not_before().timestamp());
        let not_after = unix(self.parsed.validity_not_after().timestamp());
        if time < not_before {
            return Err(CertificateError::NotValidYetContext { time, not_before });
        }
        if time >= not_after { Err(CertificateError::ExpiredContext { time, not_after }) } else { Ok(()) }
    }

    /// Checks what holds for the peer's certificate and for each authority above it.
    pub(super) fn check_in_chain(&self, purpose: Purpose, now: UnixTime) -> Result<(), CertificateError> {
        let needed = match purpose {
            Purpose::Server => "1.3.6.1.5.5.7.3.1",
            Purpose::Client => "1.3.6.1.5.5.7.3.2",
        };
        if self.extensions.has_unknown_critical {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
        if self.extensions.extended_key_usage.as_ref().is_some_and(|all| all.iter().all(|it| it != needed)) {
            return Err(CertificateError::InvalidPurpose);
        }
        self.check_validity(now)
    }

    /// Whether a peer may present it as its own. An authority's certificate qualifies too.
    pub(super) fn may_identify(&self, purpose: Purpose) -> bool {
        let (usages, netscape_type) = match purpose {
            Purpose::Server => (DIGITAL_SIGNATURE | KEY_ENCIPHERMENT | KEY_AGREEMENT, 0x40),
            Purpose::Client => (DIGITAL_SIGNATURE | KEY_AGREEMENT, 0x80),
        };
        allows(self.extensions.key_usage, usages) && allows(self.extensions.netscape_type, netscape_type)
    }

    /// Whether it may sign in a chain that has so many other authorities below it.
    pub(super) fn may_issue(&self, authorities_below: usize) -> bool {
        let Extensions { is_authority, path_length, key_usage, .. } = self.extensions;
        let is_version_1 = self.parsed.tbs_certificate().version.is_none();
        let is_old_root = || self.is_self_signed() && (is_version_1 || key_usage.is_some());
        is_authority.unwrap_or_else(is_old_root)
            && allows(key_usage, KEY_CERT_SIGN)
            && path_length.is_none_or(|most| authorities_below <= most as usize)
    }

    pub(super) fn constrains_names(&self) -> bool {
        self.extensions.constrains_names
    }

    /// Returns the alternative names of hosts, the addresses and the common name, in this order.
    pub(super) fn names(&self) -> Vec<String> {
        let Extensions { host_names, addresses, .. } = &self.extensions;
        let alternatives = host_names.iter().cloned().chain(addresses.iter().map(IpAddr::to_string));
        alternatives.chain(self.parsed.subject_common_name()).collect()
    }

    /// Follows libpq (PostgreSQL 15, 34.19.1): the common name counts unless there is an alternative name of the host's kind.
    pub(super) fn is_for(&self, host: &ServerName<'_>) -> bool {
        let (Extensions { host_names, addresses, .. }, host) = (&self.extensions, host.to_str());
        let address = host.parse::<IpAddr>().ok();
        let has_alternative = if address.is_some() { !addresses.is_empty() } else { !host_names.is_empty() };
        let common_name = self.parsed.subject_common_name().filter(|_| !has_alternative);
        address.is_some_and(|address| addresses.contains(&address))
            || host_names.iter().chain(&common_name).any(|name| covers(name, &host))
    }
}

impl Extensions {
    fn read(&mut self, extension: &Extension, value: &mut Constructed<BytesSource>) -> Decoded<()> {
        let first_byte = |bits: BitString| bits.octets().next().unwrap_or(0);
        match extension.id.to_string().as_str() {
            "2.5.29.14" => self.key_id = Some(OctetString::take_from(value)?.to_bytes()),
            "2.5.29.15" => self.key_usage = Some(first_byte(BitString::take_from(value)?)),
            "2.5.29.17" => value.take_sequence(|names| self.read_alternative_names(names))?,
            "2.5.29.19" => value.take_sequence(|fields| {
                self.is_authority = Some(fields.take_opt_bool()?.unwrap_or(false));
                self.path_length = fields.take_opt_u32()?;
                Ok(())
            })?,
            "2.5.29.30" => self.constrains_names = true,
            "2.5.29.35" => value.take_sequence(|fields| {
                self.issuer_key_id = fields.take_opt_primitive_if(Tag::CTX_0, |id| id.take_all())?;
                fields.skip_all()
            })?,
            "2.5.29.37" => value.take_sequence(|purposes| {
                let all = self.extended_key_usage.insert(vec![]);
                while let Some(purpose) = Oid::take_opt_from(purposes)? {
                    all.push(purpose.to_string());
                }
                Ok(())
            })?,
            "2.16.840.1.113730.1.1" => self.netscape_type = Some(first_byte(BitString::take_from(value)?)),
            // By default OpenSSL neither fetches revocation lists nor enforces policies.
            "2.5.29.31" | "2.5.29.32" | "2.5.29.33" | "2.5.29.36" | "2.5.29.54" => {}
            _ => self.has_unknown_critical |= extension.critical == Some(true),
        }
        Ok(())
    }

    fn read_alternative_names(&mut self, names: &mut Constructed<BytesSource>) -> Decoded<()> {
        let read = |tag: Tag, name: &mut Content<BytesSource>| match name {
            Content::Primitive(name) => name.take_all().map(|bytes| (tag, bytes)),
            Content::Constructed(name) => name.skip_all().map(|()| (tag, Bytes::new())),
        };
        while let Some((tag, bytes)) = names.take_opt_value(read)? {
            if tag == Tag::CTX_2 {
                self.host_names.push(String::from_utf8_lossy(&bytes).into_owned());
            } else if tag == Tag::ctx(7) {
                let address = <[u8; 4]>::try_from(&bytes[..])
                    .map(IpAddr::from)
                    .or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from));
                self.addresses.push(address.map_err(|_| names.content_err("malformed address"))?);
            }
        }
        Ok(())
    }
}

/// A missing extension allows everything.
fn allows(bits: Option<u8>, any_of: u8) -> bool {
    bits.is_none_or(|bits| bits & any_of != 0)
}

/// A leading `*.` stands for exactly one label.
fn covers(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.").zip(host.split_once('.')) {
        Some((domain, (_, rest))) => !domain.is_empty() && domain.eq_ignore_ascii_case(rest),
        None => name.eq_ignore_ascii_case(host),
    }
}

/// Returns the fields of an identifier in DER, which is how rustls names an algorithm.
fn content(identifier: &AlgorithmIdentifier) -> Vec<u8> {
    use bcder::encode::{PrimitiveContent, Values};
    let parameters = identifier.parameters.as_ref().map(|it| it.as_slice()).unwrap_or_default();
    [identifier.algorithm.encode_ref().to_captured(Mode::Der).as_slice(), parameters].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_matched_as_libpq_does() {
        let key = cluster::net::new_tls_key().unwrap();
        for (common_name, alternatives, host, is_covered) in [
            ("db", "", "DB", true),
            ("db", "", "db.example", false),
            ("db", "other", "db", false),
            ("db", "10.0.0.1", "db", true),
            ("db", "other 10.0.0.1 ::1", "::1", true),
            ("10.0.0.2", "other", "10.0.0.2", true),
            ("10.0.0.2", "10.0.0.1", "10.0.0.2", false),
            ("*.example", "", "db.example", true),
            ("db", "*.example", "a.db.example", false),
            ("db", "*.example", "example", false),
            ("d*.example", "", "db.example", false),
        ] {
            let alternatives = Vec::from_iter(alternatives.split_whitespace().map(str::to_owned));
            let mut params = rcgen::CertificateParams::new(alternatives).unwrap();
            params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
            let certificate = Certificate::parse(params.self_signed(&key).unwrap().der()).unwrap();
            let name = ServerName::try_from(host).unwrap();
            assert_eq!(certificate.is_for(&name), is_covered, "{host} in {:?}", certificate.names());
        }
    }
}
