//! What a node of PhantomDB reports on its HTTP port: whether it is ready, and its metrics.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::{LaunchError, io_error};

/// How long a node may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether `/ready` returns 200.
pub fn is_ready(address: SocketAddr) -> bool {
    is_ok(address, "/ready")
}

/// Whether a path returns 200.
pub(crate) fn is_ok(address: SocketAddr, path: &str) -> bool {
    get(address, path, RESPONSE_TIMEOUT).is_ok_and(|response| response.starts_with("HTTP/1.1 200"))
}

/// One reading of `/metrics`.
#[derive(Debug, Clone)]
pub struct Metrics(String);

impl Metrics {
    /// Reads a node's metrics.
    pub fn read(address: SocketAddr) -> Result<Metrics, LaunchError> {
        get(address, "/metrics", RESPONSE_TIMEOUT)
            .map(Metrics)
            .map_err(io_error(format!("reading /metrics of {address}")))
    }

    /// The values of a metric, one for each set of labels.
    pub fn values(&self, name: &str) -> impl Iterator<Item = f64> {
        self.0.lines().filter_map(move |line| {
            let rest = line.strip_prefix(name).filter(|rest| rest.starts_with([' ', '{']))?;
            rest.rsplit(' ').next()?.parse().ok()
        })
    }

    /// A counter or a gauge of whole numbers; fails if the node does not have it.
    pub fn count(&self, name: &str) -> Result<u64, LaunchError> {
        let value = self.values(name).next().map(|value| value as u64);
        value.ok_or_else(|| LaunchError::Failed(format!("no {name} in /metrics")))
    }
}

pub(crate) fn get(address: SocketAddr, path: &str, timeout: Duration) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_not_taken_for_a_longer_one() {
        let metrics = Metrics(
            "# HELP nodes Members 9\nnodes_live 2\nnodes 3\nlag{node=\"2\"} 0\nlag{node=\"3\"} 17\n".into(),
        );
        assert_eq!(metrics.count("nodes").ok(), Some(3));
        assert_eq!(metrics.values("lag").collect::<Vec<_>>(), [0.0, 17.0]);
        assert!(metrics.count("node").is_err());
    }
}
