//! Channel binding of a login over TLS: the certificate's hash, `tls-server-end-point` of RFC 5929, 4.1. The hash function is
//! the one of the certificate's signature, or SHA-256 where that would be MD5 or SHA-1.

use bcder::Tag;
use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use x509_certificate::X509Certificate;
use x509_certificate::rfc5280::{AlgorithmIdentifier, Certificate};

/// Returns the hash of a certificate in DER. A signature without a hash function, such as Ed25519, gives nothing to bind to.
pub(crate) fn certificate_hash(certificate: &[u8]) -> Option<Vec<u8>> {
    let parsed = Certificate::from(X509Certificate::from_der(certificate).ok()?);
    Some(digest(hash_function(parsed.signature_algorithm)?, certificate).as_ref().to_vec())
}

/// Takes the identifier of a signature algorithm, or of a hash function itself.
fn hash_function(identifier: AlgorithmIdentifier) -> Option<&'static Algorithm> {
    // Each arm lists the signatures with RSA, then those with ECDSA, then the hash functions.
    match identifier.algorithm.to_string().as_str() {
        // MD5 and SHA-1
        "1.2.840.113549.1.1.4" | "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" | "1.3.14.3.2.26" => {
            Some(&SHA256)
        }
        "1.2.840.113549.1.1.11" | "1.2.840.10045.4.3.2" | "2.16.840.1.101.3.4.2.1" => Some(&SHA256),
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" | "2.16.840.1.101.3.4.2.2" => Some(&SHA384),
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" | "2.16.840.1.101.3.4.2.3" => Some(&SHA512),
        // RSASSA-PSS names its hash function in its first parameter, whose default is SHA-1.
        "1.2.840.113549.1.1.10" => {
            let named = identifier.parameters?.decode_partial(|parameters| {
                parameters.take_sequence(|fields| {
                    let hash = fields.take_opt_constructed_if(Tag::CTX_0, AlgorithmIdentifier::take_from)?;
                    fields.skip_all().map(|()| hash)
                })
            });
            match named.ok()? {
                None => Some(&SHA256),
                Some(hash) if hash.algorithm == identifier.algorithm => None,
                Some(hash) => hash_function(hash),
            }
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bcder::Mode;

    #[test]
    fn the_signature_names_the_hash_function() {
        let bits = |content: &[u8]| {
            let sequence = [&[0x30, content.len() as u8], content].concat();
            let identifier = Mode::Der.decode(&sequence[..], AlgorithmIdentifier::take_from).unwrap();
            hash_function(identifier).map(|hash| hash.output_len() * 8)
        };
        assert_eq!(bits(b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02"), Some(256));
        assert_eq!(bits(b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03"), Some(384));
        assert_eq!(bits(b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d\x05\x00"), Some(512));
        assert_eq!(bits(b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05\x05\x00"), Some(256), "not SHA-1");
        let pss = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";
        let sha384 =
            b"\x30\x14\xa0\x0d\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x02\xa2\x03\x02\x01\x30";
        assert_eq!(bits(&[&pss[..], sha384].concat()), Some(384));
        assert_eq!(bits(&[&pss[..], b"\x30\x00"].concat()), Some(256));
        assert_eq!(bits(b"\x06\x03\x2b\x65\x70"), None, "Ed25519");
        assert_eq!(certificate_hash(b"\x30\x84\xff"), None);
    }
}
