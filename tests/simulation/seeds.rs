//! The seeds of every simulation. Without variables, a simulation runs its usual number of seeds, from 0 on.
//!
//! `ELYSIACTL_TEST_SEED` is the first seed. It is also the only one, unless `ELYSIACTL_TEST_COUNT` gives their number, or
//! `ELYSIACTL_TEST_DURATION` a time to fill. Such a run has at least twice the usual number, however slow the machine is.
//! With `ELYSIACTL_TEST_WHOLE`, the usual number of seeds runs from that seed on.

use std::time::Instant;

/// Consecutive seeds.
#[derive(Clone, Debug, PartialEq)]
pub struct Seeds {
    next: u64,
    /// The seeds below this one run in any case.
    end: u64,
    /// Further seeds follow until this time.
    until: Option<Instant>,
}

/// The seeds that the variables choose for a simulation.
pub fn seeds(usual_count: u64) -> Seeds {
    Seeds::chosen_by(usual_count, |name| {
        std::env::var(format!("ELYSIACTL_TEST_{name}")).ok()
    })
}

impl Seeds {
    fn chosen_by(usual_count: u64, variable: impl Fn(&str) -> Option<String>) -> Self {
        let number = |name| variable(name).map(|it| it.parse::<u64>().expect(name));
        let time = variable("DURATION").map(|it| humantime::parse_duration(&it).unwrap());
        let count = match (number("COUNT"), time, number("SEED")) {
            (Some(count), ..) => count,
            (None, Some(_), _) => 2 * usual_count,
            (None, None, Some(_)) if variable("WHOLE").is_none() => 1,
            (None, None, _) => usual_count,
        };
        let next = number("SEED").unwrap_or(0);
        Seeds {
            next,
            end: next + count,
            until: time.map(|it| Instant::now() + it),
        }
    }

    pub fn first(&self) -> u64 {
        self.next
    }

    pub fn is_single(&self) -> bool {
        self.end == self.next + 1 && self.until.is_none()
    }

    /// True if these are the seeds of a run without variables.
    pub fn are_usual(&self, usual_count: u64) -> bool {
        *self == Seeds::chosen_by(usual_count, |_| None)
    }
}

impl Iterator for Seeds {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        let seed = self.next;
        self.next += 1;
        (seed < self.end || self.until.is_some_and(|it| Instant::now() < it)).then_some(seed)
    }
}

#[test]
fn a_seed_runs_alone_and_a_duration_gives_more_seeds_than_usual() {
    let chosen = |variables: &[(&str, &str)]| {
        let variable = |name: &str| {
            variables
                .iter()
                .find(|(key, _)| *key == name)
                .map(|&(_, value)| value.to_owned())
        };
        Vec::from_iter(Seeds::chosen_by(2, variable).take(6))
    };
    assert_eq!(chosen(&[]), [0, 1]);
    assert_eq!(chosen(&[("SEED", "7")]), [7]);
    assert_eq!(chosen(&[("SEED", "7"), ("WHOLE", "1")]), [7, 8]);
    assert_eq!(chosen(&[("SEED", "7"), ("COUNT", "3")]), [7, 8, 9]);
    assert_eq!(chosen(&[("SEED", "7"), ("DURATION", "0s")]), [7, 8, 9, 10]);
    assert_eq!(chosen(&[("DURATION", "1h")]), [0, 1, 2, 3, 4, 5]);
}
