//! The names that other programs may use. `docs::example` runs a whole program.

use std::any::type_name;

use elysiactl::{api, error, event, job, model};

#[test]
fn the_types_that_api_reaches_are_public() {
    let names = [
        type_name::<error::Error>(),
        type_name::<error::Kind>(),
        type_name::<error::Reaction>(),
        type_name::<error::Result<()>>(),
        type_name::<event::Event>(),
        type_name::<event::Load>(),
        type_name::<event::Plan>(),
        type_name::<dyn event::Reporter>(),
        type_name::<event::Silent>(),
        type_name::<job::ConflictPolicy>(),
        type_name::<job::JobId>(),
        type_name::<job::JobKind>(),
        type_name::<job::Summary>(),
        type_name::<job::Tally>(),
        type_name::<job::Tuning>(),
        type_name::<job::Verdict>(),
        type_name::<model::CollectionName>(),
        type_name::<model::DataType>(),
        type_name::<model::Definition>(),
        type_name::<model::IdSet>(),
        type_name::<model::ObjectId>(),
        type_name::<model::PropertyType>(),
        type_name::<model::VectorSettings>(),
        type_name::<api::Transport>(),
    ];
    assert_eq!(type_name::<job::LaneId>(), "u32");
    for name in names {
        assert!(name.contains("elysiactl::"), "{name}");
    }
}
