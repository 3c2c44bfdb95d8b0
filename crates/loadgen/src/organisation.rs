//! Load-tests a key directory on PostgreSQL at an organisation's size, against an empty one.
//! Spec: §15.10

mod fleet;

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::TryStreamExt as _;
use futures_util::future::try_join3;
use futures_util::stream::{self, StreamExt as _};
use messaging_core::directory::directory_realm_id;
use messaging_core::ids::Hash;
use messaging_core::limits::{PRESENCE_HEARTBEAT_MS, TTL_MS};
use messaging_dev_issuer::DevIssuer;
use messaging_relay::PostgresConfig;
use messaging_runtime::files;
use messaging_store::RemoteDbSession as _;

use crate::directory::LoadTestPerson;
use crate::relay::{RESOURCE, TempRelayProcess, epoch_key};
use crate::report::ms;
use crate::team_device::{LoadgenError, now};
use crate::timings::LatencyPercentiles;
use fleet::DeviceFleet;

/// The size of the test.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct OrganisationLoadPlan {
    /// Connect this many people, with one device each
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(BASELINE_DEVICES as i64..))]
    devices: u16,

    /// Store this many envelope ids first
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    ids: u32,

    /// Send this many envelopes per second
    #[arg(long, value_name = "N", default_value_t = 300, value_parser = clap::value_parser!(u16).range(1..))]
    rate: u16,

    /// Send to each relay for this many seconds
    #[arg(long, value_name = "N", default_value_t = 60, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
}

/// The devices of the empty relay.
const BASELINE_DEVICES: usize = 32;
/// The people that each device watches, and so the watchers of each.
const WATCHED: usize = 30;
/// The pause between two first sign-ins.
const SIGN_IN_EVERY: Duration = Duration::from_millis(500);
/// The ids that one statement stores.
const IDS_AT_ONCE: usize = 250_000;

/// Runs the test, and returns its report. Errors: a refusal, or a broken connection.
pub(crate) async fn run(plan: OrganisationLoadPlan, folder: &Path) -> Result<String, LoadgenError> {
    let devices = usize::from(plan.devices);
    let duration = Duration::from_secs(plan.seconds.into());
    let send_interval = Duration::from_secs(1) / u32::from(plan.rate);
    let files_needed = u64::from(plan.devices) + 512;
    if files::allow(files_needed) < files_needed {
        return Err(format!("the system allows fewer than {files_needed} open files").into());
    }

    let issuer = DevIssuer::start(RESOURCE).await?;
    let mut relay = TempRelayProcess::start_directory(folder, issuer.url())?;
    let database = relay.database()?.ok_or("MESSAGING_LOADGEN_POSTGRES names no database")?;
    let url = relay.url().to_owned();
    let realm = directory_realm_id(&url, issuer.url(), epoch_key().machine())?;
    let sign_in = async |number| {
        let test_person = LoadTestPerson::new(number, &issuer, &realm)?;
        test_person.bind(&url).await.map(|_| test_person)
    };
    let sign_in_all = |numbers| stream::iter(numbers).map(&sign_in).buffered(16);

    let mut test_persons: Vec<LoadTestPerson> =
        sign_in_all(0..BASELINE_DEVICES).try_collect().await?;
    let fleet = DeviceFleet::connect(&url, realm, &test_persons, 0).await?;
    let sent =
        repeat_at_interval(send_interval, duration, async |number| fleet.send(number)).await?;
    let baseline_latency = fleet.wait_for_acks(sent).await?;

    test_persons.append(&mut sign_in_all(BASELINE_DEVICES..devices).try_collect().await?);
    relay.kill();
    tokio::task::spawn_blocking(move || store_ids(&database, realm, plan)).await??;
    relay.restart(issuer.url())?;

    let fleet = DeviceFleet::connect(&url, realm, &test_persons, WATCHED).await?;
    let heartbeat = Duration::from_millis(PRESENCE_HEARTBEAT_MS) / u32::from(plan.devices);
    let cpu_before = relay.process().cpu_time();
    let (sent, ..) = try_join3(
        repeat_at_interval(send_interval, duration, async |number| fleet.send(number)),
        repeat_at_interval(heartbeat, duration, async |number| fleet.send_next_presence(number)),
        repeat_at_interval(SIGN_IN_EVERY, duration, async |number| {
            sign_in(devices + number).await.map(drop)
        }),
    )
    .await?;
    let cores_used =
        relay.process().cpu_time().saturating_sub(cpu_before).div_duration_f64(duration);
    let resident_mib = relay.process().resident_bytes() >> 20;
    let loaded_latency = fleet.wait_for_acks(sent).await?;

    let killed_at = Instant::now();
    relay.restart(issuer.url())?;
    let restart_time = killed_at.elapsed();
    DeviceFleet::connect(&url, realm, &test_persons, WATCHED).await?;
    let reconnect_time = killed_at.elapsed();

    let mut text = String::new();
    for (name, LatencyPercentiles { p50, p99, max, .. }) in
        [("empty", baseline_latency), ("full", loaded_latency)]
    {
        let [p50, p99, max] = [p50, p99, max].map(ms);
        writeln!(
            text,
            "{name}: acknowledged p50 {p50:.1} ms, p99 {p99:.1} ms, longest {max:.0} ms"
        )?;
    }
    writeln!(
        text,
        "p99, full to empty: {:.2} x",
        loaded_latency.p99.div_duration_f64(baseline_latency.p99)
    )?;
    writeln!(text, "relay: {resident_mib} MiB, {cores_used:.2} cores")?;
    writeln!(
        text,
        "after a kill: serving in {restart_time:.1?}, all devices back in {reconnect_time:.1?}"
    )?;
    Ok(text)
}

/// Calls `act` with 0, 1, 2 and so on, on a fixed schedule. Returns the number of calls.
async fn repeat_at_interval(
    pause: Duration,
    time: Duration,
    act: impl AsyncFn(usize) -> Result<(), LoadgenError>,
) -> Result<usize, LoadgenError> {
    let calls = usize::try_from(time.as_nanos() / pause.as_nanos())?;
    let mut ticks = tokio::time::interval(pause);
    for number in 0..calls {
        ticks.tick().await;
        act(number).await?;
    }
    Ok(calls)
}

/// Stores a week of ids from all devices. They expire evenly, so that the purge has its usual work.
fn store_ids(
    database: &PostgresConfig,
    realm: Hash,
    plan: OrganisationLoadPlan,
) -> Result<(), LoadgenError> {
    let session = database.acquire_lease_within(10, None)?;
    let OrganisationLoadPlan { ids, devices, .. } = plan;
    let now = now()?.0;
    let insert = format!(
        "WITH senders AS (SELECT device, row_number() OVER () - 1 AS number FROM dir_devices)
         INSERT INTO seen(realm, sender, id, digest, until)
         SELECT '{realm}', device, lpad(n::text, 26, '0'), sha256(''), {now} + n * {TTL_MS} / {ids}
         FROM generate_series(?1::bigint, least(?1 + {IDS_AT_ONCE}, {ids}) - 1) AS n
         JOIN senders ON number = n % {devices} ORDER BY n"
    );
    for first in (0..ids).step_by(IDS_AT_ONCE) {
        session.execute(&insert, vec![first.into()])?;
    }
    session.execute("VACUUM ANALYZE seen", Vec::new())?;
    Ok(())
}
