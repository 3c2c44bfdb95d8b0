//! Shortens the programs' startup on Linux.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-gnu") {
        // Loading the unwinder as a shared library costs 5% of startup time.
        println!("cargo::rustc-link-lib=static:-bundle,+whole-archive=gcc_eh");
        // Relocating a debug build is most of its startup, and the tests start it thousands of
        // times. Release builds keep their random address.
        if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
            println!("cargo::rustc-link-arg-bins=-no-pie");
        }
    }
}
