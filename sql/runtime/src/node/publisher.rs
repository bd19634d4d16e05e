//! The client connections of subscriptions. The server implements them.

use super::SqlNode;
use bytes::Bytes;
use futures::future::BoxFuture;
use sql_catalog::catalog::ConnectionString;
use sql_types::{Result, SqlError};
use std::task::{Context, Poll};

pub type TextRows = Vec<Vec<Option<String>>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionMode {
    Sql,
    /// It takes replication commands as well.
    Replication,
}

/// Whether a login must use the password of the connection string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordUse {
    Optional,
    Required,
}

/// No error of these methods contains the password.
pub trait PublisherConnector: Send + Sync {
    fn parse(&self, text: &str) -> Result<ConnectionString>;

    fn connect(
        &self,
        to: &ConnectionString,
        application: &str,
        mode: ConnectionMode,
        password: PasswordUse,
    ) -> BoxFuture<'static, Result<Box<dyn PublisherConnection>>>;
}

pub trait PublisherConnection: Send {
    fn major_version(&self) -> u32;

    /// Returns when the statements have ended, or one of them has begun to send CopyData.
    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<TextRows>>;

    /// Returns the next CopyData, or `None` when the statement has succeeded.
    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>>>;

    /// Queues a CopyData for `poll_data` to send. It is dropped if the one before is still queued.
    fn send_data(&mut self, data: &[u8]) -> Result<()>;
}

impl SqlNode {
    pub fn publisher_connector(&self) -> Result<&dyn PublisherConnector> {
        let connector = self.publishers.get().map(|it| &**it);
        connector.ok_or_else(|| SqlError::not_built("a subscription outside a server"))
    }
}
