//! Elects one operator through a Lease. No clocks are compared: a lease expires when a candidate has seen no change for its duration.

use crate::error::{Error, Result};
use crate::kubernetes::{Client, REQUEST_TIMEOUT, path_of, text};
use crate::{log, timestamp};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// A holder that could not renew for so long exits.
const RENEW_DEADLINE: Duration = Duration::from_secs(15);
/// The holder may notice that deadline three requests late, and a controller's last request may still be on its way.
const DURATION: Duration = RENEW_DEADLINE.saturating_add(REQUEST_TIMEOUT.saturating_mul(4));

pub(crate) struct Lease<'a> {
    client: &'a Client,
    /// The object to create if there is none.
    empty: Value,
    /// The pod's name, so a restarted container continues at once.
    identity: String,
    object: Value,
    changed_at: Instant,
    renewed_at: Option<Instant>,
}

impl Lease<'_> {
    pub(crate) fn new(client: &Client, identity: String) -> Result<Lease<'_>> {
        let metadata = json!({"name": "phantomdb-operator", "namespace": client.namespace()?});
        Ok(Lease {
            client,
            empty: json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata}),
            identity,
            object: Value::Null,
            changed_at: Instant::now(),
            renewed_at: None,
        })
    }

    /// Whether this process has just acquired or renewed the lease. After an error it has to exit.
    pub(crate) fn hold(&mut self) -> Result<bool> {
        let began = Instant::now();
        match self.renew() {
            Ok(true) => {
                if self.renewed_at.replace(began).is_none() {
                    log("operator", "acquired the lease");
                }
                return Ok(true);
            }
            Ok(false) if self.renewed_at.is_some() => return Err(Error::LeaseLost),
            Ok(false) => {}
            Err(error) => log("lease", error),
        }
        if self.renewed_at.is_some_and(|at| at.elapsed() > RENEW_DEADLINE) {
            Err(Error::LeaseLost)
        } else {
            Ok(false)
        }
    }

    fn renew(&mut self) -> Result<bool> {
        let found = self.client.get(&path_of(&self.empty))?;
        let exists = found.is_some();
        let mut object = found.unwrap_or_else(|| {
            // The holder of a lease that somebody has deleted may still be acting.
            let mut object = self.empty.clone();
            object["spec"] = self.object["spec"].clone();
            object
        });
        if object != self.object {
            (self.object, self.changed_at) = (object.clone(), Instant::now());
        }
        let holder = text(&object["spec"]["holderIdentity"]);
        if !holder.is_empty() && holder != self.identity && self.changed_at.elapsed() < DURATION {
            return Ok(false);
        }
        object["spec"] = json!({
            "holderIdentity": self.identity,
            "leaseDurationSeconds": DURATION.as_secs(),
            "renewTime": timestamp(),
        });
        // Either request fails if another candidate was faster.
        self.object = if exists {
            self.client.replace(&path_of(&self.empty), &object)?
        } else {
            self.client.create(&object)?
        };
        Ok(true)
    }

    /// The process has to exit next. Its successor confirms each risky action for longer than that takes.
    pub(crate) fn release(mut self) -> Result<()> {
        if self.renewed_at.is_some() {
            self.object["spec"] = json!({});
            self.client.replace(&path_of(&self.empty), &self.object)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::sync::{Arc, Mutex};

    const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/own/leases";

    /// Answers one request as an API server that stores at most one Lease.
    fn respond(stream: TcpStream, stored: &Mutex<Option<Value>>) {
        let mut stream = BufReader::new(stream);
        let head = Vec::from_iter(
            (&mut stream).lines().map(|line| line.unwrap()).take_while(|line| !line.is_empty()),
        );
        let length =
            head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body).unwrap();
        let request = Vec::from_iter(head[0].split([' ', '?']));
        let mut stored = stored.lock().unwrap();
        let code = match (request[0], request[1].strip_prefix(LEASES), stored.is_some()) {
            ("GET", Some("/phantomdb-operator"), true) => 200,
            ("PUT", Some("/phantomdb-operator"), true) | ("POST", Some(""), false) => {
                *stored = serde_json::from_slice(&body).ok();
                200
            }
            _ => 404,
        };
        let body = stored.clone().unwrap_or_default().to_string();
        let head = format!("HTTP/1.1 {code} -\r\nConnection: close\r\nContent-Length: {}", body.len());
        write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
    }

    #[test]
    fn a_missing_lease_is_created_unless_another_holder_may_still_act() {
        let (listener, stored) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(Mutex::new(None)));
        let (address, served) = (listener.local_addr().unwrap(), stored.clone());
        std::thread::spawn(move || listener.incoming().for_each(|stream| respond(stream.unwrap(), &served)));
        let account = std::env::temp_dir().join(format!("phantomdb-operator-{address}"));
        std::fs::create_dir_all(&account).unwrap();
        for (file, content) in [("ca.crt", ""), ("token", "secret"), ("namespace", "own")] {
            std::fs::write(account.join(file), content).unwrap();
        }
        let client = Client::new(format!("http://{address}"), account.clone()).unwrap();
        let [mut first, mut second] =
            ["first", "second"].map(|name| Lease::new(&client, name.to_owned()).unwrap());

        assert!(first.hold().unwrap() && !second.hold().unwrap());
        let deleted = stored.lock().unwrap().take().unwrap();
        assert_eq!(deleted["spec"]["holderIdentity"], "first");
        assert!(!second.hold().unwrap() && first.hold().unwrap());
        first.release().unwrap();
        assert!(second.hold().unwrap());
        std::fs::remove_dir_all(account).unwrap();
    }
}
