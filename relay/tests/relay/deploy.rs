//! Checks that the files for operators name only metrics, alerts, flags, variables and commands
//! that exist.
//! Spec: §7

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

use crate::program::program;

/// Reads the text files at a path in the repository, which may be a folder or a single file.
fn files(path: &str) -> Vec<(String, String)> {
    fn walk(path: &Path, found: &mut Vec<PathBuf>) {
        if path.is_dir() {
            let entries = std::fs::read_dir(path).unwrap();
            for entry in entries {
                walk(&entry.unwrap().path(), found);
            }
        } else {
            found.push(path.to_owned());
        }
    }
    let mut found = Vec::new();
    walk(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path), &mut found);
    let texts = found
        .into_iter()
        .map(|path| (path.display().to_string(), std::fs::read_to_string(&path).unwrap()));
    texts.collect()
}

/// The pages and files that an operator reads.
fn for_operators() -> Vec<(String, String)> {
    [
        "deploy/relay",
        "deploy/proxy",
        "deploy/monitoring",
        "deploy/README.md",
        "docs/operators/relay.md",
        "docs/operators/runbook.md",
        "docs/operators/scale.md",
    ]
    .into_iter()
    .flat_map(files)
    .collect()
}

/// Splits text into words of characters that satisfy `belongs`, each with the text that follows it.
fn words(text: &str, belongs: impl Fn(char) -> bool) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(&belongs) {
        rest = &rest[start..];
        let end = rest.find(|c| !belongs(c)).unwrap_or(rest.len());
        found.push((&rest[..end], &rest[end..]));
        rest = &rest[end..];
    }
    found
}

/// Returns every metric that a relay reports, as `stats` parses it.
fn told() -> Vec<Value> {
    let folder = TempDir::new().unwrap();
    let mut relay = program()
        .args(["--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "--db"])
        .arg(folder.path().join("relay.db"))
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(relay.stderr.take().unwrap()).read_line(&mut line).unwrap();
    let listening: Value = serde_json::from_str(&line).unwrap();
    let address = listening["metrics"].as_str().unwrap();
    let stats = program().args(["stats", "--json", "--metrics", address]).output().unwrap();
    let page = program().args(["stats", "--metrics", address]).output().unwrap();
    relay.kill().unwrap();
    relay.wait().unwrap();
    let page = String::from_utf8(page.stdout).unwrap();
    assert!(page.starts_with("ready         yes\n"), "{page}");
    serde_json::from_slice::<Value>(&stats.stdout).unwrap().as_array().unwrap().clone()
}

#[test]
fn deploy_files_use_only_existing_metrics_and_label_values() {
    let told = told();
    let names: BTreeSet<&str> = told.iter().map(|one| one["name"].as_str().unwrap()).collect();
    let mut seen = BTreeSet::new();

    for (path, text) in
        ["deploy/monitoring", "docs/operators/runbook.md"].into_iter().flat_map(files)
    {
        for (word, rest) in words(&text, |c| c.is_ascii_alphanumeric() || c == '_') {
            if !["relay_", "process_"].iter().any(|start| word.starts_with(start)) {
                continue;
            }
            assert!(names.contains(word), "{path}: no relay tells {word}");
            seen.insert(word.to_owned());
            // In a dashboard the quotes are escaped once more.
            let matchers = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
            let matchers = matchers.map_or(String::new(), |(inside, _)| inside.replace('\\', ""));
            for (label, value) in matchers.split(',').filter_map(|pair| pair.split_once('=')) {
                let label = label.trim().trim_end_matches('!');
                let value = value.trim_matches(['"', '\'', '~']);
                let known = told.iter().any(|one| {
                    one["name"] == word && one["labels"][label].as_str().is_some_and(|v| v == value)
                });
                // Only a directory has these frames.
                let is_request = |name| {
                    name == "dir.changes" || messaging_wire::directory::REQUESTS.contains(&name)
                };
                let known = known || value.split('|').all(is_request);
                // The scraper adds these two labels.
                assert!(
                    known || ["instance", "job"].contains(&label),
                    "{path}: {word} {label}={value}"
                );
            }
        }
    }

    assert!(seen.len() > 20, "{seen:?}");
}

#[test]
fn every_proxy_config_forwards_all_public_relay_paths() {
    let proxies = files("deploy/proxy");
    assert_eq!(proxies.len(), 4);
    for (path, text) in proxies {
        for served in [
            "/v1/connect",
            "/healthz",
            "/readyz",
            "/.well-known/messaging.json",
            "/.well-known/jwks.json",
        ] {
            assert!(text.contains(served), "{path}: {served}");
        }
    }
}

#[test]
fn every_alert_has_its_place_in_the_runbook() {
    let alerts = files("deploy/monitoring/alerts.yml").remove(0).1;
    let runbook = files("docs/operators/runbook.md").remove(0).1;
    let tests = files("deploy/monitoring/alerts_test.yml").remove(0).1;
    let named = |text: &str, start: &str| -> BTreeSet<String> {
        text.lines().filter_map(|line| line.trim().strip_prefix(start)).map(str::to_owned).collect()
    };
    let alerts_named = named(&alerts, "- alert: ");
    assert!(!alerts_named.is_empty());
    assert_eq!(alerts_named, named(&runbook, "## "));
    assert_eq!(alerts_named, named(&tests, "- alertname: "), "each alert is tried");
    let links: BTreeSet<String> = alerts_named
        .iter()
        .map(|name| format!("docs/operators/runbook.md#{}", name.to_lowercase()))
        .collect();
    assert_eq!(links, named(&alerts, "runbook: "));
}

#[test]
fn documented_variables_flags_and_commands_exist_in_the_relay() {
    let command = messaging_relay::command();
    let mut flags = BTreeSet::from(["--help".to_owned(), "--version".to_owned()]);
    let mut variables = BTreeSet::new();
    let mut commands = BTreeSet::new();

    for of in std::iter::once(&command).chain(command.get_subcommands()) {
        commands.insert(of.get_name().to_owned());
        flags.extend(of.get_arguments().filter_map(|flag| Some(format!("--{}", flag.get_long()?))));
        let twins = of.get_arguments().filter_map(|flag| flag.get_env()?.to_str());
        variables.extend(twins.map(str::to_owned));
    }

    for (path, text) in for_operators() {
        for (word, _) in words(&text, |c| c.is_ascii_uppercase() || c == '_') {
            if word.starts_with("MESSAGING_RELAY_") && word != "MESSAGING_RELAY_" {
                assert!(variables.contains(word), "{path}: no setting {word}");
            }
        }
        // Check lines that run the program, and flags that the text mentions on their own.
        for line in text.lines() {
            let called = line.split_once("messaging-relay ").filter(|(before, _)| {
                !["docker build", "install", "systemctl", "journalctl"]
                    .iter()
                    .any(|other| before.contains(other))
            });
            let mut named: Vec<&str> =
                called.iter().flat_map(|(_, rest)| rest.split(' ')).collect();
            if let Some(word) = named.first().map(|word| word.trim_matches(['`', '.', ',']))
                && line.contains(&format!("messaging-relay {word}"))
                && ["check", "health", "stats", "backup", "version"]
                    .iter()
                    .any(|of| word.starts_with(of))
            {
                assert!(commands.contains(word), "{path}: no command {word}: {line}");
            }
            named.extend(line.split('`').skip(1).step_by(2).filter(|code| code.starts_with("--")));
            for word in named {
                let flag = word.split([' ', '=', '`', ',', '.', ')']).next().unwrap_or(word);
                if flag
                    .strip_prefix("--")
                    .is_some_and(|name| name.starts_with(|c: char| c.is_ascii_lowercase()))
                {
                    assert!(flags.contains(flag), "{path}: no flag {flag}: {line}");
                }
            }
        }
    }
}
