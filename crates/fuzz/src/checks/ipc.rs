//! Compares IPC framing with a plain split, and round-trips requests and answers.

use messaging_ipc::line::{LineTooLong, Lines};
use messaging_ipc::reply::{Incoming, error_line, result_line};
use messaging_ipc::request::Request;

/// The input is a read size, a line limit in units of 4 bytes, and the stream.
pub(super) fn lines(input: &[u8]) -> bool {
    let [step, limit, stream @ ..] = input else { return false };
    let limit = usize::from(*limit) * 4;
    let mut reader = Lines::new(limit);
    let mut lines = Vec::new();
    let outcome = stream.chunks(usize::from(*step) + 1).try_for_each(|piece| {
        reader.push(piece);
        while let Some(line) = reader.next_line()? {
            lines.push(line);
        }
        Ok::<_, LineTooLong>(())
    });

    let mut expected: Vec<&[u8]> = stream.split(|byte| *byte == b'\n').collect();
    let too_long = expected.iter().position(|line| line.len() > limit);
    assert_eq!(outcome.is_err(), too_long.is_some());
    assert_eq!(reader.next_line(), outcome.map(|()| None));
    expected.truncate(too_long.unwrap_or(expected.len() - 1));
    expected.retain(|line| !line.iter().all(|byte| b" \t\r".contains(byte)));
    assert_eq!(lines, expected);
    lines.iter().filter(|line| round_trip(line)).count() > 0
}

fn round_trip(line: &[u8]) -> bool {
    if let Ok(Incoming::Answer { id: Some(id), outcome }) = Incoming::parse(line) {
        let printed = match &outcome {
            Ok(result) => result_line(&id, result),
            Err(error) => error_line(Some(&id), error.clone()),
        };
        assert_eq!(Incoming::parse(&printed), Ok(Incoming::Answer { id: Some(id), outcome }));
    }
    match Request::parse(line) {
        Ok(request) => {
            let printed = request.line();
            assert_eq!(printed.iter().position(|byte| *byte == b'\n'), Some(printed.len() - 1));
            assert_eq!(Request::parse(&printed), Ok(request));
            true
        }
        Err(bad) => {
            let refusal = Incoming::Answer { id: bad.id().cloned(), outcome: Err(bad.error()) };
            assert_eq!(Incoming::parse(&error_line(bad.id(), bad.error())), Ok(refusal));
            false
        }
    }
}
