//! Loads `--hba-file`, both as the effective rules (all of its lines or none) and as the rows of `pg_hba_file_rules`.

use super::rule::{ClientCert, ConnectionType, Name, Rule};
use super::{fields, parse, user_map};
use sql::shared::{RuleFields, RuleRow};
use sql::{SqlError, SqlState};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

/// About 15,000 rules. A client's candidate rules are sent to the leader in one message.
const MAX_BYTES: u64 = 1 << 20;

type Line = (i32, Result<Rule, String>);

/// `client_ca`: the file of `--tls-client-ca`. The error names the file and its first wrong line.
pub(crate) fn load(
    path: &Path,
    client_ca: Option<&Path>,
    ident_file: Option<&Path>,
) -> Result<Vec<Rule>, String> {
    let lines = lines(&read(path)?, client_ca);
    if lines.is_empty() {
        return Err(format!("configuration file \"{}\" contains no entries", path.display()));
    }
    let mappings = ident_file.map(user_map::load).transpose()?;
    let with_mappings = |mut rule: Rule| -> Result<Rule, String> {
        if let Some(map) = rule.map.as_mut().map(Arc::make_mut) {
            let all = mappings.as_ref().ok_or("the option \"map\" needs --ident-file")?;
            map.mappings = all.iter().filter(|mapping| mapping.map == map.name).cloned().collect();
        }
        Ok(rule)
    };
    let placed = |(line, rule): Line| {
        rule.and_then(with_mappings).map_err(|error| format!("{}, line {line}: {error}", path.display()))
    };
    lines.into_iter().map(placed).collect()
}

pub(crate) fn rows(path: &Path, client_ca: Option<&Path>) -> Result<Vec<RuleRow>, SqlError> {
    let text = read(path).map_err(|error| SqlError::new(SqlState::SYSTEM_ERROR, error))?;
    Ok(lines(&text, client_ca)
        .into_iter()
        .map(|(line, rule)| RuleRow { line, rule: rule.map(shown) })
        .collect())
}

/// Comments may be in any encoding.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes)) {
        Err(error) => Err(format!("could not open configuration file \"{}\": {error}", path.display())),
        Ok(length) if length as u64 > MAX_BYTES => {
            Err(format!("configuration file \"{}\" is longer than {MAX_BYTES} bytes", path.display()))
        }
        Ok(_) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
    }
}

fn lines(text: &str, client_ca: Option<&Path>) -> Vec<Line> {
    let rule = |line, fields| match parse::rule(line, fields)? {
        rule if rule.client_cert.is_some() && client_ca.is_none() => {
            Err("client certificates can only be checked with --tls-client-ca".to_owned())
        }
        rule => Ok(rule),
    };
    fields::lines(text)
        .into_iter()
        .map(|(line, fields)| (line, fields.and_then(|it| rule(line, it))))
        .collect()
}

fn shown(rule: Rule) -> RuleFields {
    let texts = |names: Vec<Name>| names.into_iter().map(|name| name.text).collect();
    let all = (rule.kind != ConnectionType::Local).then(|| "all".to_owned());
    let client_cert = rule.client_cert.map(ClientCert::option).map(str::to_owned);
    let map = rule.map.map(|map| format!("map={}", map.name));
    RuleFields {
        kind: rule.kind.name(),
        databases: texts(rule.databases),
        roles: texts(rule.roles),
        address: rule.network.map(|network| network.address.to_string()).or(all),
        netmask: rule.network.map(|network| network.mask.to_string()),
        method: rule.method.name(),
        options: map.into_iter().chain(client_cert).chain(rule.options.redacted()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{ClientIdentity, Transport, candidates};
    use std::net::IpAddr;

    /// The line that decides, for a member of `staff`.
    fn decides(text: &str, transport: Transport, database: &str, role: &str) -> Option<i32> {
        let rules: Vec<_> = lines(text, None).into_iter().map(|(_, rule)| rule.unwrap()).collect();
        let identity = ClientIdentity { transport, database, role };
        let fits = |rule: &Rule| rule.fits(identity, |group| group == "staff");
        candidates(&rules, identity).into_iter().find(fits).map(|rule| rule.line)
    }

    #[test]
    fn addresses_fit_within_their_family() {
        for (network, inside, outside) in [
            ("10.1.0.0/16", "10.1.255.3", "10.2.0.0"),
            ("10.1.2.3/16", "::ffff:10.1.0.1", "::a01:1"),
            ("10.1.0.0 255.255.128.0", "10.1.127.1", "10.1.128.1"),
            ("10.1.2.3/32", "10.1.2.3", "10.1.2.2"),
            ("0.0.0.0/0", "192.0.2.1", "::1"),
            ("::/0", "2001:db8::1", "::ffff:192.0.2.1"),
            ("::1/128", "::1", "127.0.0.1"),
            ("2001:db8:: ffff:ffff::", "2001:db8:7::1", "2001:db9::1"),
            ("::ffff:10.0.0.0/104", "10.9.9.9", "11.0.0.0"),
        ] {
            let text = format!("host all all {network} trust");
            let from = |address: &str| decides(&text, Transport::Plain(address.parse().unwrap()), "a", "b");
            assert_eq!((from(inside), from(outside)), (Some(1), None), "{network}");
        }
    }

    #[test]
    fn the_first_rule_that_fits_decides() {
        let text = "hostssl all all all trust\nhostnossl all all all trust\nhost all all all trust\n\
            local replication all trust\nlocal \"all\" \"+staff\",\"a \"\"b\"\", #c\" trust\nlocal all +others reject\n\
            local sameuser all trust\nlocal samerole all trust\nlocal shop, bank +staff trust";
        let ip = IpAddr::from([192, 0, 2, 1]);
        assert_eq!(
            [Transport::Tls(ip), Transport::Plain(ip)].map(|transport| decides(text, transport, "a", "b")),
            [Some(1), Some(2)]
        );
        for (database, role, line) in [
            ("replication", "ann", None),
            ("all", "+staff", Some(5)),
            ("all", "a \"b\", #c", Some(5)),
            ("all", "ann", None),
            ("other", "+staff", None),
            ("ann", "ann", Some(7)),
            ("staff", "ann", Some(8)),
            ("bank", "ann", Some(9)),
            ("Bank", "ann", None),
        ] {
            assert_eq!(decides(text, Transport::Local, database, role), line, "{role} to {database}");
        }
    }

    #[test]
    fn a_wrong_line_says_what_is_wrong() {
        for (line, error) in [
            ("hots all all all trust", "invalid connection type \"hots\""),
            ("include other.conf", "invalid connection type \"include\""),
            ("hostgssenc all all all trust", "connection type \"hostgssenc\" is not supported"),
            ("host,local all all trust", "multiple values specified for connection type"),
            ("host", "end-of-line before database specification"),
            ("host all", "end-of-line before role specification"),
            ("host all all", "end-of-line before IP address specification"),
            ("host all all ::1", "end-of-line before netmask specification"),
            ("host all all all #trust", "end-of-line before authentication method"),
            ("host all @admins all reject", "names from a file are not supported"),
            ("host all \"/^a\" all reject", "regular expressions are not supported"),
            ("host all \"ann all reject", "unterminated quoted string"),
            ("host all J\u{fffd}rg all reject", "the line is not text in UTF-8"),
            ("# old\rhost all all all reject", "carriage return without a line feed"),
            ("host all all db.example.com trust", "invalid IP address \"db.example.com\": host names"),
            ("host all all samenet trust", "invalid IP address \"samenet\""),
            ("host all all \"all\" trust", "invalid IP address \"all\""),
            ("host all all 10.0.0.0/33 trust", "invalid CIDR mask in address \"10.0.0.0/33\""),
            ("host all all ::/ trust", "invalid CIDR mask"),
            ("host all all 10.0.0.1 trust", "invalid IP mask \"trust\""),
            ("host all all 10.0.0.1 ffff:: trust", "IP address and mask do not match"),
            ("host all all all Trust", "invalid authentication method \"Trust\""),
            ("host all all all pam", "invalid authentication method \"pam\": not supported"),
            ("host all all all ident", "invalid authentication method \"ident\": not supported"),
            ("host all all all peer", "peer authentication is only supported on local sockets"),
            ("host all all all cert", "cert authentication is only supported on hostssl connections"),
            ("host all all all trust reject", "authentication option not in name=value format: reject"),
            ("host all all all trust a=b", "unrecognized authentication option name: \"a\""),
            ("local all all trust map=m", "authentication option \"map\" is only valid for"),
            ("host all all all md5 clientcert=verify-ca", "clientcert can only be configured for"),
            ("hostssl all all all md5 clientcert=1", "invalid value for clientcert: \"1\""),
            ("hostssl all all all cert clientcert=verify-ca", "clientcert can only be set to"),
            ("hostssl all all all cert", "client certificates can only be checked with"),
        ] {
            let found = lines(line, None).remove(0).1.unwrap_err();
            assert!(found.starts_with(error), "{line}: {found}");
        }
    }
}
