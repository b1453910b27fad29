//! Tests every legal and illegal step.

use crate::job::*;
use crate::model::{Key, ObjectId};

fn key(number: u128) -> Key {
    Key::of(ObjectId::from_u128(number))
}

fn after(number: u128) -> Cursor {
    Cursor::After(key(number))
}

fn receipt(lane: LaneId, seq: u64, count: u32) -> Box<Receipt> {
    Box::new(Receipt {
        lane,
        seq,
        place: None,
        count,
        bytes: 10,
        span: None,
        hash: [0; 32],
        accepted: count,
        rejected: 0,
        rejects_length: 0,
        conflicts: Conflicts::default(),
        tenants: Vec::new(),
        written: Written::all(count),
    })
}

fn staged(stage: &str) -> Step {
    Step::Staged {
        stage: stage.to_owned(),
        facts: Facts::Inline(stage.into()),
    }
}

fn opened() -> Vec<Step> {
    vec![
        Step::Planned,
        staged("create"),
        Step::Opened {
            pass: Pass::Objects,
            lanes: vec![(0, Bounds::ALL_KEYS)],
            expected: Some(5),
        },
    ]
}

fn after_steps(more: Vec<Step>) -> Result<Job, IllegalStep> {
    Job::fold(opened().into_iter().chain(more))
}

/// The intent of a batch of two objects that ends at key 9.
fn intent(seq: u64, hash: u8) -> Intent {
    Intent {
        seq,
        end: after(9),
        count: 2,
        hash: [hash; 32],
    }
}

fn summary() -> Summary {
    Summary {
        verdict: Verdict::Complete,
        tally: Tally::default(),
        notes: Vec::new(),
    }
}

#[test]
fn a_lane_can_be_split_beyond_an_intended_batch_which_is_still_committed() {
    let job = after_steps(vec![
        Step::Intended(0, intent(0, 1)),
        Step::Split {
            parent: 0,
            end: after(90),
            child: 1,
        },
        Step::Committed(0, receipt(0, 0, 2), after(9)),
        Step::Drained(0),
    ])
    .unwrap();
    assert_eq!(job.open_lanes().count(), 1);
    assert_eq!(job.lanes[1].intent, None);
}

#[test]
fn a_whole_job_runs_from_planned_to_done() {
    let job = after_steps(vec![
        Step::Committed(0, receipt(0, 0, 5), after(5)),
        Step::Split {
            parent: 0,
            end: after(50),
            child: 1,
        },
        Step::Committed(0, receipt(0, 1, 5), after(20)),
        Step::Drained(0),
        Step::Committed(1, receipt(1, 0, 3), after(90)),
        Step::Drained(1),
        staged("count"),
        staged("verify"),
        Step::Done(summary()),
    ])
    .unwrap();
    assert!(job.is_done());
    assert_eq!(job.stages, ["create", "count", "verify"]);
    assert_eq!(job.facts, Facts::Inline("verify".into()));
    assert_eq!(
        (job.tally.accepted, job.tally.batches, job.receipts.len()),
        (13, 3, 3)
    );
    assert_eq!(
        job.lanes[0].bounds,
        Bounds::Keys {
            after: None,
            until: Some(key(50))
        }
    );
    assert_eq!(
        job.lanes[1].bounds,
        Bounds::Keys {
            after: Some(key(50)),
            until: None
        }
    );
}

#[test]
fn illegal_steps_are_refused() {
    let cases: Vec<(&str, Vec<Step>)> = vec![
        ("planned twice", vec![Step::Planned]),
        (
            "another pass first",
            vec![Step::Opened {
                pass: Pass::Objects,
                lanes: vec![],
                expected: None,
            }],
        ),
        (
            "references while lanes are open",
            vec![Step::Opened {
                pass: Pass::References,
                lanes: vec![],
                expected: None,
            }],
        ),
        (
            "a gap in the sequence",
            vec![Step::Committed(0, receipt(0, 1, 1), after(1))],
        ),
        (
            "a receipt of another lane",
            vec![Step::Committed(0, receipt(1, 0, 1), after(1))],
        ),
        ("an unknown lane", vec![Step::Drained(7)]),
        (
            "a cursor going back",
            vec![
                Step::Committed(0, receipt(0, 0, 1), after(9)),
                Step::Committed(0, receipt(0, 1, 1), after(8)),
            ],
        ),
        (
            "a cursor standing still",
            vec![
                Step::Committed(0, receipt(0, 0, 1), after(9)),
                Step::Committed(0, receipt(0, 1, 1), after(9)),
            ],
        ),
        (
            "a drained lane moving",
            vec![
                Step::Drained(0),
                Step::Committed(0, receipt(0, 0, 1), after(1)),
            ],
        ),
        (
            "a split behind the cursor",
            vec![
                Step::Committed(0, receipt(0, 0, 1), after(9)),
                Step::Split {
                    parent: 0,
                    end: after(9),
                    child: 1,
                },
            ],
        ),
        (
            "a split with a wrong number",
            vec![Step::Split {
                parent: 0,
                end: after(9),
                child: 2,
            }],
        ),
        (
            "a split at a frame of a key lane",
            vec![Step::Split {
                parent: 0,
                end: Cursor::At {
                    frame: 1,
                    ordinal: 0,
                },
                child: 1,
            }],
        ),
        (
            "another intent under the same number",
            vec![
                Step::Intended(0, intent(0, 1)),
                Step::Intended(0, intent(0, 2)),
            ],
        ),
        (
            "an intent out of sequence",
            vec![Step::Intended(0, intent(1, 1))],
        ),
        (
            "a commit that was not intended",
            vec![
                Step::Intended(0, intent(0, 1)),
                Step::Committed(0, receipt(0, 0, 3), after(9)),
            ],
        ),
        (
            "a split within a batch under way",
            vec![
                Step::Intended(0, intent(0, 1)),
                Step::Split {
                    parent: 0,
                    end: after(9),
                    child: 1,
                },
            ],
        ),
        (
            "drained under way",
            vec![Step::Intended(0, intent(0, 1)), Step::Drained(0)],
        ),
        ("finishing with open lanes", vec![staged("count")]),
        (
            "done without finishing",
            vec![Step::Drained(0), Step::Done(summary())],
        ),
        (
            "a stage twice",
            vec![Step::Drained(0), staged("count"), staged("count")],
        ),
        (
            "a stage of the preparation again",
            vec![Step::Drained(0), staged("create")],
        ),
        (
            "something after done",
            vec![
                Step::Drained(0),
                staged("count"),
                Step::Done(summary()),
                staged("verify"),
            ],
        ),
    ];
    for (name, steps) in cases {
        assert!(after_steps(steps).is_err(), "{name}");
    }
}

#[test]
fn a_batch_must_account_for_all_its_objects() {
    let mut short = receipt(0, 0, 3);
    short.accepted = 2;
    assert!(after_steps(vec![Step::Committed(0, short.clone(), after(3))]).is_err());
    short.rejected = 1;
    assert_eq!(
        after_steps(vec![Step::Committed(0, short, after(3))])
            .unwrap()
            .tally
            .rejected,
        1
    );
}

#[test]
fn the_same_intent_again_is_legal_after_a_crash() {
    let intent = intent(0, 1);
    let steps = vec![
        Step::Intended(0, intent.clone()),
        Step::Intended(0, intent),
        Step::Committed(0, receipt(0, 0, 2), after(9)),
    ];
    assert!(after_steps(steps).unwrap().lanes[0].intent.is_none());
}

#[test]
fn frames_are_cut_only_between_frames_beyond_the_cursor() {
    let bounds = Bounds::Frames { from: 0, to: 8 };
    let at = |frame, ordinal| Cursor::At { frame, ordinal };
    assert!(bounds.cut(&at(4, 2), &at(4, 0)).is_none());
    assert!(bounds.cut(&at(4, 2), &at(8, 0)).is_none());
    assert!(bounds.cut(&at(4, 2), &at(5, 3)).is_none());
    assert_eq!(
        bounds.cut(&at(4, 2), &at(6, 0)).unwrap().1,
        Bounds::Frames { from: 6, to: 8 }
    );
}

#[test]
fn each_object_of_a_batch_has_its_bit() {
    let objects: Vec<bool> = (0..19).map(|at| at % 7 != 3).collect();
    let written = Written::of(objects.iter().copied());
    for (at, is_written) in (0..).zip(&objects) {
        assert_eq!(written.has(at), *is_written, "{at}");
    }
    assert!(!written.has(19) && !written.has(24), "beyond the batch");
    let all = Written::of([true; 9].into_iter());
    assert_eq!(all, Written::all(9));
    assert!(all.has(8) && !all.has(9));
}

#[test]
fn a_lane_counts_the_objects_of_its_committed_batches() {
    let job = after_steps(vec![
        Step::Committed(0, receipt(0, 0, 5), after(5)),
        Step::Committed(0, receipt(0, 1, 4), after(20)),
    ]);
    assert_eq!(job.unwrap().lanes[0].objects, 9);
}

#[test]
fn bytes_whose_sum_overflows_stay_at_the_maximum() {
    let commit = |seq: u64| {
        let mut receipt = receipt(0, seq, 1);
        receipt.bytes = u64::MAX;
        Step::Committed(0, receipt, after(seq.into()))
    };
    let job = after_steps(vec![commit(0), commit(1)]).unwrap();
    assert_eq!(job.tally.bytes, u64::MAX);
}
