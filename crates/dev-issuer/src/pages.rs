//! The HTML pages. Every value shown is a number or was validated by a grammar that excludes
//! markup.

use std::fmt::Write as _;

use messaging_core::json;
use messaging_core::keys::fingerprint;
use messaging_issuer::DeviceSignIn;

use crate::faults::{IssuerFaultPlan, TokenSigningKeyChoice};
use crate::service::{DevIssuerAccount, DevIssuerSettings};

fn page(title: &str, body: &str) -> String {
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>{title}</title>\
         <style>body{{font:1em/1.5 sans-serif;max-width:40em;margin:2em auto;padding:0 1em}}\
         input,select,button{{font:inherit}}</style><h1>{title}</h1>{body}</html>"
    )
}

/// Renders the page where a person enters the code that their device shows.
pub(crate) fn link(wrong: Option<&str>) -> String {
    let wrong = wrong.map_or(String::new(), |wrong| format!("<p><b>{wrong}</b></p>"));
    page(
        "Link a device",
        &format!(
            "{wrong}<form method=\"post\" action=\"/link\"><p><label>The code that the device shows \
             <input name=\"user_code\" autocomplete=\"off\" autofocus required></label> \
             <button>Continue</button></p></form>"
        ),
    )
}

/// Renders the page where a person compares the device's details and names their account.
pub(crate) fn confirm(one: &DeviceSignIn) -> String {
    let kind = serde_json::to_value(one.kind).map(|kind| json::print(&kind)).unwrap_or_default();
    page(
        "Is this your device?",
        &format!(
            "<p>Device <b>{}</b> ({}) with the key <b>{}</b> asks to be yours. The device shows the same key.</p>\
             <form method=\"post\" action=\"/link/decide\">\
             <input type=\"hidden\" name=\"user_code\" value=\"{}\">\
             <p><label>Your account <input name=\"account\" value=\"alice\"></label></p>\
             <p><button name=\"decision\" value=\"approve\">Approve</button> \
             <button name=\"decision\" value=\"deny\">Deny</button></p></form>",
            one.label,
            kind.trim_matches('"'),
            fingerprint(&one.device),
            one.user_code,
        ),
    )
}

/// Renders the result of an approval or denial.
pub(crate) fn decided(found: bool, approved: bool) -> String {
    page(
        match (found, approved) {
            (false, _) => "This code is not waiting",
            (true, true) => "Approved",
            (true, false) => "Denied",
        },
        "<p>You can close this page. <a href=\"/\">The issuer</a></p>",
    )
}

/// Renders the home page, with all manual controls.
pub(crate) fn home<'a>(
    settings: &DevIssuerSettings,
    faults: &IssuerFaultPlan,
    accounts: impl Iterator<Item = (&'a str, &'a DevIssuerAccount)>,
) -> String {
    let mut rows = String::new();
    for (name, account) in accounts {
        let _ = if account.deleted {
            write!(rows, "<li>{name}: deleted</li>")
        } else {
            write!(
                rows,
                "<li><form method=\"post\" action=\"/dev/delete\">{name} \
                 <button name=\"account\" value=\"{name}\">Delete</button></form></li>"
            )
        };
    }
    if rows.is_empty() {
        rows.push_str("<li>None yet: an account exists once it is named.</li>");
    }

    let signs: String = TokenSigningKeyChoice::ALL
        .into_iter()
        .map(|one| {
            let selected = if one == faults.signs_with { " selected" } else { "" };
            format!("<option{selected}>{}</option>", one.as_str())
        })
        .collect();
    let DevIssuerSettings { issuer, resource, .. } = settings;
    let down = if faults.down { " checked" } else { "" };
    let wake = faults.wake_status.map_or(String::new(), |status| status.to_string());

    page(
        "An issuer for development",
        &format!(
            "<p>Issuer {issuer}, resource {resource}. It accepts any account name without authentication: never expose it to others.</p>\
             <p><a href=\"/link\">Link a device</a></p><h2>Accounts</h2><ul>{rows}</ul>\
             <h2>What is wrong</h2><form method=\"post\" action=\"/dev/faults\">\
             <p><label><input type=\"checkbox\" name=\"down\"{down}> Down</label></p>\
             <p><label>Answers late, ms <input name=\"slow_ms\" value=\"{}\"></label></p>\
             <p><label>Signs with a key that is <select name=\"signs_with\">{signs}</select></label></p>\
             <p><label>Clock ahead, seconds <input name=\"clock_ahead_s\" value=\"{}\"></label></p>\
             <p><label>Wakes answer <input name=\"wake_status\" value=\"{wake}\"></label></p>\
             <p><button>Set</button></p></form>\
             <form method=\"post\" action=\"/dev/key\"><p><button>Replace the key</button> \
             <button name=\"revoke\" value=\"on\">Revoke the key</button></p></form>",
            faults.slow_ms, faults.clock_ahead_s,
        ),
    )
}
