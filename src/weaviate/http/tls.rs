//! Explains why rustls refused a connection: which end has the problem, and what the user can do.

/// A known reason why a TLS handshake fails, with its description and hint. The module `certificates` decides whether
/// it is worth a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) struct TlsProblem {
    pub words: &'static str,
    pub hint: &'static str,
    /// Parts of the error texts of rustls by which the problem is recognised.
    signs: &'static [&'static str],
}

/// The known reasons why a handshake fails. Problems reported by the other end come first, because rustls uses some of
/// the same words for both ends.
const TLS_PROBLEMS: [TlsProblem; 7] = [
    TlsProblem {
        words: "it requires a client certificate",
        hint: "pass one with --client-cert and --client-key",
        signs: &["fatal alert: CertificateRequired"],
    },
    TlsProblem {
        words: "it does not accept the client certificate",
        hint: "check --client-cert and --client-key",
        signs: &[
            "fatal alert: BadCertificate",
            "fatal alert: UnknownCA",
            "fatal alert: Certificate",
            "fatal alert: UnsupportedCertificate",
        ],
    },
    TlsProblem {
        words: "its certificate is signed by an unknown authority",
        hint: "pass the authority's certificate with --ca-cert",
        signs: &["UnknownIssuer"],
    },
    TlsProblem {
        words: "its certificate has expired",
        hint: "renew the certificate, and check the clock of this machine",
        signs: &["Expired", "certificate expired"],
    },
    TlsProblem {
        words: "its certificate is not valid yet",
        hint: "check the clock of this machine",
        signs: &["NotValidYet", "certificate not valid yet"],
    },
    TlsProblem {
        words: "its certificate is for another host name",
        hint: "use a host name that the certificate contains",
        signs: &["NotValidForName", "not valid for name"],
    },
    TlsProblem {
        words: "it does not use TLS",
        hint: "use http:// if the server has no TLS, or check the port",
        signs: &["InvalidContentType"],
    },
];

const OTHER_TLS_PROBLEM: TlsProblem = TlsProblem {
    words: "its certificate is not accepted",
    hint: "check the address, --ca-cert and the certificate of the server",
    signs: &["certificate"],
};

impl TlsProblem {
    /// Recognises the problem in the text of an error, or in the text that [`TlsProblem::describe`] returned.
    pub fn of(why: &str) -> Option<TlsProblem> {
        let is_it = |trouble: &&TlsProblem| {
            why.contains(trouble.words) || trouble.signs.iter().any(|sign| why.contains(sign))
        };
        TLS_PROBLEMS
            .iter()
            .chain([&OTHER_TLS_PROBLEM])
            .find(is_it)
            .copied()
    }

    /// The description of the problem, with the text of rustls if it says more.
    pub fn describe(&self, why: &str) -> String {
        let more = why.trim_start_matches("invalid peer certificate: ");
        if more.contains(char::is_whitespace)
            && !why.contains("fatal alert")
            && !why.contains("InvalidContentType")
        {
            format!("{}: {more}", self.words)
        } else {
            self.words.to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_refusal_says_what_is_wrong_and_which_flag_helps() {
        for (why, words, hint) in [
            (
                "invalid peer certificate: UnknownIssuer",
                "authority",
                "--ca-cert",
            ),
            ("invalid peer certificate: Expired", "expired", "clock"),
            (
                "invalid peer certificate: certificate not valid for name \"a\"; certificate is only valid for DnsName(\"b\")",
                "DnsName(\"b\")",
                "name",
            ),
            (
                "received fatal alert: CertificateRequired",
                "client certificate",
                "--client-cert",
            ),
            (
                "received fatal alert: CertificateExpired",
                "not accept",
                "--client-cert",
            ),
            (
                "received corrupt message of type InvalidContentType",
                "use TLS",
                "http://",
            ),
            (
                "invalid peer certificate: BadSignature",
                "not accepted",
                "--ca-cert",
            ),
        ] {
            let trouble = TlsProblem::of(why).unwrap();
            let said = trouble.describe(why);
            assert!(said.contains(words), "{said}");
            assert!(trouble.hint.contains(hint), "{said}: {}", trouble.hint);
            assert_eq!(TlsProblem::of(&said), Some(trouble), "{said}");
        }
        assert_eq!(TlsProblem::of("connection refused"), None);
    }
}
