//! `phantomdb cluster rotate`. The token that the command starts with may be retired while it waits.

use super::endpoint::{is_sql, operator};
use super::{POLL_INTERVAL, TIMEOUT, json};
use crate::cli::Rotate;
use crate::config::security;
use crate::start::{StartError, failed, print};
use cluster::net::{CredentialStatus, NetError, Operator, Rejection, RotationRequest, Security};
use cluster::rotation::RotationStep;
use std::collections::VecDeque;
use std::path::Path;
use tokio::time::{Instant, sleep};

/// Keeps a file that was named by mistake from becoming the token.
const MAX_TOKEN_BYTES: usize = 1024;

struct Client<'c> {
    command: &'c Rotate,
    operator: Operator,
    new_token: Option<String>,
    /// The addresses of the members, for when the contacted one fails.
    members: VecDeque<String>,
}

pub(super) async fn run(command: &Rotate) -> Result<(), StartError> {
    let mut client = Client::new(command)?;
    let before = client.status().await?;
    if before.step.is_none() && client.operator.security == Security::Token(client.new_token.clone()) {
        eprintln!("warning: the new join token is the current one");
    }
    // Without a token, only the generation keeps a retry from rotating twice.
    let next = (command.keep_token || command.sql_authority)
        .then_some(before.generation + u64::from(before.step.is_none()));
    let request = RotationRequest {
        token: client.new_token.clone(),
        generation: command.generation.or(next),
        // Clients need the new authority before it signs.
        until: command.until.or(command.sql_authority.then_some(RotationStep::Trust)),
        only_resumes: command.resume,
        replaces_sql_authority: command.sql_authority,
    };
    client.send(async |operator| operator.rotate(request.clone()).await).await?;
    let mut shown = None;
    loop {
        let status = client.status().await?;
        let has_ended = command.no_wait || status.paused || status.step.is_none();
        if command.show.json && has_ended {
            print(&json(&status)?);
        } else if !command.show.json && shown.as_ref() != Some(&status) {
            let note = if status == before && status.step.is_none() { "; nothing was changed" } else { "" };
            print(&format!("{}{note}\n", describe(&status)));
        }
        if status.paused && command.sql_authority && !command.show.json {
            print("Give all clients the new certs/server.crt. Then run: phantomdb cluster rotate --resume\n");
        }
        if has_ended {
            return Ok(());
        }
        shown = Some(status);
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn describe(status: &CredentialStatus) -> String {
    let progress = match status.step {
        None => "complete".to_owned(),
        Some(step) if status.paused => format!("paused after step {}", step.name()),
        Some(step) => format!("step {}", step.name()),
    };
    let nodes =
        status.waiting_for.iter().map(|it| format!("\n         waiting for node {}: {}", it.node, it.reason));
    format!("generation {}: {progress}{}", status.generation, String::from_iter(nodes))
}

fn read_token(file: &Path) -> Result<String, StartError> {
    match security(false, None, Some(file)) {
        Ok(Security::Token(Some(token))) if token.len() <= MAX_TOKEN_BYTES && !token.contains('\n') => {
            Ok(token)
        }
        Ok(_) => {
            Err(failed(format!("new-token-file: a token is one line of at most {MAX_TOKEN_BYTES} bytes")))
        }
        Err(error) => Err(failed(error.to_string().replacen("join-token-file", "new-token-file", 1))),
    }
}

impl<'c> Client<'c> {
    fn new(command: &'c Rotate) -> Result<Client<'c>, StartError> {
        if is_sql(&command.show.target) {
            return Err(failed(
                "a rotation needs the rpc port: give --data-dir, or --host and the join token",
            ));
        }
        let operator = operator(&command.show.target)?;
        if operator.security == Security::Insecure {
            return Err(failed("an insecure cluster has no credentials to rotate"));
        }
        let new_token = command.new_token_file.as_deref().map(read_token).transpose()?;
        Ok(Client { command, operator, new_token, members: VecDeque::new() })
    }

    async fn status(&mut self) -> Result<CredentialStatus, StartError> {
        let of_leader = async |operator: &Operator| {
            let status = operator.status().await?;
            // A node that has just lost its lease names the next leader, and knows no credentials.
            let why = match (status.credentials, status.leader) {
                (Some(credentials), _) => return Ok((credentials, status.nodes)),
                (None, Some(_)) => "the leader is changing",
                (None, None) => "the cluster has no leader",
            };
            Err(NetError::Rejected(Rejection::Later(why.to_owned())))
        };
        let (credentials, nodes) = self.send(of_leader).await?;
        self.members = nodes.into_iter().filter(|node| node.state.stays()).map(|node| node.address).collect();
        Ok(credentials)
    }

    async fn send<T>(
        &mut self,
        request: impl AsyncFn(&Operator) -> Result<T, NetError>,
    ) -> Result<T, StartError> {
        let began = Instant::now();
        loop {
            let error = match request(&self.operator).await {
                Ok(reply) => return Ok(reply),
                Err(NetError::Rejected(Rejection::Never(why))) => return Err(failed(why)),
                Err(error) => error,
            };
            if began.elapsed() > TIMEOUT || !self.prepare_retry(&error)? {
                return Err(failed(format!("{}: {error}", self.operator.address)));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether another attempt can succeed.
    fn prepare_retry(&mut self, error: &NetError) -> Result<bool, StartError> {
        match error {
            NetError::Rejected(Rejection::Later(_)) => Ok(true),
            NetError::Rejected(Rejection::Token) => {
                let newer = match &self.new_token {
                    Some(token) => Security::Token(Some(token.clone())),
                    None => operator(&self.command.show.target)?.security,
                };
                Ok(std::mem::replace(&mut self.operator.security, newer.clone()) != newer)
            }
            _ => {
                let Some(next) = self.members.pop_front() else { return Ok(false) };
                self.members.push_back(std::mem::replace(&mut self.operator.address, next));
                Ok(true)
            }
        }
    }
}
