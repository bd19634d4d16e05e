//! Starting PostgreSQL 15, the reference and the peer, with a fresh data directory and as a user that is not root (it does not
//! run as root).

use std::ffi::CString;
use std::fs::{self, File};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::wire::Target;
use crate::{LaunchError, Server, free_port, io_error};

/// Where Debian and the others put the server programs of version 15.
const BIN_DIRECTORIES: [&str; 4] = [
    "/usr/lib/postgresql/15/bin",
    "/usr/pgsql-15/bin",
    "/usr/local/pgsql/bin",
    "/opt/homebrew/opt/postgresql@15/bin",
];
/// Users to run as when we are root, in this order.
const USERS: [&str; 2] = ["postgres", "nobody"];

/// How a PostgreSQL is to be started.
#[derive(Debug, Clone)]
pub struct Postgres {
    /// Directory of `initdb` and `postgres`.
    pub programs: PathBuf,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Settings for its command line, `name=value`.
    pub settings: Vec<String>,
    /// What `initdb --auth-host` gets: `trust` or `scram-sha-256`.
    pub auth: String,
    /// Password of `postgres`, if `auth` wants one.
    pub password: Option<String>,
}

impl Postgres {
    /// A server with default settings and trust authentication.
    pub fn new(programs: &Path, data_dir: &Path) -> Postgres {
        Postgres {
            programs: programs.to_owned(),
            data_dir: data_dir.to_owned(),
            settings: Vec::new(),
            auth: "trust".into(),
            password: None,
        }
    }

    /// The directory with PostgreSQL 15's server programs, if they are installed.
    pub fn find() -> Option<PathBuf> {
        BIN_DIRECTORIES.iter().map(PathBuf::from).find(|dir| dir.join("postgres").exists())
    }

    /// Makes the database cluster (locale C, UTF-8, role `postgres`).
    pub fn init(&self) -> Result<(), LaunchError> {
        fs::create_dir_all(&self.data_dir).map_err(io_error("making PostgreSQL's data directory"))?;
        let mut command = self.command("initdb");
        command.args(["-U", "postgres", "--locale=C", "-E", "UTF8", "--auth-local=trust"]);
        command.arg(format!("--auth-host={}", self.auth)).arg("-D").arg(&self.data_dir);
        if let Some(password) = &self.password {
            let file = self.data_dir.with_extension("pw");
            fs::write(&file, password).map_err(io_error("writing PostgreSQL's password"))?;
            self.give(&file)?;
            command.arg(format!("--pwfile={}", file.display()));
        }
        self.give(&self.data_dir)?;
        succeed("initdb", command)
    }

    /// Instead of `init`: copies a running server, whose standby this one then is.
    pub fn copy_from(&self, primary: &Target) -> Result<(), LaunchError> {
        let made = fs::DirBuilder::new().mode(0o700).create(&self.data_dir);
        made.map_err(io_error("making PostgreSQL's data directory"))?;
        self.give(&self.data_dir)?;
        let mut command = self.command("pg_basebackup");
        command.args(["-h", &primary.host, "-p", &primary.port.to_string(), "-U", &primary.user]);
        command.args(["--write-recovery-conf", "--checkpoint=fast", "-D"]).arg(&self.data_dir);
        succeed("pg_basebackup", command)
    }

    /// Starts the server on a free port.
    pub fn start(&self) -> Result<Server, LaunchError> {
        let port = free_port()?;
        let mut command = self.command("postgres");
        command.arg("-D").arg(&self.data_dir).args(["-h", "127.0.0.1", "-p", &port.to_string(), "-k", ""]);
        for setting in &self.settings {
            command.args(["-c", setting]);
        }
        let path = self.data_dir.with_extension("out");
        let log = File::options().create(true).append(true).open(&path);
        let log = log.map_err(io_error(format!("opening {}", path.display())))?;
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let mut target = Target::local(port);
        target.password.clone_from(&self.password);
        Server::spawn("postgres", command, target)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir("/");
        run_unprivileged(&mut command);
        command
    }

    /// Hands a file or directory to the user that the server runs as.
    pub fn give(&self, path: &Path) -> Result<(), LaunchError> {
        match other_user() {
            None => Ok(()),
            Some((user, group)) => {
                chown(path, Some(user), Some(group)).map_err(io_error(format!("chown {}", path.display())))
            }
        }
    }
}

fn succeed(program: &str, mut command: Command) -> Result<(), LaunchError> {
    let output = command.stdin(Stdio::null()).output().map_err(io_error(format!("running {program}")))?;
    if output.status.success() {
        return Ok(());
    }
    Err(LaunchError::Failed(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())))
}

/// Starts a fresh server to compare with.
pub fn start_peer(programs: &Path, data_dir: &Path, shared_buffers: &str) -> Result<Server, LaunchError> {
    let postgres = peer(programs, data_dir, shared_buffers);
    postgres.init()?;
    start_ready(&postgres)
}

/// Starts a fresh server, the first of the returned list, with two standbys, of which any one must have synced a commit before
/// it is acknowledged.
pub fn start_replicated(
    programs: &Path,
    dir: &Path,
    shared_buffers: &str,
) -> Result<Vec<Server>, LaunchError> {
    let mut primary = peer(programs, &dir.join("primary"), shared_buffers);
    primary.settings.push("synchronous_standby_names=ANY 1 (standby1, standby2)".into());
    // A standby that falls behind during a load must still find its log.
    primary.settings.push("wal_keep_size=8GB".into());
    primary.init()?;
    let mut servers = vec![start_ready(&primary)?];
    for name in ["standby1", "standby2"] {
        let mut standby = peer(programs, &dir.join(name), shared_buffers);
        standby.settings.push(format!("cluster_name={name}"));
        standby.copy_from(&servers[0].target)?;
        servers.push(start_ready(&standby)?);
    }
    Ok(servers)
}

/// Synced commits, caches of a size, and no checkpoint for want of log space.
fn peer(programs: &Path, data_dir: &Path, shared_buffers: &str) -> Postgres {
    let settings = vec![
        format!("shared_buffers={shared_buffers}"),
        "max_wal_size=8GB".into(),
        "checkpoint_timeout=15min".into(),
        "fsync=on".into(),
    ];
    Postgres { settings, ..Postgres::new(programs, data_dir) }
}

fn start_ready(postgres: &Postgres) -> Result<Server, LaunchError> {
    let mut server = postgres.start()?;
    server.wait_ready(Duration::from_secs(60))?;
    Ok(server)
}

/// PostgreSQL runs as another user and has to reach its directory.
pub fn open_to_others(dir: &Path) -> Result<(), LaunchError> {
    let open = fs::Permissions::from_mode(0o755);
    fs::set_permissions(dir, open).map_err(io_error(format!("opening {} to others", dir.display())))
}

/// Makes a command run as PostgreSQL's user, if we are root.
pub fn run_unprivileged(command: &mut Command) {
    if let Some((user, group)) = other_user() {
        command.uid(user).gid(group);
    }
}

/// User and group to become, if we are root.
fn other_user() -> Option<(u32, u32)> {
    // SAFETY: geteuid reads the process's user id and cannot fail.
    if unsafe { libc::geteuid() } != 0 {
        return None;
    }
    USERS.iter().find_map(|name| {
        let name = CString::new(*name).expect("no NUL in a constant");
        // SAFETY: the name is a C string; the result is null or points at static memory that is read at once. The harnesses
        // call this from one thread.
        unsafe { libc::getpwnam(name.as_ptr()).as_ref() }.map(|entry| (entry.pw_uid, entry.pw_gid))
    })
}
