//! A slow link on loopback: a TCP proxy that passes a limited number of bytes a second.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use crate::{LaunchError, io_error};

const CHUNK_BYTES: usize = 16 << 10;

/// Accepts connections until dropped.
#[derive(Debug)]
pub struct Throttle {
    pub address: SocketAddr,
    is_stopped: Arc<AtomicBool>,
}

impl Throttle {
    /// The rate holds for each direction of each connection to `target`.
    pub fn start(target: SocketAddr, bytes_per_second: u32) -> Result<Throttle, LaunchError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(io_error("starting a proxy"))?;
        let address = listener.local_addr().map_err(io_error("starting a proxy"))?;
        let throttle = Throttle { address, is_stopped: Arc::default() };
        let is_stopped = throttle.is_stopped.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().take_while(|_| !is_stopped.load(SeqCst)) {
                // The client sees a failure, as when the target is down, by the end of its connection.
                drop(client.and_then(|client| connect(client, target, bytes_per_second)));
            }
        });
        Ok(throttle)
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.is_stopped.store(true, SeqCst);
        // Wakes the thread that accepts.
        drop(TcpStream::connect(self.address));
    }
}

fn connect(client: TcpStream, target: SocketAddr, bytes_per_second: u32) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    for (from, to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
        std::thread::spawn(move || forward(&from, &to, bytes_per_second).and(to.shutdown(Shutdown::Write)));
    }
    Ok(())
}

fn forward(mut from: &TcpStream, mut to: &TcpStream, bytes_per_second: u32) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut chunk = [0; CHUNK_BYTES];
    while let length @ 1.. = from.read(&mut chunk)? {
        to.write_all(&chunk[..length])?;
        std::thread::sleep(Duration::from_secs(length as u64) / bytes_per_second);
    }
    Ok(())
}
