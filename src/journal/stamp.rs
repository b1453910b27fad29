//! The host name and the current time, as stored in the files of a job.

use jiff::Timestamp;

/// The name of this host, if known.
pub(super) fn host_name() -> Option<String> {
    let system = rustix::system::uname();
    Some(system.nodename().to_str().ok()?.trim().to_owned()).filter(|name| !name.is_empty())
}

/// The current time in RFC 3339, rounded down to a second. Rounded up, it would lie in the future.
pub(super) fn now_as_rfc3339() -> String {
    round_down_to_second(Timestamp::now()).to_string()
}

fn round_down_to_second(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_millisecond().div_euclid(1000)).unwrap_or(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_time_is_never_in_the_future() {
        for (time, second) in [
            ("2026-02-01T10:30:00.999Z", "2026-02-01T10:30:00Z"),
            ("2026-02-01T10:30:00.4Z", "2026-02-01T10:30:00Z"),
            ("1969-12-31T23:59:59.9Z", "1969-12-31T23:59:59Z"),
        ] {
            let time: Timestamp = time.parse().unwrap();
            assert_eq!(round_down_to_second(time).to_string(), second);
        }
    }
}
