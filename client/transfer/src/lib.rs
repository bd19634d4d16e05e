//! Imports files into tables, and exports the results of queries.
