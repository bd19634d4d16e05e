//! Requests, their replies, and all else that may be a rejection, as `admin.proto` has them.

use super::Payload;
use super::rotation::{self, decode_credentials, decode_optional, encode_credentials};
use crate::members::{MemberState, Profile, Start};
use crate::net::link::Welcome;
use crate::net::request::{Reply, Request, Status};
use crate::net::transfer::Verdict;
use crate::net::{ClusterId, Rejection};
use crate::proto::admin::{self as proto, Empty, rejection, reply, request, verdict, welcome};
use crate::{NodeId, NodeStatus};

impl Payload for Welcome {
    type Proto = proto::Welcome;
    const NAME: &'static str = "the answer to a hello";

    fn into_proto(self) -> proto::Welcome {
        let outcome = match self {
            Ok(proof) => welcome::Outcome::Proof(proof.into()),
            Err(rejection) => welcome::Outcome::Rejection(encode_rejection(rejection)),
        };
        proto::Welcome { outcome: Some(outcome) }
    }

    fn from_proto(proto: proto::Welcome) -> Option<Welcome> {
        match proto.outcome? {
            welcome::Outcome::Proof(proof) => Some(Ok(proof.into())),
            welcome::Outcome::Rejection(rejection) => decode_rejection(rejection).map(Err),
        }
    }
}

impl Payload for Verdict {
    type Proto = proto::Verdict;
    const NAME: &'static str = "the answer to a snapshot";

    fn into_proto(self) -> proto::Verdict {
        let outcome = match self {
            Ok(()) => verdict::Outcome::Accepted(Empty {}),
            Err(rejection) => verdict::Outcome::Rejection(encode_rejection(rejection)),
        };
        proto::Verdict { outcome: Some(outcome) }
    }

    fn from_proto(proto: proto::Verdict) -> Option<Verdict> {
        match proto.outcome? {
            verdict::Outcome::Accepted(_) => Some(Ok(())),
            verdict::Outcome::Rejection(rejection) => decode_rejection(rejection).map(Err),
        }
    }
}

impl Payload for Request {
    type Proto = proto::Request;
    const NAME: &'static str = "a request";

    fn into_proto(self) -> proto::Request {
        let kind = match self {
            Request::Join { profile, wall_millis } => {
                request::Kind::Join(proto::Join { profile: Some(encode_profile(profile)), wall_millis })
            }
            Request::Announce { node, profile, start } => request::Kind::Announce(proto::Announce {
                node: node.0,
                profile: Some(encode_profile(profile)),
                start_count: start.count,
                start_nonce: start.nonce,
            }),
            Request::SetState { node, state, may_shrink } => request::Kind::SetState(proto::SetState {
                node: node.0,
                state: encode_state(state),
                may_shrink,
            }),
            Request::Rotate(it) => request::Kind::Rotate(rotation::encode_request(it)),
            Request::OfMember(it) => request::Kind::OfMember(rotation::encode_member_request(it)),
            Request::ResetAccess { verifier } => request::Kind::ResetAccess(verifier),
            Request::Reload => request::Kind::Reload(Empty {}),
            Request::Status => request::Kind::Status(Empty {}),
            Request::RecoverRanges { lost_nodes, accepts_loss, after_range } => {
                let lost_nodes = lost_nodes.into_iter().map(|node| node.0).collect();
                request::Kind::RecoverRanges(proto::RecoverRanges { lost_nodes, accepts_loss, after_range })
            }
        };
        proto::Request { kind: Some(kind) }
    }

    fn from_proto(proto: proto::Request) -> Option<Request> {
        Some(match proto.kind? {
            request::Kind::Join(join) => {
                Request::Join { profile: decode_profile(join.profile?)?, wall_millis: join.wall_millis }
            }
            request::Kind::Announce(announce) => Request::Announce {
                node: NodeId(announce.node),
                profile: decode_profile(announce.profile?)?,
                start: Start { count: announce.start_count, nonce: announce.start_nonce },
            },
            request::Kind::SetState(set) => Request::SetState {
                node: NodeId(set.node),
                state: decode_state(set.state)?,
                may_shrink: set.may_shrink,
            },
            request::Kind::Rotate(it) => Request::Rotate(rotation::decode_request(it)?),
            request::Kind::OfMember(it) => Request::OfMember(rotation::decode_member_request(it)?),
            request::Kind::ResetAccess(verifier) => Request::ResetAccess { verifier },
            request::Kind::Reload(_) => Request::Reload,
            request::Kind::Status(_) => Request::Status,
            request::Kind::RecoverRanges(it) => Request::RecoverRanges {
                lost_nodes: it.lost_nodes.into_iter().map(NodeId).collect(),
                accepts_loss: it.accepts_loss,
                after_range: it.after_range,
            },
        })
    }
}

impl Payload for Result<Reply, Rejection> {
    type Proto = proto::Reply;
    const NAME: &'static str = "a reply";

    fn into_proto(self) -> proto::Reply {
        let kind = match self {
            Err(rejection) => reply::Kind::Rejection(encode_rejection(rejection)),
            Ok(Reply::Joined { cluster, node, credentials }) => reply::Kind::Joined(proto::Joined {
                cluster: cluster.0,
                node: node.0,
                credentials: credentials.map(encode_credentials),
            }),
            Ok(Reply::ChannelBindings(bindings)) => reply::Kind::ChannelBindings(bindings.concat().into()),
            Ok(Reply::Done) => reply::Kind::Done(Empty {}),
            Ok(Reply::Status(status)) => reply::Kind::Status(encode_status(status)),
            Ok(Reply::LostRanges { ranges, further }) => {
                reply::Kind::LostRanges(proto::LostRanges { ranges, further })
            }
        };
        proto::Reply { kind: Some(kind) }
    }

    fn from_proto(proto: proto::Reply) -> Option<Self> {
        Some(match proto.kind? {
            reply::Kind::Rejection(rejection) => Err(decode_rejection(rejection)?),
            reply::Kind::Joined(joined) => Ok(Reply::Joined {
                cluster: ClusterId(joined.cluster),
                node: NodeId(joined.node),
                credentials: decode_optional(joined.credentials, decode_credentials)?,
            }),
            reply::Kind::ChannelBindings(bytes) => match bytes.as_chunks() {
                (bindings, []) => Ok(Reply::ChannelBindings(bindings.to_vec())),
                _ => return None,
            },
            reply::Kind::Done(_) => Ok(Reply::Done),
            reply::Kind::Status(status) => Ok(Reply::Status(decode_status(status)?)),
            reply::Kind::LostRanges(proto::LostRanges { ranges, further }) => {
                Ok(Reply::LostRanges { ranges, further })
            }
        })
    }
}

fn encode_rejection(own: Rejection) -> proto::Rejection {
    use rejection::{Reason, TooOld, Unreachable};
    let reason = match own {
        Rejection::NoNode => Reason::NoNode(Empty {}),
        Rejection::Protocol(version) => Reason::Protocol(version.into()),
        Rejection::Security => Reason::Security(Empty {}),
        Rejection::Cluster(cluster) => Reason::Cluster(cluster.0),
        Rejection::Unjoined => Reason::Unjoined(Empty {}),
        Rejection::Token => Reason::Token(Empty {}),
        Rejection::WrongNode => Reason::WrongNode(Empty {}),
        Rejection::Removed { node } => Reason::Removed(node.0),
        Rejection::Stale { node } => Reason::Stale(node.0),
        Rejection::TooOld { lacks, version } => Reason::TooOld(TooOld { lacks, version }),
        Rejection::Unreachable { address, why } => Reason::Unreachable(Unreachable { address, why }),
        Rejection::Later(why) => Reason::Later(why),
        Rejection::Never(why) => Reason::Never(why),
    };
    proto::Rejection { reason: Some(reason) }
}

fn decode_rejection(proto: proto::Rejection) -> Option<Rejection> {
    use rejection::{Reason, TooOld, Unreachable};
    Some(match proto.reason? {
        Reason::NoNode(_) => Rejection::NoNode,
        Reason::Protocol(version) => Rejection::Protocol(version.try_into().ok()?),
        Reason::Security(_) => Rejection::Security,
        Reason::Cluster(cluster) => Rejection::Cluster(ClusterId(cluster)),
        Reason::Unjoined(_) => Rejection::Unjoined,
        Reason::Token(_) => Rejection::Token,
        Reason::WrongNode(_) => Rejection::WrongNode,
        Reason::Removed(node) => Rejection::Removed { node: NodeId(node) },
        Reason::Stale(node) => Rejection::Stale { node: NodeId(node) },
        Reason::TooOld(TooOld { lacks, version }) => Rejection::TooOld { lacks, version },
        Reason::Unreachable(Unreachable { address, why }) => Rejection::Unreachable { address, why },
        Reason::Later(why) => Rejection::Later(why),
        Reason::Never(why) => Rejection::Never(why),
    })
}

fn encode_profile(profile: Profile) -> proto::Profile {
    let Profile { address, sql_address, locality, version, knows, is_encrypted } = profile;
    proto::Profile {
        address,
        sql_address,
        locality: locality.to_string(),
        version,
        knows: knows.to_vec(),
        is_encrypted,
    }
}

fn decode_profile(profile: proto::Profile) -> Option<Profile> {
    let proto::Profile { address, sql_address, locality, version, knows, is_encrypted } = profile;
    Some(Profile {
        address,
        sql_address,
        locality: locality.parse().ok()?,
        version,
        knows: knows.into(),
        is_encrypted,
    })
}

fn encode_state(state: MemberState) -> i32 {
    i32::from(match state {
        MemberState::Active => proto::MemberState::Active,
        MemberState::Draining => proto::MemberState::Draining,
        MemberState::Decommissioning => proto::MemberState::Decommissioning,
        MemberState::Removed => proto::MemberState::Removed,
    })
}

fn decode_state(state: i32) -> Option<MemberState> {
    match proto::MemberState::try_from(state).ok()? {
        proto::MemberState::Unspecified => None,
        proto::MemberState::Active => Some(MemberState::Active),
        proto::MemberState::Draining => Some(MemberState::Draining),
        proto::MemberState::Decommissioning => Some(MemberState::Decommissioning),
        proto::MemberState::Removed => Some(MemberState::Removed),
    }
}

fn encode_status(status: Status) -> proto::Status {
    proto::Status {
        cluster: status.cluster.0,
        leader: status.leader.map(|node| node.0),
        term: status.term,
        ranges: status.ranges as u64,
        credentials: status.credentials.map(rotation::encode_status),
        nodes: status.nodes.into_iter().map(encode_node).collect(),
        failure_tolerance: status.failure_tolerance,
        range_notes: status.range_notes,
    }
}

fn decode_status(status: proto::Status) -> Option<Status> {
    Some(Status {
        cluster: ClusterId(status.cluster),
        leader: status.leader.map(NodeId),
        term: status.term,
        ranges: status.ranges.try_into().ok()?,
        credentials: decode_optional(status.credentials, rotation::decode_status)?,
        nodes: status.nodes.into_iter().map(decode_node).collect::<Option<_>>()?,
        failure_tolerance: status.failure_tolerance,
        range_notes: status.range_notes,
    })
}

fn encode_node(node: NodeStatus) -> proto::NodeStatus {
    proto::NodeStatus {
        id: node.id.0,
        address: node.address,
        sql_address: node.sql_address,
        locality: node.locality.to_string(),
        state: encode_state(node.state),
        role: node.role,
        live: node.live,
        disk_full: node.disk_full,
        lag: node.lag,
        lag_bytes: node.lag_bytes,
        caught_up: node.caught_up,
        version: node.version,
        clock_offset_ms: node.clock_offset_ms,
        can_stop: node.can_stop,
        reason: node.reason,
        movable_leaders: node.movable_leaders,
    }
}

fn decode_node(node: proto::NodeStatus) -> Option<NodeStatus> {
    Some(NodeStatus {
        id: NodeId(node.id),
        address: node.address,
        sql_address: node.sql_address,
        locality: node.locality.parse().ok()?,
        state: decode_state(node.state)?,
        role: node.role,
        live: node.live,
        disk_full: node.disk_full,
        lag: node.lag,
        lag_bytes: node.lag_bytes,
        caught_up: node.caught_up,
        version: node.version,
        clock_offset_ms: node.clock_offset_ms,
        can_stop: node.can_stop,
        reason: node.reason,
        movable_leaders: node.movable_leaders,
    })
}
