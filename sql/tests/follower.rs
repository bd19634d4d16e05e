//! Queries on a follower (`pair`): their results (`answers`), which of them go there (`routes`), and what happens when one of
//! the two ends gives up (`troubles`).

mod answers;
mod pair;
mod routes;
mod troubles;
