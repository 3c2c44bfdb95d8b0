//! Runs vector files and reports what failed.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;

use serde_json::{Value, json};

use crate::args::{VectorCaseArgs, VectorOpError};
use crate::file::{VectorCase, VectorExpectation, VectorFile, VectorFileError, same_json};
use crate::ops;

/// The results of running one file.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct VectorFileReport {
    /// The number of cases that passed.
    pub passed: usize,
    /// The cases that failed, in file order.
    pub failed: Vec<FailedVectorCase>,
    /// The number of cases of each unknown kind.
    pub unknown: BTreeMap<String, usize>,
}

/// A case whose result differs from the expected one.
#[derive(Debug, Clone, PartialEq)]
pub struct FailedVectorCase {
    /// The case's name.
    pub name: String,
    /// The expected result, as written in the file.
    pub expected: Value,
    /// The actual result in the same form, or `{"broken": ARGUMENT}` if the case could not be run.
    pub got: Value,
}

impl VectorFileReport {
    /// Returns the number of cases of unknown kinds.
    pub fn unknown_cases(&self) -> usize {
        self.unknown.values().sum()
    }
}

/// Runs the cases of one file.
pub fn run(file: &VectorFile) -> VectorFileReport {
    let mut report = VectorFileReport::default();
    for case in &file.cases {
        match ops::lookup(&case.op) {
            None => *report.unknown.entry(case.op.clone()).or_default() += 1,
            Some(op) => match judge(case, op) {
                None => report.passed += 1,
                Some(failed) => report.failed.push(failed),
            },
        }
    }
    report
}

/// Runs one case and returns its failure, if any.
fn judge(case: &VectorCase, op: ops::VectorOpFn) -> Option<FailedVectorCase> {
    let outcome = op(&VectorCaseArgs::new(&case.input));
    let passed = match (&case.expect, &outcome) {
        (VectorExpectation::Ok(Value::Bool(true)), Ok(got)) => *got != false,
        (VectorExpectation::Ok(expected), Ok(got)) => same_json(expected, got),
        (VectorExpectation::Error(expected), Err(VectorOpError::Code(got))) => {
            expected == got.as_str()
        }
        (VectorExpectation::Error(expected), Err(VectorOpError::Named(got))) => expected == got,
        _ => false,
    };
    if passed {
        return None;
    }
    Some(FailedVectorCase {
        name: case.name.clone(),
        expected: match &case.expect {
            VectorExpectation::Ok(value) => json!({"ok": value}),
            VectorExpectation::Error(code) => json!({"error": code}),
        },
        got: match outcome {
            Ok(value) => json!({"ok": value}),
            Err(VectorOpError::Code(code)) => json!({"error": code.as_str()}),
            Err(VectorOpError::Named(code)) => json!({"error": code}),
            Err(VectorOpError::Case(argument)) => json!({"broken": argument}),
        },
    })
}

/// How to treat cases of an unknown kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnknownCasePolicy {
    /// Fail the run.
    Fail,
    /// Skip and count them.
    Skip,
}

/// An error that aborts checking a folder.
#[derive(Debug, thiserror::Error)]
pub enum VectorCheckError {
    /// Reading the folder or a file failed, or writing the report did.
    #[error("{0}")]
    Io(io::Error),
    /// This file is not a valid vector file.
    #[error("{0}: {1}")]
    File(String, VectorFileError),
    /// The folder contains no vector files.
    #[error("the folder holds no .json file")]
    Empty,
}

impl From<io::Error> for VectorCheckError {
    fn from(fault: io::Error) -> Self {
        VectorCheckError::Io(fault)
    }
}

/// Runs every `*.json` in `folder` in file-name order, and writes one report line per file followed
/// by its failed cases. Returns whether everything passed.
pub fn folder(
    folder: &Path,
    unknown: UnknownCasePolicy,
    out: &mut impl Write,
) -> Result<bool, VectorCheckError> {
    let mut good = true;
    let mut skipped: BTreeMap<String, usize> = BTreeMap::new();
    for (name, file) in read_folder(folder)? {
        let report = run(&file);
        write_report(&name, &report, unknown, out)?;
        good &= report.failed.is_empty();
        good &= report.unknown.is_empty() || unknown == UnknownCasePolicy::Skip;
        for (kind, cases) in report.unknown {
            *skipped.entry(kind).or_default() += cases;
        }
    }
    if !skipped.is_empty() {
        let cases: usize = skipped.values().sum();
        let verb = if unknown == UnknownCasePolicy::Skip { "skipped" } else { "not run" };
        let kinds: Vec<String> =
            skipped.iter().map(|(kind, cases)| format!("{kind} ({cases})")).collect();
        writeln!(out, "{verb}: {cases} cases of unknown kinds: {}", kinds.join(", "))?;
    }
    Ok(good)
}

/// Reads every `*.json` of `folder`, in file-name order.
pub fn read_folder(folder: &Path) -> Result<Vec<(String, VectorFile)>, VectorCheckError> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let name = entry?.file_name();
        match name.to_str() {
            Some(name) if name.ends_with(".json") => names.push(name.to_owned()),
            _ => {}
        }
    }
    if names.is_empty() {
        return Err(VectorCheckError::Empty);
    }
    names.sort_unstable();
    names
        .into_iter()
        .map(|name| {
            let text = std::fs::read(folder.join(&name))?;
            match VectorFile::parse(&text) {
                Ok(file) => Ok((name, file)),
                Err(fault) => Err(VectorCheckError::File(name, fault)),
            }
        })
        .collect()
}

fn write_report(
    name: &str,
    report: &VectorFileReport,
    unknown: UnknownCasePolicy,
    out: &mut impl Write,
) -> io::Result<()> {
    write!(out, "{name}: {} passed, {} failed", report.passed, report.failed.len())?;
    match (report.unknown_cases(), unknown) {
        (0, _) => writeln!(out)?,
        (cases, UnknownCasePolicy::Skip) => writeln!(out, ", {cases} skipped")?,
        (cases, UnknownCasePolicy::Fail) => writeln!(out, ", {cases} of unknown kinds")?,
    }
    for case in &report.failed {
        writeln!(out, "  {}", case.name)?;
        writeln!(out, "    expected {}", case.expected)?;
        writeln!(out, "    got      {}", case.got)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(cases: Value) -> VectorFile {
        let text = json!({"about": "x", "cases": cases}).to_string();
        VectorFile::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn a_wrong_result_a_wrong_code_and_a_broken_case_fail() {
        let report = run(&file(json!([
            {"name": "right", "input": {"op": "base64url_encode", "hex": "00"},
             "expect": {"ok": {"text": "AA"}}},
            {"name": "wrong result", "input": {"op": "base64url_encode", "hex": "01"},
             "expect": {"ok": {"text": "AA"}}},
            {"name": "wrong code", "input": {"op": "base64url_decode", "text": "="},
             "expect": {"error": "expired"}},
            {"name": "accepted, not refused", "input": {"op": "base64url_decode", "text": "AA"},
             "expect": {"error": "invalid_request"}},
            {"name": "no argument", "input": {"op": "base64url_decode"},
             "expect": {"error": "invalid_request"}},
            {"name": "unknown", "input": {"op": "no_such_kind"}, "expect": {"ok": true}},
        ])));
        assert_eq!(report.passed, 1);
        let failed: Vec<&str> = report.failed.iter().map(|case| case.name.as_str()).collect();
        assert_eq!(failed, ["wrong result", "wrong code", "accepted, not refused", "no argument"]);
        assert_eq!(report.failed[1].got, json!({"error": "invalid_request"}));
        assert_eq!(report.failed[3].got, json!({"broken": "text"}));
        assert_eq!(report.unknown, BTreeMap::from([("no_such_kind".to_owned(), 1)]));
    }

    #[test]
    fn the_report_is_one_line_a_file_and_the_failures_below() {
        let report = run(&file(json!([
            {"name": "n", "input": {"op": "base64url_encode", "hex": "01"},
             "expect": {"ok": {"text": "AA"}}},
            {"name": "u", "input": {"op": "no_such_kind"}, "expect": {"ok": true}},
        ])));
        let mut out = Vec::new();
        write_report("f.json", &report, UnknownCasePolicy::Skip, &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "f.json: 0 passed, 1 failed, 1 skipped\n  n\n    expected {\"ok\":{\"text\":\"AA\"}}\n    \
             got      {\"ok\":{\"text\":\"AQ\"}}\n"
        );
    }
}
