//! Runs a collection's statement in the caller's transaction, or else in one of its own.

use super::operators::Json;
use super::row::Row;
use crate::client::{DiscardOnDrop, is_transient};
use crate::{BoxError, Client, Error, TransactionOptions};
use bytes::BytesMut;
use std::sync::Arc;
use tokio_postgres::Transaction;
use tokio_postgres::types::{Format, IsNull, ToSql, Type, to_sql_checked};

/// A connection's cache has no limit of its own, and each collection has its own statements.
const MAX_CACHED_STATEMENTS: usize = 512;

/// Where a collection's method runs: in a [`Transaction`], or on a [`Client`], which applies a write exactly once.
/// With the feature `diesel`, `diesel::with_collections` gives one for Diesel's connection.
pub trait Executor: Sync {
    #[doc(hidden)]
    fn target(&self) -> Target<'_>;
}

pub enum Target<'a> {
    Client(&'a Client),
    Transaction(&'a Transaction<'a>),
    #[cfg(feature = "diesel")]
    Diesel(&'a crate::diesel::Collections<'a>),
}

impl Executor for Client {
    fn target(&self) -> Target<'_> {
        Target::Client(self)
    }
}

impl Executor for Transaction<'_> {
    fn target(&self) -> Target<'_> {
        Target::Transaction(self)
    }
}

/// A parameter of any type, in the text format.
#[derive(Debug)]
struct Text(Option<String>);

impl ToSql for Text {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, BoxError> {
        let Some(text) = &self.0 else { return Ok(IsNull::Yes) };
        out.extend_from_slice(text.as_bytes());
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        Format::Text
    }

    to_sql_checked!();
}

#[derive(Default)]
pub(crate) struct Params(Vec<(Text, Type)>);

impl Params {
    /// Returns the placeholder's number.
    pub(super) fn bind(&mut self, value: Option<impl ToString>, ty: Type) -> usize {
        self.0.push((Text(value.map(|value| value.to_string())), ty));
        self.0.len()
    }

    pub(super) fn bind_json(&mut self, json: Json, ty: Type) -> Result<usize, Error> {
        self.0.push((Text(Some(json.map_err(Error::Invalid)?)), ty));
        Ok(self.0.len())
    }

    #[cfg(feature = "diesel")]
    pub(crate) fn into_texts(self) -> impl Iterator<Item = (Option<String>, Type)> {
        self.0.into_iter().map(|(text, ty)| (text.0, ty))
    }

    fn typed(&self) -> Vec<(&(dyn ToSql + Sync), Type)> {
        self.0.iter().map(|(value, ty)| (value as _, ty.clone())).collect()
    }
}

/// Converts a row. For a write that is before the commit, so its error leaves nothing behind.
type Convert<R> = fn(&Row) -> Result<R, BoxError>;

pub(crate) struct Statement {
    pub(crate) text: String,
    pub(crate) params: Params,
}

impl Statement {
    pub(super) async fn read<R: Send + 'static>(
        self,
        db: &impl Executor,
        convert: Convert<R>,
    ) -> Result<Vec<R>, Error> {
        let values: Vec<&(dyn ToSql + Sync)> = self.params.0.iter().map(|(value, _)| value as _).collect();
        match try_read(db, &self.text, &values).await? {
            Some(rows) => rows.iter().map(convert).collect::<Result<_, _>>().map_err(Error::Failed),
            None => self.read_in_transaction(db, convert).await,
        }
    }

    pub(super) async fn read_in_transaction<R: Send + 'static>(
        self,
        db: &impl Executor,
        convert: Convert<R>,
    ) -> Result<Vec<R>, Error> {
        let options = TransactionOptions { read_only: true, ..TransactionOptions::default() };
        // This future is large, and each read would move it.
        Box::pin(self.query(db, options, convert)).await
    }

    pub(super) async fn write<R: Send + 'static>(
        self,
        db: &impl Executor,
        convert: Convert<R>,
    ) -> Result<Vec<R>, Error> {
        self.query(db, TransactionOptions::default(), convert).await
    }

    /// Returns the number of affected rows.
    pub(super) async fn execute(self, db: &impl Executor) -> Result<u64, Error> {
        let client = match db.target() {
            Target::Transaction(tx) => return self.execute_in(tx).await.map_err(Error::Failed),
            #[cfg(feature = "diesel")]
            Target::Diesel(connection) => return connection.execute(self).map_err(Error::Failed),
            Target::Client(client) => client,
        };
        let shared = Arc::new(self);
        let executed = client.transaction(TransactionOptions::default(), |tx| {
            let statement = shared.clone();
            Box::pin(async move { statement.execute_in(tx).await })
        });
        executed.await
    }

    async fn query<R: Send + 'static>(
        self,
        db: &impl Executor,
        options: TransactionOptions,
        convert: Convert<R>,
    ) -> Result<Vec<R>, Error> {
        let client = match db.target() {
            Target::Transaction(tx) => return self.query_in(tx, convert).await.map_err(Error::Failed),
            #[cfg(feature = "diesel")]
            Target::Diesel(connection) => {
                let rows = connection.query(self).map_err(Error::Failed)?;
                return rows.iter().map(convert).collect::<Result<_, _>>().map_err(Error::Failed);
            }
            Target::Client(client) => client,
        };
        let shared = Arc::new(self);
        let queried = client.transaction(options, |tx| {
            let statement = shared.clone();
            Box::pin(async move { statement.query_in(tx, convert).await })
        });
        queried.await
    }

    async fn query_in<R>(&self, tx: &Transaction<'_>, convert: Convert<R>) -> Result<Vec<R>, BoxError> {
        let rows = tx.query_typed(&self.text, &self.params.typed()).await?;
        rows.into_iter().map(|row| convert(&Row::Driver(row))).collect()
    }

    async fn execute_in(&self, tx: &Transaction<'_>) -> Result<u64, BoxError> {
        Ok(tx.execute_typed(&self.text, &self.params.typed()).await?)
    }
}

/// Reads without a transaction, which saves three round trips. `None`: the caller is in one, or another attempt may succeed.
pub(super) async fn try_read(
    db: &impl Executor,
    text: &str,
    values: &[&(dyn ToSql + Sync)],
) -> Result<Option<Vec<Row>>, Error> {
    let Target::Client(client) = db.target() else { return Ok(None) };
    let Ok(connection) = client.pool().get().await else { return Ok(None) };
    let mut borrowed = DiscardOnDrop(Some(connection));
    let connection = borrowed.0.as_ref().expect("just set");
    if connection.statement_cache.size() >= MAX_CACHED_STATEMENTS {
        connection.statement_cache.clear();
    }
    let rows = match connection.prepare_cached(text).await {
        Ok(prepared) => connection.query(&prepared, values).await,
        Err(error) => Err(error),
    };
    if rows.as_ref().is_err_and(is_transient) {
        return Ok(None);
    }
    drop(borrowed.0.take());
    Ok(Some(rows.map_err(|error| Error::Failed(error.into()))?.into_iter().map(Row::Driver).collect()))
}
