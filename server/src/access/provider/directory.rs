//! An LDAP directory, from the options that PostgreSQL has for it.

use super::ldap_url;
use super::options::{BIND_PASSWORD, ProviderOptions};
use super::trust::{Authorities, is_loopback};
use crate::access::Method;
use ldap3::Scope;

pub(super) const USER_NAME: &str = "$username";

pub(crate) struct Directory {
    /// Hosts and ports, tried in this order.
    pub(super) servers: Vec<(String, u16)>,
    pub(super) encryption: Encryption,
    pub(super) authorities: Authorities,
    pub(super) lookup: Lookup,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Encryption {
    None,
    StartTls,
    Tls,
}

/// How a role's name becomes a distinguished name.
pub(super) enum Lookup {
    Affixes { prefix: String, suffix: String },
    Search(Search),
}

pub(super) struct Search {
    pub(super) base: String,
    pub(super) scope: Scope,
    /// Holds [`USER_NAME`].
    pub(super) filter: String,
    /// Both are empty for an anonymous search.
    pub(super) bind_dn: String,
    pub(super) bind_password: String,
}

impl Directory {
    pub(super) fn parse(options: &mut ProviderOptions) -> Result<Directory, String> {
        let scope = ldap_url::expand(options)?;
        let encryption = encryption(options)?;
        let port = match options.take("ldapport") {
            Some(text) => port_number(&text)?,
            None if encryption == Encryption::Tls => 636,
            None => 389,
        };
        let servers = options.require(Method::Ldap, "ldapserver")?;
        let servers =
            servers.split_whitespace().map(|text| server(text, port)).collect::<Result<Vec<_>, _>>()?;
        if encryption == Encryption::None && !servers.iter().all(|(host, _)| is_loopback(host)) {
            return Err("an LDAP server on another machine needs ldaptls=1 or ldapscheme=ldaps".to_owned());
        }
        let (authorities, lookup) = (Authorities::parse(options), lookup(options, scope)?);
        // The word may be the rest of a password that lacks its quotes.
        if options.has_unknown() && matches!(&lookup, Lookup::Search(it) if !it.bind_password.is_empty()) {
            return Err("unrecognized authentication option; quote values with blanks or commas".to_owned());
        }
        Ok(Directory { servers, encryption, authorities, lookup })
    }
}

fn encryption(options: &mut ProviderOptions) -> Result<Encryption, String> {
    match (options.take("ldapscheme").as_deref(), options.take("ldaptls").as_deref()) {
        (None | Some("ldap"), None | Some("0")) => Ok(Encryption::None),
        (None | Some("ldap"), Some("1")) => Ok(Encryption::StartTls),
        (Some("ldaps"), None | Some("0")) => Ok(Encryption::Tls),
        (None | Some("ldap" | "ldaps"), _) => Err("ldaptls must be 0, or 1 with ldapscheme=ldap".to_owned()),
        (Some(other), _) => Err(format!("invalid ldapscheme value: \"{other}\"")),
    }
}

fn port_number(text: &str) -> Result<u16, String> {
    text.parse().ok().filter(|port| *port != 0).ok_or_else(|| format!("invalid LDAP port number: \"{text}\""))
}

/// `host`, `host:port`, an IPv6 address, or `[address]:port`.
fn server(text: &str, default_port: u16) -> Result<(String, u16), String> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, port_number(port)?),
        _ => (text, default_port),
    };
    Ok((host.trim_matches(['[', ']']).to_owned(), port))
}

fn lookup(options: &mut ProviderOptions, scope: Scope) -> Result<Lookup, String> {
    let names = ["ldapbasedn", "ldapbinddn", BIND_PASSWORD, "ldapsearchattribute", "ldapsearchfilter"];
    let search = names.map(|name| options.take(name));
    let (prefix, suffix) = (options.take("ldapprefix"), options.take("ldapsuffix"));
    if prefix.is_some() || suffix.is_some() {
        if search.iter().any(Option::is_some) {
            return Err("cannot mix options for simple bind and search+bind modes".to_owned());
        }
        return Ok(Lookup::Affixes {
            prefix: prefix.unwrap_or_default(),
            suffix: suffix.unwrap_or_default(),
        });
    }
    let [Some(base), bind_dn, bind_password, attribute, filter] = search else {
        return Err("authentication method \"ldap\" requires argument \"ldapbasedn\", \"ldapprefix\", or \
                    \"ldapsuffix\" to be set"
            .to_owned());
    };
    let filter = match (attribute, filter) {
        (Some(_), Some(_)) => {
            return Err("cannot use ldapsearchattribute together with ldapsearchfilter".to_owned());
        }
        (None, Some(filter)) => filter,
        (attribute, None) => format!("({}={USER_NAME})", attribute.as_deref().unwrap_or("uid")),
    };
    // Without the name, one entry's password would open every role.
    if !filter.contains(USER_NAME) || ldap3::parse_filter(&filter).is_err() {
        return Err(format!("\"{filter}\" is not an LDAP search filter with {USER_NAME}"));
    }
    let (bind_dn, bind_password) = (bind_dn.unwrap_or_default(), bind_password.unwrap_or_default());
    Ok(Lookup::Search(Search { base, scope, filter, bind_dn, bind_password }))
}
