//! The Kubernetes operator for the resource `PhantomCluster` (`deploy/crd.yaml`).
//!
//! The process that holds the `lease` runs a `controller` thread for each `resource`. A round of it reads the `objects` through
//! `kubernetes`, asks the `database` for its state, and runs `validation`. The crate `decision` chooses a step, `status`
//! reports it, and `actions` carries it out. `manifests` renders the objects, and `volumes` follows their resizing.

mod actions;
mod controller;
mod database;
mod error;
mod kubernetes;
mod lease;
mod manifests;
mod objects;
mod resource;
mod status;
mod validation;
mod volumes;

use error::Result;
use kubernetes::Client;
use lease::Lease;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::collections::HashMap;
use std::fmt::Display;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime};

/// How often the lease is renewed and new resources are looked for.
const INTERVAL: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log("operator", error);
            ExitCode::FAILURE
        }
    }
}

/// The controllers end with the process, which is safe at any point.
fn run() -> Result<()> {
    let is_stopping = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, is_stopping.clone())?;
    }
    let client = Client::in_cluster()?;
    let mut lease = Lease::new(&client, kubernetes::variable("POD_NAME")?)?;
    let mut controllers = HashMap::new();
    while !is_stopping.load(Ordering::Relaxed) {
        if lease.hold()?
            && let Err(error) = start_controllers(&client, &mut controllers)
        {
            log("operator", error);
        }
        thread::sleep(INTERVAL);
    }
    lease.release()
}

fn start_controllers(client: &Client, controllers: &mut HashMap<String, JoinHandle<()>>) -> Result<()> {
    controllers.retain(|_, thread| !thread.is_finished());
    for object in client.list(&format!("/apis/{}/phantomclusters", resource::API_VERSION))? {
        let (client, path) = (client.clone(), kubernetes::path_of(&object));
        controllers
            .entry(path.clone())
            .or_insert_with(|| thread::spawn(move || controller::run(&client, &path)));
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "the operator's only use of the wall clock")]
fn timestamp() -> String {
    humantime::format_rfc3339_micros(SystemTime::now()).to_string()
}

fn log(subject: &str, message: impl Display) {
    eprintln!("{} {subject}: {message}", timestamp());
}
