//! Tests the status that a directory home reports about itself and the directory.

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture};
use super::key_directory::InMemoryDirectory;

/// Returns the result of `daemon.status`.
fn status(bench: &mut DaemonEngineFixture) -> Value {
    bench.call(0, CONN, "daemon.status", json!({})).unwrap()
}

#[test]
fn status_names_the_relay_of_a_directory() {
    let mut bench = DaemonEngineFixture::of_directory(&[("alice@example.org", "desk")]);
    assert_eq!(bench.engine(0).config.relay, None, "the realm names it, and no setting");
    assert_eq!(status(&mut bench)["relay"]["url"], InMemoryDirectory::pins().url.as_str());
}

#[test]
fn directory_counts_as_unreached_after_two_hours_not_on_disconnect() {
    let mut bench = DaemonEngineFixture::of_directory(&[("alice@example.org", "desk")]);
    let told = |bench: &mut DaemonEngineFixture| {
        let health = bench.call(0, CONN, "daemon.health", json!({})).unwrap();
        (health["directory"].clone(), status(bench)["unchecked"].clone())
    };
    assert_eq!(told(&mut bench), (json!("ok"), Value::Null));
    bench.take_offline(0);
    bench.advance(1_000);
    assert_eq!(told(&mut bench), (json!("unavailable"), Value::Null));
    bench.advance(7_500_000);
    assert_eq!(told(&mut bench), (json!("unavailable"), json!(true)));
    bench.relay.up = true;
    bench.advance(600_000);
    assert_eq!(told(&mut bench), (json!("ok"), Value::Null));
}
