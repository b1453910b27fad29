//! Describes HTML pages that are returned instead of Weaviate's replies, such as a login page or the error page of a
//! proxy.

use crate::weaviate::http::text::sanitize_and_truncate;

/// The hint for a gateway's own 403 on a way that has worked.
pub(in crate::weaviate) const FIREWALL_HINT: &str = "a firewall may refuse a request for its content or its size; \
     try a smaller --batch-size, or a direct address of the server";
/// The hint for a gateway's own 403 at the first contact.
pub(super) const CLOSED_GATEWAY_HINT: &str = "check that the gateway or firewall admits this machine and its credentials, \
     or use a direct address of the server";

/// A description of the page; `None` if the text is not an HTML page.
pub(in crate::weaviate) fn describe(text: &str) -> Option<String> {
    let start: String = text.trim_start().chars().take(4_096).collect();
    let lower = start.to_ascii_lowercase();
    let is_page = ["<!doctype html", "<html", "<head", "<body"]
        .iter()
        .any(|tag| lower.starts_with(tag))
        || lower.starts_with('<') && lower.contains("<html");
    if !is_page {
        return None;
    }
    let title = title(&start, &lower);
    let called = title
        .as_ref()
        .map_or(String::new(), |title| format!(" titled `{title}`"));
    Some(if is_login_page(&lower) {
        format!("a login page{called}")
    } else {
        format!("a web page{called}, probably from a proxy or a load balancer")
    })
}

fn is_login_page(lower: &str) -> bool {
    const SIGNS: [&str; 7] = [
        "type=\"password\"",
        "type='password'",
        "type=password",
        "log in",
        "login",
        "sign in",
        "single sign-on",
    ];
    SIGNS.iter().any(|sign| lower.contains(sign))
}

/// The title of an HTML page. `lower` is the same text in lower case, so positions in it are valid in `text`.
fn title(text: &str, lower: &str) -> Option<String> {
    let open = lower.find("<title")?;
    let begin = open + lower[open..].find('>')? + 1;
    let end = begin + lower[begin..].find("</title")?;
    let title = sanitize_and_truncate(&text[begin..end]);
    (!title.is_empty()).then_some(title)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_described_by_its_purpose_and_title() {
        let proxy = ", probably from a proxy or a load balancer";
        for (text, words) in [
            (
                "<html><head><title>Sign in</title>",
                "a login page titled `Sign in`".to_owned(),
            ),
            (
                " <!DOCTYPE html>\n<form><input type=\"password\">",
                "a login page".to_owned(),
            ),
            (
                "<HTML><TITLE lang=en>502 Bad\nGateway</TITLE>",
                format!("a web page titled `502 Bad Gateway`{proxy}"),
            ),
            ("<html><title></title>", format!("a web page{proxy}")),
            ("<html><title>Zur\u{fc}ck", format!("a web page{proxy}")),
            (
                "<?xml version=\"1.0\"?><html>",
                format!("a web page{proxy}"),
            ),
        ] {
            assert_eq!(describe(text).as_ref(), Some(&words), "{text}");
        }
        for other in [
            "",
            "{\"html\":\"<html>\"}",
            "<Error><Code>1</Code></Error>",
            "no <html> here",
        ] {
            assert_eq!(describe(other), None, "{other}");
        }
    }
}
