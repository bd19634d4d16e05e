//! A package without code that depends on the whole workspace. When `-p features` names it beside another crate,
//! Cargo gives the dependencies the features of the full build, and compiles none of them a second time. It can go when Cargo's
//! `feature-unification = "workspace"` is stable.
