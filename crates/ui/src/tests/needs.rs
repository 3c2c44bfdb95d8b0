//! Every view reports the same needs and the same states.

use messaging_actions::overview::DeviceOverview;
use messaging_actions::permission;
use messaging_actions::watch::OverviewWatcher;
use messaging_web::page;
use serde_json::{Value, json};

use super::ScreenFixture;
use super::sample_data::{self, NOW, id, of};

/// Returns a scene with one need of each kind.
fn everything() -> DeviceOverview {
    let mut overview = sample_data::busy("npm run migrate");
    overview.alarms.push("The disk is full.".to_owned());
    overview.alerts.push(of(
        json!({"id": "a_1", "category": "alert", "at": NOW, "line": "A device was added."}),
    ));
    overview.tau_requests.push(of(json!({
        "address": "ada.example", "name": "Ada", "state": messaging_tau::contact::TauContactState::PendingIn, "note": "", "keyChanged": false,
        "session": "cli", "agents": false, "createdAt": NOW, "updatedAt": NOW,
    })));
    let mut unseen = overview.attention.questions[0].clone();
    unseen.id = id(33);
    unseen.to = of(json!("api"));
    overview.attention.exchanges.push(of(json!({
        "id": unseen.id, "direction": "in", "peer": unseen.from, "session": "api", "state": "not_woken", "preview": unseen.preview,
    })));
    overview.attention.unseen.push(unseen);
    overview.attention.stuck.push(of(json!({"to": "bob", "count": 2, "since": NOW})));

    for (name, has_failed) in [("docs", true), ("tests", false)] {
        let agent =
            overview.sessions.iter_mut().find(|agent| agent.agent.as_str() == name).unwrap();
        agent.last_words = Some(of(json!({"text": "Words.", "hasFailed": has_failed, "at": NOW})));
    }
    overview
}

#[test]
fn every_view_reports_the_same_needs_and_states() {
    let overview = everything();
    let needs: Vec<_> =
        overview.attention_items().into_iter().map(|need| need.summary(&overview)).collect();
    let mut kinds: Vec<_> = needs.iter().map(|need| need.kind.as_str()).collect();
    let events = OverviewWatcher::default()
        .changes_since_last(Some(&overview))
        .into_iter()
        .map(|event| event.json);
    let events: Vec<Value> = events.collect();
    let page = json!(page::WebPageState::of(&overview, NOW));
    let mut rig = ScreenFixture::new(240, 70);
    rig.show(overview.clone());
    let screen = rig.text();

    let watched = events.iter().filter(|event| event["type"] == "need").map(|event| &event["kind"]);
    assert_eq!(watched.into_iter().collect::<Vec<_>>(), kinds);
    let cards = page["needs"].as_array().unwrap().iter().map(|card| card["id"].as_str().unwrap());
    assert_eq!(
        cards.into_iter().collect::<Vec<_>>(),
        needs.iter().map(|need| &need.id).collect::<Vec<_>>()
    );
    for need in &needs {
        let start: String = need.summary_line().chars().take(12).collect();
        let has_it = |row: &str| row.contains(need.kind.as_str()) && row.contains(&start);
        assert!(screen.lines().any(has_it), "{need:?}\n{screen}");
    }
    kinds.sort_unstable();
    let all = "alarm alert blocked failed input permit question review said task tau unseen unsent";
    assert_eq!(kinds.join(" "), all);

    for (name, state) in overview.agent_states() {
        let state = state.as_str();
        assert!(
            events.iter().any(|event| event["id"] == name && event["state"] == state),
            "{name}"
        );
        let mut rows = page["agents"][1]["rows"].as_array().unwrap().iter();
        assert!(
            rows.any(|row| row["title"] == name && row["tag"]["text"] == state),
            "{name}: {page}"
        );
        assert!(screen.lines().any(|row| row.contains(name) && row.contains(state)), "{name}");
    }
}

#[test]
fn answer_parses_as_option_numbers_or_free_text() {
    let mut approval = sample_data::busy("ls").approvals.approvals.remove(0);
    approval.tool = "AskUserQuestion".into();
    let options = json!([{"label": "SQLite"}, {"label": "Postgres"}]);
    approval.input = json!({"questions": [
        {"question": "One?", "options": options},
        {"question": "Several?", "options": options, "multiSelect": true},
    ]});
    let answer = |text: &str| {
        let answer = permission::build_question_answers(
            &approval,
            &permission::split_answers(&approval, text),
        );
        answer.ok().map(|answer| json!(answer.answers))
    };

    assert_eq!(answer(" 2; 1, 2\r"), Some(json!(["Postgres", "SQLite, Postgres"])));
    assert_eq!(answer("8080;either; or none"), Some(json!(["8080", "either; or none"])));
    for bad in ["1", "1;", "1,2;1", "7;1", "0;1", "1;1,3"] {
        assert_eq!(answer(bad), None, "{bad}");
    }
}
