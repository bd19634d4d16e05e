//! A package without code that depends on the whole workspace. `make t CRATE=…` names it beside the crate: Cargo then gives
//! the dependencies the features of the full build, and compiles none of them a second time. It can go when Cargo's
//! `feature-unification = "workspace"` is stable.
