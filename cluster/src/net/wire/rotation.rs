//! Credentials and their rotation, as `admin.proto` has them.

use crate::net::rotation::{MemberRequest, Successor};
use crate::net::tls::Credentials;
use crate::net::{CredentialStatus, RotationRequest, SqlAuthority};
use crate::proto::admin::{self as proto, Empty, member_request::Kind};
use crate::rotation::RotationStep;

fn encode_step(step: Option<RotationStep>) -> i32 {
    i32::from(match step {
        None => proto::RotationStep::Unspecified,
        Some(RotationStep::Trust) => proto::RotationStep::Trust,
        Some(RotationStep::Sign) => proto::RotationStep::Sign,
        Some(RotationStep::Retire) => proto::RotationStep::Retire,
        Some(RotationStep::Disconnect) => proto::RotationStep::Disconnect,
    })
}

/// `None` for an unknown value.
fn decode_step(sent: i32) -> Option<Option<RotationStep>> {
    RotationStep::ALL.into_iter().map(Some).chain([None]).find(|step| encode_step(*step) == sent)
}

pub(super) fn encode_credentials(credentials: Credentials) -> proto::Credentials {
    let Credentials { authority, authority_key, certificate, key, serial, token, successor, sql_authority } =
        credentials;
    let (successor, sql_authority) = (successor.map(encode_successor), sql_authority.map(encode_authority));
    proto::Credentials { authority, authority_key, certificate, key, serial, token, successor, sql_authority }
}

pub(super) fn decode_credentials(credentials: proto::Credentials) -> Option<Credentials> {
    let proto::Credentials {
        authority,
        authority_key,
        certificate,
        key,
        serial,
        token,
        successor,
        sql_authority,
    } = credentials;
    let successor = decode_optional(successor, decode_successor)?;
    let sql_authority = sql_authority.map(decode_authority);
    Some(Credentials { authority, authority_key, certificate, key, serial, token, successor, sql_authority })
}

fn encode_authority(SqlAuthority { certificate, key }: SqlAuthority) -> proto::SqlAuthority {
    proto::SqlAuthority { certificate, key }
}

fn decode_authority(proto::SqlAuthority { certificate, key }: proto::SqlAuthority) -> SqlAuthority {
    SqlAuthority { certificate, key }
}

/// `None` if the field is present and malformed.
pub(super) fn decode_optional<P, T>(field: Option<P>, decode: fn(P) -> Option<T>) -> Option<Option<T>> {
    field.map_or(Some(None), |sent| decode(sent).map(Some))
}

fn encode_successor(successor: Successor) -> proto::Successor {
    let Successor { serial, authority, authority_key, token, step, sql_authority } = successor;
    let (step, sql_authority) = (encode_step(step), sql_authority.map(encode_authority));
    proto::Successor { serial, authority, authority_key, token, step, sql_authority }
}

fn decode_successor(successor: proto::Successor) -> Option<Successor> {
    let proto::Successor { serial, authority, authority_key, token, step, sql_authority } = successor;
    let (step, sql_authority) = (decode_step(step)?, sql_authority.map(decode_authority));
    Some(Successor { serial, authority, authority_key, token, step, sql_authority })
}

pub(super) fn encode_request(request: RotationRequest) -> proto::Rotate {
    let RotationRequest { token, generation, until, only_resumes, replaces_sql_authority } = request;
    proto::Rotate { token, generation, until: encode_step(until), only_resumes, replaces_sql_authority }
}

pub(super) fn decode_request(request: proto::Rotate) -> Option<RotationRequest> {
    let proto::Rotate { token, generation, until, only_resumes, replaces_sql_authority } = request;
    Some(RotationRequest {
        token,
        generation,
        until: decode_step(until)?,
        only_resumes,
        replaces_sql_authority,
    })
}

pub(super) fn encode_member_request(request: MemberRequest) -> proto::MemberRequest {
    let kind = match request {
        MemberRequest::Store(successor) => Kind::Store(encode_successor(successor)),
        MemberRequest::Advance { serial, step } => {
            Kind::Advance(proto::Advance { serial, step: encode_step(Some(step)) })
        }
        MemberRequest::ChannelBindings => Kind::ChannelBindings(Empty {}),
    };
    proto::MemberRequest { kind: Some(kind) }
}

pub(super) fn decode_member_request(request: proto::MemberRequest) -> Option<MemberRequest> {
    Some(match request.kind? {
        Kind::Store(successor) => MemberRequest::Store(decode_successor(successor)?),
        Kind::Advance(it) => MemberRequest::Advance { serial: it.serial, step: decode_step(it.step)?? },
        Kind::ChannelBindings(_) => MemberRequest::ChannelBindings,
    })
}

pub(super) fn encode_status(status: CredentialStatus) -> proto::CredentialStatus {
    let CredentialStatus { generation, step, paused, waiting_for } = status;
    proto::CredentialStatus { generation, step: encode_step(step), paused, waiting_for }
}

pub(super) fn decode_status(status: proto::CredentialStatus) -> Option<CredentialStatus> {
    let proto::CredentialStatus { generation, step, paused, waiting_for } = status;
    Some(CredentialStatus { generation, step: decode_step(step)?, paused, waiting_for })
}
