//! Reads a repository's template for pull requests.
//! Spec: §11 "Workers"

use messaging_core::input;

use crate::PushPlan;

/// The largest template that is used.
const TEMPLATE_BYTES: usize = 30_000;
/// The folders in which GitHub looks for a template, in its order.
const GITHUB_FOLDERS: [&str; 3] = [".github/", "", "docs/"];
const GITLAB_FOLDER: &str = ".gitlab/merge_request_templates/";

/// A file with a template's name.
struct TemplateFile {
    path: String,
    blob: String,
    is_link: bool,
}

impl PushPlan {
    /// Reads the default template for requests from the base branch, where the worker cannot have changed it.
    /// Adds a warning if the template is left out.
    pub fn request_template(&mut self, is_gitlab: bool) -> Option<String> {
        let TemplateFile { path, blob, is_link } = self.find_template(is_gitlab)?;
        let content = self.commits.target.git().run_for_bytes(["cat-file", "blob", &blob], &[]);
        let mut warn =
            |problem: &str| self.commits.warnings.push(format!("The template {path} {problem}."));

        let text = match content {
            _ if is_link => Err("it is a symbolic link"),
            Err(_) => Err("git cannot read it"),
            Ok(bytes) if bytes.len() > TEMPLATE_BYTES => Err("it is larger than 30 kB"),
            Ok(bytes) => input::text(&bytes).map(String::from).or(Err("it is not UTF-8")),
        };
        let text = text.map_err(|reason| warn(&format!("is left out, because {reason}"))).ok()?;
        let text = text.replace("\r\n", "\n").replace('\r', "\n");

        // Like `gh`, leave out the front matter.
        let body = text.strip_prefix("---\n").and_then(|rest| rest.split_once("\n---\n"));
        Some(body.map_or(&*text, |(_, body)| body).trim_matches('\n').to_owned())
    }

    /// Finds the first regular file, or else the first link.
    fn find_template(&self, is_gitlab: bool) -> Option<TemplateFile> {
        let git = self.commits.target.git();
        let (folders, stem) = if is_gitlab {
            (&[GITLAB_FOLDER][..], "default")
        } else {
            (&GITHUB_FOLDERS[..], "pull_request_template")
        };

        let mut files = Vec::new();
        for folder in folders {
            let entries = git.list(["ls-tree", "-z", &format!("{}:{folder}", self.base_tip)]);
            files.extend(entries.unwrap_or_default().iter().filter_map(|entry| {
                let (head, name) = entry.split_once('\t')?;
                let (mode, blob) = head.split_once(" blob ")?;
                let plain_name = name.to_lowercase().replace('-', "_");
                ["", ".md", ".txt"].contains(&plain_name.strip_prefix(stem)?).then(|| {
                    TemplateFile {
                        path: format!("{folder}{name}"),
                        blob: blob.to_owned(),
                        is_link: mode == "120000",
                    }
                })
            }));
        }
        files.into_iter().min_by_key(|file| file.is_link)
    }
}
