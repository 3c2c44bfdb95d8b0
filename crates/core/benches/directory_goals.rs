//! Measures the key directory's performance goals, each as a ratio to a baseline of unavoidable
//! work. The two are timed alternately, so that a change in CPU speed affects both: `cargo bench -p
//! messaging-core --bench directory_goals`.
//!
//! The `directory` bench measures the same operations individually. `MAP_PERSONS` sets the number
//! of persons in the map.
#![allow(clippy::expect_used, reason = "a bench that cannot be set up should stop")]
#![allow(clippy::print_stdout, reason = "its output is a table")]

mod paths;

use std::hint::black_box;
use std::time::{Duration, Instant};

use ct_merkle::mem_backed_tree::MemoryBackedTree;
use messaging_core::directory::{
    MapKey, MapLeaf, MapProof, MerkleLog, NodeHash, PersonMap, leaf_hash, verify_consistency,
    verify_inclusion,
};
use messaging_core::json;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use paths::{Threads, nodes};

fn main() {
    println!("{:<58}{:>9}{:>9}", "", "is", "goal");
    // Run the map first, because its memory use is measured as the growth of the process.
    map();
    log();
}

/// Prints one row of the table.
fn row(what: &str, is: f64, goal: f64, unit: &str) {
    let miss = if is > goal { "  missed" } else { "" };
    println!("{what:<58}{:>9}{:>9}{miss}", format!("{is:.2}{unit}"), format!("{goal}{unit}"));
}

/// Returns the median ratio of the run time of `one` to that of `other`.
fn ratio(turns: usize, mut one: impl FnMut(), mut other: impl FnMut()) -> f64 {
    let mut ratios: Vec<f64> = (0..turns)
        .map(|_| timed(&mut one).as_secs_f64() / timed(&mut other).as_secs_f64())
        .collect();
    median(&mut ratios)
}

fn median(values: &mut [f64]) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

fn timed(run: &mut impl FnMut()) -> Duration {
    let start = Instant::now();
    run();
    start.elapsed()
}

fn times(count: usize, mut run: impl FnMut()) -> impl FnMut() {
    move || {
        for _ in 0..count {
            run();
        }
    }
}

/// Computes a chain of hashes of 65 bytes each, the size of a tree node.
fn chain(count: usize) -> NodeHash {
    let mut hash = [7; 32];
    for _ in 0..count {
        let mut node = Sha256::new();
        node.update([1]);
        node.update(hash);
        node.update([9; 32]);
        hash = node.finalize().into();
    }
    hash
}

fn hashed(count: usize) {
    black_box(chain(black_box(count)));
}

/// Compares the epoch log with a third-party crate.
fn log() {
    const SIZE: u64 = 100_000;
    let data = |number: u64| number.to_be_bytes();
    let ours = MerkleLog::of((0..SIZE).map(|number| leaf_hash(&data(number))));
    let mut theirs = MemoryBackedTree::<Sha256, [u8; 8]>::new();
    for number in 0..SIZE {
        theirs.push(data(number));
    }
    let index = 61_803u64;
    let first = 38_197u64;
    let place = 61_803usize;
    let added = 61_803usize;
    let root = ours.root();
    let their_root = theirs.root();
    assert_eq!(root.as_slice(), their_root.as_bytes().as_slice(), "one tree");

    row(
        "P13 inclusion proof made, to ct-merkle",
        ratio(
            101,
            times(200, || drop(black_box(ours.prove_inclusion(black_box(index), SIZE)))),
            times(200, || drop(black_box(theirs.prove_inclusion(black_box(place))))),
        ),
        1.0,
        "",
    );
    let path = ours.prove_inclusion(index, SIZE).expect("a path");
    let proof = theirs.prove_inclusion(place);
    let ours_holds = || {
        let leaf = leaf_hash(&data(black_box(index)));
        assert!(verify_inclusion(index, SIZE, &leaf, black_box(&path), &root));
    };
    let theirs_holds = || {
        let leaf = data(black_box(index));
        assert!(their_root.verify_inclusion(&leaf, index, black_box(&proof)).is_ok());
    };
    let checked = ratio(101, times(200, ours_holds), times(200, theirs_holds));
    row("P13 inclusion proof checked, to ct-merkle", checked, 1.0, "");

    row(
        "P13 consistency proof made, to ct-merkle",
        ratio(
            101,
            times(200, || drop(black_box(ours.prove_consistency(black_box(first), SIZE)))),
            times(200, || drop(black_box(theirs.prove_consistency(black_box(added))))),
        ),
        1.0,
        "",
    );
    let start = ours.root_at(first).expect("a size");
    let mut theirs_then = MemoryBackedTree::<Sha256, [u8; 8]>::new();
    for number in 0..first {
        theirs_then.push(data(number));
    }
    let their_start = theirs_then.root();
    let path = ours.prove_consistency(first, SIZE).expect("a proof");
    let proof = theirs.prove_consistency(added);
    let ours_holds = || assert!(verify_consistency(first, SIZE, &start, &root, black_box(&path)));
    let theirs_holds =
        || assert!(their_root.verify_consistency(&their_start, black_box(&proof)).is_ok());
    let checked = ratio(101, times(200, ours_holds), times(200, theirs_holds));
    row("P13 consistency proof checked, to ct-merkle", checked, 1.0, "");
}

/// Returns the number of persons in the large map.
fn persons() -> u32 {
    std::env::var("MAP_PERSONS").ok().and_then(|text| text.parse().ok()).unwrap_or(1_000_000)
}

fn key(number: u32) -> MapKey {
    MapKey::from_bytes(Sha256::digest(number.to_be_bytes()).into())
}

fn changes(count: u32, byte: u8) -> Vec<(MapKey, NodeHash)> {
    (0..count).map(|number| (key(number), [byte; 32])).collect()
}

/// Measures the map against its performance goals.
fn map() {
    let persons = persons();
    let everybody = changes(persons, 7);
    let before = resident();
    // Build the map epoch by epoch, as a real directory does. The temporary lists of one huge epoch
    // would fragment the heap.
    let epochs = everybody.chunks(10_000);
    let map = epochs.fold(PersonMap::new(), |map, epoch| map.update(epoch.iter().copied()).map);
    let bytes = resident().saturating_sub(before);
    #[allow(clippy::cast_precision_loss, reason = "a figure for a person to read")]
    let each = bytes as f64 / f64::from(persons.max(1));

    let key = key(3);
    let proof = map.prove(&key);
    let leaf = MapLeaf::Holds(map.get(&key).expect("a person"));
    let text = json::print(&json!(proof));
    let check = || {
        black_box(black_box(&proof).root(black_box(&key), leaf));
    };
    let read = || {
        let value = json::parse(black_box(text.as_bytes()), 1 << 20).expect("JSON");
        let proof: MapProof = json::decode(&value).expect("a proof");
        black_box(proof.root(&key, leaf));
    };
    let bound = || hashed(257);
    row(
        "P10 map proof checked, to 257 chained hashes",
        ratio(201, times(40, check), times(40, bound)),
        1.1,
        "",
    );
    row("P10 the same from its JSON", ratio(201, times(40, read), times(40, bound)), 1.3, "");
    let mut making: Vec<f64> = (0..101)
        .map(|_| timed(&mut times(100, || drop(black_box(map.prove(black_box(&key)))))))
        .map(|time| time.as_secs_f64() * 1e4)
        .collect();
    row("P10 map proof made", median(&mut making), 10.0, " µs");

    for (count, name, goal) in [
        (1_000, "P11 epoch of 1,000 changes, to its hashes chained", 1.4),
        (10_000, "P11 epoch of 10,000 changes, to its hashes chained", 1.25),
    ] {
        let changed = changes(count, 8);
        let hashes = nodes(&changed);
        let update = || drop(black_box(map.update(changed.clone())));
        row(name, ratio(9, update, || hashed(hashes)), goal, "");
    }
    let changed = changes(10_000, 8);
    let hashes = nodes(&changed);
    let update = || drop(black_box(map.update_split(changed.clone(), &Threads)));
    row("P11 the same on two cores", ratio(9, update, || hashed(hashes)), 0.7, "");

    row("P12 memory of a person", each, 200.0, " B");
    let leaves = map.leaves();
    let root = map.root();
    let mut starts: Vec<f64> = (0..5)
        .map(|_| timed(&mut || drop(black_box(PersonMap::resume(black_box(&leaves), &root)))))
        .map(|time| time.as_secs_f64())
        .collect();
    row("P12 start from stored edges", median(&mut starts), 2.0, " s");
}

/// Returns this process's resident memory in bytes, or 0 if the system does not report it.
fn resident() -> u64 {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = pages.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.unwrap_or(0).saturating_mul(4_096)
}
