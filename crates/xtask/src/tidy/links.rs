//! Checks that each link in the Markdown pages leads to a file and a heading, and that the book lists every page.

use std::collections::{BTreeMap, BTreeSet};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::tree::{self, TextFile};

const CONTENTS: &str = "docs/SUMMARY.md";

#[derive(Default)]
struct PageLinks {
    anchors: BTreeSet<String>,
    /// Each link's path from the repository's root, and its anchor, which may be empty.
    targets: Vec<(String, String)>,
}

pub(super) fn check(files: &[TextFile], faults: &mut Vec<String>) {
    let markdown = files.iter().filter(|file| file.path.ends_with(".md"));
    let pages: BTreeMap<_, _> = markdown.map(|file| (file.path.as_str(), parse(file))).collect();
    let listed = pages.get(CONTENTS).map_or(&[][..], |contents| &contents.targets);

    for (&path, page) in &pages {
        if path.starts_with("docs/")
            && path != CONTENTS
            && !listed.iter().any(|(target, _)| target == path)
        {
            faults.push(format!("{path}: add it to {CONTENTS}"));
        }
        for (target, anchor) in &page.targets {
            let exists = match pages.get(target.as_str()) {
                Some(linked) => anchor.is_empty() || linked.anchors.contains(anchor),
                None => tree::root().join(target).exists(),
            };
            if !exists {
                faults.push(format!("{path}: dead link to {target}#{anchor}"));
            }
        }
    }
}

fn parse(file: &TextFile) -> PageLinks {
    let mut page = PageLinks::default();
    let mut heading = String::new();
    for event in Parser::new_ext(&file.text, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading += &text,
            Event::End(TagEnd::Heading(_)) => _ = page.anchors.insert(anchor_of(&heading)),
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. })
                if !dest_url.contains([':', '@']) =>
            {
                let (path, anchor) = dest_url.split_once('#').unwrap_or((&dest_url, ""));
                page.targets.push((resolve(&file.path, path), anchor.to_owned()));
            }
            _ => {}
        }
    }
    page
}

/// Returns the anchor that GitHub and mdBook give a heading.
fn anchor_of(heading: &str) -> String {
    let is_dropped = |c: char| !c.is_alphanumeric() && !"-_".contains(c);
    heading.to_lowercase().replace(' ', "-").replace(is_dropped, "")
}

fn resolve(page: &str, link: &str) -> String {
    let mut names: Vec<_> = page.split('/').collect();
    if !link.is_empty() {
        names.pop();
    }
    for name in link.split('/') {
        match name {
            "" | "." => {}
            ".." if !names.is_empty() => _ = names.pop(),
            _ => names.push(name),
        }
    }
    names.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_links_and_unlisted_pages_are_found() {
        let files = [
            (CONTENTS, "[A](x/a.md#whats---new) [web](https://x.example) `[code](no.md)`"),
            ("docs/x/a.md", "# What's `--new`?\n[ok](../b.md) [old](#old) ![gone](gone.svg)"),
            ("docs/b.md", ""),
        ];
        let mut faults = Vec::new();
        check(
            &files.map(|(path, text)| TextFile { path: path.into(), text: text.into() }),
            &mut faults,
        );
        assert_eq!(
            faults,
            [
                "docs/b.md: add it to docs/SUMMARY.md",
                "docs/x/a.md: dead link to docs/x/a.md#old",
                "docs/x/a.md: dead link to docs/x/gone.svg#",
            ]
        );
    }
}
