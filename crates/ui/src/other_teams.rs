//! Watches the person's other teams, each of which gets a line while something in it needs them.

use std::path::PathBuf;

use messaging_actions::feed::OverviewFeed;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::wording::count_with_noun;
use messaging_client::Place;
use messaging_core::ids::Label;
use tokio::sync::mpsc;

use crate::backend::TuiBackendUpdate;

/// It is empty for a person in one team.
#[derive(Default)]
pub(crate) struct TuiTeams {
    own: Option<Label>,
    /// Each with what needs the person there.
    pub(crate) others: Vec<(Label, Option<String>)>,
    pub(crate) wants_next: bool,
}

impl TuiTeams {
    pub(crate) fn new(own: Option<Label>, others: impl Iterator<Item = Label>) -> Self {
        Self { own, others: others.map(|name| (name, None)).collect(), wants_next: false }
    }

    /// Says which team the screen shows.
    pub(crate) fn heading(&self) -> Option<String> {
        let next = self.others.first().map(|(next, _)| format!(" Press T for {next}."));
        Some(format!("Team {}.{}", self.own.as_ref()?, next.unwrap_or_default()))
    }

    pub(crate) fn needs(&self) -> impl Iterator<Item = String> {
        self.others
            .iter()
            .filter_map(|(name, needs)| Some(format!("In {name}: {}", needs.as_ref()?)))
    }
}

/// Reports each change in the team at this position. It ends with the screen.
pub(crate) async fn watch(
    index: usize,
    home: PathBuf,
    updates: mpsc::UnboundedSender<TuiBackendUpdate>,
) {
    let mut feed = OverviewFeed::new(home.clone(), Place::home(&home));
    let mut shown = None;
    loop {
        feed.wait_for_change().await;
        let needs = match feed.read().await {
            Ok(overview) => describe_needs(&overview),
            Err(error) => Some(error.message().into_owned()),
        };
        if needs != shown
            && updates.send(TuiBackendUpdate::OtherTeam(index, needs.clone())).is_err()
        {
            return;
        }
        shown = needs;
    }
}

fn describe_needs(overview: &DeviceOverview) -> Option<String> {
    let items = overview.attention_items();
    let other_mail = overview.counts.mail.saturating_sub(overview.count_unread_in_needs());
    let unread = overview.counts.unread + other_mail;
    let parts = [
        (unread > 0).then(|| count_with_noun(unread, "unread message")),
        (items.len() > 1).then(|| format!("{} things need you", items.len())),
        items.first().map(|item| item.summary(overview).for_screen().summary_line()),
    ];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
}
