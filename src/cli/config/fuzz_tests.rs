//! Fuzz tests for configuration files, files with keys, headers and addresses.

use super::address::Address;
use super::secrets::{Credential, Header};
use super::{profile, weaviate_cli};
use crate::fuzz::fuzz;

const PROFILES: &str = "[profile.prod]\n\
                        url = \"https://weaviate.example.com:443/path\"\n\
                        grpc_url = \"grpcs://grpc.example.com\"\n\
                        api_key_file = \"~/key\"\n\
                        protect = [\"Live*\"]\n\
                        access = \"read\"\n\
                        [profile.prod.headers]\n\
                        X-Openai-Api-Key = \"@key\"\n";
const WEAVIATE_CLI: &str = concat!(
    r#"{"host":"localhost","http_port":"8080","grpc_host":"localhost","grpc_port":50051,"#,
    r#""auth":{"type":"api_key","api_key":"k"},"headers":{"X-A":"b"}}"#,
);

fn files() -> Vec<Vec<u8>> {
    let addresses = [
        "http://[::1]:8080/a",
        "x.weaviate.network",
        "https://a.b.weaviate.cloud",
    ];
    [PROFILES, WEAVIATE_CLI]
        .iter()
        .chain(&addresses)
        .map(|text| text.as_bytes().to_vec())
        .collect()
}

fn reader() -> impl FnMut(&[u8]) -> bool {
    let temp = tempfile::tempdir().unwrap();
    move |input: &[u8]| {
        let path = temp.path().join("file");
        std::fs::write(&path, input).unwrap();
        let text = String::from_utf8_lossy(input);
        let address = Address::parse(&text);
        let is_address = address.is_ok_and(|address| !address.grpc().to_string().is_empty());
        let profile = profile::load_profile_and_names(&path, "prod", &Default::default());
        let _ = Credential::KeyFile(path.clone()).read();
        let _ = Header::parse(&(*text).into());
        let fallback = weaviate_cli::read(&path);
        is_address
            | profile.is_ok_and(|(found, _)| found.is_some())
            | fallback.is_ok_and(|found| found.is_some())
    }
}

fuzz!(configuration, files(), reader());
