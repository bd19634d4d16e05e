//! Access control: ownership, membership in roles, privilege lists, and the check of a statement.
//!
//! - `member`: which roles a role belongs to, and whose privileges it has. `grantor`: on whom a role grant depends.
//! - `object`: an object's owner and list, what a role may do with it, the 42501 for what it may not.
//! - `acl`: privilege lists changed by GRANT and REVOKE. `default`: lists that new objects begin with.
//! - `need`: what a bound statement needs. It is checked once, when the statement is planned; a plan is
//!   good for one role and one catalog version, so running it checks nothing.
//! - `as_of`: the privileges of its timestamp, which a historical read needs too.
//! - `disclosure`: what diagnostic output may show. `builtin`: lists of the system catalogs. `item`: `aclitem` as text.

pub mod acl;
pub mod as_of;
pub mod builtin;
pub mod default;
pub mod disclosure;
pub mod grantor;
pub mod item;
pub mod member;
pub mod need;
pub mod object;

pub use builtin::{builtin_acl, extension_acl};
pub use disclosure::is_subject;
pub use object::{EffectivePrivileges, Object};
