//! Checks that programs written against the released libraries still compile.
//!
//! `crates/xtask/api` lists each library's public items at the newest release. No item may disappear or change, and a type that
//! a program can build or match exhaustively may gain no field or variant. A trait may gain no required item. A new
//! type must be able to grow, unless `closed.txt` gives a reason.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::{XtaskResult, tree};

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
const LIBRARIES: [&str; 4] = ["core", "wire", "ipc", "client"];
/// The method table, which is the only released enum that may gain variants.
const METHOD_TABLE: &str = "messaging_ipc::methods::Method";
/// The table of calls whose rows may change, and which is therefore neither recorded nor checked.
const CURRENT_CALLS: &str = "messaging_ipc::current::";

const NO_PRIVATE_FIELD: &str = "no private field in ";

/// A library's public items, one a line.
type PublicApiListing = BTreeSet<String>;

pub(crate) fn check(folder: &Path) -> XtaskResult {
    let mut faults = Vec::new();
    let mut items = 0;
    let path = listing("closed");
    let reasons = std::fs::read_to_string(&path).map_err(|error| path_error(&path, error))?;
    for library in LIBRARIES {
        let path = listing(library);
        let released = std::fs::read_to_string(&path).map_err(|error| path_error(&path, error))?;
        let released: PublicApiListing = released.lines().map(str::to_owned).collect();
        let current = read(folder, library)?;
        faults.extend(breaking_changes(&released, &current));
        faults.extend(newly_closed(&released, &current, &reasons));
        items += released.len();
    }
    if faults.is_empty() {
        Ok(format!("all {items} released items are intact"))
    } else {
        Err(faults)
    }
}

pub(crate) fn record(folder: &Path) -> XtaskResult {
    for library in LIBRARIES {
        let text: String = read(folder, library)?.into_iter().map(|item| item + "\n").collect();
        let path = listing(library);
        std::fs::write(&path, text).map_err(|error| path_error(&path, error))?;
    }

    let path = listing("versions");
    let versions = std::fs::read_to_string(&path).map_err(|error| path_error(&path, error))?;
    if !versions.lines().any(|line| line == VERSION) {
        std::fs::write(&path, format!("{versions}{VERSION}\n"))
            .map_err(|error| path_error(&path, error))?;
    }
    Ok(format!("{} libraries recorded", LIBRARIES.len()))
}

fn listing(library: &str) -> PathBuf {
    tree::root().join(format!("crates/xtask/api/{library}.txt"))
}

fn path_error(path: &Path, error: impl std::fmt::Display) -> Vec<String> {
    vec![format!("{}: {error}", path.display())]
}

fn read(folder: &Path, library: &str) -> Result<PublicApiListing, Vec<String>> {
    let path = folder.join(format!("messaging_{library}.json"));
    let builder = public_api::Builder::from_rustdoc_json(&path)
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true);
    let items = builder.build().map_err(|error| path_error(&path, error))?;
    let mut api = PublicApiListing::new();
    let mut is_trait_impl = false;
    for item in items.items().map(ToString::to_string) {
        // A trait determines the items of its implementations, so listing those items would only
        // triple the size of the listing.
        let is_associated = ["pub fn ", "pub const ", "pub type ", "pub async fn "]
            .iter()
            .any(|prefix| item.starts_with(prefix));
        if !is_associated {
            is_trait_impl = item.starts_with("impl") && item.contains(" for ");
        }
        let is_method = item.split('(').next().is_some_and(|name| owner(name).is_some_and(is_type));
        if !(is_trait_impl && item.starts_with("pub fn ") && is_method) {
            api.insert(item);
        }
    }
    let json = std::fs::read(&path).map_err(|error| path_error(&path, error))?;
    let rustdoc = serde_json::from_slice(&json).map_err(|error| path_error(&path, error))?;
    api.extend(open_structs(&rustdoc));
    api.extend(required_items(&rustdoc));
    api.retain(|item| !item.contains(CURRENT_CALLS));
    Ok(api)
}

/// Names the structs without private fields, which `public_api` does not distinguish. Programs build these with a literal.
fn open_structs(rustdoc: &Value) -> Vec<String> {
    let items = rustdoc["index"].as_object().into_iter().flatten();
    let open = items.filter(|(_, item)| {
        item["inner"]["struct"]["kind"]["plain"]["has_stripped_fields"] == false
    });
    open.map(|(id, _)| format!("{NO_PRIVATE_FIELD}{}", path_of(rustdoc, id))).collect()
}

/// Lists for each trait the items without a default, which every implementation must have.
fn required_items(rustdoc: &Value) -> Vec<String> {
    let required_name = |id: &Value| {
        let item = &rustdoc["index"][id.to_string()];
        let inner = &item["inner"];
        let has_default = inner["function"]["has_body"] == true
            || !inner["assoc_const"]["value"].is_null()
            || !inner["assoc_type"]["type"].is_null();
        if has_default { None } else { item["name"].as_str() }
    };
    let line = |(id, item): (&String, &Value)| {
        let members = item["inner"]["trait"]["items"].as_array()?;
        let names: Vec<_> =
            members.iter().filter_map(required_name).collect::<BTreeSet<_>>().into_iter().collect();
        Some(format!("trait {} requires [{}]", path_of(rustdoc, id), names.join(", ")))
    };
    rustdoc["index"].as_object().into_iter().flatten().filter_map(line).collect()
}

/// Returns the path at which an item is defined.
fn path_of(rustdoc: &Value, id: &str) -> String {
    let segments = rustdoc["paths"][id]["path"].as_array().into_iter().flatten();
    segments.filter_map(Value::as_str).collect::<Vec<_>>().join("::")
}

/// Finds the new types that could never gain a field or variant, and that have no line
/// `PATH: REASON` in `reasons`.
fn newly_closed(
    released: &PublicApiListing,
    current: &PublicApiListing,
    reasons: &str,
) -> Vec<String> {
    let last = |path: &str| path.rsplit("::").next().map(str::to_owned);
    let literal = current.iter().filter_map(|item| last(item.strip_prefix(NO_PRIVATE_FIELD)?));
    let literal: BTreeSet<_> = literal.into_iter().collect();
    let has_members =
        |path: &str| current.iter().any(|line| line.starts_with(&format!("pub {path}::")));
    let has_reason =
        |path: &str| reasons.lines().any(|line| line.starts_with(&format!("{path}: ")));

    let closed =
        current.difference(released).filter_map(|item| match item.strip_prefix("pub enum ") {
            Some(rest) => Some(leading_path(rest)).filter(|path| has_members(path)),
            None => Some(leading_path(item.strip_prefix("pub struct ")?))
                .filter(|path| last(path).is_some_and(|name| literal.contains(&name))),
        });
    let fault =
        |path| format!("{path} cannot grow: mark it #[non_exhaustive], or list it in closed.txt");
    closed.filter(|path| !has_reason(path)).map(fault).collect()
}

/// Returns the path without its last segment.
fn owner(path: &str) -> Option<&str> {
    Some(path.rsplit_once("::")?.0)
}

fn is_type(path: &str) -> bool {
    path.rsplit("::").next().is_some_and(|name| name.starts_with(char::is_uppercase))
}

/// Returns the path at the start of a declaration.
fn leading_path(text: &str) -> &str {
    let end = text.find([' ', '(', '<']).unwrap_or(text.len());
    text.get(..end).unwrap_or(text).trim_end_matches(':')
}

fn breaking_changes(released: &PublicApiListing, current: &PublicApiListing) -> Vec<String> {
    let is_now_const =
        |item: &&String| current.contains(&item.replacen("pub fn ", "pub const fn ", 1));
    let gone = released.difference(current).filter(|item| !is_now_const(item));
    let mut faults: Vec<String> = gone.map(|item| format!("removed or changed: {item}")).collect();
    // A `#[non_exhaustive]` line starts with the attribute, so it is not among these.
    let exhaustive: BTreeSet<&str> = released
        .iter()
        .filter_map(|item| {
            ["pub struct ", "pub enum ", "pub "].iter().find_map(|start| item.strip_prefix(start))
        })
        .map(leading_path)
        .filter(|path| is_type(path) && *path != METHOD_TABLE)
        .collect();
    for item in current.difference(released) {
        let member =
            item.trim_start_matches("#[non_exhaustive] ").strip_prefix("pub ").map(leading_path);
        if member.and_then(owner).is_some_and(|owner| exhaustive.contains(owner)) {
            faults.push(format!("added to a released type: {item}"));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASED: [&str; 8] = [
        "pub struct c::Open<T>",
        "pub c::Open::a: u8",
        "no private field in c::Open",
        "pub enum c::Kind",
        "pub c::Kind::One",
        "#[non_exhaustive] pub enum c::Growing",
        "pub enum messaging_ipc::methods::Method",
        "pub fn c::f(u8)",
    ];

    fn count(removed: &str, added: &str) -> usize {
        let current = RELEASED.into_iter().filter(|item| *item != removed).chain([added]);
        breaking_changes(&RELEASED.map(str::to_owned).into(), &current.map(str::to_owned).collect())
            .len()
    }

    #[test]
    fn a_removal_or_a_new_member_of_an_exhaustive_type_is_a_break() {
        for removed in RELEASED {
            assert_eq!(count(removed, "pub fn c::f(u16)"), 1, "{removed}");
        }
        for added in
            ["pub c::Open::b: c::Kind", "pub c::Kind::Two(u8)", "pub c::Kind::One::field: u8"]
        {
            assert_eq!(count("", added), 1, "{added}");
        }
    }

    #[test]
    fn a_new_required_item_of_a_trait_changes_its_line_and_a_provided_one_does_not() {
        let line = |items: &[u8]| {
            required_items(&serde_json::json!({
                "paths": {"0": {"path": ["c", "T"]}},
                "index": {
                    "0": {"inner": {"trait": {"items": items}}},
                    "1": {"name": "provided", "inner": {"function": {"has_body": true}}},
                    "2": {"name": "method", "inner": {"function": {"has_body": false}}},
                    "3": {"name": "Type", "inner": {"assoc_type": {"type": null}}},
                },
            }))
        };
        assert_eq!(line(&[]), line(&[1]));
        assert_eq!(line(&[1, 2, 3]), ["trait c::T requires [Type, method]"]);
    }

    #[test]
    fn a_new_closed_type_needs_a_reason() {
        for (added, reasons, faults) in [
            (&["pub struct c::New", "no private field in c::inner::New"][..], "", 1),
            (&["pub struct c::New", "no private field in c::New"], "c::New: a pair", 0),
            (&["pub struct c::New"], "", 0),
            (&["#[non_exhaustive] pub struct c::New", "no private field in c::New"], "", 0),
            (&["pub enum c::New", "pub c::New::One"], "", 1),
            (&["pub enum c::Marker"], "", 0),
        ] {
            let current = RELEASED.iter().chain(added).map(|line| (*line).to_owned()).collect();
            let found = newly_closed(&RELEASED.map(str::to_owned).into(), &current, reasons);
            assert_eq!(found.len(), faults, "{added:?}");
        }
    }

    #[test]
    fn new_items_and_growing_types_are_not_breaking_changes() {
        for added in [
            "pub struct c::New",
            "pub fn c::Open<T>::new() -> Self",
            "pub const c::Kind::ALL: u8",
            "pub c::Growing::Two",
            "pub messaging_ipc::methods::Method::Later",
        ] {
            assert_eq!(count("", added), 0, "{added}");
        }
        assert_eq!(count("pub fn c::f(u8)", "pub const fn c::f(u8)"), 0);
    }
}
