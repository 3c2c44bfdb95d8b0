//! Tests of browser sign-in and of the operation that uses its token.
//! Spec: §8.2 `device.login`, §15.9 "Signing in through the browser"

use messaging_core::code::Code;
use messaging_core::directory::UnbindReason;
use messaging_directory_client::{
    BindingState, DeviceBindMethod, DirectoryClientEvent, DirectoryOp, DirectoryOpOutput, JobId,
    LoginPurpose, LoginState, PostLoginAction,
};

use crate::world::{DirectoryClientSim, code};

/// Begins a sign-in and returns its job, code and purpose.
fn begin(
    world: &mut DirectoryClientSim,
    home: usize,
    purpose: PostLoginAction,
) -> (JobId, String, LoginPurpose) {
    let act = DirectoryOp::Login { purpose, label: None, kind: None };
    let job = world.step(home, |client, step| client.begin_job(step, act).unwrap());
    world.until(|world| {
        matches!(world.homes[home].client.login_state(), LoginState::Pending { .. })
    });
    let LoginState::Pending { purpose, shown } = world.homes[home].client.login_state() else {
        panic!("pending")
    };
    assert!(shown.verification_uri.ends_with("/link"));
    (job, shown.user_code.clone(), *purpose)
}

fn approve(world: &mut DirectoryClientSim, code: &str, account: Option<&str>) {
    let now = world.now.wall;
    assert!(world.accounts.decide(code, account, now));
}

fn end(
    world: &mut DirectoryClientSim,
    home: usize,
    job: JobId,
) -> Result<DirectoryOpOutput, messaging_directory_client::DirectoryOpError> {
    world.until(|world| world.homes[home].ended(job).is_some());
    world.homes[home].ended(job).unwrap()
}

#[test]
fn a_device_that_signed_in_is_bound_and_later_vouched_for_again() {
    let (mut world, home) = DirectoryClientSim::with_home();
    for expected in [LoginPurpose::Bind, LoginPurpose::Attest] {
        let (job, typed, purpose) = begin(&mut world, home, PostLoginAction::Bind);
        assert_eq!(purpose, expected);
        world.pass(60_000);
        approve(&mut world, &typed, Some("alice"));
        let done = end(&mut world, home, job).unwrap();
        assert_eq!(world.homes[home].client.login_state(), &LoginState::Done { purpose, done });
        world.until(|world| world.homes[home].client.is_ready());
        world.pass(10_000);
        let BindingState::Bound(bound) = world.homes[home].client.binding() else {
            panic!("bound")
        };
        assert_eq!(bound.via, Some(DeviceBindMethod::Browser));
    }
    let said = format!("{:?}", world.homes[home].events);
    assert!(said.contains("Pending") && !said.contains("eyJ"), "{said}");
}

#[test]
fn a_sign_in_removes_a_device_or_erases_the_person() {
    let (mut world, keeper) = DirectoryClientSim::with_alice();
    let lost = world.settled("alice");
    world.pass(10_000);
    let device = world.homes[lost].device();
    let purpose = PostLoginAction::Remove { device, reason: UnbindReason::Lost };
    let (job, typed, name) = begin(&mut world, keeper, purpose);
    assert_eq!(name, LoginPurpose::Remove);
    approve(&mut world, &typed, Some("alice"));
    assert!(
        matches!(end(&mut world, keeper, job), Ok(DirectoryOpOutput::Entry { device: entered, .. }) if entered == device)
    );
    let (job, typed, _) = begin(&mut world, keeper, PostLoginAction::Erase);
    approve(&mut world, &typed, Some("alice"));
    assert!(matches!(
        end(&mut world, keeper, job),
        Ok(DirectoryOpOutput::Erased { devices: 1, .. })
    ));
}

#[test]
fn another_account_a_denial_and_a_code_that_nobody_types_bind_nobody() {
    for (account, expected) in [
        (Some(Some("bob")), Code::BindingInvalid),
        (Some(None), Code::LoginDenied),
        (None, Code::Expired),
    ] {
        let (mut world, home) = DirectoryClientSim::with_alice();
        let (job, typed, purpose) = begin(&mut world, home, PostLoginAction::Bind);
        if let Some(account) = account {
            approve(&mut world, &typed, account);
        }
        assert_eq!(code(end(&mut world, home, job)), expected);
        let failed = matches!(world.homes[home].client.login_state(),
            LoginState::Failed { purpose: failed, failure } if *failed == purpose && failure.code == expected);
        assert!(failed);
        assert_eq!(world.homes[home].count("dir.append"), 0);
    }
}

#[test]
fn a_newer_sign_in_a_cancel_and_a_restart_end_the_one_before() {
    let (mut world, home) = DirectoryClientSim::with_home();
    let (first, _, _) = begin(&mut world, home, PostLoginAction::Bind);
    let (second, typed, _) = begin(&mut world, home, PostLoginAction::Bind);
    assert!(world.homes[home].ended(first).unwrap().is_err());
    let cancelled =
        DirectoryClientEvent::Login(LoginState::Cancelled { purpose: LoginPurpose::Bind });
    assert!(world.homes[home].was_told(&cancelled));
    world.homes[home].events.clear();
    world.step(home, |client, step| client.cancel(step, second));
    assert!(world.homes[home].was_told(&cancelled));
    approve(&mut world, &typed, Some("alice"));
    world.pass(60_000);
    assert_eq!(world.homes[home].client.binding(), BindingState::Unbound);
    begin(&mut world, home, PostLoginAction::Bind);
    world.restart(home);
    assert_eq!(world.homes[home].client.login_state(), &LoginState::Idle);
}
