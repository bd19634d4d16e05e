//! The state of sessions, which the binder, the system catalogs and the executors read.
//!
//! | Module | Contents |
//! |---|---|
//! | `log` | log lines about sessions |
//! | `info` | the state of one session |
//! | `shared` | the state that a node's sessions share |

pub mod info;
pub mod log;
pub mod shared;
