//! gRPC goes away during a job, alone or together with REST.

use elysiactl::sandbox::{Fault, Rule, When};
use support::program::World;

const ADVICE: &str = "only gRPC is down, so a resume can continue over REST";

#[test]
fn the_outage_line_says_if_a_resume_over_rest_would_help() {
    for is_rest_down in [false, true] {
        let world = World::with_objects(20);
        world.run("col backup Article -o out").succeeds();
        let faults = world.sandbox.faults().clone();
        world.at_request(2, ("POST", "/v1/batch/objects"), move || {
            let rest = is_rest_down.then_some("/v1/");
            for path in ["/weaviate.v1", "/grpc.health"].into_iter().chain(rest) {
                faults.add(Rule {
                    method: None,
                    path: path.to_owned(),
                    when: When::Nth(1..=u64::MAX),
                    fault: Fault::ResetBefore,
                });
            }
        });
        let words = "col restore --from out --latest Article --name Copy --batch-size 5 --workers 1 --retry-for 0 --resume";
        let running = world.start(words);
        let said = running.says("retrying without a time limit");
        assert_eq!(said.contains(ADVICE), !is_rest_down, "{said}");
        running.signal(rustix::process::Signal::KILL);
        running.wait();
        if !is_rest_down {
            world.run(words).succeeds();
            world.assert_equal("Article", "Copy");
        }
    }
}
