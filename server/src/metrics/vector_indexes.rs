//! The metrics of this node's vector indexes.

use super::page::Page;
use sql::vector_index::VectorMetrics;

pub(super) fn write(page: &mut Page, now: VectorMetrics) {
    let help = "Segments of vector indexes on this node";
    page.gauge("phantomdb_vector_index_segments", help, now.segments as f64);
    let help = "Bytes of the files of vector indexes";
    page.gauge("phantomdb_vector_index_file_bytes", help, now.file_bytes as f64);
    let help = "Bytes of memory that vector indexes hold";
    page.gauge("phantomdb_vector_index_memory_bytes", help, now.memory_bytes as f64);
    let help = "Vector indexes with rows to encode or segments to build; unread DDL counts as one";
    page.gauge("phantomdb_vector_index_backlog", help, now.backlog as f64);
    let help = "Segments of vector indexes that were built from rows";
    page.counter("phantomdb_vector_index_segments_built", help, now.segments_built);
    let help = "Segments of vector indexes that had a damaged or unfinished file; they are rebuilt";
    page.counter("phantomdb_vector_index_segments_damaged", help, now.segments_damaged);
    let help = "Segments that vector searches have used";
    page.counter("phantomdb_vector_index_segments_searched", help, now.segments_searched);
    let help = "Vector searches of rows for which this node had no current segment";
    page.counter("phantomdb_vector_index_scans", help, now.scans);
}
