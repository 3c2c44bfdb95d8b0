//! Checks the documentation page for host developers: its example is a valid grant, and its lists
//! match the method table.

use messaging_core::host_grant::{ActionKey, Call, GrantScope};
use messaging_core::keys::SigningKey;
use messaging_core::time::Ms;
use messaging_ipc::methods::{Class, Method, Scope};
use serde_json::Value;

const PAGE: &str = include_str!("../../../docs/implementers/supervising.md");

/// Returns the words in backticks between two markers.
fn names(from: &str, to: &str) -> Vec<&'static str> {
    let (_, rest) = PAGE.split_once(from).unwrap();
    let (part, _) = rest.split_once(to).unwrap();
    let mut names: Vec<&str> = part.split('`').skip(1).step_by(2).collect();
    names.sort_unstable();
    names
}

fn methods(is_so: impl Fn(Method) -> bool) -> Vec<&'static str> {
    let all = Method::ALL.iter().filter(|method| !method.is_agent() && is_so(**method));
    let mut names: Vec<&str> = all.map(|method| method.name()).collect();
    names.sort_unstable();
    names
}

#[test]
fn the_example_of_the_hosts_page_is_a_grant_for_its_call_and_for_no_other() {
    let line = PAGE.lines().find(|line| line.starts_with("{\"jsonrpc\"")).unwrap();
    let request: Value = serde_json::from_str(line).unwrap();
    let key = SigningKey::from_seed(&[1; 32]);
    assert!(PAGE.contains(key.machine().as_str()), "the page names the key");
    let key = ActionKey::new(key.machine(), Some("host-1".to_owned())).unwrap();
    let method = Method::parse(request["method"].as_str().unwrap()).unwrap();
    assert_eq!(method.row().class, Class::Chat);
    let call = |params, s: u64| Call {
        method: method.name(),
        class: "chat",
        in_host_scope: false,
        params: Some(params),
        now: Ms(s * 1_000),
    };
    let verify = |call| key.verify_grant(request["grant"].as_str(), &call);
    let grant = verify(call(&request["params"], 1_800_000_030)).unwrap();
    assert_eq!((grant.scope, &*grant.jti), (GrantScope::Method, "5c1f0a"));
    assert_eq!(verify(call(&request["params"], 1_800_000_066)).unwrap_err().at, "lifetime");
    assert_eq!(verify(call(&Value::Null, 1_800_000_030)).unwrap_err().at, "params");
}

#[test]
fn the_hosts_page_names_the_methods_of_each_class_and_those_of_the_host() {
    let class = |class| methods(|method| method.row().class == class);
    assert_eq!(names("| `view` |", "\n"), class(Class::View));
    assert_eq!(names("| `chat` |", "\n"), class(Class::Chat));
    let hosts = methods(|method| method.row().scope == Scope::Host);
    assert_eq!(names("admits as many calls as you like of", "It belongs to"), hosts);
}
