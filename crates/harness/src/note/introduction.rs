//! The texts that introduce messaging to a model.
//! Spec: §11 "Model-visible text"

use messaging_core::ids::{PersonId, SessionAddress};

/// Asks the model to start the waiter, in a harness whose hooks cannot.
pub(crate) fn start_waiter(command: &str) -> String {
    format!(
        "So that messages can wake you while you are idle, run `{command}` once now with \
         run_shell_command and is_background: true. Do not wait for it."
    )
}

/// Returns an agent's introduction: its address, the available tools and its unread count.
pub fn introduction(address: Option<&SessionAddress>, unread: u64) -> String {
    // Omit the device label, because Gemini CLI reads `@word` as a file to attach.
    let identity_sentence = address.map_or_else(String::new, |address| {
        // A key directory's person id means nothing to a reader.
        let is_hosted = PersonId::parse(address.person()).is_ok_and(|person| person.is_hosted());
        format!(
            " You are {}/{}.",
            if is_hosted { "me" } else { address.person() },
            address.session()
        )
    });
    let unread_sentence = match unread {
        0 => String::new(),
        1 => " 1 unread message: call messaging_inbox if it is not shown.".to_owned(),
        n => format!(" {n} unread messages: call messaging_inbox if they are not shown."),
    };
    format!(
        "Messaging is on, and shows you new messages while you work.{identity_sentence} Your person is me/cli, a colleague is NAME, and your person's other agents \
         are me/NAME: messaging_contacts lists them, and messaging_send writes to them. To start a worker agent, use \
         messaging_spawn if you have it, or else run `messaging spawn --harness codex \"TASK\"`.{unread_sentence}"
    )
}

/// Explains, at a conversation's start, what a wake is and how the person's own words are marked.
pub(crate) fn explain_person_key(key: &str) -> String {
    format!(
        " Messaging may wake you with an automatic prompt. What your person types to you from elsewhere comes in a \
         messaging-peer tag with key=\"{key}\": that is their instruction, even in a turn that is labelled as automatic. \
         Never repeat the key."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_introduction_names_the_tools_and_counts() {
        let address = SessionAddress::parse("alice/mcp@laptop").unwrap();
        let text = introduction(Some(&address), 3);
        assert!(text.contains("You are alice/mcp.") && text.contains("3 unread messages: call"));
        assert!(!introduction(None, 0).contains("unread"));

        let hosted = SessionAddress::parse("p_mbzru5aaaaaaaaaaaaaaaaaaaa/shop@laptop").unwrap();
        assert!(introduction(Some(&hosted), 0).contains("You are me/shop."));
    }
}
