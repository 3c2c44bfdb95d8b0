//! The daemon behind a proxy or a firewall.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::{fs, io, thread};

use messaging_runtime::ancestry::ProcessAncestry;
use messaging_testkit::programs::{CommandOutput, WAIT_TIMEOUT};
use serde_json::Value;

use crate::harness::{run, wait};
use crate::init::InitUserFixture;

const FILE: &str = ".messaging/network.json";

/// Runs a command in a shell with these variables.
fn in_shell(user: &InitUserFixture, variables: &[(&str, &str)], args: &[&str]) -> CommandOutput {
    let mut command = user.command("messaging", args);
    command.envs(variables.iter().copied());
    let ran = run(command, b"");
    assert!(!format!("{ran:?}").contains("s3cret"), "{ran:?}");
    ran
}

/// Returns a check of `doctor`, or null if there is none.
fn check(user: &InitUserFixture, variables: &[(&str, &str)], id: &str) -> Value {
    let report = in_shell(user, variables, &["doctor", "--json"]).stdout;
    let report: Value = serde_json::from_str(&report).unwrap();
    let checks = report["checks"].as_array().unwrap();
    checks.iter().find(|check| check["id"] == id).cloned().unwrap_or_default()
}

fn daemon_pid(user: &InitUserFixture) -> u32 {
    user.json(&["status"])["status"]["pid"].as_u64().unwrap().try_into().unwrap()
}

#[test]
fn a_daemon_without_the_shells_variables_uses_the_saved_proxy_and_has_no_password_to_pass_on() {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = proxy.local_addr().unwrap();
    let (heard, requests) = mpsc::channel();
    thread::spawn(move || {
        let (mut client, _) = proxy.accept().unwrap();
        let lines = BufReader::new(&client).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        heard.send(head.join("\n")).unwrap();
        client.write_all(b"HTTP/1.1 403 No\r\ncontent-length: 0\r\n\r\n").unwrap();
    });

    let user = InitUserFixture::new();
    let url = format!("http://alice:s3cret@{address}");
    let ran = in_shell(&user, &[("https_proxy", url.as_str())], &["init", "--yes"]);
    assert!(ran.status == 0 && ran.stderr.contains(&format!("the proxy {address}")), "{ran:?}");

    // A service starts the daemon like this.
    user.json(&["daemon", "restart"]);
    let refused = in_shell(&user, &[], &["team", "relay", "wss://relay.test", "--yes"]);
    assert!(refused.stderr.contains("the proxy refused"), "{refused:?}");
    let head = requests.recv_timeout(WAIT_TIMEOUT).unwrap();
    assert!(head.contains("relay.test:443") && head.contains("YWxpY2U6czNjcmV0"), "{head}");

    let inherited = ProcessAncestry::of(daemon_pid(&user)).unwrap().me.variables();
    let inherited = format!("{inherited:?}");
    assert!(inherited.contains("HOME") && !inherited.contains("s3cret"), "{inherited}");
    assert!(user.read(".messaging/network.json").contains("s3cret"));
    assert!(!user.read(".messaging/logs/messagingd.log").contains("s3cret"));
}

#[test]
fn repeating_init_replaces_or_removes_the_variables_that_doctor_finds_different() {
    let user = InitUserFixture::new();
    let first = [("HTTPS_PROXY", "http://alice:s3cret@127.0.0.1:1"), ("SSL_CERT_FILE", "ca.pem")];
    let second = [("HTTPS_PROXY", "http://alice:s3cret2@127.0.0.1:1"), first[1]];
    in_shell(&user, &first, &["init", "--yes"]);
    assert!(user.read(FILE).contains(user.path("ca.pem").to_str().unwrap()));
    assert_eq!(check(&user, &first, "variables")["state"], "ok");
    assert!(in_shell(&user, &first, &["init"]).stdout.contains("nothing was changed"));

    let differs = check(&user, &second, "variables");
    assert_eq!(differs["code"], "network_differs");
    assert!(differs["message"].as_str().unwrap().contains("differ in HTTPS_PROXY;"), "{differs}");
    let earlier = daemon_pid(&user);
    assert_eq!(in_shell(&user, &second, &["init"]).status, 2, "a change needs a yes");
    in_shell(&user, &second, &["init", "--yes"]);
    assert!(user.read(FILE).contains("s3cret2") && daemon_pid(&user) != earlier);

    in_shell(&user, &[("ALL_PROXY", "socks5://127.0.0.1:1"), first[1]], &["init", "--yes"]);
    assert!(user.read(FILE).contains("s3cret2"), "an unusable proxy replaces nothing");

    assert!(in_shell(&user, &[], &["init", "--yes"]).stderr.contains("Remove the daemon's proxy"));
    assert!(!user.path(FILE).exists());
}

#[test]
fn an_unusable_proxy_is_not_saved_and_a_damaged_file_stops_the_daemon_until_init() {
    let user = InitUserFixture::new();
    let socks = [("ALL_PROXY", "socks5://alice:s3cret@127.0.0.1:1"), ("NO_PROXY", "a.test")];
    assert!(in_shell(&user, &socks, &["init", "--yes"]).stderr.contains("is not saved"));
    assert!(!user.path(FILE).exists());

    fs::write(user.path(FILE), r#"{"variables": "s3cret"}"#).unwrap();
    let ran = in_shell(&user, &[], &["daemon", "restart"]);
    assert!(ran.status != 0 && ran.stderr.contains("network.json"), "{ran:?}");
    assert_eq!(check(&user, &[], "variables")["code"], "network_damaged");
    user.json(&["init", "--yes"]);
}

/// Forwards to `relay`, but closes each connection whose hello is large. Returns its own address.
fn firewall(relay: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let pass = |mut from: TcpStream, mut to: TcpStream| {
        thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            let _ = to.shutdown(Shutdown::Both);
        });
    };

    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            if client.peek(&mut [0; 4_096]).is_ok_and(|bytes| bytes < 1_000)
                && let Ok(server) = TcpStream::connect(relay)
            {
                pass(client.try_clone().unwrap(), server.try_clone().unwrap());
                pass(server, client);
            }
        }
    });
    address
}

#[test]
fn a_join_through_a_firewall_names_the_handshake_and_works_with_classical_tls() {
    let listen = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let public = firewall(listen);
    let host = InitUserFixture::with_mail();
    host.json(&["team", "host", "--address", &public, "--listen", &listen.to_string(), "--yes"]);
    let ticket = host.json(&["team", "invite", "bob"])["ticket"].as_str().unwrap().to_owned();

    let user = InitUserFixture::with_mail();
    let refused = user.join(&ticket);
    for words in ["post-quantum TLS handshake", "tls.postQuantum false"] {
        assert!(refused.stderr.contains(words), "{refused:?}");
    }

    user.json(&["config", "set", "tls.postQuantum", "false"]);
    let joined = user.join(&ticket);
    assert_eq!(joined.status, 0, "{joined:?}");
    assert_eq!(user.json(&["status"])["status"]["tlsGroup"], "X25519");
    assert!(user.run(&["status"]).stdout.contains("tls.postQuantum is false"));
    assert_eq!(check(&user, &[], "tls")["code"], "tls_classical");

    assert_eq!(check(&host, &[], "host")["code"], "address_unreachable");
    host.json(&["config", "set", "tls.postQuantum", "false"]);
    assert_eq!(check(&host, &[], "host")["state"], "ok");

    user.json(&["config", "unset", "tls.postQuantum"]);
    user.json(&["daemon", "restart"]);
    wait("the diagnosis", || {
        (check(&user, &[], "relay")["code"] == "tls_hello_dropped").then_some(())
    });
    assert!(user.run(&["status"]).stdout.contains("tls.postQuantum false"));
}
