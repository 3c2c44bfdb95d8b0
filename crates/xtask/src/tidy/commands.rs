//! Checks that the commands of `cli` stay independent of each other and of what runs them.
//!
//! A command may name only another's top-level `…Args` type, and never in a circle. Tests are exempt.

use std::collections::BTreeSet;

use super::layers::references;
use crate::tree::TextFile;
use crate::tree::is_test;

/// The modules that know all commands.
const ABOVE_COMMANDS: [&str; 6] = ["lib", "program", "routing", "args", "usage", "commands"];

pub(super) fn check(files: &[TextFile], faults: &mut Vec<String>) {
    let mut calls = BTreeSet::new();
    for file in files.iter().filter(|file| !is_test(&file.path)) {
        let module = file.path.strip_prefix("cli/src/").and_then(|rest| rest.strip_suffix(".rs"));
        let Some(module) = module.filter(|name| !ABOVE_COMMANDS.contains(name)) else { continue };
        let module: Vec<_> = module.split('/').collect();

        let code = file.text.split("mod tests {").next().unwrap_or_default();
        // A visibility names a module without using it.
        let code = code.replace("pub(in crate::commands)", "");

        for item in references(&with_absolute_paths(&code, &module)) {
            let target: Vec<_> = item.split("::").collect();
            match (&module[..], &target[..]) {
                (["commands", own, ..], ["commands", other, ..]) if own == other => {}
                (["commands", own, ..], ["commands", other, name, ..])
                    if name.ends_with("Args") =>
                {
                    calls.insert((own.to_string(), other.to_string()));
                }
                (_, [top, ..]) if ABOVE_COMMANDS.contains(top) => faults.push(format!(
                    "{}: move `{item}` to a module below the commands, or pass it in",
                    file.path
                )),
                _ => {}
            }
        }
    }

    for (caller, callee) in circular_calls(calls) {
        faults.push(format!("cli/src/commands/{caller}.rs: running `{callee}` leads to a circle"));
    }
}

/// Rewrites the `super::` paths of `module` to start at `crate::`.
fn with_absolute_paths(code: &str, module: &[&str]) -> String {
    let mut code = code.to_owned();
    let mut ancestor = "crate::".to_owned();
    for (depth, name) in module.iter().enumerate() {
        code = code.replace(&"super::".repeat(module.len() - depth), &ancestor);
        ancestor = format!("{ancestor}{name}::");
    }
    code
}

/// Drops the calls of commands that call nothing, until only those that lead to a circle remain.
fn circular_calls(mut calls: BTreeSet<(String, String)>) -> BTreeSet<(String, String)> {
    for _ in 0..calls.len() {
        let callers: BTreeSet<_> = calls.iter().map(|(caller, _)| caller.clone()).collect();
        calls.retain(|(_, callee)| callers.contains(callee));
    }
    calls
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_faults(modules: &[(&str, &str)]) -> usize {
        let files = modules.iter().map(|(module, code)| TextFile {
            path: format!("cli/src/{module}.rs"),
            text: code.to_string(),
        });
        let mut faults = Vec::new();
        check(&files.collect::<Vec<_>>(), &mut faults);
        faults.len()
    }

    #[test]
    fn only_the_arguments_of_another_command_may_be_named() {
        for (module, code, expected) in [
            ("commands/a", "use super::b::BArgs;", 0),
            ("commands/a/inner", "use super::helper;", 0),
            ("commands/a", "pub(in crate::commands) fn run() {}", 0),
            ("commands/a", "pub(crate) mod tests { use super::*; }", 0),
            ("program", "use crate::commands::CliCommand;", 0),
            ("commands/a", "use super::b::{BArgs, helper};", 1),
            ("commands/a", "use super::b; b::inner::InnerArgs::new()", 1),
            ("commands/a/inner", "super::super::b::helper()", 1),
            ("commands/a", "use crate::{context, program};", 1),
            ("sending", "use crate::commands::b::BArgs;", 1),
        ] {
            assert_eq!(count_faults(&[(module, code)]), expected, "{module}: {code}");
        }
    }

    #[test]
    fn commands_may_form_a_chain_but_no_circle() {
        let modules = [
            ("commands/a", "use super::b::BArgs;"),
            ("commands/b", "use super::c::CArgs;"),
            ("commands/c", "use super::a::AArgs;"),
        ];
        assert_eq!(count_faults(&modules[..2]), 0);
        assert_eq!(count_faults(&modules), 3);
    }
}
