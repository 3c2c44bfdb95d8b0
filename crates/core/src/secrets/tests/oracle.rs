//! Compares the detectors with the regular expressions that define them, on borderline inputs.
//! Spec: §8.7

use std::format;
use std::string::String;
use std::sync::LazyLock;
use std::vec::Vec;

use proptest::prelude::*;
use regex::bytes::{Regex, RegexBuilder};

use crate::secrets::testing::{mixed, provider_tokens, table};
use crate::secrets::{Kind, detect, find, text::count_char_classes};

struct Rule {
    kind: Kind,
    regex: Regex,
    needs_boundary: bool,
    mix: u8,
    example: &'static str,
}

impl Rule {
    /// Searches from left to right. If a match's tail does not qualify, the search resumes one byte
    /// later.
    fn holds(&self, text: &[u8]) -> bool {
        let mut at = 0;
        while let Some(groups) =
            (at <= text.len()).then(|| self.regex.captures_at(text, at)).flatten()
        {
            let whole = groups.get(0).unwrap();
            let tail = groups.get(1).unwrap().as_bytes();
            let example = !self.example.is_empty() && tail.ends_with(self.example.as_bytes());
            let may_start = !self.needs_boundary || BOUNDARY.is_match(&text[..whole.start()]);
            if may_start && count_char_classes(tail) >= self.mix && !example {
                return true;
            }
            at = whole.start() + 1;
        }
        false
    }
}

/// The text after which a token may start.
static BOUNDARY: LazyLock<Regex> = LazyLock::new(|| {
    let endings = [
        r"(?:^|[^\w-])(?:[\w-]{0,63}[_-])?",
        r"(?:^|[^\w-])-\w",
        r"\\[nrt0]|\\[0-3][0-7]{2}|\x1B\(B|\[[0-9;]*[mK]",
        r"(?:%|%25|=|\\x|\\u[[:xdigit:]]{2})[[:xdigit:]]{2}",
    ];
    Regex::new(&["(?-u)(?:", &endings.join("|"), ")$"].concat()).unwrap()
});

/// The specification's regular expressions. Their macros are `<L>` (left boundary), `<=>` (assignment),
/// `<D>` (start of a default value), `<P>` (punctuation) and `BR` (line break).
static RULES: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let rule = |kind, pattern: &str, mix, example| {
        let needs_boundary = pattern.starts_with("<L>");
        let pattern = pattern
            .replace("BR", r"(?:\r\n|\n|\r|\\{1,4}r\\{1,4}n|\\{1,4}n|\\{1,4}r)")
            .replace("<=>", r"(?:<P>{1,80}|<P>{0,80}(?:(?:\r\n|\r|\n)<P>{0,80})?value<P>{0,80})<D>")
            .replace("<D>", r"(?:\$\{\w*<P>{1,80})?")
            .replace("<P>", r#"[ \t"'`\\\]():=>,|?*-]"#)
            .replace("<L>", "");
        let mut builder = RegexBuilder::new(&pattern);
        Rule { kind, regex: builder.unicode(false).build().unwrap(), needs_boundary, mix, example }
    };
    [
        rule(
            Kind::PrivateKey,
            &[
                "-----BEGIN (?:[A-Z0-9]{1,16} ){0,4}PRIVATE KEY(?: BLOCK)?-----[ \\t]*(?:BR[ \\t]*)+",
                r"(?:[A-Za-z-]{1,30}: [^\r\n\\]{0,200}(?:BR[ \t]*)+){0,8}",
                r"((?:[A-Za-z0-9+/=](?:BR[ \t]*)?){40})",
            ]
            .concat()
            .replace("-----BEGIN", "-----BEG[I]N"),
            0,
            "",
        ),
        rule(Kind::AnthropicKey, "<L>sk-ant-(?:[a-z]{2,8}[0-9]{2}-)?([A-Za-z0-9_-]{24,})", 3, ""),
        rule(Kind::OpenaiKey, "<L>sk-([A-Za-z0-9]{32,})", 3, ""),
        rule(Kind::OpenaiKey, "<L>sk-(?:proj|svcacct|admin)-([A-Za-z0-9_-]{40,})", 3, ""),
        rule(Kind::GithubToken, "<L>gh[pousr]_([A-Za-z0-9]{36,})", 3, ""),
        rule(Kind::GithubToken, "<L>github_pat_([A-Za-z0-9_]{36,})", 3, ""),
        rule(
            Kind::AwsKeyId,
            "<L>(?:AKIA|ASIA)([A-Z0-9]{16})(?:$|[^A-Za-z0-9])",
            2,
            "EXAMPLE",
        ),
        rule(
            Kind::AwsSecretKey,
            "(?i:aws[_.-]?secret[_.-]?(?:access[_.-]?)?key|secret[_.-]?access[_.-]?key)<=>([A-Za-z0-9/+]{40})(?:$|[^A-Za-z0-9/+=])",
            3,
            "EXAMPLEKEY",
        ),
        rule(Kind::GoogleKey, "<L>AIza([A-Za-z0-9_-]{35})(?:$|[^A-Za-z0-9])", 3, ""),
        rule(Kind::SlackToken, "<L>xox[a-z]-([A-Za-z0-9-]{20,})", 2, ""),
        rule(Kind::SlackToken, "<L>xapp-([A-Za-z0-9-]{20,})", 2, ""),
        rule(
            Kind::SlackWebhook,
            r"https://hooks\.slack\.com/(?:services|workflows|triggers)/[A-Z0-9]{6,}/[A-Z0-9]{6,}/([A-Za-z0-9]{16,})",
            2,
            "",
        ),
        rule(Kind::StripeKey, "<L>[sr]k_live_([A-Za-z0-9]{20,})", 2, ""),
        rule(Kind::NpmToken, "<L>npm_([A-Za-z0-9]{36})(?:$|[^A-Za-z0-9])", 3, ""),
        rule(
            Kind::Jwt,
            r"<L>eyJ[A-Za-z0-9_-]{8,}\.eyJ[A-Za-z0-9_-]{8,}\.([A-Za-z0-9_-]{32,})",
            2,
            "",
        ),
        rule(
            Kind::BearerToken,
            r#"(?i:authorization)["']?[ \t]*[:=][ \t]*["']?(?i:bearer)[ \t]+([A-Za-z0-9._~+/=-]{20,})"#,
            2,
            "",
        ),
        rule(Kind::GithubToken, r"<L>ghs_[A-Za-z0-9]*_eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.([\w-]{32,})", 2, ""),
        rule(Kind::GoogleKey, r"<L>AQ\.([\w-]{40,})", 3, ""),
        rule(Kind::BearerToken, r"<L>gl(?:pat|oas|dt|rtr?|cbt|ptt|ft|imt|agent|wt|soat|ffct)-([\w-]{20,64})", 2, ""),
        rule(Kind::BearerToken, "<L>gto_([A-Za-z0-9]{52,64})", 2, ""),
        rule(Kind::BearerToken, "<L>(?:ABSK|AEAAQWVh)([A-Za-z0-9+/]{64})", 2, ""),
        rule(Kind::BearerToken, "<L>(?:bedrock|aws-external-anthropic)-api-key-([A-Za-z0-9+/]{64})", 2, ""),
        rule(Kind::BearerToken, r"<L>(?:ya29\.(?:c\.)?|GOCSPX-)([\w-]{28,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>sk-(?:kimi|sp|or-v1)-([\w.-]{32,64})", 2, ""),
        rule(Kind::BearerToken, "<L>([A-Za-z0-9]{52}JQQJ9[A-Za-z0-9]{27,})", 3, ""),
        rule(
            Kind::PrivateKey,
            "-----BEGIN (?:[A-Z0-9]{1,16} ){0,4}PRIVATE KEY(?: BLOCK)?-----[[^A-Za-z]nr]{0,80}([A-Za-z--nr][A-Za-z0-9+/]{59,})",
            3,
            "",
        ),
        rule(Kind::BearerToken, r"(?i:authorization)<=>(?i:bearer) <D>([A-Za-z0-9]{32,})", 2, ""),
        rule(Kind::BearerToken, r"<L>pypi-AgE(?:IcHlwaS5vcmc|NdGVzdC5weXBpLm9yZw)([\w-]{50,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>do[por]_v1_([[:xdigit:]]{64})", 2, ""),
        rule(Kind::BearerToken, r"<L>(?:shp(?:at|ca|pa|ss)_|dapi)([[:xdigit:]]{32,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>AGE-SECRET-KEY-1([A-Z0-9]{58,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>dckr_pat_([\w-]{27,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>gsk_([A-Za-z0-9]{52,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>lin_api_([A-Za-z0-9]{40,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>ntn_([A-Za-z0-9]{46,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>(?:ops_eyJ|sntrys_eyJ|sntryu_)([A-Za-z0-9+/]{64})", 2, ""),
        rule(Kind::BearerToken, r"<L>pplx-([A-Za-z0-9]{48,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>rubygems_([[:xdigit:]]{48,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>sbp_([[:xdigit:]]{40,64})", 2, ""),
        rule(Kind::BearerToken, r"<L>hv[sb]\.([\w-]{64})", 2, ""),
        rule(Kind::BearerToken, r"<L>xai-(\w{64})", 2, ""),
        rule(Kind::BearerToken, r"<L>hf_([A-Za-z0-9]{34})(?:$|[^A-Za-z0-9])", 2, ""),
        rule(Kind::BearerToken, r"<L>SG\.[\w-]{22}\.([\w-]{43})(?:$|[^A-Za-z0-9])", 2, ""),
        rule(
            Kind::InviteTicket,
            r"<L>(?i-u:messaging1)\.(eyJ[A-Za-z0-9_-]{40,})",
            0,
            "",
        ),
    ]
    .into()
});

fn check(text: &str) -> Result<(), TestCaseError> {
    let rules = |kind| RULES.iter().any(|rule| rule.kind == kind && rule.holds(text.as_bytes()));
    for kind in Kind::ALL {
        prop_assert_eq!(
            detect::holds(*kind, text.as_bytes()),
            rules(*kind),
            "{} in {:?}",
            kind.as_str(),
            text
        );
    }
    let first = Kind::ALL.iter().copied().find(|kind| rules(*kind));
    prop_assert_eq!(find(text), first, "{:?}", text);
    Ok(())
}

/// Returns fragments for building borderline inputs.
fn pieces() -> Vec<String> {
    let mut pieces: Vec<String> = [
        "",
        "a",
        "Z",
        "0",
        "_",
        "-",
        ".",
        "/",
        "=",
        ":",
        " ",
        "\t",
        "\"",
        "'",
        "`",
        "+",
        "\n",
        "\r",
        "\\",
        "\\n",
        "\\r\\n",
        "\\\\n",
        "%3D",
        "[0m",
        "é",
        "\u{1f511}",
        "sk-",
        "ant-",
        "api03-",
        "proj-",
        "admin-",
        "ghp_",
        "gho_",
        "github_pat_",
        "AKIA",
        "ASIA",
        "EXAMPLE",
        "EXAMPLEKEY",
        "aws",
        "AWS_",
        "secret",
        "Secret_",
        "access_",
        "Access",
        "key",
        "KEY",
        " = ",
        "=>",
        ":=",
        ": ",
        "AIza",
        "xoxb-",
        "xapp-",
        "https://hooks.slack.com/",
        "services/",
        "T0B1C2D3/",
        "sk_live_",
        "rk_live_",
        "npm_",
        "eyJ",
        "authorization",
        "Authorization: ",
        "Bearer ",
        "bearer",
        "messaging1.",
        "Messaging1.",
        "-----",
        "BEGIN ",
        "RSA ",
        "PRIVATE KEY",
        " BLOCK",
        "Proc-Type: 4,x\n",
    ]
    .map(String::from)
    .into();
    for length in [1, 4, 8, 15, 16, 17, 20, 24, 32, 35, 36, 40, 41] {
        pieces.push(mixed(length));
        pieces.push("x".repeat(length));
        pieces.push("A1".repeat(length)[..length].into());
    }
    pieces
}

fn piece() -> impl Strategy<Value = String> {
    prop::sample::select(pieces())
}

/// Generates an example from the table: either a credential or a placeholder that resembles one.
fn example() -> impl Strategy<Value = String> {
    let rows = table().into_iter();
    let tokens = provider_tokens().into_iter().map(|(_, token)| token);
    prop::sample::select(
        rows.flat_map(|(_, yes, no)| yes.into_iter().chain(no)).chain(tokens).collect::<Vec<_>>(),
    )
}

#[test]
fn a_key_after_any_two_pieces_is_judged_as_the_rules_judge_it() {
    let short_pieces: Vec<String> = pieces().into_iter().filter(|piece| piece.len() <= 4).collect();
    for first in &short_pieces {
        for second in &short_pieces {
            check(&format!("{first}{second}AIza{}", mixed(35))).unwrap();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn edited_examples_are_judged_as_the_rules_judge_them(
        texts in prop::collection::vec(example(), 1..3),
        between in piece(),
        edits in prop::collection::vec((any::<prop::sample::Index>(), piece(), 0..3_usize), 0..4),
    ) {
        let mut text = texts.join(&between);
        for (index, piece, cut) in edits {
            let marks: Vec<usize> = text.char_indices().map(|(at, _)| at).chain([text.len()]).collect();
            let from = index.index(marks.len());
            let to = (from + cut).min(marks.len() - 1);
            text.replace_range(marks[from]..marks[to], &piece);
        }
        check(&text)?;
    }

    #[test]
    fn texts_of_pieces_are_judged_as_the_rules_judge_them(
        pieces in prop::collection::vec(piece(), 0..12),
    ) {
        check(&pieces.concat())?;
    }
}
