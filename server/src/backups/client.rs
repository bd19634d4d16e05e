//! `phantomdb backup create`: the statement BACKUP, sent to a server.

use super::commands::size;
use crate::cli::CreateBackup;
use crate::sql_client::{connect, describe};
use crate::start::{StartError, failed, print};
use postgres_protocol::escape::{escape_identifier, escape_literal};

pub(super) async fn create(create: CreateBackup) -> Result<(), StartError> {
    let mut client = connect(&create.server, "phantomdb backup").await?;
    // When the process ends the connection does, and the server gives the backup up.
    client
        .query("SET client_connection_check_interval = '1s'")
        .await
        .map_err(|error| failed(describe(&error)))?;
    let rows = client.query(&statement(&create)).await.map_err(|error| failed(describe(&error)))?;
    for row in &rows.values {
        let field = |name: &str| {
            rows.columns
                .iter()
                .zip(row)
                .find(|(column, _)| column.name == name)
                .and_then(|(_, value)| value.clone())
                .unwrap_or_default()
        };
        let bytes = size(field("bytes").parse().map_err(failed)?);
        print(&format!("{}: {}, as of {}, {bytes}\n", field("backup"), field("kind"), field("taken_at")));
    }
    Ok(())
}

fn statement(create: &CreateBackup) -> String {
    let what = create
        .database
        .as_deref()
        .map_or("CLUSTER".to_owned(), |name| format!("DATABASE {}", escape_identifier(name)));
    let file = create
        .place
        .passphrase_file
        .as_deref()
        .map(|file| format!(", passphrase_file = {}", escape_literal(file)));
    let (to, file) = (escape_literal(&create.place.location), file.unwrap_or_default());
    format!("BACKUP {what} TO {to} WITH (incremental = {}{file})", create.incremental)
}
