use super::*;
use crate::proto::rpc::Open;
use prost::Message as _;

/// Keeps what is sent until the test delivers it.
#[derive(Default)]
struct Held(Mutex<Vec<Envelope>>);

impl Wire for Held {
    fn send(&self, envelope: Envelope) {
        self.0.lock().push(envelope);
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        tokio::spawn(work);
    }
}

fn end() -> (Arc<Channel>, Arc<Held>) {
    let wire = Arc::new(Held::default());
    (Channel::new(NodeId(1), wire.clone()), wire)
}

fn deliver(from: &Held, to: &Arc<Channel>) {
    let envelopes = std::mem::take(&mut *from.0.lock());
    envelopes.into_iter().for_each(|envelope| to.receive(envelope));
}

/// Echoes even numbers and never answers odd ones. Logs each start and each drop.
#[derive(Default)]
struct Echo(Arc<Mutex<Vec<String>>>);

struct LogsDrop(Arc<Mutex<Vec<String>>>, u64);

impl Drop for LogsDrop {
    fn drop(&mut self) {
        self.0.lock().push(format!("end {}", self.1));
    }
}

impl Handler for Echo {
    fn handle(&self, _: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        let (log, number) = (self.0.clone(), Open::decode(body.clone()).unwrap().term);
        Box::pin(async move {
            log.lock().push(format!("start {number}"));
            let _guard = LogsDrop(log, number);
            if number % 2 == 1 {
                std::future::pending::<()>().await;
            }
            body
        })
    }
}

#[tokio::test]
async fn a_cancel_takes_effect_before_the_request_behind_it() {
    let ((caller, calls), (callee, responses), echo) = (end(), end(), Arc::new(Echo::default()));
    callee.serve(Service::Txn, echo.clone());
    drop(caller.call(Service::Txn, &Open { term: 1 }));
    let second = caller.call(Service::Txn, &Open { term: 2 });
    deliver(&calls, &callee);
    assert_eq!(*echo.0.lock(), ["start 1", "end 1", "start 2", "end 2"]);
    deliver(&responses, &caller);
    assert_eq!(Open::decode(second.await.unwrap()).unwrap().term, 2);
}

struct Withholding;

impl Handler for Withholding {
    fn handle(&self, from: &Arc<Channel>, body: Bytes) -> BoxFuture<'static, Bytes> {
        from.close();
        Box::pin(async { body })
    }
}

#[tokio::test]
async fn a_closed_channel_sends_neither_a_response_nor_a_request() {
    let ((caller, calls), (callee, sent)) = (end(), end());
    callee.serve(Service::Txn, Arc::new(Withholding));
    let _call = caller.call(Service::Txn, &Open { term: 2 });
    deliver(&calls, &callee);
    callee.notify(Service::Txn, &Open { term: 4 });
    assert_eq!(*sent.0.lock(), []);
}

#[tokio::test]
async fn requests_wait_for_their_service_in_order() {
    let ((caller, calls), (callee, responses), echo) = (end(), end(), Arc::new(Echo::default()));
    caller.notify(Service::Sql, &Open { term: 2 });
    drop(caller.call(Service::Sql, &Open { term: 4 }));
    caller.notify(Service::Sql, &Open { term: 6 });
    deliver(&calls, &callee);
    callee.serve(Service::Sql, echo.clone());
    assert_eq!(*echo.0.lock(), ["start 2", "end 2", "start 6", "end 6"]);
    assert!(responses.0.lock().is_empty());
}

#[tokio::test]
async fn closing_fails_calls_and_drops_handlers() {
    let ((caller, calls), (callee, _), echo) = (end(), end(), Arc::new(Echo::default()));
    callee.serve(Service::Txn, echo.clone());
    let call = caller.call(Service::Txn, &Open { term: 1 });
    caller.notify(Service::Txn, &Open { term: 3 });
    deliver(&calls, &callee);
    callee.close();
    callee.closed().await;
    assert_eq!(*echo.0.lock(), ["start 1", "start 3", "end 1", "end 3"]);
    caller.receive(Envelope { kind: 99, ..Envelope::default() });
    assert_eq!(call.await, Err(Closed));
    assert_eq!(block_on(caller.call(Service::Txn, &Open { term: 2 })), Err(Closed));
}

#[test]
fn a_blocked_call_is_cancelled_with_its_statement_unless_it_is_answered_at_once() {
    interrupt_waits_when(|| std::thread::current().name() == Some("cancelled"));
    let (caller, calls) = end();
    let statement = move || {
        assert_eq!(block_in_place(std::future::ready(1)), Ok(1));
        assert_eq!(block_in_place(caller.call(Service::Txn, &Open { term: 1 })), Err(Interrupted));
    };
    std::thread::Builder::new().name("cancelled".into()).spawn(statement).unwrap().join().unwrap();
    assert_eq!(Vec::from_iter(calls.0.lock().iter().map(Envelope::kind)), [Kind::Request, Kind::Cancel]);
}

/// After its first wait, blocks its thread between two meetings with the test. Then it waits for ever.
struct Blocking {
    meeting: Arc<std::sync::Barrier>,
    log: Arc<Mutex<Vec<String>>>,
}

impl Handler for Blocking {
    fn handle(&self, from: &Arc<Channel>, _: Bytes) -> BoxFuture<'static, Bytes> {
        let (meeting, guard) = (self.meeting.clone(), LogsDrop(self.log.clone(), 1));
        from.offload(Box::pin(async move {
            let _guard = guard;
            tokio::task::yield_now().await;
            meeting.wait();
            meeting.wait();
            std::future::pending().await
        }))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancel_does_not_wait_for_an_offloaded_handler_but_the_close_does() {
    let ((caller, calls), (callee, _), echo) = (end(), end(), Arc::new(Echo::default()));
    let meeting = Arc::new(std::sync::Barrier::new(2));
    callee.serve(Service::Txn, echo.clone());
    callee.serve(Service::Sql, Arc::new(Blocking { meeting: meeting.clone(), log: echo.0.clone() }));
    let call = caller.call(Service::Sql, &Open { term: 1 });
    deliver(&calls, &callee);
    meeting.wait();
    drop(call);
    caller.notify(Service::Txn, &Open { term: 2 });
    deliver(&calls, &callee);
    callee.close();
    assert_eq!((callee.closed().now_or_never(), echo.0.lock().len()), (None, 2));
    meeting.wait();
    callee.closed().await;
    assert_eq!(*echo.0.lock(), ["start 2", "end 2", "end 1"]);
}
