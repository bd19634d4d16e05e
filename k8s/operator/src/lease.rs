//! Elects one operator through a Lease. No clocks are compared: a lease expires when a candidate has seen no change for its duration.

use crate::error::{Error, Result, invalid};
use crate::kubernetes::{Client, REQUEST_TIMEOUT, account_file, text};
use crate::{log, timestamp};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// A holder that could not renew for so long exits.
const RENEW_DEADLINE: Duration = Duration::from_secs(15);
/// The holder may notice that deadline three requests late, and a controller's last request may still be on its way.
const DURATION: Duration = RENEW_DEADLINE.saturating_add(REQUEST_TIMEOUT.saturating_mul(4));

pub(crate) struct Lease<'a> {
    client: &'a Client,
    path: String,
    /// The pod's name, so a restarted container continues at once.
    identity: String,
    object: Value,
    changed_at: Instant,
    renewed_at: Option<Instant>,
}

impl Lease<'_> {
    pub(crate) fn new(client: &Client) -> Result<Lease<'_>> {
        let namespace = account_file("namespace")?;
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/phantomdb-operator");
        let identity = std::env::var("POD_NAME").or_else(|_| invalid("POD_NAME is not set"))?;
        Ok(Lease {
            client,
            path,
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
        let Some(mut object) = self.client.get(&self.path)? else {
            return invalid(format!("{} does not exist", self.path));
        };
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
        self.object = self.client.replace(&self.path, &object)?;
        Ok(true)
    }

    /// The process has to exit next. Its successor confirms each risky action for longer than that takes.
    pub(crate) fn release(mut self) -> Result<()> {
        if self.renewed_at.is_some() {
            self.object["spec"] = json!({});
            self.client.replace(&self.path, &self.object)?;
        }
        Ok(())
    }
}
