//! `web.*`. The person calls the first four, and only the page's server the others.
//! Spec: §11 "The phone page"

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::{b64, random};
use messaging_ipc::methods::web::{
    Authenticate, Browser, Browsers, OneBrowser, PairingCode, Redeem, Redeemed, ReportServer,
    SetPush, Subscriptions,
};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Secret, SessionKey};
use messaging_ipc::shapes::{Done, TypedIn};
use messaging_store::StoreError;

use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::agents::tasks::requester;
use crate::agents::withholding;
use crate::clients::ipc::IpcConnections;
use crate::clients::sessions::key_hash;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::browsers::{self, CODE_MS, PairedBrowserRecord, PhonePageState};
use crate::people::notices::{self, NewAlert};
use crate::process::feature_files::PAGE_SETTINGS;
use crate::process::restore::RestoredAccess;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SupervisedService};

const MAX_BROWSERS: usize = 16;
/// How often a token's use is stored. Every write wakes the open pages, which then use their tokens.
const USE_MS: u64 = 3_600_000;

/// Starts, restarts or stops the server, and responds without waiting.
pub(super) fn reload(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    engine.page = PhonePageState::default();
    RestoredAccess::FeatureFile(PAGE_SETTINGS).clear_alert(cx.tx)?;
    cx.emit(DaemonEffect::Reload(SupervisedService::Page));
    Ok(HandlerResponse::Now(Done::OK))
}

/// Makes a pairing code.
pub(super) fn pair(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<PairingCode> {
    refuse_under_host(engine)?;
    if !is_serving(engine) {
        return Err(CallError::refused(Code::InvalidState, "the page is not being served"));
    }
    if browsers::load(cx.tx, cx.wall())?.len() >= MAX_BROWSERS {
        return Err(CallError::refused(Code::TooLarge, "a device has at most 16 paired browsers"));
    }
    let now = cx.mono();
    let code = Secret::parse(&engine.page.new_code(cx.rng, now)).map_err(|_| StoreError::Other)?;
    Ok(HandlerResponse::Now(PairingCode { code, expires: cx.wall().plus(CODE_MS) }))
}

/// Lists the browsers.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Browsers> {
    let mut response = Browsers { serving: is_serving(engine), ..Browsers::default() };
    response.error.clone_from(&engine.page.error);
    response
        .browsers
        .extend(browsers::load(cx.tx, cx.wall())?.into_iter().map(|browser| browser.view));
    Ok(HandlerResponse::Now(response))
}

/// Ends a browser's token and its push subscription, and cancels the tasks that it gave.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    OneBrowser { name }: OneBrowser,
) -> HandlerResult<Done> {
    let mut paired_browsers = browsers::load(cx.tx, cx.wall())?;
    let removed_browser = paired_browsers.remove(browser_index(&paired_browsers, &name)?);
    browsers::store(cx.tx, &paired_browsers)?;
    requester::cancel_browser_tasks(engine, cx, &removed_browser.tasks)?;
    // Mail does not say which browser it came from.
    withholding::withhold_typed(engine, cx, TypedIn::Browser, engine.home.machine.as_ref())?;
    cx.log(LogEvent::BrowserSet { name, action: "remove" });
    Ok(HandlerResponse::Now(Done::OK))
}

/// Records how the server started.
pub(super) fn report(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    ReportServer { error, port_taken }: ReportServer,
) -> HandlerResult<Done> {
    require_server(&engine.ipc, call)?;
    let exposed_browsers = if port_taken { browsers::load(cx.tx, cx.wall())? } else { Vec::new() };
    if !exposed_browsers.is_empty() {
        browsers::store(cx.tx, &[])?;
        for browser in &exposed_browsers {
            requester::cancel_browser_tasks(engine, cx, &browser.tasks)?;
        }
        withholding::withhold_typed(engine, cx, TypedIn::Browser, engine.home.machine.as_ref())?;
        let text = "Another program has the phone page's port, and may have collected its tokens. Every browser was unpaired.";
        raise_browser_alert(engine, cx, text.to_owned())?;
    }
    engine.page.server = error.is_none().then_some(call.conn());
    engine.page.error = error.map(|error| error.into_string());
    Ok(HandlerResponse::Now(Done::OK))
}

/// Pairs a browser.
pub(super) fn redeem(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    Redeem { code, name }: Redeem,
) -> HandlerResult<Redeemed> {
    require_server(&engine.ipc, call)?;
    let mut paired_browsers = browsers::load(cx.tx, cx.wall())?;
    let numbered_names = (2..=MAX_BROWSERS)
        .filter_map(|number| SessionName::parse(&format!("{name}-{number}")).ok());
    let available_name = [name.clone()]
        .into_iter()
        .chain(numbered_names)
        .find(|name| browser_index(&paired_browsers, name).is_err());
    let name = available_name
        .ok_or_else(|| CallError::refused(Code::InvalidState, "the name is in use"))?;
    if !engine.page.redeem_code(code.expose(), cx.mono()) {
        return Err(CallError::refused(Code::Forbidden, "the code is wrong, used or expired"));
    }
    let token = SessionKey::parse(&b64::encode(&random::bytes::<32>(cx.rng)));
    let token = token.map_err(|_| StoreError::Other)?;
    let view = Browser::new(name.clone(), cx.wall());
    paired_browsers.push(PairedBrowserRecord {
        view,
        token_hash: key_hash(&token)?,
        subscription: None,
        tasks: Vec::new(),
    });
    browsers::store(cx.tx, &paired_browsers)?;
    RestoredAccess::Browser(&name).clear_alert(cx.tx)?;
    let text = format!(
        "A browser named {name} was paired, and can act as you. If that was not you, run `messaging web remove {name}`."
    );
    raise_browser_alert(engine, cx, text)?;
    cx.log(LogEvent::BrowserSet { name, action: "add" });
    Ok(HandlerResponse::Now(Redeemed { token }))
}

/// Returns the browser that has a token. The connection acts for that browser from now on.
pub(super) fn authenticate(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    Authenticate { token }: Authenticate,
) -> HandlerResult<Browser> {
    require_server(&engine.ipc, call)?;
    let hash = key_hash(&token)?;
    let now = cx.wall();
    let mut paired_browsers = browsers::load(cx.tx, now)?;
    let found = paired_browsers.iter_mut().find(|browser| browser.token_hash == hash);
    let browser_view = &mut found.ok_or_else(|| not_found("this browser is not paired"))?.view;
    let view = browser_view.clone();
    engine.ipc.set_browser(call.conn(), hash);
    if browser_view.used_at.0.abs_diff(now.0) >= USE_MS {
        browser_view.used_at = now;
        browsers::store(cx.tx, &paired_browsers)?;
    }
    Ok(HandlerResponse::Now(view))
}

/// Replaces or deletes a browser's push subscription.
pub(super) fn set_push(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    SetPush { name, subscription }: SetPush,
) -> HandlerResult<Done> {
    require_server(&engine.ipc, call)?;
    let mut paired_browsers = browsers::load(cx.tx, cx.wall())?;
    browser_index(&paired_browsers, &name)?;
    for browser in &mut paired_browsers {
        // A browser that was paired twice must not get each push twice.
        if browser.view.name == name || browser.subscription == subscription {
            browser.subscription =
                if browser.view.name == name { subscription.clone() } else { None };
            browser.view.push = browser.subscription.is_some();
        }
    }
    browsers::store(cx.tx, &paired_browsers)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Lists the push subscriptions.
pub(super) fn subscriptions(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Subscriptions> {
    require_server(&engine.ipc, call)?;
    let paired_browsers = browsers::load(cx.tx, cx.wall())?.into_iter();
    let subscriptions = paired_browsers
        .filter_map(|browser| Some((browser.view.name, browser.subscription?)))
        .collect();
    Ok(HandlerResponse::Now(Subscriptions { subscriptions }))
}

fn is_serving(engine: &DaemonEngine) -> bool {
    engine.page.server.is_some_and(|conn| engine.ipc.tier(conn).is_some())
}

fn require_server(ipc: &IpcConnections, call: &IpcCallContext) -> CallResult<()> {
    if ipc.is_service(call.conn(), SupervisedService::Page) {
        Ok(())
    } else {
        Err(CallError::refused(Code::Forbidden, "only the daemon's own page server may call this"))
    }
}

fn browser_index(all: &[PairedBrowserRecord], name: &SessionName) -> CallResult<usize> {
    let index = all.iter().position(|browser| browser.view.name == *name);
    index.ok_or_else(|| not_found("no paired browser has that name"))
}

fn raise_browser_alert(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    text: String,
) -> Result<(), StoreError> {
    let source = format!("{}{}", notices::BROWSER_PAIRED, cx.ulid());
    let at = cx.wall();
    notices::alert(engine, cx, NewAlert { source, person: None, device: None, text, at })
}
