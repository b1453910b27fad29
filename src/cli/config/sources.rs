//! Decides the precedence: for each setting, the order of its sources. No other module does.

use std::path::PathBuf;

use secrecy::SecretString;

use super::address::Address;
use super::key_scope::KeyScope;
use super::profile::Profile;
use super::request::{ChosenProfile, Request};
use super::secrets::{Credential, Header};
use super::weaviate_cli::WeaviateCliSettings;
use super::{Origin, Settings, Sourced};
use crate::cli::flags::env_file;
use crate::error::{Error, Kind, Result};

const DEFAULT_URL: &str = "http://localhost:8080";

pub(super) struct SettingSources<'a> {
    request: Request<'a>,
    url: Sourced<Address>,
    chosen: Option<ChosenProfile>,
    fallback: Option<WeaviateCliSettings>,
    // False if the profile belongs to a server other than the one in use.
    trusts_profile: bool,
    key_scope: KeyScope,
}

impl<'a> SettingSources<'a> {
    pub(super) fn new(
        request: Request<'a>,
        given: Option<Sourced<Address>>,
        chosen: Option<ChosenProfile>,
        fallback: Option<WeaviateCliSettings>,
    ) -> Result<Self> {
        let of_profile = || {
            let chosen = chosen.as_ref()?;
            Some(Sourced {
                value: chosen.address.clone()?,
                origin: chosen.origin(),
            })
        };
        let of_fallback = || {
            fallback.as_ref().map(|found| Sourced {
                value: found.url.clone(),
                origin: Origin::WeaviateCli,
            })
        };
        let url = match given.or_else(of_profile).or_else(of_fallback) {
            Some(url) => url,
            None => Sourced {
                value: Address::parse(DEFAULT_URL)?,
                origin: Origin::Default,
            },
        };
        let its_own = chosen.as_ref().and_then(|chosen| chosen.address.as_ref());
        let trusts_profile = its_own.is_none_or(|address| address.is_same_server(&url.value));
        let key_scope = KeyScope::of(&request, &url)?;
        Ok(SettingSources {
            key_scope,
            request,
            url,
            chosen,
            fallback,
            trusts_profile,
        })
    }

    pub(super) fn resolve_settings(&self) -> Result<Settings> {
        let args = self.request.args;
        let profile = self.chosen.as_ref();
        let settings = Settings {
            url: Sourced {
                value: self.url.value.to_string(),
                origin: self.url.origin.clone(),
            },
            grpc_url: self.grpc_url()?,
            credential: self.credential()?,
            headers: self.headers()?,
            ca_cert: self
                .path_from_flag_or_profile("ca-cert", &args.ca_cert, |profile| &profile.ca_cert),
            client_cert: self.path_from_flag_or_profile(
                "client-cert",
                &args.client_cert,
                |profile| &profile.client_cert,
            ),
            client_key: self.path_from_flag_or_profile("client-key", &args.client_key, |profile| {
                &profile.client_key
            }),
            insecure: Sourced {
                value: args.insecure_skip_verify,
                origin: self
                    .flag_origin_or_default(args.insecure_skip_verify, "insecure-skip-verify"),
            },
            timeouts: Sourced {
                value: args.timeout.unwrap_or_default(),
                origin: self.flag_origin_or_default(args.timeout.is_some(), "timeout"),
            },
            transport: Sourced {
                value: args.transport,
                origin: self
                    .flag_origin_or_default(args.transport != Default::default(), "transport"),
            },
            profile: profile.map(|chosen| chosen.name.clone()),
            access: profile
                .map(|chosen| chosen.profile.access)
                .unwrap_or_default(),
            protect: profile
                .map(|chosen| chosen.profile.protect.clone())
                .unwrap_or_default(),
            warnings: self.warnings(),
        };
        check_client_cert_pair(settings)
    }

    fn flag_origin_or_default(&self, is_given: bool, flag: &'static str) -> Origin {
        if is_given {
            self.request.origin_of_flag(flag)
        } else {
            Origin::Default
        }
    }

    fn profile_if_same_server(&self) -> Option<&ChosenProfile> {
        if self.trusts_profile {
            self.chosen.as_ref()
        } else {
            None
        }
    }

    fn path_from_flag_or_profile(
        &self,
        flag: &'static str,
        typed: &Option<PathBuf>,
        of_profile: impl Fn(&Profile) -> &Option<PathBuf>,
    ) -> Option<Sourced<PathBuf>> {
        if let Some(path) = typed {
            return Some(Sourced {
                value: path.clone(),
                origin: self.request.origin_of_flag(flag),
            });
        }
        let chosen = self.profile_if_same_server()?;
        let value = of_profile(&chosen.profile).clone()?;
        Some(Sourced {
            value,
            origin: chosen.origin(),
        })
    }

    fn grpc_url(&self) -> Result<Sourced<String>> {
        let typed = self.request.args.grpc_url.as_deref();
        let of_flag = || {
            if !self.flag_applies_to_server("grpc-url") {
                return None;
            }
            typed.map(|value| Sourced {
                value,
                origin: self.request.origin_of_flag("grpc-url"),
            })
        };
        let of_profile = || {
            let chosen = self.profile_if_same_server()?;
            Some(Sourced {
                value: chosen.profile.grpc_url.as_deref()?,
                origin: chosen.origin(),
            })
        };
        let parsed = |found: Sourced<&str>| {
            let value =
                Address::parse(found.value).map_err(|error| error.within("the address of gRPC"))?;
            Ok(Sourced {
                value: value.to_string(),
                origin: found.origin,
            })
        };

        if let Some(found) = of_flag() {
            return parsed(found);
        }

        if self.key_scope.environment {
            if let Some(found) = self.request.first_set_variable(&["WEAVIATE_GRPC_URL"]) {
                return parsed(found);
            }
            if let Some(found) = self.grpc_from_host_port_variables()? {
                return Ok(found);
            }
        }

        if let Some(found) = of_profile() {
            return parsed(found);
        }

        let of_fallback = self
            .fallback
            .as_ref()
            .and_then(|found| found.grpc_url.clone());
        Ok(match of_fallback {
            Some(address) => Sourced {
                value: address.to_string(),
                origin: Origin::WeaviateCli,
            },
            None => Sourced {
                value: String::from_iter(self.url.value.guessed_grpc().map(|it| it.to_string())),
                origin: Origin::Url,
            },
        })
    }

    // If only one of the variables is set, the other part comes from the URL. The URL's own host without a port says
    // no more than the URL does.
    fn grpc_from_host_port_variables(&self) -> Result<Option<Sourced<String>>> {
        let host = self.request.first_set_variable(&["WEAVIATE_GRPC_HOST"]);
        let port = self.request.first_set_variable(&["WEAVIATE_GRPC_PORT"]);
        // Kubernetes sets this variable to `tcp://ADDRESS:PORT` for a Service named `weaviate-grpc`.
        let port = port.filter(|port| !port.value.starts_with("tcp://"));
        let Some(origin) = host
            .as_ref()
            .or(port.as_ref())
            .map(|found| found.origin.clone())
        else {
            return Ok(None);
        };

        let derived = self.url.value.grpc();
        let number = match &port {
            Some(port) => Some(port.value.parse::<u16>().map_err(|_| {
                Error::new(
                    Kind::Usage,
                    format!(
                        "`WEAVIATE_GRPC_PORT` has the invalid value `{}`",
                        port.value
                    ),
                )
            })?),
            None => derived.port,
        };

        let is_tls = derived.is_tls || number == Some(443);
        let host = host.map_or(derived.host, |host| host.value.to_owned());
        let scheme = if is_tls { "https" } else { "http" };
        let address = Address::parse(&format!("{scheme}://{host}"))
            .map_err(|error| error.within("WEAVIATE_GRPC_HOST"))?;
        let has_port = port.is_some() || address.port.is_some();
        let address = Address {
            port: address.port.or(number),
            ..address
        };

        if !has_port && self.url.value.is_dropped_guess(&address.to_string()) {
            return Ok(None);
        }
        Ok(Some(Sourced {
            value: address.to_string(),
            origin,
        }))
    }

    fn credential(&self) -> Result<Option<Sourced<Credential>>> {
        let args = self.request.args;
        let request = &self.request;
        if let Some(path) = &args.api_key_file
            && self.flag_applies_to_server("api-key-file")
        {
            let origin = request.origin_of_flag("api-key-file");
            return Ok(Some(Sourced {
                value: Credential::KeyFile(path.clone()),
                origin,
            }));
        }

        if let Some(path) = &args.token_file
            && self.flag_applies_to_server("token-file")
        {
            let origin = request.origin_of_flag("token-file");
            return Ok(Some(Sourced {
                value: Credential::TokenFile(path.clone()),
                origin,
            }));
        }

        if let Some(key) = request.first_set_variable(self.key_scope.usable_key_variables()) {
            let value = Credential::Key(SecretString::from(key.value));
            return Ok(Some(Sourced {
                value,
                origin: key.origin,
            }));
        }

        if let Some(chosen) = self.profile_if_same_server() {
            let value = profile_credential(chosen)?;
            return Ok(value.map(|value| Sourced {
                value,
                origin: chosen.origin(),
            }));
        }

        let key = self
            .fallback
            .as_ref()
            .and_then(|found| found.api_key.clone());
        Ok(key.map(|key| Sourced {
            value: Credential::Key(key),
            origin: Origin::WeaviateCli,
        }))
    }

    fn headers(&self) -> Result<Vec<Sourced<Header>>> {
        let mut headers: Vec<Sourced<Header>> = Vec::new();
        let usable = if self.flag_applies_to_server("header") {
            self.request.args.headers.as_slice()
        } else {
            &[]
        };
        for typed in usable {
            let value = Header::parse(&typed.0)?;
            headers.retain(|header| !header.value.name.eq_ignore_ascii_case(&value.name));
            headers.push(Sourced {
                value,
                origin: self.request.origin_of_flag("header"),
            });
        }
        let of_profile = self
            .profile_if_same_server()
            .map(|chosen| (&chosen.profile.headers, chosen.origin()));
        let of_fallback = self
            .fallback
            .as_ref()
            .map(|found| (&found.headers, Origin::WeaviateCli));
        let (pairs, origin) = match of_profile.or(of_fallback) {
            Some(found) => found,
            None => return Ok(headers),
        };
        for (name, value) in pairs {
            if !headers
                .iter()
                .any(|header| header.value.name.eq_ignore_ascii_case(name))
            {
                headers.push(Sourced {
                    value: Header::new(name, value)?,
                    origin: origin.clone(),
                });
            }
        }
        Ok(headers)
    }

    /// True if `flag` applies to this server. It does not if a variable set it and the environment belongs to another
    /// server.
    fn flag_applies_to_server(&self, flag: &'static str) -> bool {
        self.key_scope.environment || !self.request.variables.contains_key(flag)
    }

    /// A warning about variables that belong to another server.
    fn unused_variables_warning(&self) -> Option<String> {
        let request = &self.request;
        let mut names: Vec<&str> = ["api-key-file", "token-file", "header", "grpc-url"]
            .into_iter()
            .filter(|flag| !self.flag_applies_to_server(flag))
            .filter_map(|flag| request.variables.get(flag).map(String::as_str))
            .collect();
        let has_own_grpc =
            request.args.grpc_url.is_some() && self.flag_applies_to_server("grpc-url");
        let is_grpc_settled = self.key_scope.environment || has_own_grpc;
        for (name, is_settled) in [
            ("WEAVIATE_API_KEY", self.key_scope.environment),
            ("WCD_API_KEY", self.key_scope.cloud),
            ("WEAVIATE_GRPC_URL", is_grpc_settled),
            ("WEAVIATE_GRPC_HOST", is_grpc_settled),
            ("WEAVIATE_GRPC_PORT", is_grpc_settled),
        ] {
            if !is_settled && request.environment.get(name).is_some() {
                names.push(name);
            }
        }
        let is_set = |name: &&str| request.environment.get(name).is_some();
        let about = env_file::ADDRESSES.into_iter().filter(is_set);
        let about: Vec<String> = about.map(|name| format!("`{name}`")).collect();
        let about = if about.is_empty() {
            "no address in the environment".to_owned()
        } else {
            about.join(" and ")
        };
        let names: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
        (!names.is_empty()).then(|| {
            format!(
                "{} in the environment belongs to {about} and is not used with {} ({})",
                names.join(", "),
                self.url.value,
                self.url.origin
            )
        })
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.request.args.insecure_skip_verify {
            warnings.push("the server's certificate is not verified; others on the network may read the key and the data".to_owned());
        }
        warnings.extend(self.unused_variables_warning());
        // A variable replaces a named server only in the commands that are meant to work so.
        let is_of_variable = matches!(self.url.origin, Origin::Environment(_));
        if let Some(path) = self.request.environment.get(env_file::OVERRIDDEN)
            && !is_of_variable
        {
            warnings.push(format!("the address and the key in `{path}` are not used, because the environment names another server"));
        }
        // Only for a requested profile: the default one may belong to another server.
        if let Some(chosen) = &self.chosen
            && !self.trusts_profile
            && !is_of_variable
            && chosen.name.origin != Origin::Default
        {
            warnings.push(format!(
                "profile `{}` is for {}, but the command uses {} ({}); the keys, headers and certificates of the profile are not used",
                chosen.name.value,
                chosen.address.as_ref().map(ToString::to_string).unwrap_or_default(),
                self.url.value,
                self.url.origin
            ));
        }
        warnings.extend(
            self.fallback
                .as_ref()
                .and_then(|found| found.warning.clone()),
        );
        warnings
    }
}

fn profile_credential(chosen: &ChosenProfile) -> Result<Option<Credential>> {
    let Profile {
        api_key_file,
        api_key_command,
        token_file,
        ..
    } = &chosen.profile;
    let mut found = [
        api_key_file.clone().map(Credential::KeyFile),
        api_key_command
            .as_deref()
            .map(|command| Credential::Command(SecretString::from(command))),
        token_file.clone().map(Credential::TokenFile),
    ]
    .into_iter()
    .flatten();
    match (found.next(), found.next()) {
        (_, Some(_)) => Err(Error::new(
            Kind::Usage,
            format!(
                "profile `{}` has more than one of api_key_file, api_key_command and token_file",
                chosen.name.value
            ),
        )),
        (one, None) => Ok(one),
    }
}

fn check_client_cert_pair(settings: Settings) -> Result<Settings> {
    match (&settings.client_cert, &settings.client_key) {
        (Some(_), None) | (None, Some(_)) => Err(Error::new(
            Kind::Usage,
            "a client certificate and its private key must be given together",
        )
        .with_hint("pass both --client-cert and --client-key")),
        _ => Ok(settings),
    }
}
