//! `cargo xtask dist`: builds the release packages for this machine, or for Windows.
//! Spec: §8.10
//!
//! Every package holds the one multi-call executable under the names of the five programs, and the small program for hooks (decision 0005).

mod executable;
mod homebrew;
mod packages;
mod provenance;
mod system;

use std::path::{Path, PathBuf};

use crate::{XtaskResult, tree};
use executable::ReleaseExecutable;
use packages::PackageFormat;
use provenance::SourceProvenance;
use system::{ReleasePlatform, with_path};

/// The command-line options.
#[derive(Debug, PartialEq, Eq)]
struct DistOptions {
    out: PathBuf,
    platform: ReleasePlatform,
    /// The folder of a prebuilt executable.
    programs: Option<PathBuf>,
    formats: Vec<PackageFormat>,
    /// The address of the published archives, to write the Homebrew formula instead of building.
    formula: Option<String>,
}

impl DistOptions {
    fn parse(words: &[&str], mut platform: ReleasePlatform) -> Result<Self, String> {
        let mut out = None;
        let mut programs = None;
        let mut formats = None;
        let mut formula = None;
        let mut words = words.iter().copied();
        while let Some(word) = words.next() {
            let (flag, inline) = word.split_once('=').map_or((word, None), |(f, v)| (f, Some(v)));
            let mut value = || {
                let value = inline.or_else(|| words.next());
                let value = value.filter(|value| !value.is_empty() && !value.starts_with("--"));
                value.ok_or_else(|| format!("{flag} needs a value."))
            };
            match flag {
                "--out" => out = Some(value()?.into()),
                "--programs" => programs = Some(value()?.into()),
                "--formats" => formats = Some(value()?),
                "--formula" => formula = Some(value()?.to_owned()),
                "--target" => platform = platform.target(value()?)?,
                _ => {
                    return Err(format!(
                        "Unknown option \"{word}\": expected --out, --programs, --formats, --formula or --target."
                    ));
                }
            }
        }
        let formats = formats.map_or(Ok(PackageFormat::all(platform)), |list| {
            PackageFormat::select(list, platform)
        })?;
        Ok(Self {
            out: out.ok_or("Name the output folder with --out DIR.")?,
            platform,
            programs,
            formats,
            formula,
        })
    }
}

/// The inputs of every package.
struct ReleaseInputs {
    platform: ReleasePlatform,
    source: SourceProvenance,
    executable: ReleaseExecutable,
}

/// Builds the packages, `SHA256SUMS` and `provenance.json`.
pub(crate) fn run(words: &[&str]) -> XtaskResult {
    build(words).map_err(|error| vec![error])
}

fn build(words: &[&str]) -> Result<String, String> {
    let options = DistOptions::parse(words, ReleasePlatform::host()?)?;
    if let Some(url) = &options.formula {
        return homebrew::write(&options.out, url);
    }

    let platform = options.platform;
    // Check before the long build, so that a missing tool or a wrong folder is reported at once.
    for format in &options.formats {
        format.check_tools()?;
    }
    std::fs::create_dir_all(&options.out).map_err(with_path(&options.out))?;
    let out = messaging_runtime::files::real(&options.out).map_err(with_path(&options.out))?;
    let work =
        tempfile::Builder::new().prefix(".dist").tempdir_in(&out).map_err(with_path(&out))?;
    let work = work.path();

    let source = SourceProvenance::read();
    let executable = ReleaseExecutable::obtain(options.programs.as_deref(), platform, work)?;
    let release = ReleaseInputs { platform, source, executable };
    let mut names = vec![platform.program(&format!("messaging-{}", platform.name()))];
    system::copy(&release.executable.path, &work.join(&names[0]))?;
    for format in &options.formats {
        names.push(format.pack(&release, work)?);
    }
    provenance::write(&release, work, &mut names)?;

    // Nothing appears in the output folder until everything is built.
    for name in &names {
        std::fs::rename(work.join(name), out.join(name)).map_err(with_path(&out.join(name)))?;
    }
    Ok(format!("wrote to {}:\n  {}", out.display(), names.join("\n  ")))
}

/// Returns the path of a file in this repository.
fn source_file(path: impl AsRef<Path>) -> PathBuf {
    tree::root().join(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str, os: &str) -> Result<DistOptions, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        DistOptions::parse(&words, ReleasePlatform::of(os, "aarch64").unwrap())
    }

    #[test]
    fn the_default_is_every_format_of_the_platform() {
        let formats = |line, os| parse(line, os).unwrap().formats;
        assert_eq!(
            formats("--out d", "linux"),
            [PackageFormat::Tar, PackageFormat::Deb, PackageFormat::Npm]
        );
        assert_eq!(formats("--out=d", "macos"), [PackageFormat::Tar, PackageFormat::Npm]);
        assert_eq!(
            formats("--out d --target win32-x64", "linux"),
            [PackageFormat::Zip, PackageFormat::Npm]
        );
        assert_eq!(
            formats("--out d --formats npm,tar,npm", "linux"),
            [PackageFormat::Tar, PackageFormat::Npm]
        );
    }

    #[test]
    fn a_wrong_command_line_is_explained() {
        for (line, expected) in [
            ("", "--out DIR"),
            ("--out", "--out needs a value"),
            ("--out --programs p", "--out needs a value"),
            ("--out d extra", "Unknown option \"extra\""),
            ("--out d --target linux-x64-gnu", "expected darwin-arm64 or win32-x64"),
            ("--out d --formats deb", "Invalid format \"deb\": expected tar, npm"),
        ] {
            let error = parse(line, "macos").unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
