//! Statements that change the catalog.
//!
//! | Module | Contents |
//! |---|---|
//! | `ddl` | CREATE, ALTER, DROP, GRANT and the like |
//! | `jobs` | online schema changes, which run beside writers and survive a restart |

pub mod ddl;
pub mod jobs;
