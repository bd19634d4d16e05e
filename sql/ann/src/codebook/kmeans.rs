//! Lloyd's k-means. Centroids lie one after the other in a slice.

use crate::kernels::KERNELS;
use crate::rank::Ranked;
use crate::workers::ROWS_PER_TASK;
use crate::{Result, Workers};
use std::iter::zip;

const ITERATIONS: usize = 6;

pub(super) fn nearest(point: &[f32], centroids: &[f32]) -> Ranked {
    let distance = KERNELS.squared_distance;
    let ranked = centroids
        .chunks_exact(point.len())
        .enumerate()
        .map(|(at, centroid)| Ranked::new(distance(point, centroid), at));
    ranked.min().expect("there is a centroid")
}

pub(super) fn assign(points: &[&[f32]], centroids: &[f32], workers: Workers<'_>) -> Result<Vec<usize>> {
    workers.map(points, ROWS_PER_TASK, |point| Ok(nearest(point, centroids).position()))
}

/// At most `count` centroids for one or more points in random order. It starts from the first distinct points,
/// so dense regions get more centroids, and clusters have similar sizes.
pub(super) fn cluster(points: &[&[f32]], count: usize, workers: Workers<'_>) -> Result<Vec<f32>> {
    let mut seeds = vec![];
    for point in points {
        if seeds.len() < count && !seeds.contains(point) {
            seeds.push(*point);
        }
    }
    let mut centroids = seeds.concat();
    for _ in 0..ITERATIONS {
        let clusters = assign(points, &centroids, workers)?;
        move_to_means(&mut centroids, points, &clusters);
    }
    Ok(centroids)
}

/// A centroid without points stays. The mean is a running one, which is exact for duplicates.
pub(super) fn move_to_means(centroids: &mut [f32], points: &[&[f32]], clusters: &[usize]) {
    let width = points[0].len();
    let mut sizes = vec![0f32; centroids.len() / width];
    for (point, &cluster) in zip(points, clusters) {
        let centroid = &mut centroids[cluster * width..][..width];
        if sizes[cluster] == 0.0 {
            centroid.copy_from_slice(point);
        }
        sizes[cluster] += 1.0;
        let share = sizes[cluster].recip();
        zip(centroid, *point).for_each(|(mean, number)| *mean += (number - *mean) * share);
    }
}
