//! The first password of `postgres`, when the operator gives it.

use super::{ConfigError, Options, wrong};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Bytes of a file: far above any password, and below what a file that was named by mistake may have.
const MAX_FILE_BYTES: usize = 4096;

/// Text that no log and no error shows.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    /// `None`: the node makes one.
    pub(super) fn of(options: &Options) -> Result<Option<Password>, ConfigError> {
        let (origin, text) = match (&options.password, &options.password_file) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => return wrong("password and password-file exclude each other"),
            _ if options.insecure == Some(true) => {
                return wrong("an insecure node asks for no password: leave out one of the two");
            }
            (Some(password), None) => ("password".to_owned(), password.0.clone()),
            (None, Some(file)) => (format!("password-file {}", file.display()), read(file)?),
        };
        match text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']) {
            "" => wrong(format!("{origin} is empty")),
            line if line.contains(['\r', '\n', '\0']) => wrong(format!("{origin} is not one line of text")),
            line => Ok(Some(Password(line.to_owned()))),
        }
    }

    pub(crate) fn text(&self) -> &str {
        &self.0
    }
}

fn read(file: &Path) -> Result<String, ConfigError> {
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|opened| opened.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| ConfigError(format!("password-file: cannot read {}: {error}", file.display())))?;
    if bytes.len() > MAX_FILE_BYTES {
        return wrong(format!("password-file {} has more than {MAX_FILE_BYTES} bytes", file.display()));
    }
    String::from_utf8(bytes).or_else(|_| wrong(format!("password-file {} is not UTF-8", file.display())))
}

impl From<String> for Password {
    fn from(text: String) -> Password {
        Password(text)
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("Password(..)")
    }
}

impl<'de> Deserialize<'de> for Password {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Password, D::Error> {
        // Serde's own error would quote the value.
        String::deserialize(from).map(Password).map_err(|_| serde::de::Error::custom("password needs quotes"))
    }
}
