//! Words the choices for a colleague's request.
//! Spec: §11 "Answers"

use messaging_core::ids::SessionName;

/// The choices that apply to one request.
#[derive(Debug, Default)]
pub(super) struct RequestMenu {
    /// The agent that can get it, unless it is for the person or needs no approval.
    pub(super) agent: Option<SessionName>,
    /// Whether it replies to that agent.
    pub(super) is_reply: bool,
    /// Whether a restricted session beside that agent would get it, as in OpenCode.
    pub(super) has_separate_session: bool,
    /// What a draft would do.
    pub(super) draft: Option<String>,
    /// What a worker in a copy would do.
    pub(super) copy: Option<String>,
    pub(super) can_write: bool,
    pub(super) can_deny: bool,
    pub(super) has_given_answer: bool,
    pub(super) has_conversation: bool,
}

impl RequestMenu {
    pub(super) fn render(&self) -> String {
        let agent = self.agent.as_ref();
        let draft = match agent {
            Some(agent) if self.has_separate_session => {
                Some(format!("have a restricted session beside {agent} draft the answer"))
            }
            _ => self.draft.clone(),
        };
        let shown_to = if self.is_reply { agent } else { None };
        let own_answer = [
            (self.can_write, "[w] write an answer"),
            (self.has_given_answer, "[r] reuse that answer"),
            (self.has_conversation, "[m] read your conversation"),
        ];
        let rows = [
            shown_to.map(|agent| format!("[s] show it to {agent}")),
            self.copy.as_ref().map(|copy| format!("[c] {copy}")),
            draft.map(|draft| format!("[d] {draft}")),
            join_offered(&own_answer),
            agent.map(|agent| format!("[a] hand it to {agent}, which may act on it")),
            join_offered(&[(self.can_deny, "[n] deny"), (true, "[Enter] later")]),
        ];
        rows.into_iter().flatten().collect::<Vec<_>>().join("\n")
    }
}

fn join_offered(choices: &[(bool, &str)]) -> Option<String> {
    let offered = choices.iter().filter(|(is_offered, _)| *is_offered);
    offered.map(|(_, text)| (*text).to_owned()).reduce(|row, text| row + "   " + &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn for_shop() -> RequestMenu {
        RequestMenu {
            agent: "shop".parse().ok(),
            can_write: true,
            can_deny: true,
            ..RequestMenu::default()
        }
    }

    #[test]
    fn menu_for_an_agent_has_the_four_choices() {
        let draft = Some("have a copy of shop draft the answer, at api.anthropic.com".to_owned());
        assert_eq!(
            RequestMenu { draft, ..for_shop() }.render(),
            "[d] have a copy of shop draft the answer, at api.anthropic.com\n[w] write an answer\n\
             [a] hand it to shop, which may act on it\n[n] deny   [Enter] later"
        );
    }

    #[test]
    fn menu_has_only_the_choices_that_apply() {
        let keys = |menu: RequestMenu| -> String {
            menu.render().split('[').filter_map(|choice| choice.chars().next()).collect()
        };
        assert_eq!(keys(for_shop()), "wanE");
        assert_eq!(keys(RequestMenu { is_reply: true, ..for_shop() }), "swanE");
        assert_eq!(keys(RequestMenu { has_separate_session: true, ..for_shop() }), "dwanE");
        assert_eq!(keys(RequestMenu { copy: Some(String::new()), ..for_shop() }), "cwanE");
        assert_eq!(keys(RequestMenu { can_write: false, ..for_shop() }), "anE");
        assert_eq!(keys(RequestMenu { agent: None, ..for_shop() }), "wnE");
    }
}
