//! Queries on a follower (`pair`): their results (`results`), which of them go there (`routes`), and what happens when one of
//! the two ends gives up (`failures`).

mod failures;
mod pair;
mod results;
mod routes;
