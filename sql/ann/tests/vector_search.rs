//! Searches compared with brute force, and the stored formats under damage.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sql_ann::{
    Codebook, Effort, Error, List, Lists, Metric, Part, Result, Row, Sample, Search, Segment, Workers,
};
use std::iter::zip;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const METRICS: [Metric; 3] = [Metric::L2, Metric::Cosine, Metric::InnerProduct];
const DEFAULT: Effort = Effort::Scaled(1.0);
const QUERIES: usize = 30;

/// Overlapping clusters of unequal size, whose variance falls with the axis.
fn vectors(count: usize, dimensions: usize) -> Vec<Vec<f32>> {
    let mut random = StdRng::seed_from_u64(1);
    let mut noise = || -> Vec<f32> {
        (1..=dimensions).map(|axis| random.random_range(-1.0..1.0) / (axis as f32).powf(0.3)).collect()
    };
    let centres: Vec<_> = (0..50).map(|_| noise()).collect();
    (0..count)
        .map(|row| zip(&centres[(row * 997 % 2500).isqrt()], noise()).map(|(at, by)| at / 2.0 + by).collect())
        .collect()
}

fn train(metric: Metric, vectors: &[Vec<f32>], workers: Workers<'_>) -> Result<Arc<Codebook>> {
    let mut sample = Sample::new(metric, vectors[0].len(), 4 << 20, 1);
    vectors.iter().try_for_each(|vector| sample.offer(vector))?;
    sample.train(vectors.len() as u64, workers).map(Arc::new)
}

/// The tags count from `first`, and a key is its tag in decimal.
fn encode(codebook: Arc<Codebook>, vectors: &[Vec<f32>], first: u64, workers: Workers<'_>) -> Result<Lists> {
    let keys: Vec<_> = (first..).take(vectors.len()).map(|tag| (tag, tag.to_string())).collect();
    let rows = zip(&keys, vectors).map(|((tag, key), vector)| Row {
        key: key.as_bytes(),
        tag: *tag,
        vector: Some(vector),
    });
    let mut lists = Lists::new(codebook);
    lists.extend(&rows.collect::<Vec<_>>(), workers).map(|()| lists)
}

fn index(metric: Metric, vectors: &[Vec<f32>], first: u64) -> Lists {
    encode(train(metric, vectors, Workers::INLINE).unwrap(), vectors, first, Workers::INLINE).unwrap()
}

fn segment_bytes(lists: &Lists) -> Vec<u8> {
    let mut bytes = vec![];
    assert_eq!(lists.write(&mut bytes).unwrap(), bytes.len() as u64);
    bytes
}

fn open(codebook: &[u8], segment: &[u8]) -> Result<Segment> {
    Segment::open(Arc::new(segment.to_vec()), Arc::new(Codebook::from_bytes(codebook)?))
}

fn distance(metric: Metric, one: &[f32], other: &[f32]) -> f32 {
    let dot = |one: &[f32], other: &[f32]| zip(one, other).map(|(one, other)| one * other).sum::<f32>();
    match metric {
        Metric::L2 => zip(one, other).map(|(one, other)| (one - other).powi(2)).sum::<f32>().sqrt(),
        Metric::Cosine => 1.0 - dot(one, other) / (dot(one, one) * dot(other, other)).sqrt(),
        Metric::InnerProduct => -dot(one, other),
    }
}

struct Filtered<'a>(&'a dyn Part, &'a dyn Fn(usize) -> bool);

impl Part for Filtered<'_> {
    fn codebook(&self) -> &Arc<Codebook> {
        self.0.codebook()
    }

    fn rows(&self) -> u64 {
        self.0.rows()
    }

    fn list(&self, list: u32) -> Result<Option<Arc<List>>> {
        self.0.list(list)
    }

    fn accepts(&self, _: &[u8], tag: u64) -> bool {
        self.1(tag as usize)
    }
}

/// The share of the ten nearest rows that the first batch has, of those that the first part accepts.
fn recall(parts: &[&dyn Part], rows: &[Vec<f32>], queries: &[Vec<f32>], effort: Effort) -> f32 {
    let (metric, mut hits, mut wanted) = (parts[0].codebook().metric(), 0, 0);
    for query in queries {
        let accepted = zip(0.., rows).filter(|(tag, _)| parts[0].accepts(&[], *tag));
        let mut all: Vec<_> = accepted.map(|(tag, row)| (distance(metric, query, row), tag)).collect();
        let count = all.len().min(10);
        all.select_nth_unstable_by(count - 1, |one, other| one.0.total_cmp(&other.0));
        let found = Search::new(query, effort).next(parts, 10).unwrap();
        assert!(found.len() >= count && found.is_sorted_by_key(|row| row.distance));
        assert!(
            found
                .iter()
                .all(|row| row.key == row.tag.to_string().as_bytes() && parts[0].accepts(&[], row.tag))
        );
        hits += all[..count].iter().filter(|(_, tag)| found.iter().any(|row| row.tag == *tag)).count();
        wanted += count;
    }
    hits as f32 / wanted as f32
}

#[track_caller]
fn assert_recall(parts: &[&dyn Part], rows: &[Vec<f32>], queries: &[Vec<f32>]) {
    let recall = recall(parts, rows, queries, DEFAULT);
    assert!(recall >= 0.95, "{:?}, {} dimensions: {recall}", parts[0].codebook().metric(), rows[0].len());
}

/// The tags of all rows, in the order of a widening search.
fn drain(part: &dyn Part, query: &[f32]) -> Result<Vec<u64>> {
    let (mut search, mut tags) = (Search::new(query, DEFAULT), vec![]);
    loop {
        let count = tags.len() + 1;
        let batch = search.next(&[part], count)?;
        tags.extend(batch.iter().map(|row| row.tag));
        if batch.len() < count {
            return Ok(tags);
        }
    }
}

#[test]
fn a_search_finds_the_neighbours_in_a_part_of_the_rows() {
    let all = vectors(40_000, 40);
    let (queries, rows) = all.split_at(QUERIES);
    for metric in METRICS {
        let lists = index(metric, rows, 0);
        assert_recall(&[&lists], rows, queries);
        assert!(recall(&[&lists], rows, queries, Effort::Scaled(0.1)) < 0.9);
        assert_eq!(recall(&[&lists], rows, queries, Effort::AllLists), 1.0);

        let mut search = Search::new(&queries[0], DEFAULT);
        let (found, stats) = (search.next(&[&lists], 10).unwrap(), search.stats());
        assert!(
            found.len() < 50 && stats.codes < 15_000 && stats.refined < 2000,
            "{}, {stats:?}",
            found.len()
        );
        for row in found {
            assert!(
                (row.distance / distance(metric, &queries[0], &rows[row.tag as usize]) - 1.0).abs() < 0.2
            );
        }
    }
}

#[test]
fn a_filter_widens_the_search() {
    let all = vectors(40_000, 24);
    let (queries, rows) = all.split_at(QUERIES);
    let lists = index(Metric::L2, rows, 0);
    for every in [2, 10, 100, 10_000] {
        assert_recall(&[&Filtered(&lists, &|row| row % every == 0)], rows, queries);
    }
    let far: Vec<_> = queries.iter().filter(|query| query[0] < 0.0).cloned().collect();
    assert_recall(&[&Filtered(&lists, &|row| rows[row][0] > 0.8)], rows, &far);
}

#[test]
fn recall_does_not_depend_on_dimensions_origin_or_norms() {
    let check = |metric, mut all: Vec<Vec<f32>>, change: fn(usize, f32) -> f32| {
        for (row, vector) in all.iter_mut().enumerate() {
            vector.iter_mut().for_each(|number| *number = change(row, *number));
        }
        let (queries, rows) = all.split_at(QUERIES);
        assert_recall(&[&index(metric, rows, 0)], rows, queries);
    };
    for (count, dimensions) in [(10_000, 1), (10_000, 2), (10_000, 3), (200, 4100)] {
        check(Metric::L2, vectors(count, dimensions), |_, number| number);
    }
    check(Metric::L2, vectors(6000, 24), |_, number| number * 1e-12);
    check(Metric::L2, vectors(6000, 24), |_, number| number + 10_000.0);
    check(Metric::L2, vectors(6000, 24), |row, number| number + (row % 3) as f32 * 1000.0);
    for metric in METRICS {
        check(metric, vectors(6000, 24), |_, number| number + 10.0);
        check(metric, vectors(20_000, 24), |row, number| number * 1000f32.powf((row % 37) as f32 / 36.0));
    }
}

#[test]
fn parts_may_have_their_own_codebooks_or_one_that_does_not_fit() {
    for metric in METRICS {
        let mut all = vectors(30_000 + QUERIES, 24);
        all[20_000..].iter_mut().flatten().for_each(|number| *number += 2.0);
        let (rows, queries) = all.split_at(30_000);
        let (first, second) =
            (index(metric, &rows[..10_000], 0), index(metric, &rows[10_000..20_000], 10_000));
        let untrained = Arc::new(Sample::new(metric, 24, 0, 1).train(0, Workers::INLINE).unwrap());
        assert_recall(&[&first, &second], &rows[..20_000], &rows[..QUERIES]);
        for codebook in [first.codebook().clone(), untrained] {
            let drifted = encode(codebook, &rows[20_000..], 20_000, Workers::INLINE).unwrap();
            assert_recall(&[&first, &second, &drifted], rows, queries);
        }
    }
}

#[test]
fn every_row_comes_once_and_those_without_a_distance_last() {
    let mut rows = vectors(1000, 3);
    rows.extend(vec![vec![1.0, 2.0, 3.0]; 50_000]);
    rows.extend([f32::MAX, f32::MIN, 1e-44, 1e-19, 0.0].map(|number| vec![number; 3]));
    let null = rows.len() as u64;
    for metric in METRICS {
        let mut lists = index(metric, &rows, 0);
        let snapshot = lists.clone();
        lists.insert(Row { key: b"", tag: null, vector: None }).unwrap();
        assert_eq!(drain(&snapshot, &rows[0]).unwrap().len(), rows.len());
        assert!(Search::new(&rows[1000], DEFAULT).next(&[&lists], 10).unwrap().len() < 1000);
        for query in &rows[rows.len() - 6..] {
            let mut tags = drain(&lists, query).unwrap();
            assert!(
                tags.ends_with(&[null]) && (metric != Metric::Cosine || tags.ends_with(&[null - 1, null]))
            );
            tags.sort_unstable();
            assert!(tags.into_iter().eq(0..=null), "{metric:?}, {query:?}");
        }
    }
}

#[test]
fn a_build_gives_the_same_bytes_on_any_threads_and_stops_when_cancelled() {
    let rows = vectors(3000, 8);
    let build = |threads, allowed| {
        let polls = AtomicUsize::new(0);
        let workers = Workers { threads, cancelled: &|| polls.fetch_add(1, Ordering::Relaxed) >= allowed };
        let lists = encode(train(Metric::L2, &rows, workers)?, &rows, 0, workers)?;
        Ok((segment_bytes(&lists), polls.into_inner()))
    };
    let (bytes, polls) = build(1, usize::MAX).unwrap();
    assert!(build(3, usize::MAX).unwrap().0 == bytes);
    for allowed in (0..polls).step_by(19) {
        assert!(matches!(build(3, allowed), Err(Error::Cancelled)));
    }
}

#[test]
fn wrong_dimensions_are_errors() {
    let mut lists = index(Metric::L2, &vectors(10, 3), 0);
    for result in [
        Sample::new(Metric::L2, 3, 0, 1).offer(&[1.0]),
        lists.insert(Row { key: b"", tag: 0, vector: Some(&[1.0]) }),
        drain(&lists, &[1.0]).map(drop),
    ] {
        assert_eq!(result.unwrap_err().to_string(), "expected 3 dimensions, not 1");
    }
}

#[test]
fn a_segment_answers_like_its_lists_unless_a_byte_is_changed_or_missing() {
    let rows = vectors(260, 3);
    let mut lists = index(Metric::Cosine, &rows, 0);
    lists.insert(Row { key: b"", tag: 260, vector: None }).unwrap();
    let files = [lists.codebook().to_bytes(), segment_bytes(&lists)];
    let read = |[codebook, segment]: &[Vec<u8>; 2]| drain(&open(codebook, segment)?, &rows[0]);
    assert_eq!(read(&files).unwrap(), drain(&lists, &rows[0]).unwrap());
    for (file, bytes) in files.iter().enumerate() {
        for at in (0..bytes.len()).step_by(3) {
            let mut damaged = files.clone();
            damaged[file][at] ^= 1 << (at % 8);
            assert!(matches!(read(&damaged), Err(Error::Corrupt(_))));
            damaged[file].truncate(at);
            assert!(matches!(read(&damaged), Err(Error::Corrupt(_))));
        }
    }
    assert!(matches!(
        open(&index(Metric::L2, &rows, 0).codebook().to_bytes(), &files[1]),
        Err(Error::Corrupt(_))
    ));
}

/// The files hold the vectors below. A change of the rotation or the codes keeps their checksums right, and so needs a new magic number.
#[test]
fn the_first_format_keeps_its_meaning() {
    let vector =
        |row: u64| -> Vec<f32> { (1..=70).map(|axis| ((row + 1) * axis * axis % 101) as f32).collect() };
    let segment = open(include_bytes!("v1.codebook"), include_bytes!("v1.segment")).unwrap();
    for row in 0..40 {
        let found = Search::new(&vector(row), DEFAULT).next(&[&segment], 1).unwrap();
        assert_eq!((found[0].tag, &*found[0].key), (row, row.to_string().as_bytes()));
        assert!(found[0].distance < 1.0);
    }
}
