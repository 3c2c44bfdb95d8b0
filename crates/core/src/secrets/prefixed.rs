//! Matches the tokens that have a known prefix but no kind of their own. They are reported as bearer
//! tokens, because the specification fixes the list of kinds.
//! Spec: §8.7

use super::text::{
    is_alphanumeric, is_base64, is_hex, is_identifier, is_uppercase_or_digit, is_word,
    is_word_or_dot, run_of, run_of_at_least, strip_literal,
};

/// How much of a token is read. A prefix may recur inside a token, so without a limit the time would
/// be quadratic.
const MAX_TAIL_BYTES: usize = 64;

const GITLAB: &[&str] = &[
    "glpat-", "gloas-", "gldt-", "glrt-", "glrtr-", "glcbt-", "glptt-", "glft-", "glimt-",
    "glagent-", "glwt-", "glsoat-", "glffct-",
];
/// OAuth secrets. The access tokens of Gitea and Forgejo cannot be told from commit ids.
const GITEA: &[&str] = &["gto_"];
/// The long-term and short-term keys of Amazon Bedrock, and of the Claude Platform on AWS.
const AWS: &[&str] = &["ABSK", "bedrock-api-key-", "AEAAQWVh", "aws-external-anthropic-api-key-"];
/// OAuth access tokens and client secrets.
const GOOGLE: &[&str] = &["ya29.", "ya29.c.", "GOCSPX-"];
/// Kimi Code, Alibaba's plans for Qwen Code, and OpenRouter.
const OPENAI_COMPATIBLE: &[&str] = &["sk-kimi-", "sk-sp-", "sk-or-v1-"];
/// The tokens of pypi.org and test.pypi.org, which start with the site's name in base64.
const PYPI: &[&str] = &["pypi-AgEIcHlwaS5vcmc", "pypi-AgENdGVzdC5weXBpLm9yZw"];
const DIGITALOCEAN: &[&str] = &["dop_v1_", "doo_v1_", "dor_v1_"];
const SHOPIFY: &[&str] = &["shpat_", "shpca_", "shppa_", "shpss_"];
const HUGGING_FACE: &str = "hf_";
const AGE: &[&str] = &["AGE-SECRET-KEY-1"];
const DATABRICKS: &[&str] = &["dapi"];
const DOCKER_HUB: &[&str] = &["dckr_pat_"];
const GROQ: &[&str] = &["gsk_"];
const LINEAR: &[&str] = &["lin_api_"];
const NOTION: &[&str] = &["ntn_"];
const ONE_PASSWORD: &[&str] = &["ops_eyJ"];
const PERPLEXITY: &[&str] = &["pplx-"];
const RUBYGEMS: &[&str] = &["rubygems_"];
const SENTRY: &[&str] = &["sntryu_", "sntrys_eyJ"];
const SUPABASE: &[&str] = &["sbp_"];
const VAULT: &[&str] = &["hvs.", "hvb."];
const XAI: &[&str] = &["xai-"];

/// If such a token starts `text`, returns the start of what follows its prefix.
pub(super) fn match_token(text: &[u8]) -> Option<&[u8]> {
    let tail_after = |prefixes: &[&str], alphabet: fn(u8) -> bool, min_length| {
        prefixes.iter().find_map(|prefix| {
            let tail = strip_literal(text, prefix)?;
            run_of_at_least(tail.get(..MAX_TAIL_BYTES).unwrap_or(tail), alphabet, min_length)
        })
    };
    match text.get(..2)? {
        b"gl" => tail_after(GITLAB, is_word, 20),
        b"gt" => tail_after(GITEA, is_alphanumeric, 52),
        b"AB" | b"AE" | b"be" | b"aw" => tail_after(AWS, is_base64, 64),
        b"ya" | b"GO" => tail_after(GOOGLE, is_word, 28),
        b"sk" => tail_after(OPENAI_COMPATIBLE, is_word_or_dot, 32),
        b"py" => tail_after(PYPI, is_word, 50),
        b"do" => tail_after(DIGITALOCEAN, is_hex, 64),
        b"sh" => tail_after(SHOPIFY, is_hex, 32),
        b"AG" => tail_after(AGE, is_uppercase_or_digit, 58),
        b"da" => tail_after(DATABRICKS, is_hex, 32),
        b"dc" => tail_after(DOCKER_HUB, is_word, 27),
        b"gs" => tail_after(GROQ, is_alphanumeric, 52),
        b"li" => tail_after(LINEAR, is_alphanumeric, 40),
        b"nt" => tail_after(NOTION, is_alphanumeric, 46),
        b"op" => tail_after(ONE_PASSWORD, is_base64, 64),
        b"pp" => tail_after(PERPLEXITY, is_alphanumeric, 48),
        b"ru" => tail_after(RUBYGEMS, is_hex, 48),
        b"sn" => tail_after(SENTRY, is_base64, 64),
        b"sb" => tail_after(SUPABASE, is_hex, 40),
        b"hv" => tail_after(VAULT, is_word, 64),
        b"xa" => tail_after(XAI, is_identifier, 64),
        // Names in code start like these two, so the lengths must be exact.
        b"hf" => run_of(strip_literal(text, HUGGING_FACE)?, is_alphanumeric, 34, is_alphanumeric),
        b"SG" => match_sendgrid_key(text),
        _ => None,
    }
}

fn match_sendgrid_key(text: &[u8]) -> Option<&[u8]> {
    let rest = strip_literal(text, "SG.")?;
    let id = run_of(rest, is_word, 22, is_word)?;
    let secret = strip_literal(rest.strip_prefix(id)?, ".")?;
    run_of(secret, is_word, 43, is_alphanumeric)
}
