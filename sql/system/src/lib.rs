//! The system catalogs and the system functions.
//!
//! | Module | Contents |
//! |---|---|
//! | `system` | functions that need the session or the catalog |
//! | `pgcatalog` | the system catalogs as tables |

pub mod pgcatalog;
pub mod system;
