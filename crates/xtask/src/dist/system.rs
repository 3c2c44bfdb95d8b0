//! The machine that builds a release: its platform, its tools and its files.
//! Spec: §8.10

use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};

/// An operating system and a processor for which packages are built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReleasePlatform {
    /// The operating system, as npm names it: `linux`, `darwin` or `win32`.
    pub(super) os: &'static str,
    /// The processor, as npm names it: `x64` or `arm64`.
    pub(super) cpu: &'static str,
}

impl ReleasePlatform {
    const WINDOWS: Self = Self { os: "win32", cpu: "x64" };

    pub(super) fn host() -> Result<Self, String> {
        Self::of(std::env::consts::OS, std::env::consts::ARCH)
    }

    /// Returns the platform for Rust's `os` and `arch` names.
    pub(super) fn of(os: &str, arch: &str) -> Result<Self, String> {
        let known_os = match os {
            "linux" => Some("linux"),
            "macos" => Some("darwin"),
            "windows" if arch == "x86_64" => Some("win32"),
            _ => None,
        };
        let known_cpu = match arch {
            "x86_64" => Some("x64"),
            "aarch64" => Some("arm64"),
            _ => None,
        };
        known_os.zip(known_cpu).map(|(os, cpu)| Self { os, cpu }).ok_or_else(|| {
            format!(
                "No packages for {os} on {arch}: expected Linux or macOS on x86-64 or arm64, or \
                 Windows on x86-64."
            )
        })
    }

    /// Returns the platform with this name, if `self` can build for it: itself, or Windows.
    pub(super) fn target(self, name: &str) -> Result<Self, String> {
        let found = [self, Self::WINDOWS].into_iter().find(|platform| platform.name() == name);
        found.ok_or_else(|| {
            format!("Invalid target \"{name}\": expected {} or win32-x64.", self.name())
        })
    }

    pub(super) fn is_windows(self) -> bool {
        self == Self::WINDOWS
    }

    /// Returns a program's file name on this platform.
    pub(super) fn program(self, name: &str) -> String {
        format!("{name}{}", if self.is_windows() { ".exe" } else { "" })
    }

    pub(super) fn is_linux(self) -> bool {
        self.os == "linux"
    }

    /// Returns the target's name in file names and in `provenance.json`.
    pub(super) fn name(self) -> String {
        format!("{}-{}{}", self.os, self.cpu, if self.is_linux() { "-gnu" } else { "" })
    }

    pub(super) fn debian_architecture(self) -> &'static str {
        if self.cpu == "x64" { "amd64" } else { self.cpu }
    }
}

/// Runs a tool and returns its standard output.
pub(super) fn output(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().display().to_string();
    let output = command.stdin(Stdio::null()).output().map_err(|error| match error.kind() {
        ErrorKind::NotFound => format!("{name} is not installed, or is not on PATH."),
        _ => format!("Cannot run {name}: {error}"),
    })?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{name} failed ({}).\n{}", output.status, said.trim_end()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a function that adds `path` to an I/O error.
pub(super) fn with_path(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

/// Writes a file, and creates its folders.
pub(super) fn write(path: &Path, text: impl AsRef<[u8]>) -> Result<(), String> {
    create_parent(path)?;
    std::fs::write(path, text).map_err(with_path(path))
}

/// Copies a file with its mode, and creates its folders.
pub(super) fn copy(from: &Path, to: &Path) -> Result<(), String> {
    create_parent(to)?;
    std::fs::copy(from, to)
        .map(drop)
        .map_err(|error| format!("Cannot copy {} to {}: {error}", from.display(), to.display()))
}

fn create_parent(path: &Path) -> Result<(), String> {
    path.parent()
        .map_or(Ok(()), |folder| std::fs::create_dir_all(folder).map_err(with_path(folder)))
}
