//! Simulated distance between regions, for demos and tests on one machine.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

const READ_SIZE: usize = 16 << 10;
/// In one direction. More wait in the sockets, as behind a TCP window.
const MAX_READS_IN_FLIGHT: usize = 1024;

/// A socket that is `round_trip` farther from the other end of `far`.
pub(super) async fn delayed(far: TcpStream, round_trip: Duration) -> io::Result<TcpStream> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let near = TcpStream::connect(listener.local_addr()?).await?;
    let (relay, from) = listener.accept().await?;
    if from != near.local_addr()? {
        return Err(io::Error::other("another program has connected to the relay"));
    }
    [&relay, &far].into_iter().try_for_each(|socket| socket.set_nodelay(true))?;
    let ((from_near, to_near), (from_far, to_far)) = (relay.into_split(), far.into_split());
    tokio::spawn(copy(from_near, to_far, round_trip / 2));
    tokio::spawn(copy(from_far, to_near, round_trip / 2));
    Ok(near)
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (sender, mut in_flight) = mpsc::channel(MAX_READS_IN_FLIGHT);
    let read = async move {
        let mut buffer = BytesMut::with_capacity(READ_SIZE);
        while from.read_buf(&mut buffer).await.is_ok_and(|length| length > 0)
            && sender.send((Instant::now() + delay, buffer.split())).await.is_ok()
        {
            buffer.reserve(READ_SIZE);
        }
    };
    let write = async move {
        while let Some((due, bytes)) = in_flight.recv().await {
            sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                break;
            }
        }
    };
    tokio::join!(read, write);
}
