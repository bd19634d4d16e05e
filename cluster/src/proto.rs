//! The messages between nodes, generated from the schemas in `cluster/proto`: one module for each package.

include!(concat!(env!("OUT_DIR"), "/proto.rs"));

mod bounded;

pub use bounded::decode;
