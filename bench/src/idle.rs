//! The resident memory of a server with many connections that have worked and are now idle.

use std::error::Error;
use std::io;
use std::time::Duration;

use launcher::Server;
use launcher::wire::{Target, Wire, frontend};

use crate::paired::statement;

/// Sessions rest after a second, and the allocator takes a few more to return their memory.
const SETTLE: Duration = Duration::from_secs(4);
const TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of the whole process, its program's pages included.
#[derive(Clone, Copy, Debug)]
pub struct Resident {
    /// Before the connections are opened.
    pub before: u64,
    /// While they are idle.
    pub after: u64,
}

/// Opens the connections one after another. Each prepares and runs the same `statements` queries, and reads one large row.
pub fn measure(
    server: &Server,
    connections: u32,
    statements: u32,
    row_bytes: u32,
) -> Result<Resident, Box<dyn Error>> {
    let items = "CREATE TABLE items (id int PRIMARY KEY, name text, price numeric, data text)";
    statement(&server.target, items)?;
    statement(
        &server.target,
        &format!("INSERT INTO items VALUES (1, 'one', 1.5, repeat('x', {row_bytes}))"),
    )?;
    let before = resident(server.pid())?;
    let used = |_| used_connection(&server.target, statements, row_bytes);
    let mut wires = (0..connections).map(used).collect::<Result<Vec<Wire>, _>>()?;
    std::thread::sleep(SETTLE);
    let after = resident(server.pid())?;
    // A server that had closed them would look good too.
    for wire in &mut wires {
        wire.simple("SELECT 1")?;
    }
    Ok(Resident { before, after })
}

fn used_connection(target: &Target, statements: u32, row_bytes: u32) -> Result<Wire, Box<dyn Error>> {
    let (mut wire, mut messages) = (Wire::connect(target, TIMEOUT)?, vec![]);
    for number in 0..statements {
        let (name, text) =
            (format!("s{number}"), format!("SELECT id, name, price + {number} FROM items WHERE id = $1"));
        messages.extend(frontend::parse(&name, &text, &[]));
        messages.extend(frontend::bind("", &name, &[], &[Some("1")], &[]));
        messages.extend(frontend::execute("", 0));
    }
    messages.extend(frontend::sync());
    wire.send(&messages)?;
    wire.results()?;
    let large = wire.simple("SELECT data FROM items WHERE id = 1")?;
    if large.first().and_then(|result| result.single()).map(str::len) != Some(row_bytes as usize) {
        return Err("the large row has not arrived whole".into());
    }
    Ok(wire)
}

fn resident(pid: u32) -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).ok_or("/proc has no VmRSS")?;
    Ok(line.trim_end_matches("kB").trim().parse::<u64>()? << 10)
}

/// Lets this process and its children open as many files as the hard limit allows.
pub fn raise_file_limit() -> io::Result<()> {
    let mut limits = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both calls get a pointer to a live `rlimit`, and keep nothing.
    let is_raised = unsafe {
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limits) == 0 && {
            limits.rlim_cur = limits.rlim_max;
            libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limits) == 0
        }
    };
    if is_raised { Ok(()) } else { Err(io::Error::last_os_error()) }
}
