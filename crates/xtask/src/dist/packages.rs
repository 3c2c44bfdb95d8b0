//! The contents of the archives, the Debian package and the npm package.
//! Spec: §8.10 "Packages"

use std::path::Path;
use std::process::Command;

use messaging_runtime::program;
use serde_json::json;

use super::executable::HOOK_PROGRAM;
use super::system::{self, ReleasePlatform, output, with_path};
use super::{ReleaseInputs, source_file};

pub(super) const SUMMARY: &str = "End-to-end encrypted messaging for coding agents";
/// The other names of the executable `messaging`.
const LINKS: [&str; 4] = ["messagingd", "messaging-audit", "messaging-mcp", "messaging-relay"];
const DOCUMENTS: [&str; 4] = ["README.md", "CHANGELOG.md", "LICENSE-APACHE", "LICENSE-MIT"];
const DAEMON_UNIT: &str = "cli/assets/messagingd.service";

/// A kind of package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PackageFormat {
    Tar,
    Zip,
    Deb,
    Npm,
}

impl PackageFormat {
    /// Returns the formats that a platform supports.
    pub(super) fn all(platform: ReleasePlatform) -> Vec<Self> {
        match platform.os {
            "linux" => vec![Self::Tar, Self::Deb, Self::Npm],
            "win32" => vec![Self::Zip, Self::Npm],
            _ => vec![Self::Tar, Self::Npm],
        }
    }

    /// Parses a comma-separated list of formats.
    pub(super) fn select(list: &str, platform: ReleasePlatform) -> Result<Vec<Self>, String> {
        let mut formats = Self::all(platform);
        let valid: Vec<&str> = formats.iter().map(|format| format.name()).collect();
        if let Some(wrong) = list.split(',').find(|name| !valid.contains(name)) {
            return Err(format!("Invalid format \"{wrong}\": expected {}.", valid.join(", ")));
        }
        formats.retain(|format| list.split(',').any(|name| name == format.name()));
        Ok(formats)
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Tar => "tar",
            Self::Zip => "zip",
            Self::Deb => "deb",
            Self::Npm => "npm",
        }
    }

    /// Checks that the tools for this format run.
    pub(super) fn check_tools(self) -> Result<(), String> {
        let tools: &[&str] = match self {
            Self::Tar => &["tar", "gzip"],
            Self::Zip => &[ZIP[0]],
            Self::Deb => &["dpkg-deb", "gzip"],
            Self::Npm => &["npm"],
        };
        for tool in tools {
            output(program::command(tool.as_ref()).arg("--version")).map(drop).map_err(
                |error| {
                    let name = self.name();
                    format!("{error}\nNext: install {tool}, or use --formats without \"{name}\".")
                },
            )?;
        }
        Ok(())
    }

    /// Builds the package in `work` and returns its file name.
    pub(super) fn pack(self, release: &ReleaseInputs, work: &Path) -> Result<String, String> {
        match self {
            Self::Tar => tar(release, work),
            Self::Zip => zip(release, work),
            Self::Deb => deb(release, work),
            Self::Npm => npm(release, work),
        }
    }
}

/// Builds a tar archive with one folder, which can be unpacked over a prefix such as `~/.local`.
fn tar(release: &ReleaseInputs, work: &Path) -> Result<String, String> {
    let folder =
        format!("messaging-{}-{}", release.executable.about.version, release.platform.name());
    let name = format!("{folder}.tar.gz");
    fill_prefix(release, &work.join(&folder), "site-functions")?;
    reset_modes(&work.join(&folder))?;
    let mut tar = Command::new("tar");
    if release.platform.is_linux() {
        tar.args(["--owner=0", "--group=0", "--sort=name"]);
        tar.args(release.source.time.iter().map(|time| format!("--mtime=@{time}")));
    } else {
        tar.args(["--uid", "0", "--gid", "0", "--no-xattrs"]).env("COPYFILE_DISABLE", "1");
    }
    output(tar.args(["--numeric-owner", "-czf", &name, &folder]).current_dir(work))?;
    Ok(name)
}

/// Builds a zip archive with one folder for `PATH`. Each program is a copy, because ordinary
/// Windows users cannot create links.
fn zip(release: &ReleaseInputs, work: &Path) -> Result<String, String> {
    let folder =
        format!("messaging-{}-{}", release.executable.about.version, release.platform.name());
    for name in LINKS.into_iter().chain(["messaging"]) {
        system::copy(
            &release.executable.path,
            &work.join(&folder).join(release.platform.program(name)),
        )?;
    }
    release.executable.copy_hook_program(&work.join(&folder))?;
    copy_documents(&work.join(&folder))?;
    let name = format!("{folder}.zip");
    output(Command::new(ZIP[0]).args([ZIP[1], &name, &folder]).current_dir(work))?;
    Ok(name)
}

/// The tool that writes a zip file, and its options. The `tar` of Windows chooses the format by the file's name.
const ZIP: [&str; 2] = if cfg!(windows) { ["tar", "-acf"] } else { ["zip", "-qrX"] };

/// Builds a Debian package without maintainer scripts, so installing it starts and enables nothing.
fn deb(release: &ReleaseInputs, work: &Path) -> Result<String, String> {
    let root = work.join("deb");
    fill_prefix(release, &root.join("usr"), "vendor-completions")?;
    output(Command::new("gzip").arg("-9nr").arg(root.join("usr/share/man")))?;
    system::write(&root.join("usr/share/doc/messaging/copyright"), COPYRIGHT)?;

    let read =
        |path| std::fs::read_to_string(source_file(path)).map_err(with_path(Path::new(path)));
    let units = root.join("usr/lib/systemd");
    system::write(&units.join("user/messagingd.service"), daemon_unit(&read(DAEMON_UNIT)?)?)?;
    let relay = relay_unit(&read("deploy/relay/messaging-relay.service")?);
    system::write(&units.join("system/messaging-relay.service"), relay)?;
    let auditor = read("deploy/organisation/messaging-audit.service")?;
    system::write(&units.join("system/messaging-audit.service"), from_first_section(&auditor))?;
    let settings = "etc/messaging-relay/relay.env";
    system::write(&root.join(settings), read("deploy/relay/messaging-relay.env")?)?;
    system::write(&root.join("DEBIAN/conffiles"), format!("/{settings}\n"))?;

    // In a Debian version, a hyphen starts the revision, and a tilde sorts a prerelease before its
    // release.
    let version = release.executable.about.version.replace('-', "~");
    let architecture = release.platform.debian_architecture();
    let size = output(Command::new("du").arg("-sk").arg(&root))?;
    let size = size.split_whitespace().next().unwrap_or("0");
    let control = format!(
        "Package: messaging\nVersion: {version}\nArchitecture: {architecture}\n\
         Maintainer: The messaging authors <messaging@example.invalid>\nInstalled-Size: {size}\n\
         Recommends: ca-certificates\nSection: net\nPriority: optional\nDescription: {SUMMARY}\n \
         The command line, the daemon, the MCP server, the relay and the auditor.\n Run \"messaging init\" to start.\n"
    );
    system::write(&root.join("DEBIAN/control"), control)?;
    reset_modes(&root)?;

    let name = format!("messaging_{version}_{architecture}.deb");
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.envs(release.source.time.iter().map(|time| ("SOURCE_DATE_EPOCH", time)));
    output(dpkg.args(["--root-owner-group", "-Zgzip", "--build", "deb", &name]).current_dir(work))?;
    Ok(name)
}

const COPYRIGHT: &str = "\
messaging is licensed under Apache-2.0 or MIT: see LICENSE-APACHE and LICENSE-MIT in this folder.

The executable includes the GNU C Library, under the LGPL 2.1 or later
(/usr/share/common-licenses/LGPL-2.1), and the Rust crates listed in the source's Cargo.lock.
";

/// Fills in the template of `messaging daemon install`, as a unit for all users of a machine.
fn daemon_unit(template: &str) -> Result<String, String> {
    // Drop the heading, which says that the command wrote the file.
    let unit = from_first_section(template)
        .replace("@EXECUTABLE@", "/usr/bin/messaging")
        .replace("@HOME@", "%h/.messaging");
    let is_placeholder =
        |part: &&str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_uppercase() || b == b'_');
    match unit.split('@').find(is_placeholder) {
        Some(name) => Err(format!("{DAEMON_UNIT}: the package has no value for @{name}@.")),
        None => Ok(unit),
    }
}

/// Returns the relay's unit without its manual installation instructions.
fn relay_unit(unit: &str) -> String {
    from_first_section(unit).replace("/usr/local/bin/", "/usr/bin/")
}

fn from_first_section(unit: &str) -> &str {
    unit.find("[Unit]").and_then(|start| unit.get(start..)).unwrap_or(unit)
}

/// Builds an npm package without scripts or dependencies. npm creates the links on PATH.
fn npm(release: &ReleaseInputs, work: &Path) -> Result<String, String> {
    let ReleaseInputs { platform, executable, .. } = release;
    let root = work.join("npm");
    // `messaging-mcp` must be a real copy: `messaging setup` looks for it beside its own executable
    // when it is not on PATH, and npm drops symbolic links. On Windows, npm starts a file under the
    // file's own name, so every program needs its own copy.
    let mut bin = serde_json::Map::new();
    for name in LINKS.into_iter().chain(["messaging"]) {
        let own = if platform.is_windows() || name == "messaging-mcp" { name } else { "messaging" };
        let file = format!("bin/{}", platform.program(own));
        system::copy(&executable.path, &root.join(&file))?;
        bin.insert(name.to_owned(), file.into());
    }
    if let Some(file) = executable.copy_hook_program(&root.join("bin"))? {
        bin.insert(HOOK_PROGRAM.to_owned(), format!("bin/{file}").into());
    }
    copy_documents(&root)?;
    let name = format!("messaging-bin-{}", platform.name());
    let version = &executable.about.version;
    let manifest = json!({
        "name": name, "version": version, "description": SUMMARY, "license": "Apache-2.0 OR MIT",
        "os": [platform.os], "cpu": [platform.cpu],
        "bin": bin,
    });
    system::write(&root.join("package.json"), format!("{manifest:#}\n"))?;
    reset_modes(&root)?;
    let mut npm = program::command("npm".as_ref());
    npm.args(["pack", "--offline", "--cache", "../npm-cache", "--pack-destination", ".."]);
    output(npm.current_dir(root))?;
    Ok(format!("{name}-{version}.tgz"))
}

/// Installs the programs, manual pages, completions and documents under `prefix`.
fn fill_prefix(release: &ReleaseInputs, prefix: &Path, zsh_folder: &str) -> Result<(), String> {
    let executable = &release.executable;
    system::copy(&executable.path, &prefix.join("bin/messaging"))?;
    executable.copy_hook_program(&prefix.join("bin"))?;
    for name in LINKS {
        let link = prefix.join("bin").join(name);
        output(Command::new("ln").args(["-s", "messaging"]).arg(link))?;
    }

    let share = prefix.join("share");
    let pages = tempfile::tempdir().map_err(with_path(&std::env::temp_dir()))?;
    output(executable.command().args(["man", "--dir"]).arg(pages.path()))?;
    for page in std::fs::read_dir(pages.path()).map_err(with_path(pages.path()))? {
        let page = page.map_err(with_path(pages.path()))?;
        let section = format!("man/man{}", page.path().extension().unwrap_or_default().display());
        system::copy(&page.path(), &share.join(section).join(page.file_name()))?;
    }

    let script = |shell| output(executable.command().args(["completions", shell]));
    system::write(&share.join("bash-completion/completions/messaging"), script("bash")?)?;
    system::write(&share.join("fish/vendor_completions.d/messaging.fish"), script("fish")?)?;
    let zsh = share.join("zsh").join(zsh_folder).join("_messaging");
    system::write(&zsh, autoloaded(&script("zsh")?))?;
    copy_documents(&share.join("doc/messaging"))
}

/// Adapts the completion script for autoloading. zsh loads the file at the first Tab, so the file
/// must call the function that it registers.
fn autoloaded(script: &str) -> String {
    let function = script.lines().find_map(|line| line.strip_prefix("compdef ")?.split(' ').next());
    let call = function.map(|name| format!("{name} \"$@\"\n")).unwrap_or_default();
    format!("{}\n{call}", script.trim())
}

fn copy_documents(folder: &Path) -> Result<(), String> {
    system::copy(&source_file("docs/users/install.md"), &folder.join("install.md"))?;
    for name in &DOCUMENTS {
        system::copy(&source_file(name), &folder.join(name))?;
    }
    Ok(())
}

/// Makes the modes independent of the builder's umask.
fn reset_modes(folder: &Path) -> Result<(), String> {
    if !messaging_runtime::access::HAS_MODES {
        return Ok(());
    }
    output(Command::new("chmod").args(["-R", "u=rwX,go=rX,a-s"]).arg(folder)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_packaged_daemon_unit_has_no_placeholder_left() {
        let template = std::fs::read_to_string(source_file(DAEMON_UNIT)).unwrap();
        let unit = daemon_unit(&template).unwrap();
        assert!(unit.contains("ExecStart=@/usr/bin/messaging messagingd --home %h/.messaging"));
        assert!(!unit.contains("Written by"), "{unit}");
        assert!(daemon_unit("[Unit]\nA=@NEW@\n").unwrap_err().contains("@NEW@"));
    }
}
