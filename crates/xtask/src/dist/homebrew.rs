//! The Homebrew formula, which installs a release's archives.
//! Spec: §8.10 "Packages"

use std::path::Path;

use super::packages::SUMMARY;
use super::system::{self, with_path};

/// Homebrew's name for each system, with its names for the processors and our targets.
const TARGETS: [(&str, [(&str, &str); 2]); 2] = [
    ("macos", [("arm", "darwin-arm64"), ("intel", "darwin-x64")]),
    ("linux", [("arm", "linux-arm64-gnu"), ("intel", "linux-x64-gnu")]),
];

/// Writes `messaging.rb` into `folder`, for the archives that its `SHA256SUMS` lists. `url` is where they will be published.
pub(super) fn write(folder: &Path, url: &str) -> Result<String, String> {
    let sums = folder.join("SHA256SUMS");
    let sums = std::fs::read_to_string(&sums).map_err(with_path(&sums))?;

    let file = folder.join("messaging.rb");
    system::write(&file, formula(&sums, url, env!("CARGO_PKG_VERSION"))?)?;
    Ok(format!("wrote {}", file.display()))
}

fn formula(sums: &str, url: &str, version: &str) -> Result<String, String> {
    // These characters have no meaning in a Ruby string.
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "-._~:/%+".contains(character);
    if !url.starts_with("https://") || !url.chars().all(is_plain) {
        return Err(format!("Invalid URL \"{url}\": expected the https address of a folder."));
    }
    let url = url.trim_end_matches('/');
    let homepage = url.split_once("/releases/").map_or(url, |(project, _)| project);

    let download = |(cpu, target): (&str, &str)| {
        let name = format!("messaging-{version}-{target}.tar.gz");
        let hash = sums.lines().find_map(|line| line.strip_suffix(name.as_str()))?.trim_end();
        Some(format!(
            "    on_{cpu} do\n      url \"{url}/{name}\"\n      sha256 \"{hash}\"\n    end\n"
        ))
    };
    let mut systems = String::new();
    for (os, targets) in TARGETS {
        let downloads: String = targets.into_iter().filter_map(download).collect();
        if !downloads.is_empty() {
            systems += &format!("  on_{os} do\n{downloads}  end\n\n");
        }
    }
    if systems.is_empty() {
        return Err(format!(
            "SHA256SUMS lists no archive of version {version} for macOS or Linux."
        ));
    }

    Ok(format!(
        r##"class Messaging < Formula
  desc "{SUMMARY}"
  homepage "{homepage}"
  version "{version}"
  license any_of: ["Apache-2.0", "MIT"]

{systems}  def install
    prefix.install "bin", "share"
    bash_completion.install share/"bash-completion/completions/messaging"
  end

  def caveats
    "Run `messaging init` now, and after each upgrade."
  end

  test do
    assert_match version.to_s, shell_output("#{{bin}}/messagingd --version")
  end
end
"##
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const URL: &str = "https://forge.example/a/b/releases/download/v1.2.3/";
    const SUMS: &str = "11  messaging-darwin-x64\n22  messaging-1.2.3-darwin-x64.tar.gz\n\
        33  messaging-1.2.3-darwin-arm64.tar.gz\n44  messaging-1.2.2-linux-x64-gnu.tar.gz\n";

    #[test]
    fn the_formula_gives_each_processor_its_own_archive_of_this_version() {
        let text = formula(SUMS, URL, "1.2.3").unwrap();
        for (cpu, target, hash) in [("intel", "x64", 22), ("arm", "arm64", 33)] {
            let url = format!("{URL}messaging-1.2.3-darwin-{target}.tar.gz");
            let block = format!("on_{cpu} do\n      url \"{url}\"\n      sha256 \"{hash}\"\n");
            assert!(text.contains(&block), "{text}");
        }
        assert!(text.contains("homepage \"https://forge.example/a/b\"\n"), "{text}");
        assert!(!text.contains("on_linux"), "{text}");
    }

    #[test]
    fn the_formula_needs_an_archive_and_a_plain_https_url() {
        assert!(formula(SUMS, URL, "2.0.0").unwrap_err().contains("no archive"));
        for url in ["", "http://a", "https://a/\"", "https://a/#{b}", "https://a b"] {
            assert!(formula(SUMS, url, "1.2.3").unwrap_err().contains("Invalid URL"), "{url}");
        }
    }

    #[test]
    fn the_release_workflow_builds_every_target_of_the_formula() {
        let workflow = crate::dist::source_file(".github/workflows/release.yml");
        let workflow = std::fs::read_to_string(workflow).unwrap();
        for (_, target) in TARGETS.into_iter().flat_map(|(_, targets)| targets) {
            assert!(workflow.contains(&format!("target: {target},")), "{target}");
        }
    }
}
