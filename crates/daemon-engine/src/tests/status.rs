//! Tests the status that a directory home reports about itself and the directory.

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture};
use super::key_directory::InMemoryDirectory;

/// Returns the result of `daemon.status`.
fn status(engines: &mut DaemonEngineFixture) -> Value {
    engines.call(0, CONN, "daemon.status", json!({})).unwrap()
}

#[test]
fn status_names_the_relay_of_a_directory() {
    let mut engines = DaemonEngineFixture::of_directory(&[("alice@example.org", "desk")]);
    assert_eq!(engines.engine(0).config.relay, None, "the realm names it, and no setting");
    assert_eq!(status(&mut engines)["relay"]["url"], InMemoryDirectory::pins().url.as_str());
}

#[test]
fn directory_counts_as_unreached_after_two_hours_not_on_disconnect() {
    let mut engines = DaemonEngineFixture::of_directory(&[("alice@example.org", "desk")]);
    let told = |engines: &mut DaemonEngineFixture| {
        let health = engines.call(0, CONN, "daemon.health", json!({})).unwrap();
        (health["directory"].clone(), status(engines)["unchecked"].clone())
    };
    assert_eq!(told(&mut engines), (json!("ok"), Value::Null));
    engines.take_offline(0);
    engines.advance(1_000);
    assert_eq!(told(&mut engines), (json!("unavailable"), Value::Null));
    engines.advance(7_500_000);
    assert_eq!(told(&mut engines), (json!("unavailable"), json!(true)));
    engines.relay.up = true;
    engines.advance(600_000);
    assert_eq!(told(&mut engines), (json!("ok"), Value::Null));
}
