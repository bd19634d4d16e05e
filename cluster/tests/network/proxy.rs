//! A proxy in front of a node's rpc port, which can take the frames for that node without passing them on.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::Mutex;
use serde_json::Value;

pub(crate) const PREAMBLE_BYTES: usize = 17;
const HEADER_BYTES: usize = 8;

pub(crate) struct Proxy {
    pub(crate) address: String,
    pub(crate) target: Mutex<Option<SocketAddr>>,
    accepted: AtomicU64,
    /// Connections for frames with a lower number hang.
    hang_below: AtomicU64,
}

impl Proxy {
    pub(crate) fn start() -> Arc<Proxy> {
        let port = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = port.local_addr().unwrap().to_string();
        let proxy =
            Arc::new(Proxy { address, target: None.into(), accepted: 0.into(), hang_below: 0.into() });
        let own = proxy.clone();
        std::thread::spawn(move || port.incoming().flatten().for_each(|caller| own.connect(caller)));
        proxy
    }

    pub(crate) fn hang_open_links(&self) {
        self.hang_below.store(self.accepted.load(SeqCst), SeqCst);
    }

    pub(crate) fn hang_all_links(&self) {
        self.hang_below.store(u64::MAX, SeqCst);
    }

    fn connect(self: &Arc<Proxy>, mut caller: TcpStream) {
        let Some(Ok(mut node)) = self.target.lock().map(TcpStream::connect) else { return };
        let (own, number) = (self.clone(), self.accepted.fetch_add(1, SeqCst));
        let (mut from, mut to) = (node.try_clone().unwrap(), caller.try_clone().unwrap());
        [&node, &caller].iter().for_each(|socket| drop(socket.set_nodelay(true)));
        std::thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
        std::thread::spawn(move || {
            (own.forward(number, &mut caller, &mut node), node.shutdown(Shutdown::Both))
        });
    }

    fn forward(&self, number: u64, caller: &mut TcpStream, node: &mut TcpStream) -> io::Result<()> {
        let purpose = Proxy::forward_hello(caller, node)?;
        let mut bytes = vec![0; 64 << 10];
        while let length @ 1.. = caller.read(&mut bytes)? {
            if purpose != "Frames" || number >= self.hang_below.load(SeqCst) {
                node.write_all(&bytes[..length])?;
            }
        }
        Ok(())
    }

    /// Returns the connection's purpose.
    fn forward_hello(caller: &mut TcpStream, node: &mut TcpStream) -> io::Result<String> {
        let mut preamble = [0; PREAMBLE_BYTES];
        caller.read_exact(&mut preamble)?;
        node.write_all(&preamble)?;
        let hello: Value = serde_json::from_slice(&read_message(caller)?)?;
        write_message(node, &serde_json::to_vec(&hello)?)?;
        Ok(hello["purpose"].as_str().unwrap().to_owned())
    }
}

pub(crate) fn read_message(socket: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut header = [0; HEADER_BYTES];
    socket.read_exact(&mut header)?;
    let mut payload = vec![0; u64::from_le_bytes(header) as u32 as usize];
    socket.read_exact(&mut payload).map(|()| payload)
}

pub(crate) fn write_message(socket: &mut TcpStream, payload: &[u8]) -> io::Result<()> {
    let header = [payload.len() as u32, crc32c::crc32c(payload)].map(u32::to_le_bytes);
    socket.write_all(&[header.as_flattened(), payload].concat())
}
