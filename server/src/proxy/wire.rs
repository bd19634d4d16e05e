//! The handshake of a `tunnel`, as `proxy.proto` has it. Decoding gives `None` if something is
//! missing, unknown or out of range.

use super::tunnel::{ClientRequest, Handshake, Origin};
use crate::access::Rule;
use crate::pgwire::cancel::CancelKey;
use crate::pgwire::startup::Startup;
use cluster::NodeId;
use cluster::proto::proxy::{self as proto, handshake::Want, startup::Setting};
use sql::settings::Keepalive;
use sql::shared::Peer;

pub(super) fn encode_handshake(handshake: &Handshake) -> proto::Handshake {
    let want = match &handshake.want {
        ClientRequest::Start(startup) => Want::Start(encode_startup(startup.clone())),
        ClientRequest::Resume(serialized) => Want::Resume(serialized.clone()),
        ClientRequest::Cancel(key) => Want::Cancel(encode_key(key)),
    };
    proto::Handshake {
        origin: Some(encode_origin(&handshake.origin)),
        want: Some(want),
        cancels: handshake.cancels.iter().map(encode_key).collect(),
        term: handshake.term,
        relay: handshake.relay.map(|node| node.0),
        is_directed: handshake.is_directed,
    }
}

pub(super) fn decode_handshake(handshake: proto::Handshake) -> Option<Handshake> {
    let want = match handshake.want? {
        Want::Start(startup) => ClientRequest::Start(decode_startup(startup)),
        Want::Resume(serialized) => ClientRequest::Resume(serialized),
        Want::Cancel(key) => ClientRequest::Cancel(decode_key(&key)),
    };
    Some(Handshake {
        origin: decode_origin(handshake.origin?)?,
        want,
        cancels: handshake.cancels.iter().map(decode_key).collect(),
        term: handshake.term,
        relay: handshake.relay.map(NodeId),
        is_directed: handshake.is_directed,
    })
}

fn encode_origin(origin: &Origin) -> proto::Origin {
    let rules = |rules: &Vec<Rule>| proto::Rules { rules: rules.iter().map(Rule::to_proto).collect() };
    proto::Origin {
        peer: origin.peer.address().map(|address| address.to_string()),
        own: origin.own.map(|address| address.to_string()),
        is_tls: origin.is_tls,
        certificate_hash: origin.certificate_hash.clone().map(Into::into),
        keepalive: Some(encode_keepalive(origin.keepalive)),
        client_name: origin.client_name.clone(),
        uid: origin.uid,
        system_user: origin.system_user.clone(),
        rules: origin.rules.as_ref().map(rules),
    }
}

fn decode_origin(origin: proto::Origin) -> Option<Origin> {
    let address = |text: Option<String>| text.map(|text| text.parse()).transpose().ok();
    let rules = match origin.rules {
        Some(list) => Some(list.rules.into_iter().map(Rule::from_proto).collect::<Option<_>>()?),
        None => None,
    };
    Some(Origin {
        peer: address(origin.peer)?.map_or(Peer::Local, Peer::Tcp),
        own: address(origin.own)?,
        is_tls: origin.is_tls,
        certificate_hash: origin.certificate_hash.map(Into::into),
        keepalive: decode_keepalive(origin.keepalive?),
        client_name: origin.client_name,
        uid: origin.uid,
        system_user: origin.system_user,
        rules,
    })
}

fn encode_startup(Startup { user, database, settings, unknown_options }: Startup) -> proto::Startup {
    proto::Startup {
        user,
        database,
        settings: settings.into_iter().map(|(name, value)| Setting { name, value }).collect(),
        negotiates: unknown_options.is_some(),
        unknown_options: unknown_options.unwrap_or_default(),
    }
}

fn decode_startup(startup: proto::Startup) -> Startup {
    Startup {
        user: startup.user,
        database: startup.database,
        settings: startup.settings.into_iter().map(|setting| (setting.name, setting.value)).collect(),
        unknown_options: startup.negotiates.then_some(startup.unknown_options),
    }
}

fn encode_key(key: &CancelKey) -> proto::CancelKey {
    proto::CancelKey { pid: key.pid, secret: u32::from_be_bytes(key.secret) }
}

fn decode_key(key: &proto::CancelKey) -> CancelKey {
    CancelKey { pid: key.pid, secret: key.secret.to_be_bytes() }
}

pub(crate) fn encode_keepalive(
    Keepalive { idle, interval, count, user_timeout }: Keepalive,
) -> proto::Keepalive {
    proto::Keepalive { idle, interval, count, user_timeout }
}

pub(super) fn decode_keepalive(
    proto::Keepalive { idle, interval, count, user_timeout }: proto::Keepalive,
) -> Keepalive {
    Keepalive { idle, interval, count, user_timeout }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::rule::{Name, Network};
    use std::io::ErrorKind;

    /// Takes the numbers of the enums in `proxy.proto`.
    fn rule(connection: i32, means: i32, method: i32, client_cert: i32) -> proto::Rule {
        let names = |text: &str| vec![Name { text: text.to_owned(), means }];
        let network = Some(Network { address: "10.0.0.0".into(), mask: "255.0.0.0".into() });
        let (databases, roles) = (names("d"), names("r"));
        proto::Rule {
            line: 3,
            connection,
            databases,
            roles,
            network,
            method,
            client_cert,
            ..Default::default()
        }
    }

    fn handshake(peer: Option<&str>, rules: Option<Vec<proto::Rule>>, want: Want) -> proto::Handshake {
        let origin = proto::Origin {
            peer: peer.map(str::to_owned),
            own: Some("[::1]:5432".into()),
            is_tls: true,
            certificate_hash: Some(vec![1, 2].into()),
            keepalive: Some(proto::Keepalive { idle: 1, interval: 2, count: 3, user_timeout: -4 }),
            client_name: Some(String::new()),
            uid: Some(0),
            system_user: Some("root".into()),
            rules: rules.map(|rules| proto::Rules { rules }),
        };
        let (origin, want, cancels) =
            (Some(origin), Some(want), vec![proto::CancelKey { pid: 7, secret: 1234 }]);
        proto::Handshake { origin, want, cancels, term: Some(9), relay: Some(2), is_directed: true }
    }

    #[tokio::test]
    async fn a_handshake_reads_back_and_a_cut_one_is_refused() {
        let rules = (0..9).map(|n| rule(n % 4 + 1, n % 6 + 1, n + 1, n % 3)).collect();
        let start = |unknown_options| {
            let settings = vec![("a".to_owned(), "b".to_owned())];
            Want::Start(encode_startup(Startup {
                user: "u".into(),
                database: "d".into(),
                settings,
                unknown_options,
            }))
        };
        for sent in [
            handshake(Some("10.0.0.1:5"), Some(rules), start(Some(vec!["_pq_.x".into()]))),
            // No rule that matches is not the same as no rules file.
            handshake(None, Some(vec![]), start(Some(vec![]))),
            handshake(None, None, start(None)),
            handshake(None, None, Want::Resume("{}".into())),
            handshake(None, None, Want::Cancel(proto::CancelKey { pid: -1, secret: 9876 })),
        ] {
            let mut bytes = vec![];
            decode_handshake(sent.clone()).unwrap().write(&mut bytes).await.unwrap();
            assert_eq!(encode_handshake(&Handshake::read(&mut &bytes[..]).await.unwrap()), sent);
            for cut in 0..bytes.len() {
                assert!(Handshake::read(&mut &bytes[..cut]).await.is_err());
            }
        }
        let too_long = Handshake::read(&mut &b"\x7f\0\0\0"[..]).await;
        assert_eq!(too_long.err().map(|error| error.kind()), Some(ErrorKind::InvalidData));
    }

    #[test]
    fn a_rule_with_anything_unknown_refuses_the_handshake() {
        let is_taken =
            |rule| decode_handshake(handshake(None, Some(vec![rule]), Want::Resume(String::new()))).is_some();
        assert!(is_taken(rule(1, 1, 1, 0)));
        let no_mask = proto::Rule { network: Some(Network::default()), ..rule(1, 1, 1, 0) };
        let unknown =
            [rule(1, 1, 0, 0), rule(1, 1, 99, 0), rule(99, 1, 1, 0), rule(1, 1, 1, 99), rule(1, 99, 1, 0)];
        assert!(!unknown.into_iter().chain([no_mask]).any(is_taken));
    }
}
