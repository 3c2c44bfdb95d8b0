//! A person with a repository, and the commands that they and their workers run.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

/// Leaves a staged, an edited, an untracked and an ignored file.
pub(crate) const DIRTY: &str =
    "echo 1 > staged; git add staged; echo 2 >> staged; echo 3 > untracked
    echo ignored >> .git/info/exclude; echo 4 > ignored";
pub(crate) const TWO_COMMITS: &str =
    "echo two > a; git commit -nqam 'Two' --author 'W <w@example.org>'
    echo three > a; mkdir d; echo bad > d/b";

/// A home with the checkout `the shop`, whose branch `main` has the file `a`.
pub(crate) struct GitRepoFixture {
    pub(crate) home: PathBuf,
    /// The folder in which commands run.
    pub(crate) cwd: PathBuf,
    pub(crate) variables: Vec<(&'static str, String)>,
    _root: TempDir,
}

/// A worker that has ended.
pub(crate) struct EndedWorker(pub(crate) Value);

impl EndedWorker {
    /// Returns its folder, quoted for a script.
    pub(crate) fn folder(&self) -> String {
        self.0["observed"]["folder"].to_string()
    }

    pub(crate) fn branch(&self) -> &str {
        self.0["observed"]["branch"].as_str().unwrap()
    }

    pub(crate) fn output(&self) -> &str {
        self.0["output"].as_str().unwrap()
    }

    /// Returns one of the observed lists, such as `files`, joined by commas.
    pub(crate) fn observed(&self, list: &str) -> String {
        let items = self.0["observed"][list]["items"].as_array().unwrap();
        items.iter().map(|item| item.as_str().unwrap()).collect::<Vec<_>>().join(", ")
    }
}

impl GitRepoFixture {
    pub(crate) fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let home = root.path().canonicalize().unwrap();
        let cwd = home.join("src/the shop");
        std::fs::create_dir_all(&cwd).unwrap();

        let shop = Self { home, cwd, variables: Vec::new(), _root: root };
        shop.sh("git config --global user.name a; git config --global user.email a@example.org
            git init -qb main; echo one > a; git add a; git commit -qm first");
        shop
    }

    /// Returns a command with a clean environment, in a process group of its own.
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear().current_dir(&self.cwd).process_group(0);
        command.env("HOME", &self.home).env("PATH", std::env::var_os("PATH").unwrap());
        command.env("SHOP", &self.cwd).env("DRIVER", env!("CARGO_BIN_EXE_worktree-driver"));
        command.env("GIT_CONFIG_NOSYSTEM", "1");
        command
    }

    /// Runs a script, which must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        stdout(self.command("sh").args(["-ec", script]).output().unwrap())
    }

    /// Returns the driver's command, with the test's variables.
    pub(crate) fn driver(&self, line: &str) -> Command {
        let mut driver = self.command(env!("CARGO_BIN_EXE_worktree-driver"));
        driver.args(line.split_whitespace()).envs(self.variables.iter().cloned());
        driver
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        self.driver(line).output().unwrap()
    }

    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        stdout(self.run(line))
    }

    /// Checks that a command fails, with an error that contains `said`.
    #[track_caller]
    pub(crate) fn refuses(&self, line: &str, said: &str) {
        let ran = self.run(line);
        let error = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.code() == Some(1) && error.contains(said), "{line}: {said}: {ran:?}");
    }

    /// Runs a script as a worker in a new worktree.
    #[track_caller]
    pub(crate) fn work(&self, name: &str, script: &str) -> EndedWorker {
        let ran = self.driver(&format!("spawn {name}")).arg(script).output().unwrap();
        EndedWorker(serde_json::from_str(&stdout(ran)).unwrap())
    }

    /// Runs another script in a worker's worktree.
    #[track_caller]
    pub(crate) fn resume(&self, name: &str, script: &str) {
        stdout(self.driver(&format!("resume {name}")).arg(script).output().unwrap());
    }

    /// Runs a command that prints JSON.
    #[track_caller]
    pub(crate) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(line)).unwrap()
    }

    /// Adds the remote `origin`, by a relative path, and a teammate's clone of it in `~/team`.
    pub(crate) fn add_remote(&self) {
        self.sh("git clone -q --bare . ../server.git; git remote add origin ../server.git
            git fetch -q; git clone -q ../server.git ~/team");
    }

    pub(crate) fn hook(&self, name: &str, text: &str) {
        self.script(&format!(".git/hooks/{name}"), text);
    }

    /// Describes the checkout: its commit, index, stash and settings, and each file's mode and bytes.
    pub(crate) fn state(&self) -> String {
        self.sh("git rev-parse HEAD; git ls-files -s; git stash list; cat .git/config; ls .git/hooks
            find . -name .git -prune -o -type f -exec cksum {} + -o -print | sort
            find . -name .git -prune -o -type f -perm -100 -print -o -type l -exec readlink {} ';' | sort")
    }

    /// Adds the submodule `lib`, with the file `l`.
    pub(crate) fn add_submodule(&self) {
        self.sh("git init -q ../lib; (cd ../lib; echo lib > l; git add l; git commit -qm lib)
            git -c protocol.file.allow=always submodule -q add ../lib lib; git commit -qm lib");
    }

    /// Writes an executable script, at a path relative to the working folder.
    pub(crate) fn script(&self, path: &str, text: &str) {
        let write =
            r#"mkdir -p "$(dirname "$0")"; printf '#!/bin/sh\n%s\n' "$1" > "$0"; chmod +x "$0""#;
        // A shell writes it, because another test's child could inherit our open file and block its `exec`.
        stdout(self.command("sh").args(["-ec", write, path, text]).output().unwrap());
    }
}

#[track_caller]
fn stdout(ran: Output) -> String {
    assert!(ran.status.success(), "{ran:?}");
    String::from_utf8_lossy(&ran.stdout).into_owned()
}
