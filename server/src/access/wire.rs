//! A rule on its way to the leader, as `proxy.proto` has it.

use super::rule::{ClientCert, ConnectionType, Meaning, Method, Name, Network, Rule};
use super::{ProviderOptions, UserMap};
use cluster::proto::proxy::{self as proto, rule};
use sql::shared::Mapping;
use std::sync::Arc;

impl Rule {
    pub(crate) fn to_proto(&self) -> proto::Rule {
        let connection = match self.kind {
            ConnectionType::Local => rule::Connection::Local,
            ConnectionType::Host => rule::Connection::Host,
            ConnectionType::HostSsl => rule::Connection::HostSsl,
            ConnectionType::HostNoSsl => rule::Connection::HostNoSsl,
        };
        let client_cert = match self.client_cert {
            None => rule::ClientCert::NotRequired,
            Some(ClientCert::VerifyCa) => rule::ClientCert::VerifyCa,
            Some(ClientCert::VerifyFull) => rule::ClientCert::VerifyFull,
        };
        let network =
            |it: Network| rule::Network { address: it.address.to_string(), mask: it.mask.to_string() };
        proto::Rule {
            line: self.line,
            connection: connection.into(),
            databases: self.databases.iter().map(encode_name).collect(),
            roles: self.roles.iter().map(encode_name).collect(),
            network: self.network.map(network),
            method: encode_method(self.method).into(),
            client_cert: client_cert.into(),
            options: self.options.0.clone(),
            map: self.map.as_ref().map(|map| encode_map(map, self.method)),
        }
    }

    /// `None` if any value is unknown: a default in its place could admit a client that the rule rejects.
    pub(crate) fn from_proto(sent: proto::Rule) -> Option<Rule> {
        let kind = match rule::Connection::try_from(sent.connection).ok()? {
            rule::Connection::Unspecified => return None,
            rule::Connection::Local => ConnectionType::Local,
            rule::Connection::Host => ConnectionType::Host,
            rule::Connection::HostSsl => ConnectionType::HostSsl,
            rule::Connection::HostNoSsl => ConnectionType::HostNoSsl,
        };
        let client_cert = match rule::ClientCert::try_from(sent.client_cert).ok()? {
            rule::ClientCert::NotRequired => None,
            rule::ClientCert::VerifyCa => Some(ClientCert::VerifyCa),
            rule::ClientCert::VerifyFull => Some(ClientCert::VerifyFull),
        };
        let network = match sent.network {
            Some(it) => Some(Network { address: it.address.parse().ok()?, mask: it.mask.parse().ok()? }),
            None => None,
        };
        Some(Rule {
            line: sent.line,
            kind,
            databases: sent.databases.into_iter().map(decode_name).collect::<Option<_>>()?,
            roles: sent.roles.into_iter().map(decode_name).collect::<Option<_>>()?,
            network,
            method: decode_method(sent.map.as_ref().map_or(sent.method, |map| map.method))?,
            client_cert,
            options: ProviderOptions(sent.options),
            map: sent.map.map(decode_map).map(Arc::new),
        })
    }
}

fn encode_map(map: &UserMap, method: Method) -> proto::UserMap {
    let encode =
        |it: &Mapping| proto::UserMapping { system_name: it.system_name.clone(), role: it.role.clone() };
    let mappings = map.mappings.iter().map(encode).collect();
    proto::UserMap { name: map.name.clone(), mappings, method: encode_method(method).into() }
}

fn decode_map(proto::UserMap { name, mappings, .. }: proto::UserMap) -> UserMap {
    let decode = |proto::UserMapping { system_name, role }| Mapping { map: name.clone(), system_name, role };
    UserMap { mappings: mappings.into_iter().map(decode).collect(), name }
}

fn encode_method(method: Method) -> rule::Method {
    match method {
        Method::Trust => rule::Method::Trust,
        Method::Reject => rule::Method::Reject,
        Method::Scram => rule::Method::Scram,
        Method::Md5 => rule::Method::Md5,
        Method::Cert => rule::Method::Cert,
        Method::Peer => rule::Method::Peer,
        Method::Ldap => rule::Method::Ldap,
        Method::OAuth => rule::Method::Oauth,
        Method::Jwt => rule::Method::Jwt,
    }
}

fn decode_method(sent: i32) -> Option<Method> {
    Method::ALL.into_iter().find(|method| i32::from(encode_method(*method)) == sent)
}

fn encode_name(name: &Name) -> rule::Name {
    let means = match name.means {
        Meaning::Itself => rule::Meaning::Itself,
        Meaning::All => rule::Meaning::All,
        Meaning::SameUser => rule::Meaning::SameUser,
        Meaning::SameRole => rule::Meaning::SameRole,
        Meaning::Members => rule::Meaning::Members,
        Meaning::Replication => rule::Meaning::Replication,
    };
    rule::Name { text: name.text.clone(), means: means.into() }
}

fn decode_name(name: rule::Name) -> Option<Name> {
    let means = match rule::Meaning::try_from(name.means).ok()? {
        rule::Meaning::Unspecified => return None,
        rule::Meaning::Itself => Meaning::Itself,
        rule::Meaning::All => Meaning::All,
        rule::Meaning::SameUser => Meaning::SameUser,
        rule::Meaning::SameRole => Meaning::SameRole,
        rule::Meaning::Members => Meaning::Members,
        rule::Meaning::Replication => Meaning::Replication,
    };
    Some(Name { text: name.text, means })
}
