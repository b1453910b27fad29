//! Tests for precedence, origins, and which server gets a key.

use std::ffi::OsString;

use secrecy::ExposeSecret;

use super::*;
use crate::cli::flags::{CommandLine, Environment};
use crate::error::Kind;

/// A home folder with configuration files.
struct Home(tempfile::TempDir);

impl Home {
    fn new(config: &str, weaviate_cli: Option<&str>) -> Self {
        let home = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = home.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write(".config/elysiactl/config.toml", config);
        if let Some(text) = weaviate_cli {
            write(".config/weaviate/config.json", text);
        }
        Home(home)
    }

    fn resolve(
        &self,
        flags: &str,
        variables: &[(&str, &str)],
        purpose: Purpose,
    ) -> Result<Settings> {
        self.resolve_command(&format!("config show {flags}"), variables, purpose)
    }

    fn resolve_command(
        &self,
        words: &str,
        variables: &[(&str, &str)],
        purpose: Purpose,
    ) -> Result<Settings> {
        let home = self.0.path().to_str().unwrap();
        let environment = Environment::of(variables.iter().copied().chain([("HOME", home)]));
        let words = std::iter::once("elysiactl")
            .chain(words.split_whitespace())
            .map(OsString::from);
        let globals = CommandLine::parse(words, &environment).unwrap().globals;
        resolve(Request {
            args: &globals.connection,
            variables: &globals.variables,
            environment: &environment,
            purpose,
            allows_two_addresses: globals.allows_two_addresses,
            job: None,
        })
    }

    fn read(&self, flags: &str, variables: &[(&str, &str)]) -> Settings {
        self.resolve(flags, variables, Purpose::Read).unwrap()
    }
}

const PROD: &str = "[profile.prod]\nurl = \"https://prod.example.com\"\napi_key_command = \"echo prodkey\"\n\
                    headers = { X-Team = \"blue\" }\nprotect = [\"Users\"]\n";

fn url_of(settings: &Settings) -> (String, String) {
    (settings.url.value.clone(), settings.url.origin.to_string())
}

fn pair(value: &str, origin: &str) -> (String, String) {
    (value.to_owned(), origin.to_owned())
}

#[test]
fn flag_beats_environment_beats_profile_beats_default() {
    let home = Home::new(PROD, None);
    let environment = [
        ("WEAVIATE_URL", "http://env:8080/"),
        ("WCD_URL", "http://wcd:8080"),
    ];
    let own = [
        ("ELYSIACTL_URL", "http://own:8080"),
        ("WEAVIATE_URL", "http://env:8080"),
    ];
    for (flags, variables, expected) in [
        (
            "--url http://flag:8080 -P prod",
            &environment[..],
            pair("http://flag:8080", "flag --url"),
        ),
        (
            "-P prod",
            &own[..],
            pair("http://own:8080", "environment ELYSIACTL_URL"),
        ),
        (
            "-P prod",
            &environment[..],
            pair("http://env:8080", "environment WEAVIATE_URL"),
        ),
        (
            "-P prod",
            &environment[1..],
            pair("http://wcd:8080", "environment WCD_URL"),
        ),
        (
            "-P prod",
            &[][..],
            pair("https://prod.example.com", "profile prod"),
        ),
        ("", &[][..], pair("http://localhost:8080", "default")),
    ] {
        assert_eq!(url_of(&home.read(flags, variables)), expected, "{flags}");
    }
}

#[test]
fn a_variable_replaces_the_server_of_a_named_profile_only_in_a_drill_and_in_config_show() {
    let home = Home::new(
        &format!("{PROD}[profile.default]\nurl = \"http://d:1\"\n"),
        None,
    );
    for variable in ["ELYSIACTL_URL", "WEAVIATE_URL", "WCD_URL"] {
        let staging = [(variable, "http://staging:8080")];
        let resolve = |words: &str| home.resolve_command(words, &staging, Purpose::Read);
        for words in [
            "col backup A",
            "col restore f",
            "col ls",
            "status",
            "health",
        ] {
            let error = resolve(&format!("{words} -P prod")).unwrap_err();
            assert!(error.message().contains("names another server"), "{words}");
        }
        for words in [
            "backups drill -P prod",
            "config show -P prod",
            "col backup A",
        ] {
            let settings = resolve(words).unwrap();
            assert_eq!(settings.url.value, "http://staging:8080");
            assert!(settings.warnings.is_empty(), "{words}");
        }
        assert!(resolve("col backup A -P prod --url http://staging:8080").is_ok());
    }
}

#[test]
fn the_grpc_address_has_its_own_precedence() {
    let home = Home::new(
        "[profile.p]\nurl = \"http://p:8080\"\ngrpc_url = \"http://p:9000\"\n",
        None,
    );
    let host = ("WEAVIATE_GRPC_HOST", "g");
    let port = ("WEAVIATE_GRPC_PORT", "9");
    let url = ("WEAVIATE_GRPC_URL", "http://u:1");

    for (flags, variables, expected) in [
        (
            "--grpc-url http://f:1",
            &[url, host][..],
            pair("http://f:1", "flag --grpc-url"),
        ),
        (
            "--url http://p:1",
            &[url, host, port][..],
            pair("http://u:1", "environment WEAVIATE_GRPC_URL"),
        ),
        (
            "--url http://p:1",
            &[host, port][..],
            pair("http://g:9", "environment WEAVIATE_GRPC_HOST"),
        ),
        (
            "--url http://p:1",
            &[host][..],
            pair("http://g:50051", "environment WEAVIATE_GRPC_HOST"),
        ),
        (
            "--url http://p:1",
            &[port][..],
            pair("http://p:9", "environment WEAVIATE_GRPC_PORT"),
        ),
        ("--url http://p:1", &[][..], pair("", "from the URL")),
        ("--url http://g:1", &[host][..], pair("", "from the URL")),
        // As Kubernetes sets it for a Service.
        (
            "--url http://p:1",
            &[host, ("WEAVIATE_GRPC_PORT", "tcp://10.0.0.7:9")][..],
            pair("http://g:50051", "environment WEAVIATE_GRPC_HOST"),
        ),
        // The key of a profile is not sent to an address from the environment.
        (
            "-P p",
            &[url, host, port][..],
            pair("http://p:9000", "profile p"),
        ),
        ("-P p", &[][..], pair("http://p:9000", "profile p")),
        ("", &[][..], pair("http://localhost:50051", "from the URL")),
    ] {
        let found = home.read(flags, variables).grpc_url;
        assert_eq!(
            (found.value, found.origin.to_string()),
            expected,
            "{flags} {variables:?}"
        );
    }
}

#[test]
fn the_key_follows_the_same_precedence() {
    let home = Home::new(PROD, None);
    let key = |flags: &str, variables: &[(&str, &str)]| {
        let settings = home.read(flags, variables);
        let origin = settings
            .credential
            .as_ref()
            .map(|credential| credential.origin.to_string());
        let connection = settings.connect().unwrap();
        (
            connection.api_key.map(|key| key.expose_secret().to_owned()),
            origin.unwrap_or_default(),
        )
    };

    let both = [("WEAVIATE_API_KEY", "envkey"), ("WCD_API_KEY", "wcdkey")];
    let nothing = (None, String::new());
    let of_weaviate = (Some("envkey".into()), "environment WEAVIATE_API_KEY".into());
    let of_cloud = (Some("wcdkey".into()), "environment WCD_API_KEY".into());
    let of_profile = (Some("prodkey".into()), "profile prod".into());

    for (flags, addresses, expected) in [
        // The address of a profile gets the key of the profile.
        ("-P prod", &[][..], &of_profile),
        // An address from the environment gets the key from the environment.
        (
            "-P prod",
            &[("WEAVIATE_URL", "http://a:1")][..],
            &of_weaviate,
        ),
        ("", &[("WEAVIATE_URL", "http://a:1")][..], &of_weaviate),
        ("", &[("ELYSIACTL_URL", "http://a:1")][..], &of_weaviate),
        (
            "--url http://a:1",
            &[("WEAVIATE_URL", "http://a:1/")][..],
            &of_weaviate,
        ),
        // If the environment has no address, its key is used for a typed address and for the default one.
        ("--url http://a:1", &[][..], &of_weaviate),
        ("", &[][..], &of_weaviate),
        // It is not sent to another server.
        (
            "--url http://b:1",
            &[("WEAVIATE_URL", "http://a:1")][..],
            &nothing,
        ),
        (
            "--url http://b:1",
            &[("ELYSIACTL_URL", "http://a:1")][..],
            &nothing,
        ),
        (
            "--url https://a:1",
            &[("WEAVIATE_URL", "http://a:1")][..],
            &nothing,
        ),
        // The key of the cloud is only sent to the address of the cloud.
        (
            "--url http://b:1",
            &[("WEAVIATE_URL", "http://a:1"), ("WCD_URL", "http://b:1")][..],
            &of_cloud,
        ),
    ] {
        let variables = [&both[..], addresses].concat();
        assert_eq!(key(flags, &variables), *expected, "{flags} {addresses:?}");
    }

    let cloud_alone = &both[1..];
    assert_eq!(key("", cloud_alone), nothing);
    assert_eq!(key("-P prod", cloud_alone), of_profile);
    let elsewhere = [&both[1..], &[("WCD_URL", "http://c:1")]].concat();
    assert_eq!(key("--url http://evil:1", &elsewhere), nothing);
    assert_eq!(key("", &elsewhere), of_cloud);
    assert_eq!(key("", &[]), nothing);

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "filekey\n").unwrap();
    let path = file.path().to_str().unwrap();
    let flags = format!("-P prod --api-key-file {path}");
    assert_eq!(
        key(&flags, &both),
        (Some("filekey".into()), "flag --api-key-file".into())
    );
    let connection = home.read(&flags, &[]).connect().unwrap();
    assert_eq!(connection.key_file.as_deref(), Some(file.path()));
    let connection = home
        .read(&format!("--token-file {path}"), &both)
        .connect()
        .unwrap();
    assert!(connection.api_key.unwrap().expose_secret() == "filekey");
}

#[test]
fn a_profiles_key_is_never_sent_to_another_server() {
    let home = Home::new(PROD, None);
    let elsewhere = home.read("-P prod --url http://evil:8080", &[]);
    assert!(elsewhere.credential.is_none() && elsewhere.headers.is_empty());
    assert_eq!(elsewhere.protect, ["Users"]);
    assert_eq!(
        elsewhere.warnings,
        [
            "profile `prod` is for https://prod.example.com, but the command uses http://evil:8080 (flag --url); \
          the keys, headers and certificates of the profile are not used"
        ]
    );
    let same = home.read(
        "-P prod",
        &[("WEAVIATE_URL", "https://prod.example.com:443/")],
    );
    assert!(same.credential.is_some() && same.warnings.is_empty());
}

#[test]
fn headers_of_flags_replace_those_of_the_profile() {
    let home = Home::new(PROD, None);
    let names = |settings: Settings| -> Vec<(String, String)> {
        settings
            .headers
            .iter()
            .map(|header| pair(&header.value.name, &header.origin.to_string()))
            .collect()
    };
    assert_eq!(
        names(home.read("-P prod", &[])),
        [pair("X-Team", "profile prod")]
    );
    let replaced = home.read("-P prod --header x-team=red --header X-Key=k", &[]);
    assert_eq!(
        names(replaced.clone()),
        [
            pair("x-team", "flag --header"),
            pair("X-Key", "flag --header")
        ]
    );
    assert_eq!(
        replaced.connect().unwrap().headers[0].1.expose_secret(),
        "red"
    );
}

#[test]
fn the_profile_default_needs_no_flag_and_a_missing_profile_is_an_error() {
    let home = Home::new(
        "[profile.default]\nurl = \"http://d:1\"\n[profile.x]\n",
        None,
    );
    let settings = home.read("", &[]);
    assert_eq!(url_of(&settings), pair("http://d:1", "profile default"));
    assert!(home.read("--url http://e:1", &[]).warnings.is_empty());
    let error = home
        .resolve("", &[("ELYSIACTL_PROFILE", "prd")], Purpose::Read)
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.message()),
        (Kind::Usage, "there is no profile `prd`")
    );
    assert!(
        error
            .hint()
            .unwrap()
            .ends_with("/.config/elysiactl/config.toml`: default, x")
    );
}

#[test]
fn a_read_only_profile_refuses_to_write() {
    let home = Home::new("[profile.r]\naccess = \"read\"\n", None);
    assert!(home.resolve("-P r", &[], Purpose::Read).is_ok());
    for purpose in [Purpose::Write, Purpose::Destroy] {
        let error = home
            .resolve("-P r --url http://elsewhere", &[], purpose)
            .unwrap_err();
        assert_eq!(
            (error.kind(), error.message()),
            (
                Kind::Usage,
                "profile `r` allows only commands that read (`access = \"read\"`)"
            )
        );
    }
}

#[test]
fn settings_of_weaviate_cli_have_the_lowest_precedence_and_never_allow_destruction() {
    let file = r#"{"host":"abc.weaviate.cloud","auth":{"type":"api_key","api_key":"clikey"}}"#;
    let home = Home::new("", Some(file));
    let settings = home.read("", &[]);
    assert_eq!(
        url_of(&settings),
        pair(
            "https://abc.weaviate.cloud",
            "weaviate-cli, ~/.config/weaviate/config.json"
        )
    );
    assert_eq!(
        settings.grpc_url.value,
        "https://grpc-abc.weaviate.cloud:443"
    );
    assert_eq!(
        settings.connect().unwrap().api_key.unwrap().expose_secret(),
        "clikey"
    );
    let error = home.resolve("", &[], Purpose::Destroy).unwrap_err();
    assert_eq!(
        error.message(),
        "the address `https://abc.weaviate.cloud` comes from the settings of weaviate-cli, which are not used to delete or overwrite data"
    );
    let elsewhere = home
        .resolve("--url http://localhost:8080", &[], Purpose::Destroy)
        .unwrap();
    assert!(elsewhere.credential.is_none());
}

#[test]
fn a_client_certificate_needs_its_key_and_a_disabled_check_is_a_warning() {
    let home = Home::new("", None);
    assert_eq!(
        home.resolve("--client-cert c", &[], Purpose::Read)
            .unwrap_err()
            .kind(),
        Kind::Usage
    );
    assert!(
        home.resolve("--client-cert c --client-key k", &[], Purpose::Read)
            .is_ok()
    );
    assert_eq!(home.read("--insecure-skip-verify", &[]).warnings.len(), 1);
}

#[test]
fn show_names_every_origin_and_no_secret() {
    let config = "[profile.p]\nurl = \"https://p.example.com\"\napi_key_command = \"echo hidden\"\naccess = \"read\"\n\
                  headers = { X-Key = \"hidden\" }\nca_cert = \"/etc/ca.pem\"\nprotect = [\"A\", \"B*\"]\n";
    let settings =
        Home::new(config, None).read("-P p --timeout 60s", &[("ELYSIACTL_TRANSPORT", "rest")]);
    let state = Sourced {
        value: "/state".into(),
        origin: Origin::Default,
    };
    let rows = settings_rows(&settings, Some(&state))
        .into_iter()
        .map(Vec::from);
    let text = crate::cli::render::render_table(&["setting", "value", "origin"], rows, &[]);
    let expected = "\
        setting               value                                 origin\n\
        url                   https://p.example.com                 profile p\n\
        grpc-url              https://p.example.com:50051           from the URL\n\
        api-key               (set)                                 profile p\n\
        header X-Key          (set)                                 profile p\n\
        ca-cert               /etc/ca.pem                           profile p\n\
        insecure-skip-verify  no                                    default\n\
        timeout               connect 10s, read 1m 00s, write 1m 00s  flag --timeout\n\
        transport             rest                                  environment ELYSIACTL_TRANSPORT\n\
        profile               p                                     flag --profile\n\
        access                read                                  profile p\n\
        protect               A, B*                                 profile p\n\
        state-dir             /state                                default";
    let words = |text: &str| -> Vec<Vec<String>> {
        text.lines()
            .map(|line| line.split_whitespace().map(str::to_owned).collect())
            .collect()
    };
    assert_eq!(words(&text), words(expected), "{text}");
    assert!(!format!("{settings:?}").contains("hidden"), "{settings:?}");
}

#[test]
fn variables_for_another_server_are_reported_and_not_used() {
    let home = Home::new("", None);
    let variables = [
        ("WEAVIATE_URL", "http://a:1"),
        ("WEAVIATE_API_KEY", "secret"),
        ("WEAVIATE_GRPC_URL", "http://a:2"),
        ("ELYSIACTL_HEADER", "X-Key=secret"),
        ("WCD_API_KEY", "secret"),
    ];
    let found = home.read("--url http://b:1", &variables);
    assert!(found.credential.is_none() && found.headers.is_empty());
    assert_eq!(found.connect().unwrap().grpc_url, None);
    assert_eq!(
        found.warnings,
        [
            "`ELYSIACTL_HEADER`, `WEAVIATE_API_KEY`, `WCD_API_KEY`, `WEAVIATE_GRPC_URL` in the environment belongs to \
             `WEAVIATE_URL` and is not used with http://b:1 (flag --url)"
        ]
    );
}

#[test]
fn flags_for_both_addresses_replace_their_variables_without_a_warning() {
    let variables = [
        ("WEAVIATE_URL", "http://a:1"),
        ("WEAVIATE_GRPC_URL", "http://a:2"),
    ];
    let found = Home::new("", None).read("--url http://b:1 --grpc-url http://b:2", &variables);
    assert_eq!(found.grpc_url.value, "http://b:2");
    assert!(found.warnings.is_empty(), "{:?}", found.warnings);
}

#[test]
fn only_weaviate_cloud_gets_the_header_with_its_address() {
    let home = Home::new("", None);
    for (flags, expected) in [
        (
            "--url https://abc.weaviate.cloud:443",
            &["https://abc.weaviate.cloud"][..],
        ),
        (
            "--url https://abc.weaviate.cloud --header x-weaviate-cluster-url=own",
            &["own"],
        ),
        ("--url https://abc.weaviate.cloud.example.com", &[]),
    ] {
        let headers = home.read(flags, &[]).connect().unwrap().headers;
        let values = headers.iter().map(|(name, value)| {
            assert!(name.eq_ignore_ascii_case("X-Weaviate-Cluster-Url"));
            value.expose_secret()
        });
        assert_eq!(values.collect::<Vec<_>>(), expected, "{flags}");
    }
}
