//! Loopback ports for servers that have yet to start, or that restart, while other tests run on the same machine.
//!
//! A process reserves a TCP port by binding the UDP port of the same number. Other launchers then skip the port even
//! while no server listens on it, and the kernel releases the reservation when the process ends.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use crate::LaunchError;

/// Below the ephemeral range, from which Linux serves outgoing connections and listeners on port 0.
const PORTS: Range<u16> = 10_000..32_000;
const MAX_ATTEMPTS: usize = 100;
/// Each reservation holds a file descriptor, so a run with thousands of starts releases its oldest ones.
const MAX_RESERVATIONS: usize = 256;

static RESERVATIONS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());

/// Reserves a loopback port on which nothing listens.
pub fn free_port() -> Result<u16, LaunchError> {
    let mut candidates = (0..MAX_ATTEMPTS).map(|_| rand::random_range(PORTS));
    candidates
        .find(|port| reserve(*port))
        .ok_or_else(|| LaunchError::Failed(format!("no free port in {PORTS:?}")))
}

fn reserve(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    let Ok(reservation) = UdpSocket::bind(address) else { return false };
    if TcpListener::bind(address).is_err() {
        return false;
    }
    let mut reservations = RESERVATIONS.lock().unwrap_or_else(PoisonError::into_inner);
    reservations.push_front(reservation);
    reservations.truncate(MAX_RESERVATIONS);
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_reserved_once_and_a_server_can_listen_on_it() {
        let port = free_port().unwrap();
        assert!(!reserve(port));
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    }

    #[test]
    fn a_port_with_a_listener_is_skipped() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(!reserve(listener.local_addr().unwrap().port()));
    }
}
