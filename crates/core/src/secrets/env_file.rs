//! Tells the secrets in a file of settings from the lines that any project could have.
//! Spec: §11 "Workers"

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use super::names::{self, ends_with_any, has, suggests_secret};
use super::passwords::find_in_addresses;
use super::settings::MOST_PART_BYTES;
use super::values::{is_distinctive, is_key_file, looks_random};

/// The parts of a name that suggest a secret in these files, besides those that do so anywhere.
const SECRET_PARTS: &str = "_pin pass pwd salt";
/// The ends of names that say where a secret is kept or used.
const LOCATION_NAMES: &str =
    "_audience _dir _domain _endpoint _file _host _issuer _path _scope _scopes _uri _url";
/// The ends of names that only describe a secret, as in `AUTH_HEADER`.
const DESCRIBING_NAMES: &str = "algorithm backend expiry field header length method mode _name prefix provider scheme \
    strategy ttl type";
const ORDINARY_VALUES: &str =
    "[ { 0.0.0.0 authorization bearer debug development false info production test true";

/// The text of a file of settings that must not be published.
#[derive(Default)]
pub struct PrivateSettings {
    /// The lines that count only when they are whole.
    pub lines: BTreeSet<String>,
    /// The secrets and assignments, which also count inside another line.
    pub parts: BTreeSet<String>,
}

/// A line such as `NAME=value` or `"name": "value",`.
struct SettingLine<'a> {
    /// In lowercase, after an underscore.
    name: String,
    value: &'a str,
}

/// Whether a path has a name such as `.env.local`, `prod.env` or `prod.env.old`, but not `app.env.ts`.
#[must_use]
pub fn is_env_file(path: &str) -> bool {
    const MARKS: &[&str] = &[".env", ".dev.vars", ".flaskenv"];
    const SOURCE_ENDINGS: &str =
        ".cjs .cs .dart .go .html .js .jsx .map .md .mjs .php .py .rb .rs .ts .tsx";
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path).to_lowercase();
    let mut suffixes = MARKS.iter().flat_map(|mark| name.split(*mark).skip(1));
    name.starts_with(".env")
        || suffixes.any(|suffix| {
            !suffix.starts_with(char::is_alphabetic) && !ends_with_any(suffix, SOURCE_ENDINGS)
        })
}

impl PrivateSettings {
    /// Reads the lines of an [`.env` file](is_env_file), with the secrets in its comments.
    pub fn of_env_lines(lines: impl IntoIterator<Item: AsRef<str>>) -> Self {
        Self::read(lines, Self::add_env_line)
    }

    /// Reads the lines of any other file.
    pub fn of_lines(lines: impl IntoIterator<Item: AsRef<str>>) -> Self {
        Self::read(lines, Self::add_line)
    }

    fn read(lines: impl IntoIterator<Item: AsRef<str>>, add: fn(&mut Self, &str)) -> Self {
        let mut settings = Self::default();
        for line in lines {
            add(&mut settings, line.as_ref());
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
                names::is_secret(&setting.name) || ends_with_any(&setting.name, "pass pwd");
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

    /// Whether its value is a file or an address, as in `TOKEN_URL`. A `SECRET_URL` is itself the secret.
    fn is_location(&self) -> bool {
        let is_address = ends_with_any(&self.name, LOCATION_NAMES)
            && !ends_with_any(&self.name, "secret_path secret_uri secret_url");
        is_address || is_key_file(self.value)
    }

    /// Whether any project could have it, such as `PORT=3000` or `"permissions": {`.
    fn is_ordinary(&self) -> bool {
        let Self { name, value } = self;
        if value.split(',').all(is_local_address)
            || value.is_empty()
            || has(ORDINARY_VALUES, &value.to_lowercase())
        {
            return true;
        }

        let is_short = value.len() <= 5;
        if !suggests_secret(name, SECRET_PARTS) {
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
        suggests_secret(&setting.name, SECRET_PARTS)
            && !setting.is_ordinary()
            && !setting.is_location()
    });
    // As in `host:6379:password`.
    let is_port = |field: &str| field.parse::<u16>().is_ok();
    let after_port = value
        .rsplit_once(':')
        .filter(|(start, last)| start.split(':').nth(1).is_some_and(is_port) && !last.contains('/'))
        .map(|(_, last)| last);

    secrets
        .map(|setting| setting.value)
        .chain(find_in_addresses(line))
        .chain(after_port)
        .filter(|word| is_distinctive(word))
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    const RANDOM: &str = "wh_9fK2mQ7xT4bN8cV1zR5d";

    fn read(line: &str) -> PrivateSettings {
        PrivateSettings::of_env_lines(line.lines().map(str::trim))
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
            AUTH_HEADER=Authorization\nTOKEN_HEADER=\"X-Access-Token\"\nTOKEN_TTL=3600\nDEBUG=True\nJWT_EXPIRES_IN=3600",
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
}
