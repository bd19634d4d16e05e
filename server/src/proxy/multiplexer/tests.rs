use super::frame::{Frame, MAX_LENGTH, StreamId};
use super::state::{MAX_STREAMS, WINDOW};
use super::{End, Multiplexer, Stream};
use futures::FutureExt;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::io::ErrorKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinHandle;

struct Ends {
    near: Multiplexer,
    arrived: UnboundedReceiver<Stream>,
    far_carrier: JoinHandle<std::io::Result<()>>,
}

impl Ends {
    /// The link holds this many bytes at once.
    fn over(room: usize) -> Ends {
        let ((one, other), near, (notify, arrived)) = (duplex(room), Multiplexer::new(), unbounded_channel());
        tokio::spawn(near.clone().carry(End::Relay, one, drop));
        let far_carrier = tokio::spawn(
            Multiplexer::new().carry(End::Leader, other, move |stream| drop(notify.send(stream))),
        );
        Ends { near, arrived, far_carrier }
    }

    async fn pair(&mut self) -> (Stream, Stream) {
        (self.near.open().unwrap(), self.arrived.recv().await.unwrap())
    }
}

async fn rest_of(stream: &mut Stream) -> Vec<u8> {
    let mut bytes = vec![];
    stream.read_to_end(&mut bytes).await.unwrap();
    bytes
}

#[test]
fn frames_read_back_and_wait_until_they_are_whole() {
    let take = |mut bytes| Frame::take(&mut bytes).map(|frame| (frame, bytes.len()));
    assert_eq!(take(&b"\x04\x08\x07\x18\x02hi!"[..]).unwrap(), (Some((StreamId(7), Frame::Data(b"hi"))), 1));
    assert!(take(b"\x06\x08\x07\x18\x81\x80\x02").is_err(), "rejected by its length");
    assert!(take(b"\x02\x10\x63").is_err(), "of kind 99");
    assert!(take(b"\x01\x08").is_err(), "a field without its value");
    for frame in
        [Frame::Open, Frame::Data(b"hi"), Frame::Read(WINDOW), Frame::End, Frame::Gone, Frame::Heartbeat]
    {
        let mut bytes = vec![];
        frame.put(StreamId(u64::MAX), &mut bytes);
        assert_eq!(Frame::take(&mut &bytes[..]).unwrap(), Some((StreamId(u64::MAX), frame)));
        assert!((0..bytes.len()).all(|cut| Frame::take(&mut &bytes[..cut]).unwrap().is_none()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_stream_gets_its_own_bytes_in_order_however_the_link_cuts_them() {
    for (seed, room, max) in [(1, 5, 3000), (2, 1000, 2 * WINDOW), (3, 1 << 20, 3 * WINDOW)] {
        let (mut ends, mut random, mut echoes) = (Ends::over(room), StdRng::seed_from_u64(seed), vec![]);
        for _ in 0..6 {
            let (near, far) = ends.pair().await;
            let mut bytes = vec![0; random.random_range(0..max)];
            random.fill(&mut bytes[..]);
            let chunk = random.random_range(1..3 * MAX_LENGTH);
            tokio::spawn(async move {
                let (mut from, mut to) = tokio::io::split(far);
                tokio::io::copy(&mut from, &mut to).await.unwrap();
            });
            echoes.push(tokio::spawn(async move {
                let ((mut from, mut to), mut echo) = (tokio::io::split(near), vec![]);
                let write = async {
                    for chunk in bytes.chunks(chunk) {
                        to.write_all(chunk).await?;
                    }
                    to.shutdown().await
                };
                tokio::try_join!(write, from.read_to_end(&mut echo)).unwrap();
                assert!(echo == bytes, "seed {seed}");
            }));
        }
        futures::future::try_join_all(echoes).await.unwrap();
    }
}

#[tokio::test]
async fn a_stream_that_nobody_reads_holds_a_window_and_holds_up_no_other() {
    let mut ends = Ends::over(4096);
    let ((mut stuck, unread), (mut near, mut far)) = (ends.pair().await, ends.pair().await);
    stuck.write_all(&vec![1; WINDOW]).await.unwrap();
    near.write_u8(2).await.unwrap();
    assert_eq!(far.read_u8().await.unwrap(), 2);
    assert!(stuck.write_u8(1).now_or_never().is_none());
    drop(unread);
    assert_eq!(stuck.write_u8(1).await.unwrap_err().kind(), ErrorKind::BrokenPipe);
}

#[tokio::test]
async fn an_end_comes_behind_the_bytes_and_shows_before_they_are_read() {
    let mut ends = Ends::over(4096);
    let ((mut near, mut far), (mut later, mut later_far)) = (ends.pair().await, ends.pair().await);
    let has_ended = far.has_ended();
    near.write_all(b"question").await.unwrap();
    assert!(!has_ended());
    near.end();
    later.write_u8(0).await.unwrap();
    later_far.read_u8().await.unwrap();
    assert!(has_ended());
    assert_eq!(rest_of(&mut far).await, b"question");
    far.write_all(b"result").await.unwrap();
    drop(far);
    assert_eq!(rest_of(&mut near).await, b"result");
}

#[tokio::test]
async fn streams_end_with_their_link_and_keep_what_has_come() {
    let mut ends = Ends::over(4096);
    let (mut near, mut far) = ends.pair().await;
    far.write_all(b"last words").await.unwrap();
    assert_eq!(near.read_u8().await.unwrap(), b'l');
    ends.far_carrier.abort();
    assert_eq!(rest_of(&mut far).await, b"");
    assert_eq!(rest_of(&mut near).await, b"ast words");
    assert_eq!(near.write_u8(1).await.unwrap_err().kind(), ErrorKind::BrokenPipe);
    assert!(ends.near.open().is_none());
}

#[tokio::test]
async fn a_full_multiplexer_opens_again_when_a_stream_has_gone() {
    let multiplexer = Multiplexer::new();
    let mut streams: Vec<_> = std::iter::from_fn(|| multiplexer.open()).collect();
    assert_eq!(streams.len(), MAX_STREAMS);
    assert!(!multiplexer.0.lock().close_if_unused());
    streams.pop();
    assert!(multiplexer.open().is_some());
}

#[tokio::test]
async fn more_than_a_window_ends_the_link() {
    let ((mut link, other), mut frames, mut streams) = (duplex(2 * WINDOW), vec![], vec![]);
    Frame::Open.put(StreamId(1), &mut frames);
    (0..=WINDOW / MAX_LENGTH).for_each(|_| Frame::Data(&[0; MAX_LENGTH]).put(StreamId(1), &mut frames));
    link.write_all(&frames).await.unwrap();
    let ended = Multiplexer::new().carry(End::Leader, other, |stream| streams.push(stream)).await;
    assert_eq!(ended.unwrap_err().kind(), ErrorKind::InvalidData);
}
