//! The chain from a peer's certificate to a trusted root, checked by OpenSSL's rules, which libpq and PostgreSQL apply.
//!
//! The rules of the web, which rustls applies, differ in both directions. They refuse certificates of version 1 and an authority's
//! certificate as a peer's, which are what PostgreSQL's manual makes. They also trust a root that has expired or is no authority.
//!
//! As with OpenSSL's option `-partial_chain`, a chain may end in a trusted intermediate authority. That trusts less than its root would.

use super::certificate::{Certificate, Purpose};
use super::{TlsError, certificates, fault};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, OtherError, RootCertStore};
use std::path::Path;
use std::sync::{Arc, LazyLock};

/// A chain has at most so many authorities, and no more of those that a peer sends are read. This bounds the signatures to check.
const MAX_AUTHORITIES: usize = 10;

/// Trusted roots, and intermediate authorities that peers need not send.
#[derive(Debug)]
pub(crate) struct Roots(Vec<Certificate>);

#[derive(thiserror::Error)]
#[error("one of its issuers is not allowed to sign it")]
struct NotAnAuthority;

/// rustls prints the cause of an error with `Debug`.
impl std::fmt::Debug for NotAnAuthority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(self, f)
    }
}

impl Roots {
    pub(crate) fn read(file: &Path) -> Result<Arc<Roots>, TlsError> {
        let roots = Roots::of(&certificates(file)?);
        if roots.0.is_empty() {
            return Err(fault(file, "no valid certificate in it"));
        }
        Ok(Arc::new(roots))
    }

    /// The first call reads the operating system's files.
    pub(crate) fn of_system() -> Arc<Roots> {
        static ROOTS: LazyLock<Arc<Roots>> =
            LazyLock::new(|| Arc::new(Roots::of(&rustls_native_certs::load_native_certs().certs)));
        ROOTS.clone()
    }

    /// A bundle stays usable if some of its certificates cannot be parsed.
    pub(super) fn of(certificates: &[CertificateDer<'_>]) -> Roots {
        Roots(certificates.iter().filter_map(|der| Certificate::parse(der).ok()).collect())
    }

    pub(super) fn to_store(&self) -> RootCertStore {
        store(&self.0)
    }

    /// `sent` are the certificates that the peer has sent after its own. With a `host`, the certificate must also name that.
    pub(super) fn verify(
        &self,
        peer: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        purpose: Purpose,
        host: Option<&ServerName<'_>>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let sent: Result<Vec<_>, _> = sent.iter().take(MAX_AUTHORITIES).map(Certificate::parse).collect();
        let (peer, sent) = (Certificate::parse(peer)?, sent?);
        let authorities = self.authorities_of(&peer, &sent, now)?;
        peer.check_in_chain(purpose, now)?;
        if !peer.may_identify(purpose) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        for (below, authority) in authorities.iter().enumerate() {
            authority.check_in_chain(purpose, now)?;
            if !authority.may_issue(below) {
                return Err(CertificateError::Other(OtherError(Arc::new(NotAnAuthority))).into());
            }
        }
        if let Some(host) = host.filter(|host| !peer.is_for(host)) {
            let (expected, presented) = (host.to_owned(), peer.names());
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        check_name_constraints(&peer, &authorities, purpose, host, now)
    }

    /// Returns the peer's issuer, then that one's, up to the last trusted one. A self-signed peer has none, and must be trusted itself.
    fn authorities_of<'c>(
        &'c self,
        peer: &'c Certificate,
        mut sent: &'c [Certificate],
        now: UnixTime,
    ) -> Result<Vec<&'c Certificate>, CertificateError> {
        let (mut last, mut authorities) = (peer, vec![]);
        while !last.is_self_signed() && authorities.len() < MAX_AUTHORITIES {
            // A renewed authority has the name and the key of the expired one.
            let issuer_among = |all: &'c [Certificate]| {
                all.iter().filter(|it| last.is_signed_by(it)).min_by_key(|it| it.check_validity(now).is_err())
            };
            let trusted = issuer_among(&self.0);
            if trusted.is_some() {
                // Above a trusted certificate, OpenSSL looks only at trusted ones.
                sent = &[];
            }
            let Some(issuer) = trusted.or_else(|| issuer_among(sent)) else { break };
            last = issuer;
            authorities.push(last);
        }
        let may_end = last.is_self_signed() || !authorities.is_empty();
        let is_trusted = may_end && self.0.iter().any(|trusted| trusted.der == last.der);
        if is_trusted { Ok(authorities) } else { Err(CertificateError::UnknownIssuer) }
    }
}

/// rustls checks these. So below an authority with name constraints, a certificate must meet the rules of the web as well.
fn check_name_constraints(
    peer: &Certificate,
    authorities: &[&Certificate],
    purpose: Purpose,
    host: Option<&ServerName<'_>>,
    now: UnixTime,
) -> Result<(), Error> {
    let are_constrained = authorities.iter().any(|authority| authority.constrains_names());
    let Some((root, between)) = authorities.split_last().filter(|_| are_constrained) else { return Ok(()) };
    let (roots, provider) = (store([*root]), cluster::net::crypto_provider());
    let between = Vec::from_iter(between.iter().map(|authority| authority.der.clone()));
    match purpose {
        Purpose::Server => {
            let (peer, all) =
                (ParsedCertificate::try_from(&peer.der)?, provider.signature_verification_algorithms.all);
            verify_server_cert_signed_by_trust_anchor(&peer, &roots, &between, now, all)?;
            host.map_or(Ok(()), |host| verify_server_name(&peer, host))
        }
        Purpose::Client => {
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
            let verifier = verifier.map_err(|_| CertificateError::UnknownIssuer)?;
            verifier.verify_client_cert(&peer.der, &between, now).map(drop)
        }
    }
}

fn store<'c>(certificates: impl IntoIterator<Item = &'c Certificate>) -> RootCertStore {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates.into_iter().map(|certificate| certificate.der.clone()));
    store
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// `make NAME ISSUER EXTENSION…` takes its common name from NAME, up to a dot. Without extensions it makes version 1.
    const CERTIFICATES: &str = r#"
        set -e
        make() {
            name=$1 issuer=$2
            shift 2
            printf '%s\n' "$@" > extensions
            [ $name = $issuer ] && signer="-signkey $name.key" || signer="-CA $issuer -CAkey $issuer.key -CAcreateserial"
            openssl req -new -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=${name%.*} -keyout $name.key |
                openssl x509 -req -days ${days:-2} $signer ${1:+-extfile extensions} -out $name
        }
        ca=basicConstraints=CA:TRUE
        make root root $ca; make root.other root.other $ca; make self self $ca; make self.other self.other $ca
        make leaf root; make middle root $ca; make deep middle; make below-leaf leaf
        make v1 v1; make below-v1 v1
        make plain plain basicConstraints=CA:FALSE; make below-plain plain
        make no-signing root $ca keyUsage=digitalSignature; make below-no-signing no-signing
        make short short $ca,pathlen:0; make too-long short $ca; make below-too-long too-long
        make client root extendedKeyUsage=clientAuth; make crl root keyUsage=cRLSign
        make critical root 1.2.3.4=critical,ASN1:NULL
        make fenced root $ca 'nameConstraints=permitted;DNS:in.example'
        make inside fenced subjectAltName=DNS:db.in.example; make outside fenced subjectAltName=DNS:out.example
        days=-1; make old old $ca; make expired root; days=2; make below-old old
    "#;

    #[test]
    fn a_chain_is_accepted_if_openssl_accepts_it() {
        let dir = tempfile::tempdir().unwrap();
        let run = |script: &str| Command::new("sh").args(["-c", script]).current_dir(&dir).output().unwrap();
        let made = run(CERTIFICATES);
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let read = |names: &str| {
            Vec::from_iter(names.split(' ').flat_map(|name| certificates(&dir.path().join(name)).unwrap()))
        };
        for (trusted, sent, as_server, as_client) in [
            ("self", "self", true, true),
            ("self.other", "self", false, false),
            ("plain", "plain", true, true),
            ("root", "leaf", true, true),
            ("root.other", "leaf root", false, false),
            ("leaf", "leaf", false, false),
            ("root", "deep middle", true, true),
            ("root middle", "deep", true, true),
            ("root", "deep", false, false),
            ("root", "below-leaf leaf", false, false),
            ("v1", "below-v1", true, true),
            ("plain", "below-plain", false, false),
            ("root", "below-no-signing no-signing", false, false),
            ("short", "too-long", true, true),
            ("short", "below-too-long too-long", false, false),
            ("root", "client", false, true),
            ("root", "crl", false, false),
            ("root", "critical", false, false),
            ("root", "inside fenced", true, true),
            ("root", "outside fenced", false, false),
            ("root", "expired", false, false),
            ("old", "below-old", false, false),
        ] {
            let (roots, chain) = (Roots::of(&read(trusted)), read(sent));
            for (purpose, name, is_valid) in
                [(Purpose::Server, "sslserver", as_server), (Purpose::Client, "sslclient", as_client)]
            {
                let ours = roots.verify(&chain[0], &chain[1..], purpose, None, UnixTime::now());
                let theirs = run(&format!(
                    "cat {trusted} > trusted; cat {sent} > sent
                     openssl verify -purpose {name} -trusted trusted -untrusted sent sent"
                ));
                let verdicts = (ours.is_ok(), theirs.status.success());
                assert_eq!(verdicts, (is_valid, is_valid), "{sent} under {trusted} as {name}: {ours:?}");
            }
        }
        let middle = Roots::read(&dir.path().join("middle")).unwrap();
        for (sent, is_valid) in [("deep", true), ("deep middle root", true), ("leaf root", false)] {
            let chain = read(sent);
            let verdict = middle.verify(&chain[0], &chain[1..], Purpose::Client, None, UnixTime::now());
            assert_eq!(verdict.is_ok(), is_valid, "{sent} under an intermediate authority: {verdict:?}");
        }

        let (roots, intact) = (Roots::of(&read("root")), read("middle").remove(0));
        for (at, bit) in (0..intact.len()).flat_map(|at| [(at, 0x01), (at, 0x80)]) {
            let mut damaged = intact.to_vec();
            damaged[at] ^= bit;
            let verdict = roots.verify(&damaged.into(), &[], Purpose::Server, None, UnixTime::now());
            assert!(verdict.is_err(), "byte {at} is not checked");
        }
    }
}
