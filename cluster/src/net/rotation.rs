//! Online rotation of the certificate authority and the join token (`docs/operating/rotation.md`).
//!
//! The `leader` makes new credentials and sends them to each `member`, which stores them as the `successor` of its own. They never
//! enter the log. The leader then has all members do each step of `crate::rotation`, and any later leader continues.
//! The last step closes the `connections` that only the old credentials have authenticated.

mod connections;
mod leader;
mod member;
mod successor;

pub(super) use connections::{Connection, Connections};
pub(super) use leader::run;
pub use leader::{CredentialStatus, RotationRequest};
pub(super) use member::MemberRequest;
pub(super) use successor::Successor;
