//! Builds the executable for the packages, and reads its version information.
//! Spec: §8.10

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use messaging_runtime::program::named;
use serde::Deserialize;
use serde_json::Value;

use super::system::{self, ReleasePlatform, output};
use crate::tree;

const BUILD: [&str; 7] = [
    "rustc",
    "--locked",
    "--profile=dist",
    "--package",
    "messaging-programs",
    "--bin",
    "messaging",
];
/// The small program for hooks, which cannot be a name of the large one.
pub(super) const HOOK_PROGRAM: &str = "messaging-harness";

/// Links the C library statically. The linker, which is the C compiler, also compiles `nss.c`.
const STATIC: [&str; 5] = [
    "--",
    "-Ctarget-feature=+crt-static",
    "-Clink-arg=-fPIE",
    "-Clink-arg=crates/xtask/src/dist/nss.c",
    "-Clink-arg=-Wl,--undefined=__nss_configure_lookup",
];

/// The multi-call executable.
pub(super) struct ReleaseExecutable {
    pub(super) path: PathBuf,
    /// A folder of prebuilt programs may lack it.
    pub(super) hook_program: Option<PathBuf>,
    pub(super) about: ExecutableVersionInfo,
    /// Cargo's arguments, or `None` for a prebuilt executable.
    pub(super) flags: Option<Vec<&'static str>>,
}

/// The output of `messagingd --version --json`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExecutableVersionInfo {
    pub(super) version: String,
    pub(super) store_schema: u64,
    pub(super) protocol: String,
}

impl ReleaseExecutable {
    /// Builds the executable, or takes it from `programs`, and copies it into `work`.
    pub(super) fn obtain(
        programs: Option<&Path>,
        platform: ReleasePlatform,
        work: &Path,
    ) -> Result<Self, String> {
        let (built, flags) = match programs {
            Some(folder) => (folder.join(platform.program("messaging")), None),
            None => {
                let more: &[&str] = match platform.os {
                    "linux" => &STATIC,
                    "win32" => &["--target", "x86_64-pc-windows-gnu"],
                    _ => &[],
                };
                let flags = [&BUILD[..], more].concat();
                (build(&flags)?, Some(flags))
            }
        };
        let copy_signed = |built: &Path, name: &str| {
            let path = work.join("built").join(platform.program(name));
            system::copy(built, &path)?;
            if platform.os == "darwin" {
                output(Command::new("codesign").args(["--force", "--sign", "-"]).arg(&path))?;
            }
            Ok::<_, String>(path)
        };
        let path = copy_signed(&built, "messaging")?;
        let hook_program = match flags.clone() {
            Some(mut flags) => {
                flags[BUILD.len() - 1] = HOOK_PROGRAM;
                Some(build(&flags)?)
            }
            None => Some(built.with_file_name(platform.program(HOOK_PROGRAM)))
                .filter(|file| file.is_file()),
        };
        let hook_program =
            hook_program.map(|built| copy_signed(&built, HOOK_PROGRAM)).transpose()?;
        if platform != ReleasePlatform::host()? {
            // A cross-compiled executable cannot run here, so take the values from this checkout.
            let version = env!("CARGO_PKG_VERSION").to_owned();
            let protocol = "messaging/1".to_owned();
            let store_schema = messaging_daemon_engine::LAYOUT.schema.into();
            return Ok(Self {
                path,
                hook_program,
                about: ExecutableVersionInfo { version, store_schema, protocol },
                flags,
            });
        }
        let about = output(named(&path, "messagingd").args(["--version", "--json"]))?;
        let about = serde_json::from_str(&about)
            .map_err(|_| format!("{} is not the messaging executable.", built.display()))?;
        Ok(Self { path, hook_program, about, flags })
    }

    /// Copies the program for hooks into a folder, and returns its file name.
    pub(super) fn copy_hook_program(&self, folder: &Path) -> Result<Option<String>, String> {
        let Some(built) = &self.hook_program else { return Ok(None) };
        let name = built.file_name().unwrap_or_default();
        system::copy(built, &folder.join(name))?;
        Ok(Some(name.to_string_lossy().into_owned()))
    }

    /// Builds a command that runs the executable as `messaging`.
    pub(super) fn command(&self) -> Command {
        // Completion scripts call the program by this name.
        named(&self.path, "messaging")
    }
}

/// Runs Cargo and returns the path of the executable.
fn build(flags: &[&str]) -> Result<PathBuf, String> {
    let (cargo_flags, rustc_flags) = flags.split_at(BUILD.len());
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(cargo_flags).arg("--message-format=json-render-diagnostics").args(rustc_flags);
    let messages = output(cargo.current_dir(tree::root()).stderr(Stdio::inherit()))?;
    let executable = messages.lines().rev().find_map(|line| {
        serde_json::from_str::<Value>(line).ok()?.get("executable")?.as_str().map(PathBuf::from)
    });
    executable.ok_or_else(|| "Cargo did not report an executable.".to_owned())
}
