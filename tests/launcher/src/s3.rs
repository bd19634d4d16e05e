//! An S3 server on loopback: MinIO with one bucket, keys of its own, and nothing that calls another machine.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::http::is_ok;
use crate::wire::Target;
use crate::{LaunchError, POLL, Server, free_port, io_error, last_output};

const BUCKET: &str = "backups";
const ACCESS_KEY: &str = "phantomdb";
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// How the server is started; its port and objects stay the same over restarts.
#[derive(Debug)]
pub struct Minio {
    program: PathBuf,
    data_dir: PathBuf,
    address: SocketAddr,
    secret_key: String,
}

impl Minio {
    /// Makes the directory and the bucket.
    pub fn new(program: &Path, data_dir: &Path) -> Result<Minio, LaunchError> {
        // With one drive a bucket is a directory.
        fs::create_dir_all(data_dir.join(BUCKET)).map_err(io_error("making the bucket"))?;
        Ok(Minio {
            program: program.to_owned(),
            data_dir: data_dir.to_owned(),
            address: (Ipv4Addr::LOCALHOST, free_port()?).into(),
            secret_key: format!("{:032x}", rand::random::<u128>()),
        })
    }

    /// Starts it and waits until it takes objects.
    pub fn start(&self) -> Result<Server, LaunchError> {
        let mut server = Server::spawn("minio", self.command()?, Target::local(self.address.port()))?;
        let began = Instant::now();
        while !is_ok(self.address, "/minio/health/cluster") {
            if let Some(status) = server.ended()? {
                let last = last_output(&self.data_dir);
                return Err(LaunchError::Failed(format!("minio ended with {status}:\n{last}")));
            }
            if began.elapsed() > READY_TIMEOUT {
                return Err(LaunchError::NotReady("minio", READY_TIMEOUT));
            }
            std::thread::sleep(POLL);
        }
        Ok(server)
    }

    fn command(&self) -> Result<Command, LaunchError> {
        let path = self.data_dir.with_extension("out");
        let log = File::options().create(true).append(true).open(&path);
        let log = log.map_err(io_error(format!("opening {}", path.display())))?;
        let mut command = Command::new(&self.program);
        command.args(["server", "--quiet", "--address", &self.address.to_string()]);
        command.arg("--certs-dir").arg(self.data_dir.with_extension("certs")).arg(&self.data_dir);
        command.envs([("MINIO_ROOT_USER", ACCESS_KEY), ("MINIO_ROOT_PASSWORD", &self.secret_key)]);
        command.envs(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"].map(|name| (name, "off")));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        Ok(command)
    }

    /// A prefix of the bucket, as PhantomDB names it.
    pub fn location(&self, prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}?endpoint=http://{}&region=us-east-1", self.address)
    }

    /// What a client needs in its environment.
    pub fn environment(&self) -> Vec<(String, String)> {
        let host = self.address.ip().to_string();
        [("AWS_ACCESS_KEY_ID", ACCESS_KEY), ("AWS_SECRET_ACCESS_KEY", &self.secret_key), ("NO_PROXY", &host)]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }
}
