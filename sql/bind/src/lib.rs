//! The binder, which resolves a parsed statement into the typed tree: names, types, views and row security.

pub mod bind;
