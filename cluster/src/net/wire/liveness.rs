//! Heartbeat messages, as `liveness.proto` has them.

use std::time::Duration;

use super::Payload;
use crate::lease::nanos;
use crate::proto::liveness::{self as proto, message::Kind};
use crate::transport::{HeartbeatMessage, Trouble};
use crate::{NodeId, Term};

impl Payload for HeartbeatMessage {
    type Proto = proto::Message;
    const NAME: &'static str = "a heartbeat message";

    fn into_proto(self) -> proto::Message {
        let kind = match self {
            HeartbeatMessage::Heartbeat {
                term,
                sent,
                serves,
                is_spare,
                is_in_sync,
                wall_millis,
                clock_offset_millis,
            } => {
                let (sent_nanos, serves) = (nanos(sent), serves.map(|term| term.0));
                Kind::Heartbeat(proto::Heartbeat {
                    term,
                    sent_nanos,
                    serves,
                    is_spare,
                    is_in_sync,
                    wall_millis,
                    clock_offset_millis,
                })
            }
            HeartbeatMessage::LeaseAck { term, sent, duration, is_blank, wall_millis } => {
                Kind::LeaseAck(proto::LeaseAck {
                    term,
                    sent_nanos: nanos(sent),
                    duration_nanos: Some(nanos(duration)),
                    is_blank,
                    wall_millis,
                })
            }
            HeartbeatMessage::Release { term, successor } => {
                Kind::Release(proto::Release { term, successor: successor.map(|node| node.0) })
            }
            HeartbeatMessage::Trouble(trouble) => Kind::Trouble(i32::from(match trouble {
                Trouble::Busy => proto::Trouble::Busy,
                Trouble::DiskLow => proto::Trouble::DiskLow,
                Trouble::DiskFull => proto::Trouble::DiskFull,
            })),
        };
        proto::Message { kind: Some(kind) }
    }

    fn from_proto(proto: proto::Message) -> Option<HeartbeatMessage> {
        Some(match proto.kind? {
            Kind::Heartbeat(proto::Heartbeat {
                term,
                sent_nanos,
                serves,
                is_spare,
                is_in_sync,
                wall_millis,
                clock_offset_millis,
            }) => {
                let (sent, serves) = (Duration::from_nanos(sent_nanos), serves.map(Term));
                HeartbeatMessage::Heartbeat {
                    term,
                    sent,
                    serves,
                    is_spare,
                    is_in_sync,
                    wall_millis,
                    clock_offset_millis,
                }
            }
            Kind::LeaseAck(proto::LeaseAck { term, sent_nanos, duration_nanos, is_blank, wall_millis }) => {
                HeartbeatMessage::LeaseAck {
                    term,
                    sent: Duration::from_nanos(sent_nanos),
                    duration: Duration::from_nanos(duration_nanos?),
                    is_blank,
                    wall_millis,
                }
            }
            Kind::Release(proto::Release { term, successor }) => {
                HeartbeatMessage::Release { term, successor: successor.map(NodeId) }
            }
            Kind::Trouble(trouble) => {
                HeartbeatMessage::Trouble(match proto::Trouble::try_from(trouble).ok()? {
                    proto::Trouble::Unspecified => return None,
                    proto::Trouble::Busy => Trouble::Busy,
                    proto::Trouble::DiskLow => Trouble::DiskLow,
                    proto::Trouble::DiskFull => Trouble::DiskFull,
                })
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_reads_back() {
        for (serves, is_spare, clock_offset_millis) in [(Some(Term(2)), true, Some(-7)), (None, false, None)]
        {
            let (term, sent, is_in_sync, wall_millis) = (3, Duration::from_nanos(300), !is_spare, 9);
            let heartbeat = HeartbeatMessage::Heartbeat {
                term,
                sent,
                serves,
                is_spare,
                is_in_sync,
                wall_millis,
                clock_offset_millis,
            };
            assert_eq!(HeartbeatMessage::from_proto(heartbeat.into_proto()), Some(heartbeat));
        }
    }
}
