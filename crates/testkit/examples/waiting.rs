//! Measures an idle sender with 10,000 chat messages waiting for an absent device, against one with none.
//! It runs the real engines of a daemon and a relay on a simulated clock, without sockets or disks.
#![allow(clippy::print_stdout, reason = "a benchmark prints its result")]

use std::time::Instant;

use messaging_testkit::delivery::idle::IdleSender;

fn main() -> Result<(), String> {
    let mut senders = [IdleSender::with_waiting(0)?, IdleSender::with_waiting(10_000)?];
    for day in 1..=5 {
        let [none, waiting] = senders.each_mut().map(|sender| {
            let start = Instant::now();
            (sender.idle_for_a_day() as f64, start.elapsed().as_secs_f64())
        });
        println!(
            "day {day}: {:.2} times the bytes, {:.2} times the time of {:.2} s",
            waiting.0 / none.0,
            waiting.1 / none.1,
            none.1
        );
    }
    Ok(())
}
