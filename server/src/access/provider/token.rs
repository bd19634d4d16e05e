//! A signed JSON Web Token (RFC 7519), and the public keys that sign it (RFC 7517).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde_json::{Map, Value};

/// How far the issuer's clock may differ from ours, in seconds.
const CLOCK_SKEW: f64 = 30.0;
/// The first byte of an uncompressed point of an elliptic curve.
const UNCOMPRESSED: u8 = 4;

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Key {
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    kty: String,
    crv: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// Its signature is not checked yet.
pub(super) struct Token<'t> {
    header: Header,
    claims: Claims,
    signed: &'t str,
    signature: Vec<u8>,
}

pub(super) struct Claims(Map<String, Value>);

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

impl Token<'_> {
    /// `None` for anything else, and for a token that needs an extension of the format.
    pub(super) fn parse(text: &str) -> Option<Token<'_>> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: Header = serde_json::from_slice(&decode(header)?).ok()?;
        let claims = Claims(serde_json::from_slice(&decode(claims)?).ok()?);
        header.crit.is_none().then_some(Token { header, claims, signed, signature: decode(signature)? })
    }

    /// The claims, if one of the keys has signed them.
    pub(super) fn verify(&self, keys: &[Key]) -> Option<&Claims> {
        let Header { alg, kid, .. } = &self.header;
        keys.iter()
            .filter(|key| kid.is_none() || key.kid == *kid)
            .filter(|key| key.alg.as_ref().is_none_or(|own| own == alg))
            .filter(|key| key.purpose.as_deref().is_none_or(|purpose| purpose == "sig"))
            .find_map(|key| key.verify(alg, self.signed.as_bytes(), &self.signature))
            .map(|()| &self.claims)
    }
}

impl Key {
    /// Only asymmetric algorithms: with HMAC, the public key would be the secret.
    fn verify(&self, algorithm: &str, message: &[u8], proof: &[u8]) -> Option<()> {
        let rsa = |parameters| {
            // Some issuers write the modulus with a sign byte.
            let n: Vec<u8> = decode(&self.n)?.into_iter().skip_while(|byte| *byte == 0).collect();
            RsaPublicKeyComponents { n, e: decode(&self.e)? }.verify(parameters, message, proof).ok()
        };
        let curve = |algorithm: &'static dyn signature::VerificationAlgorithm, key: Vec<u8>| {
            UnparsedPublicKey::new(algorithm, key).verify(message, proof).ok()
        };
        let point = || Some([vec![UNCOMPRESSED], decode(&self.x)?, decode(&self.y)?].concat());
        match (algorithm, self.kty.as_str(), self.crv.as_str()) {
            ("RS256", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            ("RS384", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            ("RS512", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            ("PS256", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            ("PS384", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA384),
            ("PS512", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA512),
            ("ES256", "EC", "P-256") => curve(&signature::ECDSA_P256_SHA256_FIXED, point()?),
            ("ES384", "EC", "P-384") => curve(&signature::ECDSA_P384_SHA384_FIXED, point()?),
            ("EdDSA", "OKP", "Ed25519") => curve(&signature::ED25519, decode(&self.x)?),
            _ => None,
        }
    }
}

impl Claims {
    pub(super) fn text(&self, claim: &str) -> Option<&str> {
        self.0.get(claim)?.as_str()
    }

    pub(super) fn is(&self, claim: &str, text: &str) -> bool {
        self.0.get(claim).is_some_and(|value| value == text)
    }

    /// Whether the claim is this text, or an array that holds it.
    pub(super) fn includes(&self, claim: &str, text: &str) -> bool {
        let mut items = self.0.get(claim).and_then(Value::as_array).into_iter().flatten();
        self.is(claim, text) || items.any(|item| item == text)
    }

    pub(super) fn is_true(&self, claim: &str) -> bool {
        self.0.get(claim) == Some(&Value::Bool(true)) || self.is(claim, "true")
    }

    /// `now` is in seconds since 1970. A token must expire.
    pub(super) fn is_current(&self, now: f64) -> bool {
        let has_begun = |start: &Value| start.as_f64().is_some_and(|start| start <= now + CLOCK_SKEW);
        self.0.get("exp").and_then(Value::as_f64).is_some_and(|end| now - CLOCK_SKEW < end)
            && self.0.get("nbf").is_none_or(has_begun)
    }
}
