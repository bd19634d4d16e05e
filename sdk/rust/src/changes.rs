//! Streams of the changes of a replication slot.

use crate::documents::{Collection, Document};
use crate::{BoxError, Client, Error, TransactionOptions};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::VecDeque;
use std::time::{Duration, Instant, SystemTime};
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

const ROW_COLUMNS: &str = "schema_name, table_name, old_row::text, new_row::text";
const DOCUMENT_COLUMNS: &str =
    "coalesce(new_row, old_row) ->> '_id', (new_row -> 'doc')::text, new_row ->> 'version',
    ARRAY[schema_name, table_name] = (SELECT ARRAY[nspname::text, relname::text]
        FROM pg_class r JOIN pg_namespace n ON n.oid = relnamespace WHERE r.oid = $3::regclass)";
const ADVANCE: &str = "SELECT 1 FROM pg_catalog.pg_replication_slot_advance($1::name, $3::pg_lsn)";
const SLOT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What a change does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the commands of SQL, and `pg_logical_emit_message`")]
pub enum Operation {
    Insert,
    Update,
    Delete,
    Truncate,
    Message,
}

/// A change, with its place in the stream.
#[derive(Clone, Debug, PartialEq)]
pub struct Event<C> {
    /// A change that is delivered again has the same one.
    pub lsn: String,
    /// All changes of a transaction have the same one.
    pub end_lsn: String,
    /// When the transaction committed.
    pub commit_time: Option<SystemTime>,
    /// What the change does.
    pub operation: Operation,
    /// A [`RowChange`] or a [`DocumentChange`].
    pub change: C,
}

/// A change of any table.
#[derive(Clone, Debug, PartialEq)]
pub struct RowChange {
    /// A message has none.
    pub schema: Option<String>,
    /// A message has none.
    pub table: Option<String>,
    /// The replica identity before an update or delete.
    pub old: Option<Value>,
    /// The new row, or a message's `prefix` and `content`.
    pub new: Option<Value>,
}

/// A change of a collection.
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentChange<T> {
    /// A truncation has none.
    pub id: Option<String>,
    /// The result of an insert or update.
    pub document: Option<Document<T>>,
}

/// Gives `None` for a change to skip.
type Convert<C> = fn(&Row) -> Result<Option<C>, BoxError>;

/// Delivers each change of a slot at least once, in the order of the commits.
pub struct ChangeStream<C> {
    client: Client,
    slot: String,
    publications: Option<Vec<String>>,
    columns: &'static str,
    table: Option<String>,
    convert: Convert<C>,
    /// Each change that is not yet returned, with the end of its transaction.
    batch: VecDeque<(String, Option<Event<C>>)>,
    /// The end of the last transaction that was returned whole.
    unacknowledged: Option<String>,
}

impl Client {
    /// Reads an existing slot: all publications, or all tables if its plugin is wal2json.
    pub fn changes(&self, slot: &str) -> ChangeStream<RowChange> {
        ChangeStream::new(self, slot, ROW_COLUMNS, |row| {
            let (schema, table) = (row.try_get(4)?, row.try_get(5)?);
            Ok(Some(RowChange { schema, table, old: json(row, 6)?, new: json(row, 7)? }))
        })
    }
}

impl<T: DeserializeOwned> Collection<T> {
    /// As [`Client::changes`], but it skips and acknowledges the changes of other tables.
    pub fn changes(&self, client: &Client, slot: &str) -> ChangeStream<DocumentChange<T>> {
        let stream = ChangeStream::new(client, slot, DOCUMENT_COLUMNS, |row| {
            if !row.try_get::<_, bool>(7)? {
                return Ok(None);
            }
            let document = match json(row, 5)? {
                Some(value) => Some(Document {
                    id: row.try_get(4)?,
                    version: row.try_get::<_, &str>(6)?.parse()?,
                    value,
                }),
                None => None,
            };
            Ok(Some(DocumentChange { id: row.try_get(4)?, document }))
        });
        ChangeStream { table: Some(self.table.to_string()), ..stream }
    }
}

impl<C> ChangeStream<C> {
    fn new(client: &Client, slot: &str, columns: &'static str, convert: Convert<C>) -> Self {
        let (client, slot, batch) = (client.clone(), slot.to_owned(), VecDeque::new());
        ChangeStream {
            client,
            slot,
            publications: None,
            columns,
            table: None,
            convert,
            batch,
            unacknowledged: None,
        }
    }

    /// Restricts the stream to these publications.
    #[must_use]
    pub fn publications(self, names: &[&str]) -> Self {
        ChangeStream { publications: Some(names.iter().map(|&name| name.to_owned()).collect()), ..self }
    }

    /// Waits for the next change. It acknowledges the earlier ones when it needs another batch. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<Event<C>, Error> {
        loop {
            if let Some(event) = self.pop() {
                return Ok(event);
            }
            self.acknowledge().await?;
            let text = format!(
                "SELECT c.end_lsn::text, c.lsn::text, commit_time, operation, {}
                 FROM pg_catalog.pg_changes($1::name, wait => '1 s', publications => $2) c ORDER BY c.lsn",
                self.columns
            );
            let rows = self.query(&text, self.table.clone()).await?;
            let batch = rows.iter().map(|row| Ok((row.try_get(0)?, self.event(row)?)));
            self.batch = batch.collect::<Result<_, BoxError>>().map_err(Error::Failed)?;
        }
    }

    /// Removes the transactions from the slot whose changes have all been returned.
    pub async fn acknowledge(&mut self) -> Result<(), Error> {
        if self.unacknowledged.is_some() {
            self.query(ADVANCE, self.unacknowledged.clone()).await?;
            self.unacknowledged = None;
        }
        Ok(())
    }

    /// Also passes the skipped changes after the returned one, which may end its transaction.
    fn pop(&mut self) -> Option<Event<C>> {
        let mut event = None;
        while let Some((end, next)) = self.batch.pop_front_if(|(_, next)| event.is_none() || next.is_none()) {
            event = event.or(next);
            if self.batch.front().is_none_or(|(next_end, _)| *next_end != end) {
                self.unacknowledged = Some(end);
            }
        }
        event
    }

    fn event(&self, row: &Row) -> Result<Option<Event<C>>, BoxError> {
        let operation = match row.try_get(3)? {
            "insert" => Operation::Insert,
            "update" => Operation::Update,
            "delete" => Operation::Delete,
            "truncate" => Operation::Truncate,
            "message" => Operation::Message,
            other => return Err(format!("unknown operation {other}").into()),
        };
        let (end_lsn, lsn, commit_time) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
        Ok((self.convert)(row)?.map(|change| Event { lsn, end_lsn, commit_time, operation, change }))
    }

    /// The parameters are the slot, the publications and `third`. The session of a lost connection can hold the slot for a while.
    async fn query(&mut self, text: &str, third: Option<String>) -> Result<Vec<Row>, Error> {
        let (start, owned) =
            (Instant::now(), (text.to_owned(), self.slot.clone(), self.publications.clone(), third));
        loop {
            let options = TransactionOptions { read_only: true, ..TransactionOptions::default() };
            let may_retry = start.elapsed() < options.timeout;
            let result = self.client.transaction(options, |tx| {
                let (text, slot, publications, third) = owned.clone();
                Box::pin(async move {
                    let params: [(&(dyn ToSql + Sync), Type); 3] =
                        [(&slot, Type::TEXT), (&publications, Type::TEXT_ARRAY), (&third, Type::TEXT)];
                    Ok(tx.query_typed(&text, &params).await?)
                })
            });
            match result.await {
                Err(error) if may_retry && error.code() == Some(&SqlState::OBJECT_IN_USE) => {}
                result => return result,
            }
            tokio::time::sleep(SLOT_RETRY_INTERVAL).await;
        }
    }
}

fn json<V: DeserializeOwned>(row: &Row, column: usize) -> Result<Option<V>, BoxError> {
    Ok(row.try_get::<_, Option<&str>>(column)?.map(serde_json::from_str).transpose()?)
}
