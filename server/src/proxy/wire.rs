//! The handshake and the control messages of a `tunnel`, as `proxy.proto` has them. Decoding gives `None` if something is
//! missing, unknown or out of range.

use super::tunnel::{ClientRequest, ControlMessage, Handshake, Origin, keepalive, numbers};
use crate::access::Rule;
use crate::pgwire::cancel::CancelKey;
use crate::pgwire::startup::Startup;
use cluster::NodeId;
use cluster::proto::proxy::{self as proto, control::Kind, handshake::Want, startup::Setting};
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

fn encode_keepalive([idle, interval, count, user_timeout]: [i32; 4]) -> proto::Keepalive {
    proto::Keepalive { idle, interval, count, user_timeout }
}

fn decode_keepalive(keepalive: proto::Keepalive) -> [i32; 4] {
    [keepalive.idle, keepalive.interval, keepalive.count, keepalive.user_timeout]
}

pub(super) fn encode_control(control: ControlMessage) -> proto::Control {
    let kind = match control {
        ControlMessage::SessionState(serialized) => Kind::SessionState(proto::SessionState { serialized }),
        ControlMessage::IdleState(processed) => Kind::Idle(processed),
        ControlMessage::Leave => Kind::Leave(proto::Empty {}),
        ControlMessage::MoveTo(node) => Kind::MoveTo(node.0),
        ControlMessage::Keepalive(requested) => Kind::Keepalive(encode_keepalive(numbers(requested))),
    };
    proto::Control { kind: Some(kind) }
}

pub(super) fn decode_control(control: proto::Control) -> Option<ControlMessage> {
    Some(match control.kind? {
        Kind::SessionState(state) => ControlMessage::SessionState(state.serialized),
        Kind::Idle(processed) => ControlMessage::IdleState(processed),
        Kind::Leave(_) => ControlMessage::Leave,
        Kind::MoveTo(node) => ControlMessage::MoveTo(NodeId(node)),
        Kind::Keepalive(requested) => ControlMessage::Keepalive(keepalive(decode_keepalive(requested))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::net::Encoding::Protobuf;
    use serde_json::{Value, json};
    use std::io::ErrorKind;

    fn rule(kind: &str, means: &str, method: &str, client_cert: Option<&str>) -> Value {
        json!({
            "line": 3, "kind": kind, "databases": [{"text": "d", "means": means}], "roles": [{"text": "r", "means": "All"}],
            "network": {"address": "10.0.0.0", "mask": "255.0.0.0"}, "method": method, "client_cert": client_cert,
        })
    }

    fn handshake(peer: Value, rules: Value, want: Value) -> Value {
        let origin = json!({
            "peer": peer, "own": "[::1]:5432", "is_tls": true, "certificate_hash": [1, 2], "keepalive": [1, 2, 3, -4],
            "client_name": "", "uid": 0, "system_user": "root", "rules": rules,
        });
        json!({"origin": origin, "want": want, "cancels": [{"pid": 7, "secret": [1, 2, 3, 4]}], "term": 9})
    }

    #[tokio::test]
    async fn a_handshake_reads_back_and_a_cut_one_is_refused() {
        let rules = json!([
            rule("Local", "Itself", "Trust", None),
            rule("Host", "All", "Reject", None),
            rule("HostSsl", "SameUser", "Scram", Some("VerifyCa")),
            rule("HostSsl", "SameRole", "Cert", Some("VerifyFull")),
            rule("HostNoSsl", "Members", "Md5", None),
            rule("Local", "Replication", "Peer", None),
        ]);
        let start = |unknown: Value| json!({"Start": {"user": "u", "database": "d", "settings": [["a", "b"]], "unknown_options": unknown}});
        for sent in [
            handshake(json!({"Tcp": "10.0.0.1:5"}), rules, start(json!(["_pq_.x"]))),
            // No rule that matches is not the same as no rules file.
            handshake(json!("Local"), json!([]), start(json!([]))),
            handshake(json!("Local"), Value::Null, start(Value::Null)),
            handshake(json!("Local"), Value::Null, json!({"Resume": "{}"})),
            handshake(json!("Local"), Value::Null, json!({"Cancel": {"pid": -1, "secret": [9, 8, 7, 6]}})),
        ] {
            let (handshake, mut bytes) = (serde_json::from_value::<Handshake>(sent.clone()).unwrap(), vec![]);
            handshake.write(Protobuf, &mut bytes).await.unwrap();
            let read = Handshake::read(Protobuf, &mut &bytes[..]).await.unwrap();
            assert_eq!(serde_json::to_value(read).unwrap(), sent);
            for cut in 0..bytes.len() {
                assert!(Handshake::read(Protobuf, &mut &bytes[..cut]).await.is_err());
            }
        }
        let too_long = Handshake::read(Protobuf, &mut &b"\x7f\0\0\0"[..]).await;
        assert_eq!(too_long.err().map(|error| error.kind()), Some(ErrorKind::InvalidData));
    }

    #[test]
    fn a_rule_with_anything_unknown_refuses_the_handshake() {
        let sent =
            handshake(json!("Local"), json!([rule("Host", "All", "Scram", None)]), json!({"Resume": ""}));
        let sent = encode_handshake(&serde_json::from_value(sent).unwrap());
        assert!(decode_handshake(sent.clone()).is_some());
        let changes: [fn(&mut proto::Rule); 6] = [
            |rule| rule.method = 0,
            |rule| rule.method = 99,
            |rule| rule.connection = 99,
            |rule| rule.client_cert = 99,
            |rule| rule.roles[0].means = 99,
            |rule| rule.network.as_mut().unwrap().mask.clear(),
        ];
        for change in changes {
            let mut changed = sent.clone();
            change(&mut changed.origin.as_mut().unwrap().rules.as_mut().unwrap().rules[0]);
            assert!(decode_handshake(changed).is_none());
        }
    }
}
