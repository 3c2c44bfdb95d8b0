//! Finds the passwords in JSON, YAML, TOML, INI, XML and similar files of settings.
//! Spec: §11 "Workers"
//!
//! It reads the value after each telling name, and parses no format, because the text may be only
//! the edited lines of a file. These formats also hold ordinary data, such as translations and
//! checksums, so fewer names and values count than in an `.env` file.

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::names::{self, ends_with_any, has};
use super::passwords::find_in_addresses;
use super::values::{is_distinctive, is_key_file, is_mixed_alphanumeric, looks_random};
use crate::input;

/// The longest text that is searched for within lines.
pub const MOST_PART_BYTES: usize = 1_000;
/// The endings of files, which also count before another one, as in `db.json.bak`.
const FORMATS: &str = "cfg cnf conf hcl ini json json5 jsonc npmrc pgpass \
    properties pypirc s3cfg terraformrc tfstate tfvars toml xml yaml yarnrc yml";
/// The ends of the names that hold a secret in these files, besides those that do so anywhere.
const SECRET_ENDINGS: &str = "auth pass pwd";
/// The ends of the names of lists of secrets.
const LIST_ENDINGS: &str = "apikeys passwords tokens";
/// The ends of names that say where a secret is, or how it is checked.
const DESCRIPTION_ENDINGS: &str =
    "algorithm arn dir encoder encryption file id name path ref uri url";
const REFERENCE_STARTS: &[&str] =
    &["${", "$(", "{{", "%(", "data.", "env(", "env.", "local.", "module.", "process.env.", "var."];
const PLACEHOLDER_WORDS: &[&str] =
    &["change", "changeme", "example", "placeholder", "replace", "your"];
const FIELD_ENDS: &str = ",;&}\"'";
const QUOTES: [char; 2] = ['"', '\''];
const BLANKS: [char; 2] = [' ', '\t'];

/// Whether a file has one of these formats, judging by its name.
#[must_use]
pub fn is_settings_file(path: &str) -> bool {
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path).to_lowercase();
    let mut endings = name.trim_end_matches('~').split('.').skip(1);
    ends_with_any(&name, "config credentials netrc secrets")
        || endings.any(|ending| has(FORMATS, ending))
}

/// Decodes a file for a search. The end of a file in UTF-16 is also read as UTF-8, because a shell may have appended it.
#[must_use]
pub fn searchable_text(bytes: &[u8]) -> String {
    let (text, _) = input::lossy_text(bytes);
    match bytes.iter().rposition(|byte| *byte == 0) {
        Some(last_nul) if input::has_byte_order_mark(bytes) => {
            format!("{text}\n{}", String::from_utf8_lossy(bytes.split_at(last_nul + 1).1))
        }
        _ => text.into_owned(),
    }
}

/// Returns the passwords of a file, each as it is written and without its escapes.
#[must_use]
pub fn passwords_in_settings(path: &str, bytes: &[u8]) -> BTreeSet<String> {
    let text = searchable_text(bytes);
    // A later piece of a large file in UTF-16 has no byte-order mark.
    let text = text.replace('\r', "\n").replace('\0', "");
    let mut values = find_in_addresses(&text);

    let ends_name = |character: char| !character.is_alphanumeric() && !"_-.".contains(character);
    let mut start = 0;
    for (end, separator) in text.match_indices(ends_name) {
        let name = text[start..end].to_lowercase().replace(['_', '-', '.'], "");
        let rest = &text[end..text.floor_char_boundary(end + MOST_PART_BYTES)];
        start = end + separator.len();

        if rest.starts_with("://") {
            continue;
        }
        if names::is_secret(&name) || ends_with_any(&name, SECRET_ENDINGS) {
            values.extend(values_after_name(rest));
        } else if ends_with_any(&name, LIST_ENDINGS) {
            values.extend(values_below_name(rest).filter(|value| is_mixed_alphanumeric(value)));
        } else if has_password_inside(&name) {
            values.extend(
                values_after_name(rest).into_iter().filter(|value| is_mixed_alphanumeric(value)),
            );
        } else if name.ends_with("key") {
            values.extend(values_after_name(rest).into_iter().filter(|value| looks_random(value)));
        }
    }
    if path.contains("pgpass") {
        values.extend(text.lines().filter_map(|line| line.splitn(5, ':').nth(4)));
    }

    values.retain(|value| is_password(value));
    values.into_iter().flat_map(|value| [value.to_owned(), unescape(value)]).collect()
}

/// Whether a name such as `db_password_prod` has the telling word before its end.
fn has_password_inside(name: &str) -> bool {
    ["passwd", "password", "secret"].iter().any(|word| name.contains(word))
        && !ends_with_any(name, DESCRIPTION_ENDINGS)
}

/// Returns the values in the indented block that follows a name.
fn values_below_name(text: &str) -> impl Iterator<Item = &str> {
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let opens_block =
        before_any(text, "\n").trim_matches(|sign| "\"' \t:={[".contains(sign)).is_empty();
    let lines = text.lines().skip(1).filter(move |line| opens_block && !line.trim().is_empty());
    let depth = lines.clone().next().map_or(0, indentation).max(1);

    lines.take_while(move |line| indentation(line) >= depth).map(|line| {
        let value = line.split_once([':', '=']).map_or(line, |(_, value)| value);
        let value = value.trim_start_matches([' ', '\t', '-']);
        quoted(value).unwrap_or_else(|| before_any(value, " \t,"))
    })
}

/// Returns the value that follows a name. Without quotes, it may end in one of several places.
fn values_after_name(text: &str) -> Vec<&str> {
    // Kubernetes, Terraform and .NET have the value in a field of its own.
    let next_field = text.trim_start_matches([' ', '\t', '\n', '"', '\'', ',', ':', '{']);
    let text = next_field.strip_prefix("value").unwrap_or(text);

    let text = text.trim_start_matches(QUOTES);
    let after_blanks = text.trim_start_matches(BLANKS);
    let Some(value) = after_blanks.strip_prefix([':', '=', '>']) else {
        // `.netrc` and `redis.conf` have no sign, but neither has a sentence.
        let word = quoted(after_blanks).unwrap_or_else(|| before_any(after_blanks, " \t\n"));
        return Vec::from_iter(
            (text.starts_with(BLANKS) && is_mixed_alphanumeric(word)).then_some(word),
        );
    };
    if after_blanks.starts_with('>') {
        return vec![before_any(value, "<").trim()];
    }

    let mut value = value.trim_start_matches(BLANKS);
    if after_blanks.starts_with(':') {
        value = skip_yaml_marks(value);
    }
    if let Some(value) = quoted(value) {
        return vec![value];
    }

    let line = before_any(value, "\n");
    let line = line.split(" #").next().unwrap_or(line).trim_end();
    let word = before_any(line, " \t");
    if word.ends_with(':') || word == "-" || word.starts_with(['{', '[']) {
        return Vec::new();
    }

    let mut values = vec![before_any(line, FIELD_ENDS).trim_end()];
    // The punctuation may be a part of the password, whose start is then too short to search for.
    let start = before_any(word, FIELD_ENDS);
    let word = if is_distinctive(start) { start } else { word.trim_end_matches([',', '"', '}']) };
    values.extend(is_mixed_alphanumeric(word).then_some(word));
    values
}

/// Skips an anchor, a tag or the start of a block, and the line break before a value.
fn skip_yaml_marks(value: &str) -> &str {
    let word = before_any(value, " \t\n");
    let is_mark = word.starts_with(['&', '|', '>']) || word.starts_with("!!");
    let value = if is_mark { &value[word.len()..] } else { value }.trim_start();
    if value.starts_with("# ") { "" } else { value }
}

/// Returns the text between the quotes that start `text`.
fn quoted(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|first| QUOTES.contains(first))?;
    if let Some(rest) = text.strip_prefix("\"\"\"") {
        return rest.split("\"\"\"").next().map(str::trim);
    }

    let mut characters = before_any(text, "\n").char_indices().skip(1).peekable();
    while let Some((at, character)) = characters.next() {
        if character == '\\' && quote == '"' {
            characters.next();
        } else if character == quote && characters.next_if(|(_, next)| *next == quote).is_none() {
            return Some(&text[1..at]);
        }
    }
    None
}

fn before_any<'a>(text: &'a str, ends: &str) -> &'a str {
    text.split(|character| ends.contains(character)).next().unwrap_or(text)
}

fn unescape(value: &str) -> String {
    let value = serde_json::from_str(&format!("\"{value}\"")).unwrap_or_else(|_| value.to_owned());
    value.replace("''", "'").replace("&lt;", "<").replace("&amp;", "&")
}

fn is_password(value: &str) -> bool {
    let is_variable =
        value.contains('_') && value.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'_' | b'$'));
    let is_reference = REFERENCE_STARTS.iter().any(|start| value.starts_with(start));
    let is_location = is_key_file(value) || value.contains("://") || value.starts_with("/run/");

    // As in `"next-auth": "^5.0.0-beta.4"` and `"password": "Forgot it?"`.
    let mut numbers = value.trim_start_matches(['^', '~', '>', '=']).split('.').take(2);
    let is_version = numbers.all(|number| number.parse::<u16>().is_ok());
    let is_prose = !value.contains(|character: char| character.is_ascii_digit())
        && !value.starts_with(|first: char| first.is_ascii_lowercase())
        && (value.contains(' ') || !value.is_ascii());

    let lowercase = value.to_lowercase();
    let is_placeholder = (value.starts_with('<') && value.ends_with('>'))
        || lowercase.trim_matches(['x', '*']).is_empty()
        || lowercase.split([' ', '-', '_']).any(|word| PLACEHOLDER_WORDS.contains(&word));

    is_distinctive(value)
        && !(is_variable || is_reference || is_location || is_version || is_prose || is_placeholder)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `§` stands for the value.
    const FILES: &[(&str, &str)] = &[
        ("db.json", "{\n  \"db\": {\n    \"NAME\": \"§\",\n    \"port\": 5432\n  }\n}\n"),
        ("db.json.bak", r#"{"user":"shop","NAME":"§","host":"db1.internal"}"#),
        ("DB.JSON", "{\"NAME\" :\n\t\"§\"}"),
        ("db.json5", "{ NAME: '§', // live\n}"),
        ("appsettings.json", r#"{"Db": "Server=db;NAME=§;Pooling=true"}"#),
        ("db.yml", "auth:\n  user: shop2024\n  NAME: § # live\n"),
        ("db.yml", "db: {NAME: §, user: shop}"),
        ("db.yml", "NAME: >-\n  §\nuser: shop\n"),
        ("db.yml", "# NAME: &shared '§'\n"),
        ("db.yml", "url: postgres://shop:§@db/shop\nmail: a@example.org\n"),
        ("compose.override.yaml", "environment:\n  - \"NAME=§\"\n"),
        ("pod.yaml", "- name: NAME\n  value: §\n"),
        ("prod.auto.tfvars", "region = \"us-east-1\"\nNAME   = \"§\" // live\n"),
        ("terraform.tfstate", "\"NAME\": {\n  \"value\": \"§\"\n}"),
        ("web/.npmrc", "//registry.example/:_NAME=§\nalways-auth=true\n"),
        ("secrets.toml", "db = { NAME = \"\"\"§\"\"\" }"),
        (".aws/credentials", "[default]\ntoken =\nregion=us-east-1\nNAME = § ; live\n"),
        ("local.properties", "shop.NAME=§"),
        ("settings.xml", "<server><NAME>§</NAME></server>"),
        ("Web.config", "<add key=\"NAME\" value=\"§\" />"),
        (".netrc", "machine db login shop NAME §\n"),
        (".pgpass", "db:5432:*:shop:§\n"),
    ];

    fn saved_forms(text: &str) -> [Vec<u8>; 6] {
        let marked = format!("\u{feff}{text}");
        [
            [b"\xff\xfe#\0\n\0", text.as_bytes()].concat(),
            text.into(),
            text.replace('\n', "\r\n").into(),
            text.replace('\n', "\r").into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.into(),
        ]
    }

    #[test]
    fn a_password_is_found_under_a_name_that_only_contains_the_word_or_names_its_list() {
        let lists = [
            "passwords:\n  admin: §\n  guest: none\nhost: db1a2b3c\n",
            "db:\n  api_keys:\n    - §\n  host: db1a2b3c\n",
            "{\n  \"tokens\": {\n    \"ci\": \"§\"\n  },\n  \"host\": \"db1a2b3c\"\n}",
        ];
        let files = FILES.iter().copied().chain(lists.map(|text| ("db.yml", text)));
        for (path, template) in files {
            for name in ["db_password_prod", "SECRET_2", "passwdOld"] {
                let text = template.replace("NAME", name).replace('§', "Yk29vbnQ1zzT");
                for bytes in saved_forms(&text) {
                    let found = passwords_in_settings(path, &bytes);
                    assert!(
                        found.contains("Yk29vbnQ1zzT") && !found.contains("db1a2b3c"),
                        "{text}: {found:?}"
                    );
                }
            }
        }
        assert!(
            passwords_in_settings(
                "pod.yaml",
                b"secretName: shop2024tls\npassword_file: run2secrets\n"
            )
            .is_empty()
        );
    }

    #[test]
    fn a_password_is_found_in_every_format_however_it_was_saved() {
        for (path, template) in FILES {
            assert!(is_settings_file(path), "{path}");
            for name in ["password", "DB_PASS", "authToken", "client-secret", "api_key"] {
                for password in ["hunter22", "größer#22!", "p@ss:w0rd", "c2hvcDpodW50ZXI="] {
                    let text = template.replace("NAME", name).replace('§', password);
                    for bytes in saved_forms(&text) {
                        let found = passwords_in_settings(path, &bytes);
                        assert!(found.contains(password), "{text}: {found:?}");
                        assert!(
                            found.iter().all(|one| one.contains(password)),
                            "{text}: {found:?}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn an_ordinary_value_is_no_password_in_any_format() {
        for (path, template) in FILES {
            for (name, value) in [
                ("password", "postgres"),
                ("password", "${DB_PASSWORD_2}"),
                ("password", "var.db_password"),
                ("password", "Forgot the password?"),
                ("api_key", "your-api-key-here"),
                ("private_key", "certs/server1.pem"),
                ("next-auth", "^5.0.0-beta.4"),
            ] {
                let text = template.replace("NAME", name).replace('§', value);
                assert_eq!(passwords_in_settings(path, text.as_bytes()), BTreeSet::new(), "{text}");
            }
        }

        let data =
            br#"{"key": "checkout.title", "author": "shop2024", "sha": "9c1e7a4d4e9ba6c50d1f"}"#;
        assert_eq!(passwords_in_settings("data.json", data), BTreeSet::new());
    }

    #[test]
    fn a_password_is_found_with_blanks_and_without_its_escapes() {
        for (text, password) in [
            (r#""password": "a\"b\u0026c\\22""#, r#"a"b&c\22"#),
            ("password: 'it''s-22'", "it's-22"),
            ("password: a,b&c;22", "a,b&c;22"),
            ("<password>salt&amp;22</password>", "salt&22"),
            ("password: correct horse battery", "correct horse battery"),
            ("maps_key: 9fK2mQ7xT4bN8cV1zR5d", "9fK2mQ7xT4bN8cV1zR5d"),
        ] {
            assert!(passwords_in_settings("db.conf", text.as_bytes()).contains(password), "{text}");
        }
    }
}
