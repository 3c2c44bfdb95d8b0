//! Saves the time and the memory that relocations cost on Linux. The root package uses this script too.

use std::env;
use std::process::Command;

const TARGET: &str = "x86_64-unknown-linux-gnu";

fn main() {
    println!("cargo::rerun-if-changed=Cargo.toml");
    if ["TARGET", "HOST"].iter().any(|name| env::var(name).as_deref() != Ok(TARGET)) {
        return;
    }
    // Relocating a debug build is most of its startup, and the tests start it thousands of times.
    if env::var("PROFILE").as_deref() == Ok("debug") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
        return;
    }
    // The other programs keep their random address. A hook holds none of the device's keys.
    println!("cargo::rustc-link-arg-bin=messaging-harness=-no-pie");
    if glibc_minor_version() >= Some(36) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

fn glibc_minor_version() -> Option<u32> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    String::from_utf8(output.stdout).ok()?.trim().split('.').nth(1)?.parse().ok()
}
