//! Who may do what: ownership, membership in roles, privilege lists, and the check of a statement.
//!
//! - `member`: which roles a role belongs to, and whose rights it has.
//! - `object`: an object's owner and list, what a role may do with it, the 42501 for what it may not.
//! - `acl`: privilege lists changed by GRANT and REVOKE. `default`: lists that new objects begin with.
//! - `need`: what a bound statement needs. It is asked once, when the statement is planned; a plan is
//!   good for one role and one catalog version, so running it asks nothing.
//! - `past`: columns that only an older snapshot has.
//! - `system`: what older builds let roles attach to the server's own tables.
//! - `tell`: what errors may show of rows. `builtin`: lists of the system catalogs. `item`: `aclitem` as text.

pub mod acl;
pub(crate) mod builtin;
pub mod default;
pub(crate) mod item;
pub mod member;
pub(crate) mod need;
pub mod object;
pub(crate) mod past;
pub(crate) mod system;
pub(crate) mod tell;

pub(crate) use builtin::{builtin_acl, extension_acl};
pub use object::{Object, Rights};
pub(crate) use tell::is_subject;
