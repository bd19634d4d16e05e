//! Runs the statements of collections on Diesel's connection, and so in its open transaction.

use crate::documents::row::Row;
use crate::documents::statement::{Executor, Statement, Target};
use crate::{BoxError, Error};
use diesel::deserialize::{self, QueryableByName};
use diesel::pg::Pg;
use diesel::query_builder::{BoxedSqlQuery, SqlQuery};
use diesel::row::{Field, NamedRow};
use diesel::serialize::{self, IsNull, Output, ToSql};
use diesel::sql_types::{BigInt, Bool, Json, Jsonb, Nullable, Text};
use diesel::{PgConnection, RunQueryDsl, sql_query};
use std::io::Write;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use tokio_postgres::types::Type;

/// The first byte of a `jsonb` in the binary format.
const JSONB_VERSION: u8 = 1;

/// The [`Executor`] that [`with_collections`] lends.
pub struct Collections<'c>(&'c dyn Session);

/// This hides the lifetime of the borrowed connection, which a `Mutex` would make invariant.
trait Session: Sync {
    fn query(&self, query: Query) -> diesel::QueryResult<Vec<Row>>;
    fn execute(&self, query: Query) -> diesel::QueryResult<usize>;
}

type Query = BoxedSqlQuery<'static, Pg, SqlQuery>;

/// Calls the methods of collections on a connection, as statements of its open transaction. It blocks, as Diesel does.
///
/// The function may await only those methods, with the executor that it receives. Otherwise this fails with [`Error::Invalid`].
pub fn with_collections<T, E: From<Error>>(
    connection: &mut PgConnection,
    function: impl AsyncFnOnce(&Collections<'_>) -> Result<T, E>,
) -> Result<T, E> {
    let session = Mutex::new(connection);
    let collections = Collections(&session);
    match pin!(function(&collections)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => outcome,
        Poll::Pending => {
            Err(Error::Invalid("with_collections can await only calls on its own executor".to_owned()).into())
        }
    }
}

impl Executor for Collections<'_> {
    fn target(&self) -> Target<'_> {
        Target::Diesel(self)
    }
}

impl Collections<'_> {
    pub(crate) fn query(&self, statement: Statement) -> Result<Vec<Row>, BoxError> {
        Ok(self.0.query(bind(statement)?)?)
    }

    /// Returns the number of affected rows.
    pub(crate) fn execute(&self, statement: Statement) -> Result<u64, BoxError> {
        Ok(self.0.execute(bind(statement)?)?.try_into()?)
    }
}

impl Session for Mutex<&mut PgConnection> {
    fn query(&self, query: Query) -> diesel::QueryResult<Vec<Row>> {
        query.load(&mut **lock(self))
    }

    fn execute(&self, query: Query) -> diesel::QueryResult<usize> {
        query.execute(&mut **lock(self))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Diesel sends each parameter in the binary format of its type.
fn bind(statement: Statement) -> Result<Query, BoxError> {
    let mut query = sql_query(statement.text).into_boxed();
    for (text, ty) in statement.params.into_texts() {
        query = match ty {
            Type::TEXT => query.bind::<Nullable<Text>, _>(text),
            Type::JSON => query.bind::<Nullable<Json>, _>(text.map(JsonText)),
            Type::JSONB => query.bind::<Nullable<Jsonb>, _>(text.map(JsonText)),
            Type::BOOL => query.bind::<Nullable<Bool>, _>(text.map(|it| it.parse::<bool>()).transpose()?),
            Type::INT8 => query.bind::<Nullable<BigInt>, _>(text.map(|it| it.parse::<i64>()).transpose()?),
            other => unreachable!("no collection binds a value of type {other}"),
        };
    }
    Ok(query)
}

#[derive(Debug)]
struct JsonText(String);

impl ToSql<Json, Pg> for JsonText {
    fn to_sql<'b>(&'b self, out: &mut Output<'b, '_, Pg>) -> serialize::Result {
        out.write_all(self.0.as_bytes())?;
        Ok(IsNull::No)
    }
}

impl ToSql<Jsonb, Pg> for JsonText {
    fn to_sql<'b>(&'b self, out: &mut Output<'b, '_, Pg>) -> serialize::Result {
        out.write_all(&[JSONB_VERSION])?;
        ToSql::<Json, Pg>::to_sql(self, out)
    }
}

impl QueryableByName<Pg> for Row {
    fn build<'a>(row: &impl NamedRow<'a, Pg>) -> deserialize::Result<Row> {
        let value = |column: usize| {
            let field = diesel::row::Row::get(row, column)?;
            let value = field.value()?;
            Some((Type::from_oid(value.get_oid().get()).unwrap_or(Type::UNKNOWN), value.as_bytes().to_vec()))
        };
        Ok(Row::Diesel((0..row.field_count()).map(value).collect()))
    }
}
