//! Trims a presence payload to fit the size limit.
//! Spec: §6.5, §6.1

use alloc::vec::Vec;

use serde::Serialize;

use super::{Activity, Features, PresencePayload, PresenceSeq, PresenceSession};
use crate::bounded::List;
use crate::ids::Label;
use crate::jcs;
use crate::limits::{PRESENCE_BYTES, PRESENCE_SESSIONS};

/// A presence payload before trimming.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    /// The sequence number.
    pub seq: PresenceSeq,
    /// The device's label.
    pub label: Label,
    /// Its live sessions, the newest first.
    pub live: Vec<PresenceSession>,
    /// The device's kept sessions (offline, but still receiving mail), newest first.
    pub kept: Vec<PresenceSession>,
    /// The device's capabilities.
    pub features: Features,
    /// Whether its person is away.
    pub away: bool,
}

impl Draft {
    /// Builds a presence payload with at most 256 sessions and 64 KiB of canonical text.
    ///
    /// Drops data in this order, only as far as needed: every `doing`, every `branch`, every
    /// `repo`, kept sessions from the end, live sessions from the end. Kept sessions follow the
    /// live ones, and are idle and without `doing`.
    #[must_use]
    pub fn fit(self) -> PresencePayload {
        self.fit_to(PRESENCE_BYTES)
    }

    fn fit_to(self, limit: usize) -> PresencePayload {
        let Self { seq, label, live, kept, features, away } = self;
        let live = live.into_iter().map(|session| PresenceSession { kept: false, ..session });
        let kept = kept.into_iter().map(|session| PresenceSession {
            kept: true,
            state: Activity::Idle,
            doing: None,
            ..session
        });
        // Kept sessions come last, so truncation drops them first.
        let mut sessions: Vec<_> = live.chain(kept).take(PRESENCE_SESSIONS).collect();
        let mut payload = PresencePayload { seq, label, sessions: List::default(), features, away };
        let bytes_left = limit.saturating_sub(canonical_size(&payload));

        let field_removers: [fn(&mut PresenceSession); 3] =
            [|s| s.doing = None, |s| s.branch = None, |s| s.repo = None];
        for strip in field_removers {
            if count_fitting_sessions(&sessions, bytes_left) == sessions.len() {
                break;
            }
            for session in &mut sessions {
                strip(session);
            }
        }
        sessions.truncate(count_fitting_sessions(&sessions, bytes_left));
        payload.sessions = List::first(sessions);
        payload
    }
}

/// Returns how many leading sessions fit in `room` bytes, not counting the list's brackets.
fn count_fitting_sessions(sessions: &[PresenceSession], room: usize) -> usize {
    let mut used_bytes: usize = 0;
    sessions
        .iter()
        .enumerate()
        .take_while(|(index, session)| {
            let comma_len = usize::from(*index > 0);
            used_bytes =
                used_bytes.saturating_add(canonical_size(session)).saturating_add(comma_len);
            used_bytes <= room
        })
        .count()
}

/// Returns the size of the canonical text, or the maximum size if serialization fails, which never
/// happens in practice.
fn canonical_size(value: &impl Serialize) -> usize {
    jcs::to_value(value)
        .and_then(|value| jcs::canonical(&value))
        .map_or(usize::MAX, |text| text.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounded::Str;
    use crate::ids::{ClientKind, SessionName};
    use crate::presence::{PresenceText, Tier};
    use crate::time::Ms;
    use proptest::prelude::*;
    use std::format;
    use std::string::String;
    use std::vec;

    fn session(name: &str, text: Option<&str>) -> PresenceSession {
        let text = |kind: &str| text.map(|t| Str::new(format!("{kind}{t}")).unwrap());
        PresenceSession {
            agent: SessionName::parse(name).unwrap(),
            client: ClientKind::parse("opencode").unwrap(),
            state: Activity::Busy,
            tier: Tier::Push,
            since: Ms(1_767_229_200_000),
            kept: false,
            wake: true,
            wake_trusted: false,
            repo: text("r"),
            branch: text("b"),
            doing: text("d"),
        }
    }

    fn draft(live: Vec<PresenceSession>, kept: Vec<PresenceSession>) -> Draft {
        Draft {
            seq: PresenceSeq(7),
            label: Label::parse("desk").unwrap(),
            live,
            kept,
            features: List::new(vec![Str::new("tasks").unwrap()]).unwrap(),
            away: false,
        }
    }

    fn names(payload: &PresencePayload) -> Vec<&str> {
        payload.sessions.iter().map(|s| s.agent.as_str()).collect()
    }

    #[test]
    fn a_small_presence_keeps_everything() {
        let payload = draft(vec![session("a", Some("x"))], vec![session("k", Some("x"))]).fit();
        assert_eq!(names(&payload), ["a", "k"]);
        let [a, k] = &payload.sessions[..] else { panic!() };
        assert!(!a.kept && a.doing.is_some() && a.state == Activity::Busy);
        assert!(k.kept && k.doing.is_none() && k.repo.is_some() && k.state == Activity::Idle);
    }

    #[test]
    fn oversized_presence_drops_fields_in_the_specified_order() {
        let long = "x".repeat(150);
        let full = draft(
            vec![session("a", Some(&long)), session("b", Some(&long))],
            vec![session("k1", Some(&long)), session("k2", Some(&long))],
        );

        let mut limit = canonical_size(&full.clone().fit());
        let mut seen = Vec::new();
        loop {
            let payload = full.clone().fit_to(limit);
            let bytes = canonical_size(&payload);
            assert!(bytes <= limit);
            let has = |get: fn(&PresenceSession) -> &Option<PresenceText>| {
                payload.sessions.iter().any(|s| get(s).is_some())
            };
            let state = (
                names(&payload).join(" "),
                has(|s| &s.doing),
                has(|s| &s.branch),
                has(|s| &s.repo),
            );
            if seen.last() != Some(&state) {
                seen.push(state);
            }
            if payload.sessions.is_empty() {
                break;
            }
            limit = bytes - 1;
        }

        let row = |names: &str, doing, branch, repo| (String::from(names), doing, branch, repo);
        assert_eq!(
            seen,
            [
                row("a b k1 k2", true, true, true),
                row("a b k1 k2", false, true, true),
                row("a b k1 k2", false, false, true),
                row("a b k1 k2", false, false, false),
                row("a b k1", false, false, false),
                row("a b", false, false, false),
                row("a", false, false, false),
                row("", false, false, false),
            ]
        );
    }

    #[test]
    fn no_more_than_256_sessions_and_live_ones_first() {
        let many = |character: &str, count: usize| {
            (0..count).map(|n| session(&format!("{character}{n}"), None)).collect::<Vec<_>>()
        };
        let payload = draft(many("a", 200), many("k", 200)).fit();
        assert_eq!(payload.sessions.len(), 256);
        assert_eq!(payload.sessions.iter().filter(|s| s.kept).count(), 56);
        let payload = draft(many("a", 300), many("k", 1)).fit();
        assert_eq!(payload.sessions.len(), 256);
        assert!(payload.sessions.iter().all(|s| !s.kept));
    }

    #[test]
    fn the_largest_sessions_fit_once_their_texts_are_gone() {
        let wide = "\u{1}".repeat(199);
        let mut sessions: Vec<_> =
            (0..256).map(|n| session(&format!("{n:0>64}"), Some(&wide))).collect();
        for session in &mut sessions {
            session.client = ClientKind::parse(&"c".repeat(32)).unwrap();
            session.since = Ms((1 << 53) - 1);
        }
        let payload = draft(vec![], sessions).fit();
        assert_eq!(payload.sessions.len(), 256);
        assert!(canonical_size(&payload) <= PRESENCE_BYTES);
    }

    proptest! {
        #[test]
        fn fitted_presence_is_within_the_limit_and_always_a_prefix(
            live in prop::collection::vec((0..200_usize, any::<char>()), 0..40),
            kept in prop::collection::vec((0..200_usize, any::<char>()), 0..40),
            limit in 100..8_000_usize,
        ) {
            let make = |character: &'static str, texts: Vec<(usize, char)>| -> Vec<PresenceSession> {
                texts.into_iter().enumerate().map(|(n, (len, c))| {
                    let text: String = std::iter::repeat_n(c, len / 2).collect();
                    session(&format!("{character}{n}"), Some(&text))
                }).collect()
            };
            let draft = draft(make("a", live), make("k", kept));
            let whole: Vec<String> =
                draft.live.iter().chain(&draft.kept).map(|s| s.agent.as_str().into()).collect();
            let payload = draft.clone().fit_to(limit);
            prop_assert!(canonical_size(&payload) <= limit);
            prop_assert!(names(&payload).iter().zip(&whole).all(|(a, b)| a == b));
            let stripped = payload.sessions.iter().all(|s| s.repo.is_none());
            prop_assert!(stripped || payload.sessions.len() == whole.len());
            prop_assert!(canonical_size(&draft.fit()) <= PRESENCE_BYTES);
        }
    }
}
