//! Elysia's variables for a local server, translated into those that the rest of the program reads.

use std::collections::BTreeMap;

const ELYSIA_URL_VARIABLE: &str = "WCD_URL";

/// Translates Elysia's variables for a local server into those that this program reads. With `WEAVIATE_IS_LOCAL`,
/// `WCD_URL` may be a bare host or empty, and the ports have variables of their own.
pub(super) fn translate_elysia_variables(variables: &mut BTreeMap<String, String>) {
    let get = |name: &str| {
        variables
            .get(name)
            .map(|it| it.trim())
            .filter(|it| !it.is_empty())
    };
    let url = get(ELYSIA_URL_VARIABLE);
    let port = get("LOCAL_WEAVIATE_PORT");
    if !get("WEAVIATE_IS_LOCAL").is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        return;
    }
    let names_another = get("ELYSIACTL_URL").or(get("WEAVIATE_URL")).is_some();
    let grpc_port = if names_another || get("WEAVIATE_GRPC_PORT").is_some() {
        None
    } else {
        get("LOCAL_WEAVIATE_GRPC_PORT")
    };
    let grpc_port = grpc_port.map(|it| ("WEAVIATE_GRPC_PORT".to_owned(), it.to_owned()));
    let whole = url.or(port.map(|_| "localhost")).map(|url| {
        let (scheme, host) = url.split_once("://").unwrap_or(("http", url));
        let host = host.trim_end_matches('/');
        match port.or((!url.contains("://")).then_some("8080")) {
            Some(port) if !host.contains([':', '/']) => format!("{scheme}://{host}:{port}"),
            _ => format!("{scheme}://{host}"),
        }
    });
    // An empty address means this machine here, and is no mistake.
    variables.remove(ELYSIA_URL_VARIABLE);
    variables.extend(
        whole
            .map(|it| (ELYSIA_URL_VARIABLE.to_owned(), it))
            .into_iter()
            .chain(grpc_port),
    );
}

#[cfg(test)]
mod tests {
    use crate::cli::flags::Environment;

    #[test]
    fn a_local_server_gets_its_scheme_and_its_ports() {
        for (is_local, url, port, expected) in [
            ("True", "localhost", "", Some("http://localhost:8080")),
            ("True", "localhost", "9000", Some("http://localhost:9000")),
            ("true", "db:81", "9000", Some("http://db:81")),
            ("True", "http://db", "9000", Some("http://db:9000")),
            ("True", "https://db/", "", Some("https://db")),
            ("True", "", "9000", Some("http://localhost:9000")),
            ("True", "", "", None),
            (
                "False",
                "x.weaviate.cloud",
                "9000",
                Some("x.weaviate.cloud"),
            ),
        ] {
            let environment = Environment::of([
                ("WEAVIATE_IS_LOCAL", is_local),
                ("WCD_URL", url),
                ("LOCAL_WEAVIATE_PORT", port),
                ("LOCAL_WEAVIATE_GRPC_PORT", "50052"),
            ]);
            assert_eq!(environment.get("WCD_URL"), expected, "{url}");
            let grpc_port = environment.get("WEAVIATE_GRPC_PORT");
            assert_eq!(grpc_port, (is_local != "False").then_some("50052"));
        }
    }
}
