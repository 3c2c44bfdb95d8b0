//! Matches the tokens that have a known prefix but no kind of their own. They are reported as bearer
//! tokens, because the list of kinds is released and cannot grow.
//! Spec: §8.7

use super::text::{
    is_alphanumeric, is_base64, is_word, is_word_or_dot, run_of_at_least, strip_literal,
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
        _ => None,
    }
}
