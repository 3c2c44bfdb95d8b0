//! Decides which files a search must redact, because redacting all of them takes too long.
//! Spec: §11 "Shares"
//!
//! A file that may hold a credential is redacted whatever the query. Otherwise a search's duration,
//! which Codex shows to the model, would confirm a guess. No result depends on this filter being
//! complete: a file that passes is always redacted.

/// A lowercase part of every credential that `secrets::redact` knows.
const CREDENTIAL_MARKS: &[&str] = &[
    "_live_",
    "absk",
    "accesskey",
    "access_key",
    "aeaaqwvh",
    "aiza",
    "akia",
    "aq.",
    "asia",
    "bearer",
    "eyj",
    "gho_",
    "ghp_",
    "ghr_",
    "ghs_",
    "ghu_",
    "github_pat_",
    "gto_",
    "hooks.slack",
    "jqqj9",
    "npm_",
    "private key",
    "secretkey",
    "secret_key",
    "xox",
    "ya29.",
];
/// The parts that precede a hyphen, which one pass can find.
const HYPHEN_MARKS: &[&str] = &[
    "-api-key", "glagent", "glcbt", "gldt", "glffct", "glft", "glimt", "gloas", "glpat", "glptt",
    "glrt", "glrtr", "glsoat", "glwt", "gocspx", "sk", "xapp",
];

/// Whether a file could contain a folded query once it is redacted.
pub(crate) fn may_match(raw_text: &str, query: &str) -> bool {
    let folded = messaging_core::search::fold(raw_text);
    CREDENTIAL_MARKS.iter().any(|mark| folded.contains(mark))
        || folded
            .match_indices('-')
            .any(|(index, _)| HYPHEN_MARKS.iter().any(|mark| folded[..index].ends_with(mark)))
        || folded.contains(query)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_a_credential_passes_for_every_query() {
        for (kind, credentials, _) in messaging_core::secrets::testing::table() {
            assert!(credentials.iter().all(|text| may_match(text, "wrong guess")), "{kind:?}");
        }
        for (_, token) in messaging_core::secrets::testing::provider_tokens() {
            assert!(may_match(&token, "wrong guess"), "{token}");
        }
        assert!(!may_match("PORT = 8123", "wrong guess"));
    }
}
