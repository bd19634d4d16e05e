use super::bulk::{BulkResult, Write};
use super::operators::{Filter, Key, Stage, Update, array, check, encode, keys_syntax, projection_syntax};
use super::row::Row;
use super::statement::{Executor, Params, Statement, try_read};
use super::values::id_of;
use crate::{BoxError, Error};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use std::sync::Arc;
use tokio_postgres::types::Type;

const MATCHES: &str = "doc_match(doc, $1::jsonb)";

/// A stored document.
#[derive(Clone, Debug, PartialEq)]
pub struct Document<T> {
    /// Its `_id` if that is a string. Otherwise it is the result of [`int_id`](super::int_id) or [`Uuid::id`](super::Uuid::id).
    pub id: String,
    /// 1 after the insert, and one more after each update.
    pub version: i64,
    /// Its content.
    pub value: T,
}

/// The result of [`Collection::find_page`].
#[derive(Clone, Debug, PartialEq)]
pub struct Page<T> {
    /// At most the limit.
    pub documents: Vec<Document<T>>,
    /// The `after` of the next page, or `None` on the last.
    pub next: Option<String>,
}

/// The result of [`Collection::find_and_modify`].
#[derive(Clone, Debug, PartialEq)]
pub struct Change<T> {
    /// `None` if the document was inserted.
    pub before: Option<T>,
    /// What is stored now.
    pub after: Document<T>,
}

/// The options of a new collection.
#[derive(Clone, Debug, Default)]
pub struct CreateOptions {
    /// A JSON Schema that all documents must satisfy.
    pub schema: Option<serde_json::Value>,
    /// Leaves an existing collection as it is.
    pub if_not_exists: bool,
}

/// The options of a new index.
#[derive(Clone, Debug, Default)]
pub struct IndexOptions {
    /// Whether no two documents may have the same keys.
    pub unique: bool,
    /// By default a generated one.
    pub name: Option<String>,
}

/// Orders, cuts and projects a result.
#[derive(Clone, Debug, Default)]
pub struct FindOptions {
    /// Ties are ordered by `_id`, in the direction of the last key.
    pub sort: Vec<Key>,
    /// The maximum number of documents.
    pub limit: Option<u32>,
    /// Returns only these fields, and `_id`.
    pub include: Vec<String>,
    /// Returns all but these fields.
    pub exclude: Vec<String>,
}

/// The options of [`Collection::find_and_modify`].
#[derive(Clone, Debug, Default)]
pub struct ModifyOptions {
    /// Decides which match is the first.
    pub sort: Vec<Key>,
    /// Whether to insert a document if none matches.
    pub upsert: bool,
}

/// The name of a collection whose documents serde converts from and to `T`. It is cheap to clone.
#[derive(Debug)]
pub struct Collection<T> {
    /// Quoted.
    pub(crate) table: Arc<str>,
    get: Arc<str>,
    documents: PhantomData<fn(T) -> T>,
}

impl<T> Clone for Collection<T> {
    fn clone(&self) -> Self {
        Collection { table: self.table.clone(), get: self.get.clone(), documents: PhantomData }
    }
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Collection<T> {
    /// Names a collection, without creating it. Fails if the name is empty or contains NUL.
    pub fn new(name: &str) -> Result<Self, Error> {
        if name.is_empty() || name.contains('\0') {
            return Err(Error::Invalid("a collection's name must not be empty or contain NUL".to_owned()));
        }
        let table = format!("\"{}\"", name.replace('"', "\"\""));
        let get = format!("SELECT doc::text, version FROM {table} WHERE _id = $1").into();
        Ok(Collection { table: table.into(), get, documents: PhantomData })
    }

    /// Creates the collection's table.
    pub async fn create(&self, db: &impl Executor, options: CreateOptions) -> Result<(), Error> {
        let mut params = Params::default();
        params.bind(Some(&self.table), Type::TEXT);
        params.bind(options.schema, Type::JSONB);
        params.bind(Some(options.if_not_exists), Type::BOOL);
        Statement { text: "SELECT doc_create($1, $2, $3)::text".into(), params }
            .write(db, |_| Ok(()))
            .await
            .map(drop)
    }

    /// Does nothing if that index exists.
    pub async fn create_index(
        &self,
        db: &impl Executor,
        keys: &[Key],
        options: IndexOptions,
    ) -> Result<(), Error> {
        let mut params = Params::default();
        params.bind(Some(&self.table), Type::TEXT);
        params.bind_json(keys_syntax(keys), Type::JSON)?;
        params.bind(Some(options.unique), Type::BOOL);
        params.bind(options.name, Type::TEXT);
        let text = "SELECT doc_create_index($1::text::regclass, $2, $3, $4)::text".into();
        Statement { text, params }.write(db, |_| Ok(())).await.map(drop)
    }

    /// Does nothing if the collection does not exist.
    pub async fn drop(&self, db: &impl Executor) -> Result<(), Error> {
        let text = format!("DROP TABLE IF EXISTS {}", self.table);
        Statement { text, params: Params::default() }.execute(db).await.map(drop)
    }

    /// Returns the document's `_id`, which is generated if it has none.
    pub async fn insert_one(&self, db: &impl Executor, document: &T) -> Result<String, Error> {
        let mut params = Params::default();
        params.bind_json(encode(document), Type::JSONB)?;
        let text = format!("INSERT INTO {} (doc) VALUES ($1) RETURNING _id", self.table);
        required(Statement { text, params }.write(db, |row| row.get(0)).await?.pop())
    }

    /// Inserts all or none, and returns their IDs in order.
    pub async fn insert_many(&self, db: &impl Executor, documents: &[T]) -> Result<Vec<String>, Error> {
        let mut params = Params::default();
        params.bind_json(encode(documents), Type::JSONB)?;
        let text = format!(
            "INSERT INTO {} (doc) SELECT value FROM jsonb_array_elements($1) RETURNING _id",
            self.table
        );
        Statement { text, params }.write(db, |row| row.get(0)).await
    }

    /// The document with this `_id`.
    pub async fn get(&self, db: &impl Executor, id: &str) -> Result<Option<Document<T>>, Error> {
        let convert = |row: &Row| Ok((serde_json::from_str(row.get(0)?)?, row.get(1)?));
        // The common case builds no statement, whose allocations are a measurable part of a point query.
        let found = if let Some(rows) = try_read(db, &self.get, &[&id]).await? {
            rows.first().map(convert).transpose().map_err(Error::Failed)?
        } else {
            let mut params = Params::default();
            params.bind(Some(id), Type::TEXT);
            Statement { text: self.get.to_string(), params }.read_in_transaction(db, convert).await?.pop()
        };
        Ok(found.map(|(value, version)| Document { id: id.to_owned(), version, value }))
    }

    /// The documents that match.
    pub async fn find(
        &self,
        db: &impl Executor,
        filter: Filter,
        options: FindOptions,
    ) -> Result<Vec<Document<T>>, Error> {
        self.find_skipping(db, filter, options, 0).await
    }

    /// As [`Collection::find`], without the first `skip` documents.
    pub async fn find_skipping(
        &self,
        db: &impl Executor,
        filter: Filter,
        options: FindOptions,
        skip: u64,
    ) -> Result<Vec<Document<T>>, Error> {
        let mut statement = self.select(filter, &options, None)?;
        if skip > 0 {
            statement.text += &format!(" OFFSET ${}", statement.params.bind(Some(skip), Type::INT8));
        }
        statement.read(db, document).await
    }

    /// The first match.
    pub async fn find_one(
        &self,
        db: &impl Executor,
        filter: Filter,
        options: FindOptions,
    ) -> Result<Option<Document<T>>, Error> {
        Ok(self.find(db, filter, FindOptions { limit: Some(1), ..options }).await?.pop())
    }

    /// Needs a limit. `after` is the previous page's `next`, from a call with the same sort.
    pub async fn find_page(
        &self,
        db: &impl Executor,
        filter: Filter,
        options: FindOptions,
        after: Option<&str>,
    ) -> Result<Page<T>, Error> {
        let Some(limit @ 1..) = options.limit.map(|limit| limit as usize) else {
            return Err(Error::Invalid("a page's limit must be positive".to_owned()));
        };
        let statement = self.select(filter, &options, Some(Paging { after }))?;
        let mut rows = statement.read(db, |row| Ok((document(row)?, row.get::<String>(3)?))).await?;
        let next = (rows.len() > limit).then(|| rows[limit - 1].1.clone());
        rows.truncate(limit);
        Ok(Page { documents: rows.into_iter().map(|(document, _)| document).collect(), next })
    }

    /// The number of documents that match.
    pub async fn count(&self, db: &impl Executor, filter: Filter) -> Result<u64, Error> {
        let text = format!("SELECT count(*) FROM {} WHERE {MATCHES}", self.table);
        let convert = |row: &Row| Ok(row.get::<i64>(0)?.try_into()?);
        required(Statement { text, params: with_filter(filter)? }.read(db, convert).await?.pop())
    }

    /// Whether a document matched.
    pub async fn update_one(
        &self,
        db: &impl Executor,
        filter: Filter,
        update: Update,
    ) -> Result<bool, Error> {
        Ok(self.update(&self.first_match(""), filter, &update)?.execute(db).await? > 0)
    }

    /// Returns the number of documents that matched.
    pub async fn update_many(
        &self,
        db: &impl Executor,
        filter: Filter,
        update: Update,
    ) -> Result<u64, Error> {
        self.update(MATCHES, filter, &update)?.execute(db).await
    }

    /// Returns the new version, or `None` without such a document. Fails with [`Error::VersionConflict`] unless it has a given
    /// `version`.
    pub async fn replace(
        &self,
        db: &impl Executor,
        id: &str,
        document: &T,
        version: Option<i64>,
    ) -> Result<Option<i64>, Error> {
        let mut params = Params::default();
        params.bind(Some(id), Type::TEXT);
        params.bind_json(encode(document), Type::JSONB)?;
        params.bind(version, Type::INT8);
        let condition = "_id = $1 AND version = coalesce($3, version)";
        let text = format!("UPDATE {} SET doc = $2 WHERE {condition} RETURNING version", self.table);
        let replaced = Statement { text, params }.write(db, |row| row.get(0)).await?.pop();
        if replaced.is_none() && version.is_some() { Err(Error::VersionConflict) } else { Ok(replaced) }
    }

    /// Updates one match, or inserts a document made of the filter's equalities and the update.
    pub async fn upsert(
        &self,
        db: &impl Executor,
        filter: Filter,
        update: Update,
    ) -> Result<Document<T>, Error> {
        let options = ModifyOptions { upsert: true, ..ModifyOptions::default() };
        Ok(required(self.find_and_modify(db, filter, update, options).await?)?.after)
    }

    /// Updates the first match atomically.
    pub async fn find_and_modify(
        &self,
        db: &impl Executor,
        filter: Filter,
        update: Update,
        options: ModifyOptions,
    ) -> Result<Option<Change<T>>, Error> {
        let sort = (!options.sort.is_empty()).then(|| keys_syntax(&options.sort));
        let mut params = with_filter(filter)?;
        params.bind_json(update.syntax(), Type::JSONB)?;
        params.bind(sort.transpose().map_err(Error::Invalid)?, Type::JSON);
        params.bind(Some(options.upsert), Type::BOOL);
        params.bind(Some(&self.table), Type::TEXT);
        let text =
            "SELECT (after -> '_id')::text, after::text, version, before::text FROM doc_modify($5::text::regclass, $1, $2, $3, $4)"
                .into();
        let change = |row: &Row| {
            let before = row.get::<Option<&str>>(3)?.map(serde_json::from_str).transpose()?;
            Ok(Change { before, after: Document { id: id_of(row.get(0)?)?, ..document(row)? } })
        };
        Ok(Statement { text, params }.write(db, change).await?.pop())
    }

    /// Whether a document matched.
    pub async fn delete_one(&self, db: &impl Executor, filter: Filter) -> Result<bool, Error> {
        Ok(self.delete(&self.first_match(""), filter)?.execute(db).await? > 0)
    }

    /// Returns the number of deleted documents.
    pub async fn delete_many(&self, db: &impl Executor, filter: Filter) -> Result<u64, Error> {
        self.delete(MATCHES, filter)?.execute(db).await
    }

    /// Deletes the first match atomically, and returns it.
    pub async fn find_and_delete(
        &self,
        db: &impl Executor,
        filter: Filter,
        sort: &[Key],
    ) -> Result<Option<Document<T>>, Error> {
        let order = if sort.is_empty() { "" } else { " ORDER BY doc_sort_key(doc, $2)" };
        let mut statement = self.delete(&self.first_match(order), filter)?;
        if !sort.is_empty() {
            statement.params.bind_json(keys_syntax(sort), Type::JSON)?;
        }
        statement.text += " RETURNING _id, doc::text, version";
        Ok(statement.write(db, document).await?.pop())
    }

    /// Applies all in order, or none.
    pub async fn bulk_write(&self, db: &impl Executor, writes: Vec<Write<T>>) -> Result<BulkResult, Error> {
        let mut params = Params::default();
        params.bind(Some(&self.table), Type::TEXT);
        params.bind_json(array(writes.into_iter().map(Write::syntax)), Type::JSONB)?;
        let text =
            "SELECT inserted, matched, upserted, deleted FROM doc_bulk_write($1::text::regclass, $2)".into();
        let convert = |row: &Row| {
            let count = |at: usize| row.get(at).map(i64::unsigned_abs);
            Ok(BulkResult {
                inserted: count(0)?,
                matched: count(1)?,
                upserted: count(2)?,
                deleted: count(3)?,
            })
        };
        required(Statement { text, params }.write(db, convert).await?.pop())
    }

    /// The values of a field in ascending order. An array counts as its elements.
    pub async fn distinct<V: DeserializeOwned + Send + 'static>(
        &self,
        db: &impl Executor,
        path: &str,
        filter: Filter,
    ) -> Result<Vec<V>, Error> {
        check(path).map_err(Error::Invalid)?;
        let mut params = with_filter(filter)?;
        params.bind(Some(&self.table), Type::TEXT);
        params.bind(Some(path), Type::TEXT);
        let text = "SELECT value::text FROM doc_distinct($2::text::regclass, $3, $1) AS value".into();
        Statement { text, params }.read(db, value).await
    }

    /// Runs an aggregation pipeline.
    pub async fn aggregate<R: DeserializeOwned + Send + 'static>(
        &self,
        db: &impl Executor,
        pipeline: &[Stage],
    ) -> Result<Vec<R>, Error> {
        let mut params = Params::default();
        params.bind(Some(&self.table), Type::TEXT);
        params.bind_json(array(pipeline.iter().map(|stage| stage.0.clone())), Type::JSON)?;
        let text = "SELECT value::text FROM doc_aggregate($1::text::regclass, $2) AS value".into();
        Statement { text, params }.read(db, value).await
    }

    /// The repeated filter selects an index under row security, and spares other rows with the same `_id`.
    fn first_match(&self, order: &str) -> String {
        format!(
            "_id = (SELECT _id FROM {} WHERE {MATCHES}{order} LIMIT 1 FOR UPDATE) AND {MATCHES}",
            self.table
        )
    }

    fn update(&self, condition: &str, filter: Filter, update: &Update) -> Result<Statement, Error> {
        let mut params = with_filter(filter)?;
        params.bind_json(update.syntax(), Type::JSONB)?;
        let context = if update.needs_context() { ", $1, statement_timestamp()" } else { "" };
        let text = format!("UPDATE {} SET doc = doc_update(doc, $2{context}) WHERE {condition}", self.table);
        Ok(Statement { text, params })
    }

    fn delete(&self, condition: &str, filter: Filter) -> Result<Statement, Error> {
        let text = format!("DELETE FROM {} WHERE {condition}", self.table);
        Ok(Statement { text, params: with_filter(filter)? })
    }

    /// A page has one more row than its limit, and a column with its key. Without a sort it follows the primary key.
    fn select(
        &self,
        filter: Filter,
        options: &FindOptions,
        paging: Option<Paging<'_>>,
    ) -> Result<Statement, Error> {
        let FindOptions { sort, limit, include, exclude } = options;
        let mut params = with_filter(filter)?;
        let doc = match include.is_empty() && exclude.is_empty() {
            true => "doc".to_owned(),
            false => format!(
                "doc_project(doc, ${})",
                params.bind_json(projection_syntax(include, exclude), Type::JSONB)?
            ),
        };
        let key = match sort.is_empty() {
            true => "_id".to_owned(),
            false => format!("doc_sort_key(doc, ${})", params.bind_json(keys_syntax(sort), Type::JSON)?),
        };
        let mut text = format!("SELECT _id, {doc}::text AS value, version");
        if paging.is_some() {
            text +=
                &if sort.is_empty() { ", _id AS key".to_owned() } else { format!(", encode({key}, 'hex')") };
        }
        text += &format!(" FROM {} WHERE {MATCHES}", self.table);
        if let Some(Paging { after: after @ Some(_) }) = paging {
            let after = format!("${}", params.bind(after, Type::TEXT));
            text += &format!(
                " AND {key} > {}",
                if sort.is_empty() { after } else { format!("decode({after}, 'hex')") }
            );
        }
        if paging.is_some() || !sort.is_empty() {
            text += &format!(" ORDER BY {key}");
        }
        if let Some(limit) = limit {
            text += &format!(
                " LIMIT ${}",
                params.bind(Some(u64::from(*limit) + u64::from(paging.is_some())), Type::INT8)
            );
        }
        Ok(Statement { text, params })
    }
}

#[derive(Clone, Copy)]
struct Paging<'a> {
    after: Option<&'a str>,
}

fn with_filter(filter: Filter) -> Result<Params, Error> {
    let mut params = Params::default();
    params.bind_json(filter.0, Type::JSONB)?;
    Ok(params)
}

fn document<T: DeserializeOwned>(row: &Row) -> Result<Document<T>, BoxError> {
    Ok(Document { id: row.get(0)?, value: serde_json::from_str(row.get(1)?)?, version: row.get(2)? })
}

fn value<V: DeserializeOwned>(row: &Row) -> Result<V, BoxError> {
    Ok(serde_json::from_str(row.get(0)?)?)
}

/// A user's trigger can suppress a row.
fn required<R>(row: Option<R>) -> Result<R, Error> {
    row.ok_or_else(|| Error::Failed("the statement has returned no row".into()))
}
