//! Pins the columns of all piped output, because scripts read them by position.
//!
//! The test reads this crate's source, so it also finds a table that no other test prints.

use std::fs;
use std::path::Path;

/// One line for each table: its file, then its columns. `?` marks a column that is left out when no
/// row has a value for it. A row that is built without `OutputTable` is listed by its cells' expressions.
///
/// Add a column only at the end of its line. Never remove, rename or move one.
const PINNED: &str = include_str!("piped.txt");

/// Returns the text between the first `start` and the next `end`.
fn text_between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start} in {text}"));
    rest.split_once(end).unwrap_or_else(|| panic!("no {end} in {rest}")).0
}

/// Returns the uppercase string literals in `code`, of which there must be some.
fn column_names(code: &str) -> Vec<&str> {
    let literals = code.split('"').skip(1).step_by(2);
    let names: Vec<_> =
        literals.filter(|literal| literal.starts_with(char::is_uppercase)).collect();
    assert!(!names.is_empty(), "name the columns with literals: {code}");
    names
}

/// Returns the names that a call of `add_optional_column` adds: a literal, or those of the constant that the
/// enclosing loop reads.
fn optional_column_names<'a>(before: &'a str, call: &'a str) -> Vec<&'a str> {
    let argument = text_between(call, "(", ",");
    if argument.contains('"') {
        return column_names(argument);
    }

    let loop_start = before.rfind(&format!("for ({argument},")).expect("a loop over a constant");
    let constant = text_between(&before[loop_start..], " in ", " {");
    column_names(text_between(before, &format!("const {constant}:"), "];"))
}

/// Lists the tables in `code`, and the rows that it separates with tabs itself.
fn find_tables(code: &str) -> Vec<String> {
    let table_markers = ["Table::new", ".add_optional_column(", r"\t"];
    let mut marker_matches: Vec<_> =
        table_markers.iter().flat_map(|mark| code.match_indices(mark)).collect();
    marker_matches.sort_unstable();

    let mut tables = Vec::new();
    let mut rows = Vec::new();
    for (at, mark) in marker_matches {
        let (before, rest) = code.split_at(at);
        match mark {
            "Table::new" => {
                assert!(
                    text_between(rest, "(", "[").trim() == "&",
                    "list the columns in place: {rest}"
                );
                tables.push(column_names(text_between(rest, "[", "]")).join(", "));
            }
            ".add_optional_column(" => {
                let table = tables.last_mut().expect("a table in the same file");
                table.extend(
                    optional_column_names(before, rest).iter().map(|name| format!(", {name}?")),
                );
            }
            _ if before.ends_with(".join(\"") => {
                let cells_offset = before.rfind("let cells = [").expect("an array named `cells`");
                rows.push(
                    text_between(&before[cells_offset..], "[", "];")
                        .trim_matches([' ', ','])
                        .to_owned(),
                );
            }
            _ => {
                rows.push(text_between(&code[before.rfind('"').unwrap()..], "\"", "\"").to_owned())
            }
        }
    }

    rows.dedup();
    [tables, rows].concat()
}

/// Adds a line for each table in the files under `path`.
fn collect_tables(root: &Path, path: &Path, lines: &mut Vec<String>) {
    if path.is_dir() {
        let mut entries: Vec<_> =
            fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect();
        entries.sort();
        for entry in &entries {
            collect_tables(root, entry, lines);
        }
        return;
    }

    let name = path.strip_prefix(root).unwrap().to_str().unwrap().replace('\\', "/");
    if !name.ends_with(".rs")
        || ["terminal/render/table.rs", "terminal/render/table/piped.rs"].contains(&&*name)
    {
        return;
    }

    let text = fs::read_to_string(path).unwrap();
    let code = text.split("mod tests {").next().unwrap();
    let code = code.split_whitespace().collect::<Vec<_>>().join(" ");
    lines.extend(find_tables(&code).iter().map(|table| format!("{name}: {table}")));
}

#[test]
fn every_piped_table_keeps_its_columns() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut actual_tables = Vec::new();
    collect_tables(&root, &root, &mut actual_tables);

    let expected_tables: Vec<_> = PINNED.lines().collect();
    let gone =
        expected_tables.iter().filter(|line| !actual_tables.iter().any(|other| other == *line));
    let new = actual_tables.iter().filter(|line| !expected_tables.contains(&line.as_str()));
    let removed_lines: String = gone.map(|line| format!("- {line}\n")).collect();
    let added_lines: String = new.map(|line| format!("+ {line}\n")).collect();
    assert!(
        actual_tables == expected_tables,
        "Piped columns may only be added at the end. If so, update piped.txt:\n{removed_lines}{added_lines}"
    );
}
