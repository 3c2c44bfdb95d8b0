//! Checks whether recorded mail would withstand a quantum computer.
//! Spec: §5 "Post-quantum sealing"

use messaging_ipc::shapes::DaemonStatus;

use crate::computer::health::DoctorCheck;
use crate::computer::status_report::describe_post_quantum_coverage;

const ID: &str = "encryption";
/// The most devices that the check names. `status --json` has all.
const MAX_NAMED_DEVICES: usize = 10;

/// Describes the sealing and the TLS group. Returns `None` if there is no team, key directory or TLS.
pub(super) fn check(status: &DaemonStatus) -> Option<DoctorCheck> {
    let tls = status.tls_group.as_ref().map(|group| {
        let kind = if group.contains("MLKEM") { "post-quantum" } else { "classical" };
        format!("; TLS to the relay uses {group} ({kind})")
    });
    let Some(encryption) = &status.encryption else {
        return tls.map(|tls| DoctorCheck::ok(ID, format!("classical from end to end{tls}")));
    };
    if let Some(device) = encryption.revoked.first() {
        let message = format!("{device} can read nothing new, because an admin revoked its key");
        let remedy = "if that device is safe, run `messaging identity rotate-enc` there; otherwise an admin removes it.";
        return Some(DoctorCheck::warn(ID, message, remedy));
    }

    let upgrade_relay = "ask the relay's operator for a relay that stores post-quantum keys.";
    if let Some(device) = encryption.withheld.first() {
        let message = format!(
            "nothing can be sent to {device}, because the relay has not supplied its post-quantum key"
        );
        return Some(DoctorCheck::warn(ID, message, upgrade_relay));
    }
    if encryption.relay_is_classical {
        let message = format!(
            "{}; the relay stores no post-quantum keys",
            describe_post_quantum_coverage(encryption)
        );
        return Some(DoctorCheck::warn(ID, message, upgrade_relay));
    }

    let tls = tls.unwrap_or_default();
    let sealing_description = describe_post_quantum_coverage(encryption);

    let mut classical_device_chunks = encryption.classical.chunks(MAX_NAMED_DEVICES);
    let Some(listed_devices) = classical_device_chunks.next() else {
        return Some(DoctorCheck::ok(ID, sealing_description + &tls));
    };
    let more_suffix = if classical_device_chunks.next().is_some() { " and more" } else { "" };
    Some(DoctorCheck::warn(
        ID,
        format!(
            "{sealing_description}, but not to {}{more_suffix}{tls}",
            listed_devices.join(", ")
        ),
        "run `messaging identity rotate-enc` there, and make a new backup with --with-keys.",
    ))
}
