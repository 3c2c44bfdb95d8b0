//! Tells the secrets in a file of settings from the lines that any project could have.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;

use crate::merge::added_lines;
use crate::push::private_lines::significant_lines;

/// The longest text that is searched for within lines.
pub(crate) const MOST_PART_BYTES: usize = 1_000;
/// The parts of a name that suggest a secret.
const SECRET_NAMES: &[&str] =
    &["_pin", "auth", "credential", "key", "pass", "pwd", "salt", "secret", "token"];
/// The words that have such a part by chance.
const HARMLESS_WORDS: &[&str] = &[
    "author",
    "authority",
    "authors",
    "bypass",
    "compass",
    "keyboard",
    "keycloak",
    "keyspace",
    "keyword",
    "keywords",
    "passenger",
    "ping",
    "tokenizer",
];
/// The ends of names, and then of values, that say where a secret is kept or used.
const LOCATION_NAMES: &[&str] = &[
    "_audience",
    "_dir",
    "_domain",
    "_endpoint",
    "_file",
    "_host",
    "_issuer",
    "_path",
    "_scope",
    "_scopes",
    "_uri",
    "_url",
];
const KEY_FILE_ENDINGS: &[&str] =
    &[".crt", ".jks", ".json", ".p12", ".p8", ".pem", ".pfx", ".pub", ".yaml", ".yml"];
/// The ends of names that only describe a secret, as in `AUTH_HEADER`.
const DESCRIBING_NAMES: &[&str] = &[
    "algorithm",
    "backend",
    "expiry",
    "field",
    "header",
    "length",
    "method",
    "mode",
    "_name",
    "prefix",
    "provider",
    "scheme",
    "strategy",
    "ttl",
    "type",
];
const ORDINARY_VALUES: &[&str] = &[
    "",
    "[",
    "{",
    "0.0.0.0",
    "authorization",
    "bearer",
    "debug",
    "development",
    "false",
    "info",
    "production",
    "test",
    "true",
];

/// The text of a file of settings that must not be published.
#[derive(Default)]
pub(crate) struct PrivateSettings {
    pub(crate) lines: BTreeSet<String>,
    /// The secrets and assignments, which also count inside another line.
    pub(crate) parts: BTreeSet<String>,
}

/// A line such as `NAME=value` or `"name": "value",`.
struct SettingLine<'a> {
    /// In lowercase, after an underscore.
    name: String,
    value: &'a str,
}

/// Whether a path has a name such as `.env.local`, `prod.env` or `prod.env.old`, but not `app.env.ts`.
pub(crate) fn is_env_file(path: &str) -> bool {
    const MARKS: &[&str] = &[".env", ".dev.vars", ".flaskenv"];
    const SOURCE_ENDINGS: &[&str] = &[
        ".cjs", ".cs", ".dart", ".go", ".html", ".js", ".jsx", ".map", ".md", ".mjs", ".php",
        ".py", ".rb", ".rs", ".ts", ".tsx",
    ];
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path).to_lowercase();
    let mut suffixes = MARKS.iter().flat_map(|mark| name.split(*mark).skip(1));
    name.starts_with(".env")
        || suffixes.any(|suffix| {
            !suffix.starts_with(char::is_alphabetic) && !ends_with_any(suffix, SOURCE_ENDINGS)
        })
}

pub(crate) fn ends_with_any(text: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| text.ends_with(ending))
}

impl PrivateSettings {
    pub(crate) fn read(path: &str, text: &[u8]) -> Self {
        let mut settings = Self::default();
        if is_env_file(path) {
            let text = super::passwords::searchable_text(text);
            for line in significant_lines(text.split(['\n', '\r']).map(str::as_bytes)) {
                settings.add_env_line(&line);
            }
        } else {
            for line in significant_lines(added_lines::lines(text)) {
                settings.add_line(&line);
            }
        }

        settings.parts.retain(|part| part.len() < MOST_PART_BYTES);
        settings
    }

    fn add_env_line(&mut self, line: &str) {
        let words = line.split(|character| " \t/:@?&=,;.\"'`<>()[]{}".contains(character));
        self.parts.extend(words.filter(|word| looks_random(word)).map(str::to_owned));

        // A comment counts only for the setting or the password that it holds.
        let uncommented = line.trim_start_matches(['#', ' ', '\t']);
        let is_assignment = uncommented
            .trim_start_matches("export ")
            .split_once('=')
            .is_some_and(|(name, _)| !name.is_empty() && !name.trim_end().contains([' ', '/']));
        let is_private = |setting: SettingLine<'_>| {
            let names_password =
                ends_with_any(&setting.name, &["pass", "passphrase", "password", "pwd", "secret"]);
            (is_assignment || names_password) && !setting.is_ordinary()
        };
        if SettingLine::parse(uncommented).is_some_and(is_private) {
            self.lines.insert(line.to_owned());
        }

        if uncommented == line || is_assignment {
            self.add_line(uncommented);
        } else {
            let passwords =
                extract_passwords(uncommented).filter(|word| !word.contains([' ', '/']));
            self.parts.extend(passwords.map(str::to_owned));
        }
    }

    fn add_line(&mut self, line: &str) {
        if !SettingLine::parse(line).is_some_and(|setting| setting.is_ordinary()) {
            let parts = extract_passwords(line).chain(extract_assignment(line));
            self.parts.extend(parts.map(str::to_owned));
            self.lines.insert(line.to_owned());
        }
    }
}

impl<'a> SettingLine<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        const MARGINS: [char; 7] = [' ', '\t', '`', '"', '\'', ',', ';'];
        let (name, value) = line.split_once(['=', ':'])?;
        Some(Self {
            name: format!("_{}", name.trim_matches(MARGINS).to_lowercase()),
            value: strip_comment(value.trim_start()).trim_matches(MARGINS),
        })
    }

    fn has_secret_name(&self) -> bool {
        let words =
            self.name.split(['_', '-', '.', ' ']).filter(|word| !HARMLESS_WORDS.contains(word));
        let name = words.collect::<Vec<_>>().join("_");
        SECRET_NAMES.iter().any(|word| name.contains(word))
    }

    /// Whether its value is a file or an address, as in `TOKEN_URL`. A `SECRET_URL` is itself the secret.
    fn is_location(&self) -> bool {
        let is_address = ends_with_any(&self.name, LOCATION_NAMES)
            && !ends_with_any(&self.name, &["secret_path", "secret_uri", "secret_url"]);
        is_address || is_key_file(self.value)
    }

    /// Whether any project could have it, such as `PORT=3000` or `"permissions": {`.
    fn is_ordinary(&self) -> bool {
        let Self { name, value } = self;
        if value.split(',').all(is_local_address)
            || ORDINARY_VALUES.contains(&value.to_lowercase().as_str())
        {
            return true;
        }

        let is_short = value.len() <= 5;
        if !self.has_secret_name() {
            return is_short && value.bytes().all(|byte| byte.is_ascii_digit());
        }
        let is_words =
            value.bytes().all(|byte| byte.is_ascii_alphabetic() || b"-_".contains(&byte));
        ends_with_any(name, DESCRIBING_NAMES) && (is_short || is_words)
    }
}

/// Removes the comment after a value. Between quotes, `#` starts none.
fn strip_comment(value: &str) -> &str {
    let quote = value.chars().next().filter(|first| "\"'`".contains(*first));
    let is_closed = |text: &&str| {
        quote.is_none_or(|quote| {
            text.len() > 1
                && text
                    .trim_end_matches([' ', ',', ';'])
                    .strip_suffix(quote)
                    .is_some_and(|inner| !inner.ends_with('\\'))
        })
    };
    value.match_indices(" #").map(|(at, _)| &value[..at]).find(is_closed).unwrap_or(value)
}

/// Whether a value names this computer, with at most a port and a path.
fn is_local_address(value: &str) -> bool {
    let address = value.split_once("://").map_or(value, |(_, address)| address).trim();
    let (authority, path) = address.split_once('/').unwrap_or((address, ""));
    let (host, port) = authority.split_once(':').unwrap_or((authority, "0"));
    ["127.0.0.1", "localhost"].contains(&host)
        && (port.parse::<u16>().is_ok() || port.trim_end_matches('}').ends_with("PORT"))
        && !path.contains([':', ';', ' ', '|'])
        && !value.contains(['@', '?', '='])
}

/// Returns `NAME=value`, which `export` or `grep` would put behind other text.
fn extract_assignment(line: &str) -> Option<&str> {
    let line = line.trim_start_matches("export ");
    let (name, _) = line.split_once('=')?;
    let is_capital = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
    (!name.is_empty() && name.bytes().all(is_capital)).then_some(line)
}

/// Returns the password or key before a URL's `@`, and the values in `API_KEY="…"`, `?key=…` and
/// `;Password=…`.
fn extract_passwords(line: &str) -> impl Iterator<Item = &str> {
    let value = SettingLine::parse(line).map_or("", |setting| setting.value);
    let parameters = value.split(['?', '&', ';', ' ']).filter(|part| part.contains('='));
    let settings = parameters.chain([line]).filter_map(SettingLine::parse);
    let secrets = settings.filter(|setting| {
        setting.has_secret_name() && !setting.is_ordinary() && !setting.is_location()
    });
    // As in `host:6379:password`.
    let is_port = |field: &str| field.parse::<u16>().is_ok();
    let after_port = value
        .rsplit_once(':')
        .filter(|(start, last)| start.split(':').nth(1).is_some_and(is_port) && !last.contains('/'))
        .map(|(_, last)| last);

    secrets
        .map(|setting| setting.value)
        .chain(url_password(line))
        .chain(after_port)
        .filter(|word| is_distinctive(word))
}

pub(crate) fn url_password(text: &str) -> Option<&str> {
    let (user, _host) = text.split_once("://")?.1.rsplit_once('@')?;
    let key = (is_mixed_alphanumeric(user) && !user.contains('/')).then_some(user);
    user.split_once(':').map(|(_, password)| password).or(key)
}

pub(crate) fn is_key_file(value: &str) -> bool {
    ends_with_any(value, KEY_FILE_ENDINGS)
        || ["./", "../", "~/"].iter().any(|start| value.starts_with(start))
}

/// Whether a password can be told from ordinary text, which has short words such as `postgres` too.
pub(crate) fn is_distinctive(word: &str) -> bool {
    word.len() >= 12 || (word.len() >= 6 && is_mixed_alphanumeric(word))
}

pub(crate) fn is_mixed_alphanumeric(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit())
        && word.bytes().any(|byte| byte.is_ascii_alphabetic())
}

/// Whether a word looks generated. Such a word switches between digits, lowercase and capitals far
/// more often than a name such as `us-east-1` or `DefaultCredentialChain`.
pub(crate) fn looks_random(word: &str) -> bool {
    let is_switch = |(first, second): &(u8, u8)| {
        first.is_ascii_digit() != second.is_ascii_digit()
            || (first.is_ascii_lowercase() && second.is_ascii_uppercase())
    };
    let runs = || word.split(['-', '_']);
    let switches = runs().flat_map(|run| run.bytes().zip(run.bytes().skip(1))).filter(is_switch);
    runs().any(|run| run.len() >= 12) && switches.count() >= (word.len() / 6).max(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RANDOM: &str = "wh_9fK2mQ7xT4bN8cV1zR5d";

    fn read(line: &str) -> PrivateSettings {
        PrivateSettings::read("prod.env", line.as_bytes())
    }

    #[test]
    fn a_secret_is_found_by_its_value_or_its_name() {
        for (line, secret) in [
            ("PAYMENT_WEBHOOK=%", RANDOM),
            ("export HOOK = '%' # live", RANDOM),
            ("# the old one was %.", RANDOM),
            ("AUTH_HEADER=Bearer %", RANDOM),
            ("HOOK=http://localhost:3000/hooks/%", RANDOM),
            ("SEED=%", "k8#Lp2$vQ9!z"),
            ("LICENCE=%", "3f2b8c1e-7a4d-4e9b-a6c5-0d1f9e8b7a62"),
            ("DSN=https://%@o1.errors.example/42", "9c1e7a4d4e9ba6c50d1f9e8b7a623f2b"),
            ("DSN=https://%@errors.example/42", "abcdef123456"),
            ("DB=postgres://shop:%@db.example/shop", "hunter22"),
            ("DB=Server=db;Password=%;Pooling=true", "hunter22"),
            ("MAPS=https://maps.example/?key=%&v=2", "hunter22"),
            ("# db_password=%", "correct horse battery"),
            ("# export db.password = '%'", "correct horse battery"),
            ("DB_PASSWORD=\"%\" # live", "Tr0ub #4dor&3xx"),
            ("DB_PASSWORD='%'", "true #4dor&3xx"),
            ("REDIS=localhost:6379:%", "hunter22"),
            ("AUTHOR_PASSWORD=%", "hunter22"),
            ("TOKEN_URL=https://id.example/?secret=%", "hunter22"),
            ("#DB_PASSWORD=%", "hunter22"),
            ("# admin password: %", "hunter22"),
            ("DB_PASSWORD=%", "correcthorsebattery"),
        ] {
            assert!(read(&line.replace('%', secret)).parts.contains(secret), "{line}");
        }
    }

    #[test]
    fn comments_and_ordinary_values_are_no_secrets() {
        let ordinary = read(
            "# Database\n## OAuth2 settings\n# Auth: ask the platform team\n# PORT=3000\nAPI_KEY=
            AUTH_HEADER=Authorization\nTOKEN_HEADER=\"X-Access-Token\"\nTOKEN_TTL=3600\nDEBUG=True",
        );
        assert_eq!(&ordinary.lines | &ordinary.parts, BTreeSet::new());

        for line in [
            "MODEL=large-3-5-8B-A22B-20241022",
            "CHAIN=DefaultCredentialChain",
            "DB_PASS=postgres",
            "AUTHOR=Shop Platform Team",
            "OAUTH_TOKEN_URL=https://id.example/token",
            "APPLICATION_CREDENTIALS=credentials.json",
            "KEY_FILE=/run/secrets/shop",
        ] {
            assert_eq!(Vec::from_iter(read(line).parts), [line]);
        }
    }

    #[test]
    fn a_setting_in_a_comment_or_beside_a_local_address_is_private() {
        for line in ["# db_host=db.internal", "# password: two words", "DB=localhost:1,app,word"] {
            assert!(read(line).lines.contains(line), "{line}");
        }
    }

    #[test]
    fn a_backup_of_an_env_file_is_one_too() {
        for name in
            ["prod.env.old", "prod.env~", "a/prod.env-2024", "prod.env copy", ".dev.vars.live"]
        {
            assert!(is_env_file(name), "{name}");
        }
        for name in ["app.env.ts", "mail.envelope", "prod.env/notes"] {
            assert!(!is_env_file(name), "{name}");
        }
    }

    #[test]
    fn an_env_file_is_read_however_it_was_saved() {
        let text = "# Database\nDB_PASSWORD=größer22\nPORT=3000\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.into_bytes(),
        ] {
            let settings = PrivateSettings::read(".env", &bytes);
            assert_eq!(Vec::from_iter(settings.lines), ["DB_PASSWORD=größer22"]);
        }
    }
}
