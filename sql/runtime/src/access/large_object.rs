//! Large objects: bytes under an OID of their own, which transactions read and write in chunks.
//!
//! The path of `\lo_import`: libpq requests `lo_creat`, `lo_open` and many `lowrite`, one function call a message.
//! - `functions`: those calls, as the executor runs them. `open`: descriptors, which last as long as their transaction.
//! - `bytes`: a chunk read, written or cut off, page by page.
//! - `store`: where owners, pages and comments are stored.
//! - `shown`: the catalogs over them.
//!
//! Privileges, COMMENT and ALTER are in `ddl::large_object`.

mod bytes;
mod functions;
mod open;
mod shown;
pub mod store;

pub use functions::call;
pub(crate) use open::{OpenObjects, Since};
pub use shown::rows;

use sql_types::{Oid, SqlError, SqlState};

/// `pg_largeobject`, by which comments on large objects are distinguished from others.
pub(crate) const PG_LARGEOBJECT: Oid = Oid(2613);

pub fn missing(object: Oid) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("large object {object} does not exist"))
}
