//! Channel binding of a login over TLS: the certificate's hash, `tls-server-end-point` of RFC 5929, 4.1. The hash function is
//! the one of the certificate's signature, or SHA-256 where that would be MD5 or SHA-1.

use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};

const SEQUENCE: u8 = 0x30;
const OBJECT_IDENTIFIER: u8 = 0x06;
/// `[0]`, explicitly tagged: the hash function among the parameters of RSASSA-PSS.
const FIRST_PARAMETER: u8 = 0xa0;

/// RSASSA-PSS, which names its hash function in its parameters; without any it is SHA-1.
const RSASSA_PSS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";

/// Object identifiers (DER) of signature algorithms and of hash functions themselves.
const HASHES: [(&[u8], &Algorithm); 13] = [
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x04", &SHA256), // md5WithRSAEncryption
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05", &SHA256), // sha1WithRSAEncryption
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b", &SHA256), // sha256WithRSAEncryption
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c", &SHA384), // sha384WithRSAEncryption
    (b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d", &SHA512), // sha512WithRSAEncryption
    (b"\x2a\x86\x48\xce\x3d\x04\x01", &SHA256),         // ecdsa-with-SHA1
    (b"\x2a\x86\x48\xce\x3d\x04\x03\x02", &SHA256),     // ecdsa-with-SHA256
    (b"\x2a\x86\x48\xce\x3d\x04\x03\x03", &SHA384),     // ecdsa-with-SHA384
    (b"\x2a\x86\x48\xce\x3d\x04\x03\x04", &SHA512),     // ecdsa-with-SHA512
    (b"\x2b\x0e\x03\x02\x1a", &SHA256),                 // SHA-1
    (b"\x60\x86\x48\x01\x65\x03\x04\x02\x01", &SHA256), // SHA-256
    (b"\x60\x86\x48\x01\x65\x03\x04\x02\x02", &SHA384), // SHA-384
    (b"\x60\x86\x48\x01\x65\x03\x04\x02\x03", &SHA512), // SHA-512
];

/// The hash of a certificate (DER). `None`: its signature has no hash function of its own, as Ed25519, and there is
/// nothing that a login could be bound to.
pub(crate) fn certificate_hash(certificate: &[u8]) -> Option<Vec<u8>> {
    let algorithm = hash_function(certificate)?;
    Some(digest(algorithm, certificate).as_ref().to_vec())
}

fn hash_function(certificate: &[u8]) -> Option<&'static Algorithm> {
    let (whole, _) = element(certificate, SEQUENCE)?;
    let (_to_be_signed, rest) = element(whole, SEQUENCE)?;
    let (signature, _) = element(rest, SEQUENCE)?;
    let (name, parameters) = element(signature, OBJECT_IDENTIFIER)?;
    if name != RSASSA_PSS {
        return known(name);
    }
    let named = element(parameters, SEQUENCE).and_then(|(all, _)| element(all, FIRST_PARAMETER));
    let Some((hash, _)) = named else { return Some(&SHA256) };
    let (hash, _) = element(hash, SEQUENCE)?;
    known(element(hash, OBJECT_IDENTIFIER)?.0)
}

fn known(name: &[u8]) -> Option<&'static Algorithm> {
    HASHES.iter().find(|(known, _)| *known == name).map(|(_, algorithm)| *algorithm)
}

/// The content of the element that comes first, if it has that tag, and what follows it.
fn element(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (&[found, length], mut rest) = bytes.split_first_chunk::<2>()?;
    let mut length = usize::from(length);
    if length >= 0x80 {
        let (digits, after) = rest.split_at_checked(length - 0x80)?;
        if digits.len() > 4 {
            return None;
        }
        length = digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit));
        rest = after;
    }
    let content = rest.split_at_checked(length)?;
    (found == tag).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A certificate as far as it is read here: something long, then the signature's algorithm.
    fn signed_by(algorithm: &[u8]) -> Vec<u8> {
        let sequence = |content: &[u8]| {
            let length = u16::try_from(content.len()).unwrap().to_be_bytes();
            [&[SEQUENCE, 0x82], &length[..], content].concat()
        };
        sequence(&[sequence(&[7; 300]), sequence(algorithm), vec![3, 1, 0]].concat())
    }

    #[test]
    fn the_signature_names_the_hash_function() {
        let bits = |algorithm: &[u8]| certificate_hash(&signed_by(algorithm)).map(|hash| hash.len() * 8);
        assert_eq!(bits(b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02"), Some(256));
        assert_eq!(bits(b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03"), Some(384));
        assert_eq!(bits(b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d\x05\x00"), Some(512));
        assert_eq!(bits(b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05\x05\x00"), Some(256), "not SHA-1");
        let pss = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";
        let sha384 = b"\x30\x0f\xa0\x0d\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x02";
        assert_eq!(bits(&[&pss[..], sha384].concat()), Some(384));
        assert_eq!(bits(&[&pss[..], b"\x30\x00"].concat()), Some(256));
        assert_eq!(bits(b"\x06\x03\x2b\x65\x70"), None, "Ed25519");
        assert_eq!(certificate_hash(b"\x30\x84\xff"), None);
    }
}
