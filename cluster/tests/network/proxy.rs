//! A proxy in front of a node's rpc port, which can take the frames for that node without passing them on.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::Mutex;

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

    fn connect(self: &Arc<Proxy>, caller: TcpStream) {
        let Some(Ok(node)) = self.target.lock().map(TcpStream::connect) else { return };
        let number = self.accepted.fetch_add(1, SeqCst);
        for (from, to) in [(&caller, &node), (&node, &caller)] {
            let (own, from, to) = (self.clone(), from.try_clone().unwrap(), to.try_clone().unwrap());
            std::thread::spawn(move || own.copy(number, from, to));
        }
    }

    fn copy(&self, number: u64, mut from: TcpStream, mut to: TcpStream) {
        const HELLO: &[u8] = br#""purpose":"Frames""#;
        let (mut bytes, mut has_frames) = (vec![0; 64 << 10], false);
        let _ = to.set_nodelay(true);
        while let Ok(length @ 1..) = from.read(&mut bytes) {
            let hangs = has_frames && number < self.hang_below.load(SeqCst);
            if !hangs && to.write_all(&bytes[..length]).is_err() {
                break;
            }
            has_frames = has_frames || bytes[..length].windows(HELLO.len()).any(|some| some == HELLO);
        }
        let _ = to.shutdown(Shutdown::Both);
    }
}
