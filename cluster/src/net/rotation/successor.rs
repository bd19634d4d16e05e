//! How each step changes the credentials of one member. Requests may be repeated, or arrive late from an earlier leader.

use std::io;

use serde::{Deserialize, Serialize};

use crate::net::tls::Credentials;
use crate::net::{SqlAuthority, SqlTrust};
use crate::rotation::RotationStep;

/// The credentials that a rotation brings.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::net) struct Successor {
    pub(in crate::net) serial: u64,
    pub(in crate::net) authority: String,
    pub(in crate::net) authority_key: String,
    /// `None`: the join token stays.
    pub(in crate::net) token: Option<String>,
    /// The last step that this member has done. Before the first, nothing accepts these credentials.
    pub(in crate::net) step: Option<RotationStep>,
    /// `None`: the authority of the SQL ports stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::net) sql_authority: Option<SqlAuthority>,
}

impl Credentials {
    pub(in crate::net) fn successor_after(&self, step: RotationStep) -> Option<&Successor> {
        self.successor.as_ref().filter(|successor| successor.step >= Some(step))
    }

    /// The token that all members accept, if a rotation has decided it.
    pub(in crate::net) fn rotated_token(&self) -> Option<String> {
        let new = self.successor_after(RotationStep::Sign).and_then(|successor| successor.token.as_ref());
        new.or(self.token.as_ref()).cloned()
    }

    pub(in crate::net) fn sql_trust(&self) -> SqlTrust {
        let next = |step| self.successor_after(step).and_then(|successor| successor.sql_authority.as_ref());
        let trusted = self.sql_authority.iter().chain(next(RotationStep::Trust));
        SqlTrust {
            signer: next(RotationStep::Sign).or(self.sql_authority.as_ref()).cloned(),
            certificates: trusted.map(|authority| authority.certificate.clone()).collect(),
        }
    }

    pub(super) fn store(&mut self, successor: Successor) -> io::Result<()> {
        let newest = self.successor.as_ref().map(|known| known.serial).or(self.serial);
        if newest >= Some(successor.serial) || self.successor_after(RotationStep::Trust).is_some() {
            return Err(io::Error::other("it has the credentials of another rotation"));
        }
        self.successor = Some(Successor { step: None, ..successor });
        Ok(())
    }

    pub(super) fn advance(&mut self, serial: u64, step: RotationStep, start_token: &str) -> io::Result<()> {
        if self.serial >= Some(serial) {
            return Ok(());
        }
        let Some(successor) = self.successor.take_if(|successor| successor.serial == serial) else {
            return Err(io::Error::other("it lacks the new credentials, and has to be replaced"));
        };
        if step >= RotationStep::Retire {
            (self.authority, self.authority_key) = (successor.authority, successor.authority_key);
            (self.serial, self.token) = (Some(serial), successor.token.or(self.token.take()));
            self.sql_authority = successor.sql_authority.or(self.sql_authority.take());
            return Ok(());
        }
        // A node that joins or restarts with the new token must still accept the old one.
        if successor.token.is_some() && self.token.is_none() {
            self.token = Some(start_token.to_owned());
        }
        self.successor = Some(Successor { step: successor.step.max(Some(step)), ..successor });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use crate::net::ClusterId;

    fn successor(serial: u64) -> Successor {
        let text = || format!("new {serial}");
        Successor {
            serial,
            authority: text(),
            authority_key: text(),
            token: Some(text()),
            step: None,
            sql_authority: None,
        }
    }

    #[test]
    fn the_sql_authority_changes_only_on_request_and_is_trusted_before_it_signs() {
        let authority = |name: &str| Some(SqlAuthority { certificate: name.into(), key: name.into() });
        let mut own = Credentials { sql_authority: authority("a"), ..Credentials::default() };
        let rotations = [(1, None, ["a a"; 4]), (2, authority("b"), ["a ab", "b ab", "b b", "b b"])];
        for (serial, sql_authority, expected) in rotations {
            own.store(Successor { sql_authority, ..successor(serial) }).unwrap();
            assert_eq!(own.sql_trust().certificates, ["a"]);
            let states = RotationStep::ALL.map(|step| {
                own.advance(serial, step, "old").unwrap();
                let SqlTrust { signer, certificates } = own.sql_trust();
                format!("{} {}", signer.unwrap().key, certificates.concat())
            });
            assert_eq!(states, expected);
        }
    }

    #[test]
    fn late_requests_change_nothing() {
        let mut own = Credentials::found(ClusterId(7), NodeId(1)).unwrap();
        own.store(successor(1)).unwrap();
        own.store(successor(2)).unwrap();
        assert!(own.store(successor(1)).is_err());
        for (step, token) in RotationStep::ALL.into_iter().zip(["old", "new 2", "new 2", "new 2"]) {
            own.advance(2, step, "old").unwrap();
            let done = own.clone();
            own.advance(2, RotationStep::Trust, "old").unwrap();
            assert!(own.store(successor(2)).is_err());
            assert!(own == done);
            assert_eq!(own.rotated_token().as_deref(), Some(token));
        }
        assert!(own.advance(3, RotationStep::Trust, "old").is_err());
    }
}
