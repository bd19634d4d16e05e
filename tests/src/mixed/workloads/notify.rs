//! A listener that stays connected gets each notification once, and only when the row of its transaction is visible.

use std::collections::BTreeSet;
use std::time::Duration;

use launcher::wire::Wire;

use super::Workload;
use crate::classify::is_timeout;
use crate::mixed::clients::Client;
use crate::mixed::outcomes::Outcomes;
use crate::mixed::session::{Attempt, Failure, Session, require};

#[derive(Default)]
pub(super) struct Notify {
    events: Outcomes,
}

struct Listener {
    wire: Wire,
    heard: BTreeSet<usize>,
}

impl Workload for Notify {
    fn schema(&self) -> String {
        "CREATE TABLE event (key int PRIMARY KEY)".into()
    }

    fn contents(&self) -> &'static [&'static str] {
        &["event"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let mut listener = None;
        vec![
            Client::new("notify", |session| self.notify(session)),
            Client::new("listen", move |session| self.listen(session, &mut listener)),
        ]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        self.events.verify(&session.column::<usize>("SELECT key FROM event")?)
    }
}

impl Notify {
    fn notify(&self, session: &mut Session) -> Attempt {
        let key = self.events.begin();
        self.events.commit(session, key, &format!("INSERT INTO event VALUES ({key}); NOTIFY events, '{key}'"))
    }

    /// Checks the notifications that have arrived. After a failure, the next step starts a new listener.
    fn listen(&self, session: &mut Session, slot: &mut Option<Listener>) -> Attempt {
        let mut listener = slot.take().map_or_else(|| Listener::start(session), Ok)?;
        let mut newest = None;
        while let Some(key) = listener.receive()? {
            let previous = listener.heard.last().copied().unwrap_or(key);
            let missed: Vec<_> = (previous + 1..key).filter(|key| self.events.is_committed(*key)).collect();
            require(missed.is_empty(), || format!("the notifications {missed:?} are lost"))?;
            require(listener.heard.insert(key), || format!("notification {key} came twice"))?;
            newest = Some(key);
        }
        *slot = Some(listener);
        let key = newest.ok_or_else(|| Failure::Pending("a notification".into()))?;
        let is_visible = session.is_true(&format!("SELECT true FROM event WHERE key = {key}"))?;
        require(is_visible, || format!("notification {key} came before its row"))
    }
}

impl Listener {
    fn start(session: &mut Session) -> Attempt<Listener> {
        let mut wire = session.take_wire()?;
        wire.simple("LISTEN events")?;
        wire.set_timeout(Duration::from_millis(1))?;
        Ok(Listener { wire, heard: BTreeSet::new() })
    }

    fn receive(&mut self) -> Attempt<Option<usize>> {
        loop {
            match self.wire.receive() {
                Ok(message) if message.tag == b'A' => {
                    let payload = message.notification_payload()?;
                    return payload
                        .parse()
                        .map(Some)
                        .map_err(|_| Failure::Violation(format!("the payload {payload:?}")));
                }
                Ok(_) => {}
                Err(error) if is_timeout(&error) => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
    }
}
