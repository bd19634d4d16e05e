//! An access rule, and how it matches clients.

use super::{ProviderOptions, UserMap};
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct Rule {
    /// Where it begins in its file.
    pub(crate) line: i32,
    pub(super) kind: ConnectionType,
    pub(super) databases: Vec<Name>,
    pub(super) roles: Vec<Name>,
    /// `None`: all addresses, or the Unix socket.
    pub(super) network: Option<Network>,
    pub(crate) method: Method,
    pub(crate) client_cert: Option<ClientCert>,
    pub(crate) options: ProviderOptions,
    pub(crate) map: Option<Arc<UserMap>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionType {
    Local,
    Host,
    HostSsl,
    HostNoSsl,
}

/// An item of a list of databases or of roles.
#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) text: String,
    pub(super) means: Meaning,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Meaning {
    Itself,
    All,
    SameUser,
    SameRole,
    /// `+role`.
    Members,
    /// Connections for physical replication, which are rejected before any rule is consulted.
    Replication,
}

/// Address and mask have the same address family.
#[derive(Clone, Copy, Debug)]
pub(super) struct Network {
    pub(super) address: IpAddr,
    pub(super) mask: IpAddr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Trust,
    Reject,
    Scram,
    /// MD5 for a role that has such a hash, SCRAM for the others.
    Md5,
    Cert,
    Peer,
    Ldap,
    /// A token of an OpenID Connect issuer, by SASL.
    OAuth,
    /// Such a token in place of the password.
    Jwt,
}

/// What a client's certificate has to be, whatever the method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientCert {
    /// Signed by an authority of `--tls-client-ca`.
    VerifyCa,
    /// And its common name is the role's.
    VerifyFull,
}

/// How a client is connected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transport {
    Local,
    Plain(IpAddr),
    Tls(IpAddr),
}

/// A client, by the names that it gives.
#[derive(Clone, Copy)]
pub(crate) struct ClientIdentity<'a> {
    pub(crate) transport: Transport,
    pub(crate) database: &'a str,
    pub(crate) role: &'a str,
}

/// The rules that may match the client, depending on its role memberships. The first match applies.
pub(crate) fn candidates(rules: &[Rule], identity: ClientIdentity<'_>) -> Vec<Rule> {
    let mut found = Vec::new();
    for rule in rules.iter().filter(|rule| rule.fits(identity, |_| true)) {
        let map = rule.map.as_ref().map(|map| Arc::new(map.for_role(identity.role)));
        found.push(Rule { map, ..rule.clone() });
        if rule.fits(identity, |_| false) {
            break;
        }
    }
    found
}

impl Rule {
    pub(crate) fn fits(&self, identity: ClientIdentity<'_>, is_member_of: impl Fn(&str) -> bool) -> bool {
        let has = |names: &[Name], given: &str| {
            names.iter().any(|name| match name.means {
                Meaning::Itself => name.text == given,
                Meaning::All => true,
                Meaning::SameUser => identity.database == identity.role,
                Meaning::SameRole => is_member_of(identity.database),
                Meaning::Members => name.text.strip_prefix('+').is_some_and(&is_member_of),
                Meaning::Replication => false,
            })
        };
        self.is_for(identity.transport)
            && has(&self.databases, identity.database)
            && has(&self.roles, identity.role)
    }

    fn is_for(&self, transport: Transport) -> bool {
        match (self.kind, transport) {
            (ConnectionType::Local, Transport::Local) => true,
            (ConnectionType::Host | ConnectionType::HostNoSsl, Transport::Plain(address))
            | (ConnectionType::Host | ConnectionType::HostSsl, Transport::Tls(address)) => {
                self.network.is_none_or(|network| network.contains(address))
            }
            _ => false,
        }
    }
}

impl Network {
    /// An IPv4 client is the same whether the port is IPv4 or IPv6: `10.0.0.0/8` and `::ffff:10.0.0.0/104` have it, `::/0` has not.
    fn contains(self, client: IpAddr) -> bool {
        use IpAddr::{V4, V6};
        match (self.address, self.mask, client.to_canonical()) {
            (V4(address), V4(mask), V4(client)) => address & mask == client & mask,
            (V6(address), V6(mask), V6(client)) => address & mask == client & mask,
            (V6(address), V6(mask), V4(client)) => {
                (address & mask).to_ipv4_mapped().is_some()
                    && address & mask == client.to_ipv6_mapped() & mask
            }
            _ => false,
        }
    }
}

impl ConnectionType {
    pub(super) const ALL: [ConnectionType; 4] =
        [ConnectionType::Local, ConnectionType::Host, ConnectionType::HostSsl, ConnectionType::HostNoSsl];

    pub(super) fn name(self) -> &'static str {
        match self {
            ConnectionType::Local => "local",
            ConnectionType::Host => "host",
            ConnectionType::HostSsl => "hostssl",
            ConnectionType::HostNoSsl => "hostnossl",
        }
    }
}

impl Method {
    pub(super) const ALL: [Method; 9] = [
        Method::Trust,
        Method::Reject,
        Method::Scram,
        Method::Md5,
        Method::Cert,
        Method::Peer,
        Method::Ldap,
        Method::OAuth,
        Method::Jwt,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Method::Trust => "trust",
            Method::Reject => "reject",
            Method::Scram => "scram-sha-256",
            Method::Md5 => "md5",
            Method::Cert => "cert",
            Method::Peer => "peer",
            Method::Ldap => "ldap",
            Method::OAuth => "oauth",
            Method::Jwt => "jwt",
        }
    }
}

impl ClientCert {
    pub(super) fn option(self) -> &'static str {
        match self {
            ClientCert::VerifyCa => "clientcert=verify-ca",
            ClientCert::VerifyFull => "clientcert=verify-full",
        }
    }
}
