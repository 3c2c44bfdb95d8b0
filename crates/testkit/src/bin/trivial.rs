//! The least program that reads its command line with `clap`: what `calls` holds `messaging status` against.
#![forbid(unsafe_code)]

fn main() {
    clap::Command::new("trivial").version("1").get_matches();
}
