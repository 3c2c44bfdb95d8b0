//! Finds the version of an installed harness.
//! Spec: §11 "Clients"

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;
use std::{fmt, fs};

use messaging_runtime::command::CommandInvocation;
use messaging_runtime::log::diagnostics::LogFailure as _;
use messaging_runtime::{files, program};
use serde::Deserialize;

use crate::settings::UserSettingsDirs;
use crate::table::{Harness, claude_code};

/// How long `--version` may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A version's major, minor and patch numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HarnessVersion(pub u32, pub u32, pub u32);

/// The supported versions of a harness.
#[derive(Clone, Copy, Debug)]
pub struct SupportedHarnessVersions {
    /// The start of the names of its npm packages.
    pub(crate) package: &'static str,
    /// The oldest that is known to accept all that `setup` writes.
    pub oldest: HarnessVersion,
    /// The one that all tests run.
    pub tested: HarnessVersion,
}

impl fmt::Display for HarnessVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

impl HarnessVersion {
    /// Returns the version that the person used last, for a harness whose program is not on the path. Only an old Claude
    /// Code is known to lose settings over our hooks.
    #[must_use]
    pub fn last_used(harness: Harness, places: &UserSettingsDirs) -> Option<Self> {
        if harness != Harness::ClaudeCode {
            return None;
        }
        Self::find(
            &claude_code::settings::last_used_version(places)?,
            harness.row().versions?.tested,
        )
    }

    /// Returns the version of the harness on `path`, or `None` if it is absent or does not tell.
    pub async fn installed(harness: Harness, path: &OsStr) -> Option<Self> {
        let versions = harness.row().versions?;
        let program = program::on_path(path, harness.row().command)?;
        // Starting a harness can take seconds. But one may have updated itself beyond its package.
        match read_package_version(&program, versions) {
            Some(version) if version >= versions.oldest => Some(version),
            packaged => query_program_version(harness, &program).await.or(packaged),
        }
    }

    /// Like [`Self::installed`], for this process's PATH and outside any runtime.
    pub(crate) fn installed_blocking(harness: Harness) -> Option<Self> {
        let path = std::env::var_os("PATH")?;
        let find = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.ok_or_log("start a runtime")?.block_on(Self::installed(harness, &path))
        };
        // The caller may be in a runtime, which must not be nested.
        std::thread::spawn(find).join().unwrap_or_default()
    }

    /// Finds the version in a text that is most `like` another, because a wrapper may print its own.
    /// A build from source calls itself 0.0.0, which says nothing.
    pub(crate) fn find(text: &str, like: Self) -> Option<Self> {
        let parse = |word: &str| {
            let mut numbers = word.split('.').map(|number| number.parse().ok());
            Some(Self(numbers.next()??, numbers.next()??, numbers.next()??))
        };
        let words = text.split(|c: char| !c.is_ascii_digit() && c != '.');
        let nearest = words.filter_map(parse).min_by_key(|version| version.0.abs_diff(like.0));
        nearest.filter(|version| *version != Self(0, 0, 0))
    }
}

fn read_package_version(program: &Path, known: SupportedHarnessVersions) -> Option<HarnessVersion> {
    #[derive(Deserialize)]
    struct NpmPackageInfo {
        name: String,
        version: String,
    }

    let program = files::real(program).ok()?;
    let manifest =
        program.ancestors().find_map(|folder| fs::read(folder.join("package.json")).ok())?;
    let package: NpmPackageInfo = serde_json::from_slice(&manifest).ok()?;
    if !package.name.starts_with(known.package) {
        return None;
    }
    HarnessVersion::find(&package.version, known.tested)
}

async fn query_program_version(harness: Harness, program: &Path) -> Option<HarnessVersion> {
    // An empty folder keeps the harness from reading a project's settings, or writing the person's.
    let empty_dir = tempfile::tempdir().ok_or_log("create a temporary folder")?;
    let folder_override =
        harness.row().folder_variable.map(|name| (name.into(), empty_dir.path().into()));
    let invocation = CommandInvocation {
        argv: &[program.to_str()?.to_owned(), "--version".to_owned()],
        variables: &std::env::vars_os()
            .filter(|(name, _)| name != program::AS_PERSON)
            .chain(folder_override)
            .collect::<Vec<_>>(),
        folder: empty_dir.path(),
        input: "",
        time: TIMEOUT,
        output_bytes: 4_096,
        drains: false,
    };
    let output = invocation
        .run()
        .await
        .inspect_err(|cause| {
            tracing::debug!(event = "step.failed", step = "ask for the version", ?cause)
        })
        .ok()?;
    let output = String::from_utf8_lossy(&output);
    let tested = harness.row().versions?.tested;
    // A build from source is taken to be recent.
    HarnessVersion::find(&output, tested).or_else(|| output.contains("0.0.0").then_some(tested))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_conversation_tells_the_version_of_a_program_that_is_not_on_the_path() {
        let user = tempfile::tempdir().unwrap();
        let places = UserSettingsDirs { user: user.path().to_owned(), ..Default::default() };
        assert_eq!(HarnessVersion::last_used(Harness::ClaudeCode, &places), None);

        for (project, version, seconds) in [("new", "2.1.100", 2), ("old", "2.1.358", 1)] {
            let path = user.path().join(".claude/projects").join(project).join("a.jsonl");
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, format!("{{\"version\":\"{version}\"}}\n{{}}\n")).unwrap();
            let file = std::fs::File::options().write(true).open(path).unwrap();
            file.set_modified(std::time::UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
        }
        assert_eq!(
            HarnessVersion::last_used(Harness::ClaudeCode, &places),
            Some(HarnessVersion(2, 1, 100))
        );
    }

    #[test]
    fn a_version_is_found_in_each_way_of_printing_it() {
        for text in [
            "2.1.100 (Claude Code)",
            "codex-cli 2.1.100-alpha.3\r\n",
            "CLI 2.1.100.\nRun",
            "x64 v2.1.100",
            "node 22.1.0\n2.1.100\n2.4.0 is available",
        ] {
            assert_eq!(
                HarnessVersion::find(text, HarnessVersion(2, 3, 0)),
                Some(HarnessVersion(2, 1, 100)),
                "{text}"
            );
        }
        for text in ["", "dev", "2.1", "codex-cli 0.0.0", "1.2.99999999999"] {
            assert_eq!(HarnessVersion::find(text, HarnessVersion(2, 3, 0)), None, "{text}");
        }
    }
}
