//! How requests to an object store are made: region, path style, proxies and certificates come from the environment.

use support::program::{Ended, Exit, World};

use crate::proxies::{BEHIND_PROXY, Proxy, dead, run_with};

const KEYS: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", "key"),
    ("AWS_SECRET_ACCESS_KEY", "s3cret"),
];

/// A backup into the bucket `box` that gives up at once.
fn back_up(world: &World, variables: &[(&str, &str)]) -> Ended {
    let words = "col backup Article -o s3://box/a --retry-for 1ms";
    run_with(world, words, &[&KEYS, variables].concat())
}

#[test]
fn requests_go_through_the_proxy_with_the_region_and_the_path_style_of_the_environment() {
    let world = World::with_objects(1);
    let address = dead().replace("127.0.0.1", BEHIND_PROXY);
    let endpoint = format!("http://{address}");
    let heads = |variables: &[(&str, &str)]| {
        let proxy = Proxy::open(None);
        let url = format!("http://{}", proxy.address);
        let usual = [
            ("AWS_ENDPOINT_URL", endpoint.as_str()),
            ("HTTP_PROXY", url.as_str()),
        ];
        back_up(&world, &[&usual, variables].concat()).exits(Exit::Exhausted);
        let mut heads = proxy.heads();
        heads.retain(|head| head.contains(&address));
        heads
    };
    let by_path = heads(&[("AWS_REGION", "eu-central-1"), ("AWS_SESSION_TOKEN", "tok")]);
    let head = by_path.first().expect("a request");
    assert!(head.contains(&format!(" {endpoint}/box/a/")), "{head}");
    assert!(head.contains("/eu-central-1/s3/aws4_request"), "{head}");
    assert!(head.contains("x-amz-security-token: tok"), "{head}");

    let by_host = heads(&[("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true")]);
    let head = by_host.first().expect("a request");
    assert!(head.contains(&format!(" {endpoint}/a/")), "{head}");
    assert!(head.contains("/us-east-1/s3/aws4_request"), "{head}");
}

#[cfg(target_os = "linux")] // Apple's rules refuse the certificates of the tests.
#[test]
fn a_certificate_of_ones_own_is_trusted_with_aws_ca_bundle() {
    let world = World::with_objects(1);
    let folder = format!("{}/tests/cli/certificates", env!("CARGO_MANIFEST_DIR"));
    let endpoint = format!("https://localhost:{}", crate::proxies::serve_tls("signed"));
    let with = |file: &str| {
        let bundle = format!("{folder}/{file}");
        back_up(
            &world,
            &[("AWS_ENDPOINT_URL", &endpoint), ("AWS_CA_BUNDLE", &bundle)],
        )
    };
    // The server accepts no key: whoever hears that has trusted it.
    with("authority.pem").exits(Exit::Unauthorised);
    let ended = with("names.pem").exits(Exit::TargetRefused);
    assert!(
        ended.stderr.contains("hint: set AWS_CA_BUNDLE"),
        "{ended:#?}"
    );
    let ended = with("names.key").exits(Exit::Usage);
    assert!(ended.stderr.contains("no certificates"), "{ended:#?}");
}

#[test]
fn a_setting_that_cannot_be_sent_is_refused_by_its_name() {
    let world = World::with_objects(1);
    let endpoint = format!("http://{}", dead());
    std::fs::write(world.path().join("token"), "s3cret\n").unwrap();
    for (name, value) in [
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token"),
        ("AWS_METADATA_ENDPOINT", "a b"),
        ("AWS_ENDPOINT_URL", "localhost:1"),
        ("AWS_ENDPOINT_URL", "http://localhost:1 "),
        ("AWS_ENDPOINT_URL", "http://localhost:99999"),
        ("AWS_ENDPOINT_URL", "http://me:s3cret@localhost:1"),
        ("AWS_ACCESS_KEY_ID", "key\n"),
        ("AWS_SESSION_TOKEN", "s3cret\r"),
        ("AWS_REGION", "eu west"),
    ] {
        let ended =
            back_up(&world, &[("AWS_ENDPOINT_URL", &endpoint), (name, value)]).exits(Exit::Usage);
        assert!(
            ended.stderr.contains(name) && !ended.stderr.contains("s3cret"),
            "{ended:#?}"
        );
    }
}
