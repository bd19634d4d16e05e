//! The connection string of the source's subscription, which must outlive the node that `--url` names.

use crate::migrate::server::Server;
use std::net::IpAddr;
use transfer::{Conninfo, Result};

/// A subscription ignores `connect_timeout`. With this it still gives up a dead machine, and tries the next host.
const TCP_TIMEOUT_MILLIS: u32 = 15_000;
/// The database may have settings under which values do not read back exactly. PostgreSQL overrides them only from version 15 on.
const EXACT_FORMATS: &str = "options='-c datestyle=ISO -c intervalstyle=postgres -c extra_float_digits=3'";

pub(super) fn with_all_nodes(target: &mut Server) -> Result<String> {
    let nodes = target.column("SELECT sql_address FROM pg_nodes WHERE state = 'active' ORDER BY id")?;
    Ok(format!("{EXACT_FORMATS} {}", extended(target.conninfo(), &nodes)))
}

fn is_local(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Appends the nodes to the hosts of a connection string, in which the last value of a keyword counts.
fn extended(own: &Conninfo, nodes: &[String]) -> String {
    if nodes.len() < 2 || own.hosts.is_empty() {
        return own.with_password.clone();
    }
    // For a source on another machine, a loopback address would name another server.
    let (mut hosts, takes_local) = (own.hosts.clone(), own.hosts.iter().any(|(host, _)| is_local(host)));
    let parsed = nodes.iter().filter_map(|address| {
        let (host, port) = address.rsplit_once(':')?;
        Some((host.trim_matches(['[', ']']).to_owned(), port.parse::<u16>().ok()?))
    });
    for node in parsed.filter(|(host, _)| takes_local || !is_local(host)) {
        if !hosts.contains(&node) {
            hosts.push(node);
        }
    }
    let (names, ports): (Vec<_>, Vec<_>) =
        hosts.into_iter().map(|(host, port)| (host, port.to_string())).unzip();
    let names = names.join(",").replace('\\', r"\\").replace('\'', r"\'");
    format!(
        "tcp_user_timeout={TCP_TIMEOUT_MILLIS} {} host='{names}' port={}",
        own.with_password,
        ports.join(",")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn through(host: &str, nodes: &[&str]) -> String {
        let own = Conninfo {
            with_password: "user=u".to_owned(),
            hosts: vec![(host.to_owned(), 1)],
            ..Conninfo::default()
        };
        extended(&own, &Vec::from_iter(nodes.iter().map(ToString::to_string)))
    }

    #[test]
    fn the_other_nodes_follow_the_given_host() {
        assert_eq!(through("db", &["10.0.0.1:1"]), "user=u");
        assert_eq!(
            through("b", &["a:1", "b:1", "[fd00::1]:2", "127.0.0.1:3"]),
            "tcp_user_timeout=15000 user=u host='b,a,fd00::1' port=1,1,2"
        );
        assert!(through("localhost", &["127.0.0.1:1", "127.0.0.1:2"]).ends_with(" port=1,1,2"));
    }
}
