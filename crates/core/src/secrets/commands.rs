//! Finds passwords by their place in a command, because they have no format of their own.
//! Spec: §11 "Handoffs"
//!
//! It knows assignments such as `PGPASSWORD=…`, options such as `--password …`, headers, fields, SQL, and the short
//! options of common clients. It guards against accidents, and parses no shell.

use alloc::vec::Vec;

use super::PasswordSource;
use super::names::{self, ends_with_any, has};

/// The ends of the names that hold a secret in a command, besides those that do so anywhere.
const NAME_ENDINGS: &str = "authorization cookie credential credentials";
/// The same for words that count only after punctuation or alone, unlike those in `bypass` and `monkey`.
const LAST_WORDS: &str = "auth key pass pin pw pwd";
/// The names that such a word does not make secret.
const ORDINARY_NAMES: &str = "key pin pwd";
/// The words between `Authorization:` and its secret.
const SCHEMES: [&str; 4] = ["basic ", "bearer ", "digest ", "token "];
/// The options that take a password, after one of these words. `-p*` has its value attached.
const OPTIONS: [(&str, &str); 8] = [
    ("7z 7za mariadb mariadb-dump mysql mysqladmin mysqldump mysqlimport rar unrar", "-p*"),
    ("cqlsh login mongo mongodump mongorestore mongosh sshpass", "-p"),
    ("bcp ipmitool mosquitto_pub mosquitto_sub sqlcmd unzip zip", "-P"),
    ("ldapadd ldapmodify ldapsearch ldapwhoami", "-w"),
    ("redis-cli valkey-cli http https", "-a"),
    ("curl", "-u -U --user --proxy-user"),
    ("smbclient", "-U"),
    ("openssl", "-k -passin -passout"),
];
/// The signs that a command reads a password from what `echo` prints.
const READS_INPUT: [&str; 6] =
    ["-stdin", "--with-token", "chpasswd", "--passphrase-fd", "sudo -S", "secret-tool"];
/// The length of the longest value, which keeps the cost linear.
const VALUE_BYTES: usize = 4_096;

pub(super) fn find(text: &str, source: PasswordSource) -> Vec<&str> {
    let is_name_part = |sign: char| sign.is_alphanumeric() || "_-.".contains(sign);
    let mut found = Vec::new();
    for line in text.split_inclusive('\n') {
        let reads_input = line.contains('|') && READS_INPUT.iter().any(|sign| line.contains(sign));
        let mut options = "";
        let mut previous = "";
        let mut rest = line;
        loop {
            rest = rest.trim_start_matches(|sign| !is_name_part(sign));
            let (word, after) =
                rest.split_at(rest.find(|sign| !is_name_part(sign)).unwrap_or(rest.len()));
            if word.is_empty() {
                break;
            }

            let start = if has(options, "-p*") && word.starts_with("-p") {
                rest.get(2..)
            } else if has(options, word) || (reads_input && has("echo printf", word)) {
                Some(after.trim_start_matches([' ', '=']).trim_start_matches("-n "))
            } else {
                start_after_name(previous, word, after)
            };
            let listed = OPTIONS.iter().find(|(programs, _)| has(programs, word));
            options = listed.map_or(options, |(_, options)| options);
            previous = word;
            rest = after;

            let Some((value, after_value, is_quoted)) = start.map(read_value) else { continue };
            let is_variable = word.len() > 2
                && !word.contains(char::is_lowercase)
                && after.strip_prefix('=').is_some_and(|value| !value.starts_with(' '));
            let counts = source == PasswordSource::Command
                || is_variable
                || looks_like_password(value, is_quoted);
            if counts && !is_reference(value) {
                found.push(value);
                rest = after_value;
            }
        }
    }
    found
}

/// Returns the text from the start of a secret's value, if `name` is that of a secret.
fn start_after_name<'a>(previous: &str, name: &str, after: &'a str) -> Option<&'a str> {
    let is_sql = name.eq_ignore_ascii_case("by") && previous.eq_ignore_ascii_case("identified");
    if !is_sql && !is_secret_name(name) {
        return None;
    }

    let after_name = after.trim_start_matches(['"', '\'', '\\', ']']).trim_start_matches(' ');
    if let Some(value) = after_name.strip_prefix(['=', ':']) {
        // `TOKEN= make` has no value, and `token::next` and `token == next` assign none.
        let is_empty = after.starts_with("= ");
        let value = value.trim_start_matches(' ');
        let has_scheme = |scheme: &&str| {
            value.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme))
        };
        let value = value.get(SCHEMES.into_iter().find(has_scheme).map_or(0, str::len)..)?;
        return (!is_empty && !value.starts_with([':', '='])).then_some(value);
    }

    let value = after.strip_prefix(' ')?.trim_start_matches(' ');
    let is_option = name.starts_with('-') && !name.starts_with("--no-");
    let is_statement =
        value.starts_with(['\'', '"', '\\']) && (is_sql || name.eq_ignore_ascii_case("password"));
    let is_setting = has("config set setenv setx", previous);
    ((is_option || is_statement || is_setting) && !value.starts_with('-')).then_some(value)
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let name = name.trim_end_matches(|sign: char| sign.is_ascii_digit() || sign == '_');
    let last = name.rsplit(['_', '-', '.']).next().unwrap_or_default();
    names::is_secret(name)
        || ends_with_any(name, NAME_ENDINGS)
        || (has(LAST_WORDS, last) && !has(ORDINARY_NAMES, name.trim_start_matches(['_', '-', '.'])))
}

/// Splits a value from the text after it, and says whether it has quotes.
fn read_value(text: &str) -> (&str, &str, bool) {
    let quote = ["\\\"", "\"", "'", "$'"].into_iter().find(|quote| text.starts_with(quote));
    let text = text.get(quote.map_or(0, str::len)..).unwrap_or_default();
    let closing = quote.map(|quote| quote.trim_start_matches('$'));

    let mut is_escaped = false;
    let mut is_end = |&(at, sign): &(usize, char)| {
        let rest = text.get(at..).unwrap_or_default();
        let ends = match closing {
            Some(closing) => rest.starts_with(closing),
            None => sign.is_whitespace() || "\"'`;&|".contains(sign),
        };
        let ends = (ends && !is_escaped) || sign == '\n' || at >= VALUE_BYTES;
        is_escaped = sign == '\\' && !is_escaped;
        ends
    };
    let end = text.char_indices().find(&mut is_end).map_or(text.len(), |(at, _)| at);
    let (value, after) = text.split_at(end);
    (value, after, quote.is_some())
}

/// Whether a value only says where the password is, as `$PASSWORD` does.
fn is_reference(value: &str) -> bool {
    let is_variable = value.strip_prefix('$').is_some_and(|name| {
        name.starts_with(['(', '{'])
            || name.chars().all(|sign| sign.is_ascii_alphanumeric() || sign == '_')
    });
    value.is_empty()
        || is_variable
        || ["[redacted", "{{", "<"].iter().any(|start| value.starts_with(start))
}

fn looks_like_password(value: &str, is_quoted: bool) -> bool {
    let has_digit = value.contains(|sign: char| sign.is_ascii_digit());
    let is_code = value.contains(['(', '[', '<']) || value.contains("::");
    value.len() >= 6
        && if is_quoted { has_digit || !value.contains(' ') } else { has_digit && !is_code }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use crate::secrets::PasswordSource::{Command, Text};
    use crate::secrets::passwords::MARK;
    use crate::secrets::{find_passwords, redact_passwords};

    /// `§` stands for the password.
    const COMMANDS: &[&str] = &[
        "PGPASSWORD=§ psql -h db",
        "cd a && export MYSQL_PWD=§; make",
        "docker run -e DB_PASSWORD_PROD=§ -e PORT=80 shop",
        "ssh db \"STRIPE_KEY=§ ./charge\"",
        "$env:API_TOKEN = \"§\"",
        "psql 'host=db password=§ user=shop'",
        "java -Dspring.datasource.password=§ -jar a.jar",
        "vault login --token § --no-print",
        "keytool -storepass § -list",
        "mysql -u root -p§ shop",
        "sshpass -p § ssh db",
        "docker login -u ada -p §",
        "redis-cli -h db -a § ping",
        "curl -u § https://shop.example",
        "curl -H 'Authorization: Basic §' https://shop.example",
        "curl -H \"X-Api-Key: §\" https://shop.example",
        "curl -d '{\"user\": \"ada\", \"password\": \"§\"}' https://shop.example",
        "curl -d \"{\\\"password\\\":\\\"§\\\"}\" https://shop.example",
        "psql -c \"ALTER USER shop PASSWORD '§'\"",
        "mysql -e \"CREATE USER shop IDENTIFIED BY '§'\"",
        "echo § | docker login --password-stdin",
        "aws configure set aws_secret_access_key §",
        "openssl enc -d -k § -in a",
    ];

    #[test]
    fn command_loses_its_password_and_nothing_else() {
        for command in COMMANDS {
            for (password, source) in
                [("swordfish", Command), ("größer#22!", Command), ("hunter22", Text)]
            {
                let redacted = redact_passwords(&command.replace('§', password), source);
                assert_eq!(redacted, command.replace('§', MARK));
                assert_eq!(redact_passwords(&redacted, source), redacted);
            }
        }
        for (quote, password) in [("'", "a b;c\"d"), ("\"", "a \\\" b'"), ("", "a\\ b")] {
            let command = format!("PGPASSWORD={quote}{password}{quote} psql");
            assert_eq!(find_passwords(&command, Text), [password]);
        }
    }

    #[test]
    fn ordinary_command_and_code_stay() {
        for command in [
            "PGPASSWORD=$PASSWORD psql -p 5432 --no-password shop",
            "TOKEN=\"$(cat token)\" TOKEN= make",
            "mysql -u root -p shop",
            "mkdir -p a && sort --key 2 && BYPASS=1 cargo test token::next",
            "rg password src",
            "git commit -m 'Reset the password' -a",
        ] {
            assert_eq!(redact_passwords(command, Command), command);
        }
        let code =
            "let token = next(1);\nconnect(password=password)\ntoken: u64,\nThe token: it expired.";
        assert_eq!(redact_passwords(code, Text), code);
    }
}
