//! Tests with real git. `crates/lab/tests/questions/test_share.py` runs the real harnesses.

mod answer;
mod denied;
mod provider;
mod selection;
mod server;
mod settings;

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::environment::Variables;
use crate::{RunnerSettings, ShareError, ShareHarness, SharedFiles};

const KEY: &str = "key-of-no-known-format";

/// A home folder with the repository `shop`.
struct OwnerHome {
    home: PathBuf,
    root: PathBuf,
    _folder: TempDir,
}

impl OwnerHome {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().canonicalize().unwrap();
        let owner = Self { root: home.join("shop"), home, _folder: folder };

        owner.write("shop/src/app.py", "PORT = 8123\n");
        owner.write("shop/src-private/plan", "PRIVATE\n");
        owner.write("bin/claude", "");
        owner.write("bin/codex", "");
        owner.write(".gitconfig", "[user]\nname = Bob\nemail = bob@example.org\n");
        owner.run("git init -qb main");
        owner.commit();
        owner
    }

    /// Writes an executable file.
    fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let file = self.home.join(path);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, content).unwrap();
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o700)).unwrap();
    }

    fn environment(&self) -> Variables {
        let home = self.home.display().to_string();
        let path = format!(".:{home}/shop/bin:{home}/bin:{}", std::env::var("PATH").unwrap());
        [("HOME".into(), home), ("PATH".into(), path)].into()
    }

    fn run(&self, script: &str) -> String {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", script]).current_dir(&self.root).env_clear().envs(self.environment());
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn commit(&self) {
        self.run("git add .; git commit -qm PRIVATE");
    }

    fn select(&self, path: &str) -> Result<SharedFiles, ShareError> {
        SharedFiles::select(&self.root, None, &[path.to_owned()])
    }

    fn capture(
        &self,
        harness: ShareHarness,
        key: Option<&str>,
        variables: &[(&str, &str)],
    ) -> Result<RunnerSettings, ShareError> {
        let mut environment = self.environment();
        environment.extend(variables.iter().map(|&(name, value)| (name.into(), value.into())));
        RunnerSettings::capture(
            harness,
            self.select("src")?,
            None,
            key.map(str::to_owned),
            &environment,
        )
    }
}

fn github_token() -> String {
    format!("ghp_{}", messaging_core::secrets::testing::mixed(36))
}
