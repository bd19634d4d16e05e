//! Where the master keys come from.

use encryption::MasterKeys;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const MAX_BYTES: u64 = 64 << 10;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const COMMAND_POLL_INTERVAL: Duration = Duration::from_millis(5);

// The options of each command that uses a data directory. A doc comment would become the command's help.
#[derive(Default, clap::Args)]
pub struct KeyOptions {
    /// File with the master keys of an encrypted data directory
    #[arg(long, env = "PHANTOMDB_ENCRYPTION_KEY_FILE", value_name = "FILE")]
    pub encryption_key_file: Option<PathBuf>,
    /// Shell command that prints these keys
    #[arg(long, env = "PHANTOMDB_ENCRYPTION_KEY_COMMAND", value_name = "COMMAND", hide_env_values = true)]
    pub encryption_key_command: Option<String>,
}

impl KeyOptions {
    pub(crate) fn read(&self) -> Result<Option<MasterKeys>, String> {
        let source = KeySource::of(self.encryption_key_file.clone(), self.encryption_key_command.clone())?;
        source.as_ref().map(KeySource::read).transpose()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    File(PathBuf),
    Command(String),
}

impl KeySource {
    pub(crate) fn of(file: Option<PathBuf>, command: Option<String>) -> Result<Option<KeySource>, String> {
        match (file, command) {
            (Some(_), Some(_)) => {
                Err("encryption-key-file and encryption-key-command exclude each other".to_owned())
            }
            (file, command) => Ok(file.map(KeySource::File).or(command.map(KeySource::Command))),
        }
    }

    /// An error quotes neither the keys nor the command, which may have credentials.
    pub(super) fn read(&self) -> Result<MasterKeys, String> {
        // A core file would have the keys and rows as plaintext, often on the very disk that they protect.
        crate::machine::forbid_core_dumps().map_err(|error| format!("cannot forbid core dumps: {error}"))?;
        let (subject, text) = match self {
            KeySource::File(file) => {
                (format!("encryption-key-file: {}", file.display()), File::open(file).and_then(read_text))
            }
            KeySource::Command(command) => ("encryption-key-command".to_owned(), run(command)),
        };
        let keys = text.and_then(|text| MasterKeys::parse(&text).map_err(io::Error::other));
        keys.map_err(|error| format!("{subject}: {error}"))
    }
}

fn read_text(from: impl Read) -> io::Result<String> {
    let mut bytes = vec![];
    if from.take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_BYTES {
        return Err(io::Error::other(format!("the keys exceed {} KiB", MAX_BYTES >> 10)));
    }
    Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned())
}

/// The command's standard error is ours.
fn run(command: &str) -> io::Result<String> {
    let mut child =
        Command::new("/bin/sh").args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let output = wait_for_output(&mut child);
    // Both do nothing if it has ended.
    let _ = child.kill().and_then(|()| child.wait());
    output
}

fn wait_for_output(child: &mut Child) -> io::Result<String> {
    let (stdout, began) = (child.stdout.take().expect("the output is piped"), Instant::now());
    let reader = std::thread::Builder::new().spawn(move || read_text(stdout))?;
    while began.elapsed() < COMMAND_TIMEOUT {
        if let Some(status) = child.try_wait()?.filter(|_| reader.is_finished()) {
            let text = reader.join().expect("reading does not panic")?;
            return if status.success() {
                Ok(text)
            } else {
                Err(io::Error::other(format!("it failed ({status})")))
            };
        }
        std::thread::sleep(COMMAND_POLL_INTERVAL);
    }
    Err(io::Error::other(format!("it has not ended within {} seconds", COMMAND_TIMEOUT.as_secs())))
}
