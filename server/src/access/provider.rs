//! Identity providers (`docs/operating/single-sign-on.md`): another system checks the credentials, and the rule's `options` say which.
//!
//! `directory` and `ldap_url` describe an LDAP directory, `ldap` binds to it, and `ldap_health` remembers its silent servers. `issuer`
//! fetches the keys of an OpenID Connect issuer, and `token` checks a JWT against them.
//! Errors are sentences for the log, and never hold a password or a token.

mod directory;
mod issuer;
mod ldap;
mod ldap_health;
mod ldap_url;
mod options;
mod token;
mod trust;

pub(crate) use issuer::{Issuer, KeyCache};
pub(crate) use options::ProviderOptions;

use super::{Method, UserMap};
use directory::Directory;

pub(crate) enum Provider {
    Directory(Directory),
    Issuer(Issuer),
}

pub(crate) enum Denial {
    /// The credentials are wrong.
    Invalid(String),
    /// They could not be checked.
    Unavailable(String),
}

impl Provider {
    /// `None` for a method without a provider. Fails on any option that the method does not use.
    pub(crate) fn parse(method: Method, mut options: ProviderOptions) -> Result<Option<Provider>, String> {
        let provider = match method {
            Method::Ldap => Some(Provider::Directory(Directory::parse(&mut options)?)),
            Method::OAuth | Method::Jwt => Some(Provider::Issuer(Issuer::parse(method, &mut options)?)),
            Method::Trust | Method::Reject | Method::Scram | Method::Md5 | Method::Cert | Method::Peer => {
                None
            }
        };
        options.finish().map(|()| provider)
    }

    /// Checks a password or token of `role`, and returns the name under which the provider knows the client.
    pub(crate) async fn verify(
        &self,
        role: &str,
        map: Option<&UserMap>,
        secret: &str,
        keys: &KeyCache,
    ) -> Result<String, Denial> {
        match self {
            Provider::Directory(directory) => ldap::verify(directory, role, secret).await,
            Provider::Issuer(issuer) => issuer.verify(role, map, secret, keys).await,
        }
    }
}
