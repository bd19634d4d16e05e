//! Parses the fields of a line into a rule. Errors are worded as in PostgreSQL 15. Unsupported options are errors too.

use super::fields::{Field, Word};
use super::rule::{ClientCert, ConnectionType, Meaning, Method, Name, Network, Rule};
use super::{Provider, ProviderOptions, UserMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::vec::IntoIter;

const OTHER_METHODS: [&str; 7] = ["password", "ident", "gss", "sspi", "pam", "bsd", "radius"];

pub(super) fn rule(line: i32, fields: Vec<Field>) -> Result<Rule, String> {
    if let Some(file) = fields.iter().flatten().find(|word| word.names_file()) {
        return Err(format!("names from a file are not supported: \"{}\"", file.text));
    }
    let mut fields = fields.into_iter();
    let kind = kind(&single(next(&mut fields, "connection type")?, "connection type")?)?;
    let databases = names(next(&mut fields, "database specification")?, database)?;
    let roles = names(next(&mut fields, "role specification")?, role)?;
    let network = if kind == ConnectionType::Local { None } else { network(&mut fields)? };
    let method = method(&single(next(&mut fields, "authentication method")?, "authentication type")?, kind)?;
    let mut client_cert = (method == Method::Cert).then_some(ClientCert::VerifyFull);
    let mut options = ProviderOptions::default();
    for word in fields.flatten() {
        match word.text.strip_prefix("clientcert=") {
            Some(value) => client_cert = Some(certificate_check(value, kind, method)?),
            None => options.0.push(word.text),
        }
    }
    let map = options.take("map").map(|name| user_map(name, method)).transpose()?;
    Provider::parse(method, options.clone())?;
    Ok(Rule { line, kind, databases, roles, network, method, client_cert, options, map })
}

fn next(fields: &mut IntoIter<Field>, what: &str) -> Result<Field, String> {
    fields.next().ok_or_else(|| format!("end-of-line before {what}"))
}

fn single(field: Field, what: &str) -> Result<String, String> {
    let [word] = <[Word; 1]>::try_from(field).map_err(|_| format!("multiple values specified for {what}"))?;
    Ok(word.text)
}

fn kind(text: &str) -> Result<ConnectionType, String> {
    ConnectionType::ALL.into_iter().find(|kind| kind.name() == text).ok_or_else(|| match text {
        "hostgssenc" | "hostnogssenc" => format!("connection type \"{text}\" is not supported"),
        _ => format!("invalid connection type \"{text}\""),
    })
}

fn names(field: Field, meaning: fn(&str) -> Meaning) -> Result<Vec<Name>, String> {
    let name = |Word { text, is_quoted }| {
        // As of PostgreSQL 16. Treated as a name, it would make a rule that rejects nobody.
        if text.starts_with('/') {
            return Err(format!("regular expressions are not supported: \"{text}\""));
        }
        Ok(Name { means: if is_quoted { Meaning::Itself } else { meaning(&text) }, text })
    };
    field.into_iter().map(name).collect()
}

fn database(text: &str) -> Meaning {
    match text {
        "all" => Meaning::All,
        "sameuser" => Meaning::SameUser,
        "samerole" | "samegroup" => Meaning::SameRole,
        "replication" => Meaning::Replication,
        _ => Meaning::Itself,
    }
}

fn role(text: &str) -> Meaning {
    match text {
        "all" => Meaning::All,
        _ if text.starts_with('+') => Meaning::Members,
        _ => Meaning::Itself,
    }
}

/// `None`: all.
fn network(fields: &mut IntoIter<Field>) -> Result<Option<Network>, String> {
    let field = next(fields, "IP address specification")?;
    let is_keyword = field.iter().all(|word| !word.is_quoted);
    let text = single(field, "host address")?;
    if is_keyword && text == "all" {
        return Ok(None);
    }
    let (address, bits) =
        text.split_once('/').map_or((&*text, None), |(address, bits)| (address, Some(bits)));
    let address: IpAddr = address.parse().map_err(|_| {
        format!("invalid IP address \"{address}\": host names, samehost and samenet are not supported")
    })?;
    let mask = match bits {
        Some(bits) => {
            mask_of(address, bits).ok_or_else(|| format!("invalid CIDR mask in address \"{text}\""))?
        }
        None => {
            let mask = single(next(fields, "netmask specification")?, "netmask")?;
            mask.parse().map_err(|_| format!("invalid IP mask \"{mask}\""))?
        }
    };
    if address.is_ipv4() != mask.is_ipv4() {
        return Err("IP address and mask do not match".to_owned());
    }
    Ok(Some(Network { address, mask }))
}

fn mask_of(address: IpAddr, bits: &str) -> Option<IpAddr> {
    let bits: u32 = bits.parse().ok()?;
    Some(match address {
        IpAddr::V4(_) => Ipv4Addr::from_bits(u32::MAX.unbounded_shl(u32::BITS.checked_sub(bits)?)).into(),
        IpAddr::V6(_) => Ipv6Addr::from_bits(u128::MAX.unbounded_shl(u128::BITS.checked_sub(bits)?)).into(),
    })
}

fn method(text: &str, kind: ConnectionType) -> Result<Method, String> {
    match Method::ALL.into_iter().find(|method| method.name() == text) {
        Some(Method::Peer) if kind != ConnectionType::Local => {
            Err("peer authentication is only supported on local sockets".to_owned())
        }
        Some(Method::Cert) if kind != ConnectionType::HostSsl => {
            Err("cert authentication is only supported on hostssl connections".to_owned())
        }
        Some(method) => Ok(method),
        None if text == "ident" && kind == ConnectionType::Local => Ok(Method::Peer),
        None if OTHER_METHODS.contains(&text) => {
            Err(format!("invalid authentication method \"{text}\": not supported by this build"))
        }
        None => Err(format!("invalid authentication method \"{text}\"")),
    }
}

/// Its lines come from another file.
fn user_map(name: String, method: Method) -> Result<Arc<UserMap>, String> {
    match method {
Method::Peer | Method::Cert | Method::OAuth | Method::Jwt => Ok(Arc::new(UserMap { name, mappings: vec![] })),
_ => Err("authentication option \"map\" is only valid for authentication methods peer, cert, oauth, and jwt".to_owned()),
}
}

fn certificate_check(value: &str, kind: ConnectionType, method: Method) -> Result<ClientCert, String> {
    match value {
        _ if kind != ConnectionType::HostSsl => {
            Err("clientcert can only be configured for \"hostssl\" rows".to_owned())
        }
        "verify-full" => Ok(ClientCert::VerifyFull),
        "verify-ca" if method == Method::Cert => {
            Err("clientcert can only be set to \"verify-full\" when using \"cert\" authentication".to_owned())
        }
        "verify-ca" => Ok(ClientCert::VerifyCa),
        _ => Err(format!("invalid value for clientcert: \"{value}\"")),
    }
}
