//! Tests that every lie is rejected, leaves evidence that a third party can verify, and is listed
//! on the docs page.

use std::fmt::Write as _;

use super::*;
use crate::EvidenceStrength;

const HEAD: &str = "\
# A directory that lies

You do not have to trust the operator of a key directory. The directory signs a tree head for every epoch, each head commits to
its whole history, and a client accepts a new head only with a consistency proof. This page lists the attacks that remain open to
a directory with valid keys, who detects each, and when. A test plays every attack and writes this page
(`UPDATE_DOCS=1 cargo test -p messaging-audit liar`). It uses a small client with the same checks as the daemon.

Detecting an attack produces an evidence file, which `messaging-audit verify FILE` checks offline. *Proven* means that the
directory's own signatures contradict each other. *Reported* means that the parts are genuine and inconsistent, but you must
trust the file's author that the directory served them: tree heads are signed, and other answers are not.

| The directory… | Who notices | When | Evidence | |
|---|---|---|---|---|
";

const FOOT: &str = "
## What cannot be detected

- The account service vouching for an attacker's device. The directory only repeats that statement. The person sees the device in
  their own list, on each of their devices, within an hour.
- The addition of an unknown person, because the map identifies persons by a hash. Without `--auditor-key`, an auditor only reports how many epochs changed
  persons that it does not follow.
- A directory that stops answering or signing, which looks like an outage. A client stops trusting its cached data after a day. An auditor
  reports its checks as incomplete once the latest tree head is 25 minutes old.

The auditor's manual lists [what else an auditor cannot notice](../operators/audit.md#what-the-auditor-cannot-notice).
";

#[test]
fn every_directory_attack_is_detected_and_the_docs_page_is_current() {
    let mut page = HEAD.to_owned();
    for told in LIES {
        let noticed = (told.tell)();
        assert!(!noticed.is_empty(), "{}", told.does);
        for MisbehaviorDetection { who, when, evidence } in noticed {
            let text = evidence.to_value().to_string();
            let read = MisbehaviorEvidence::read(text.as_bytes()).expect("a file");
            let worth = match read.verify() {
                Ok(EvidenceStrength::Proven) => "proven",
                Ok(EvidenceStrength::Reported) => "reported",
                Err(failure) => panic!("{}, {who}: {failure}", told.does),
            };
            let kind = evidence.lie.kind();
            let _ = writeln!(page, "| {} | {who} | {when} | `{kind}` | {worth} |", told.does);
        }
    }
    page.push_str(FOOT);
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/security/directory.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &page).expect("the page");
    }
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert_eq!(written, page, "run with UPDATE_DOCS=1");
}
