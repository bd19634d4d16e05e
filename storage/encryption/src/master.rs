//! Master keys, as a key file or a key command gives them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::Error;
use crate::key::{KeyId, Secret, derive, from_hex};

/// A key that encrypts a node's data keys.
#[derive(Clone)]
pub struct MasterKey(pub(crate) Secret);

impl MasterKey {
    /// The fingerprint, which is the same on every node.
    pub fn id(&self) -> KeyId {
        let hash = derive(&self.0, &[], "phantomdb master key id");
        KeyId(std::array::from_fn(|at| hash[at]))
    }
}

/// At least one key, the newest first.
#[derive(Clone)]
pub struct MasterKeys(Vec<MasterKey>);

impl MasterKeys {
    /// Reads a key from each line, except empty lines and those that begin with `#`.
    pub fn parse(text: &str) -> Result<MasterKeys, Error> {
        let lines = text.lines().map(str::trim).zip(1..);
        let keys =
            lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')).map(|(line, number)| {
                let secret = from_hex(line).or_else(|| STANDARD.decode(line).ok()?.try_into().ok());
                secret.map(MasterKey).ok_or(Error::MalformedKey(number))
            });
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() { Err(Error::NoKey) } else { Ok(MasterKeys(keys)) }
    }

    pub fn newest(&self) -> &MasterKey {
        &self.0[0]
    }

    pub fn find(&self, id: KeyId) -> Result<&MasterKey, Error> {
        self.0.iter().find(|key| key.id() == id).ok_or(Error::WrongMasterKey(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_exactly_32_bytes_in_either_notation() {
        let newest = |text: &str| MasterKeys::parse(text).map(|keys| keys.newest().0);
        assert_eq!(newest(&format!("# new\n\n {}\r\n{}", "aB".repeat(32), "01".repeat(32))), Ok([0xab; 32]));
        assert_eq!(newest(&STANDARD.encode([7; 32])), Ok([7; 32]));
        assert_eq!(newest("# none\n"), Err(Error::NoKey));
        for bad in ["ab".repeat(31), "ab".repeat(33), "é".repeat(32), STANDARD.encode([7; 16])] {
            assert_eq!(newest(&format!("{}\n{bad}", "01".repeat(32))), Err(Error::MalformedKey(2)));
        }
    }
}
