//! What only the B+tree can do wrong; its contract as an engine is tested in `conformance`.
//!
//! `run` makes random operations on an engine and a model. `model` compares the two, `faults` does so after crashes, errors and
//! full disks, and `damage` after flipped bytes. `format` decodes a file by its specification, and `space` looks at the
//! memory and the disk that it takes. `make long T=btree-cases` runs many more cases.

mod damage;
mod faults;
mod format;
mod model;
mod run;
mod space;

/// A number of cases: the usual one, unless the variable requests another.
fn cases(variable: &str, usual: u64) -> u64 {
    std::env::var(variable).map_or(usual, |cases| cases.parse().expect("a number"))
}
