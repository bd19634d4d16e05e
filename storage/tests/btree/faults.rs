//! Power cuts, failing writes and full disks: the engine comes back as a checkpoint, and goes on from there.

use rand::RngExt;
use storage::Error;
use storage::engine::Engine;
use storage::vfs::{Faults, SimVfs};

use crate::run::{Model, Run, open};

#[test]
fn a_crash_at_every_write_and_sync() {
    let mut crashes = 0;
    for seed in 0..crate::cases("PHANTOM_RUNS", 2) {
        let mut whole = Run::new(seed);
        whole.steps(200).unwrap();
        for op in 0..whole.vfs.ops() {
            let vfs = SimVfs::new(seed << 32 | op);
            vfs.set_faults(Faults { crash_at: Some(op), ..Faults::default() });
            let Ok(mut run) = Run::on(vfs.clone(), seed) else {
                let engine = open(&vfs.power_cut(), &whole.options).unwrap();
                assert!(Model::of(&engine.snapshot()).unwrap() == Model::default());
                continue;
            };
            assert!(run.steps(200).is_err() && vfs.crashed(), "seed {seed}: operation {op} never came");
            run.crash();
            run.steps(5).unwrap();
            run.checkpoint().unwrap();
            run.crash();
        }
        crashes += whole.vfs.ops();
    }
    eprintln!("B+tree: {crashes} crashes, at every operation of the disk");
}

/// Each disk lives through many crashes, so what a failed checkpoint has left meets the next ones.
#[test]
fn random_crashes() {
    let seeds = crate::cases("PHANTOM_CASES", 500).div_ceil(25);
    let (mut lost, mut torn) = (0, 0);
    for seed in 0..seeds {
        let mut run = Run::new(seed);
        for _ in 0..25 {
            let crash_at = Some(run.vfs.ops() + run.rng.random_range(0..80));
            run.vfs.set_faults(Faults { crash_at, ..Faults::default() });
            if let Err(error) = run.steps(100) {
                assert!(run.vfs.crashed(), "seed {seed}: {error}");
            }
            run.crash();
        }
        (lost, torn) = (lost + run.vfs.counts().lost, torn + run.vfs.counts().torn);
    }
    assert!(lost > 0 && torn > 0, "{lost} writes lost, {torn} torn");
    eprintln!("B+tree: {} random crashes, {lost} writes lost, {torn} torn", seeds * 25);
}

/// After a failed write the engine goes on, after a failed sync it rejects writes; neither loses a checkpoint.
#[test]
fn errors_of_the_disk() {
    let mut rejections = 0;
    for seed in 0..crate::cases("PHANTOM_CASES", 500) / 5 {
        let mut run = Run::new(seed);
        run.steps(40).unwrap();
        let eio_at = Some(run.vfs.ops() + run.rng.random_range(0..30));
        let read_eio_at = Some(run.vfs.reads() + run.rng.random_range(0..30));
        run.vfs.set_faults(Faults { eio_at, read_eio_at, ..Faults::default() });
        let errors: Vec<_> = (0..100).filter_map(|_| run.step().err()).collect();
        assert!(
            errors.iter().all(|error| matches!(error, Error::Io { .. } | Error::Engine(_))),
            "{errors:?}"
        );
        rejections += errors.iter().filter(|error| matches!(error, Error::Engine(_))).count();
        run.vfs.set_faults(Faults::default());
        run.compare();
        run.crash();
    }
    assert!(rejections > 0, "no sync has failed");
}

#[test]
fn a_full_disk_loses_nothing() {
    let (mut iterations, mut checkpoints) = (0, 0);
    for seed in 0..crate::cases("PHANTOM_CASES", 500) / 20 {
        let mut run = Run::new(seed);
        run.steps(50).unwrap();
        let space = Some(run.vfs.used() + run.rng.random_range(0..4_000));
        run.vfs.set_faults(Faults { space, ..Faults::default() });
        let mut errors: Vec<_> = (0..150).filter_map(|_| run.step().err()).collect();
        iterations += errors.len();
        errors.extend(run.checkpoint().inspect_err(|_| checkpoints += 1).err());
        assert!(
            errors.iter().all(|error| matches!(error, Error::DiskFull { .. })),
            "seed {seed}: {errors:?}"
        );
        run.compare();
        if seed % 3 != 0 {
            run.vfs.set_faults(Faults::default());
            run.checkpoint().unwrap();
        }
        run.crash();
    }
    assert!(
        iterations > 0 && checkpoints > 0,
        "{iterations} operations and {checkpoints} checkpoints met a full disk"
    );
}
