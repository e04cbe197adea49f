//! The query parameters that a viewer may send to the engine.
//!
//! A parameter can make a read-only route show secrets, so only reviewed ones are forwarded. Others are dropped rather
//! than refused, because clients send obsolete parameters that engines ignore.

use url::form_urlencoded;

/// The reviewed parameters of a route. `filters` only narrows a response, so every route has it.
pub(crate) fn parameters(route: &str) -> Vec<&'static str> {
    let names = match route {
        "GET events" => "since until",
        "GET system/df" => "type verbose",
        "GET system/figures" => "container service host now day month",
        "GET logs" => "service task grep stdout stderr since until tail follow",
        "GET routes/traffic" => "service",
        "GET services" => "status",
        "GET services/*" => "insertDefaults",
        "GET stacks/*/automation" | "GET stacks/*/releases/*" => "after",
        "GET networks/*" => "scope verbose",
        "GET images/json" => "all digests shared-size manifests identity",
        "GET images/**/json" => "manifests platform",
        "GET images/**/history" => "platform",
        "GET containers/json" => "all limit size",
        "GET containers/**/json" => "size",
        "GET containers/**/stats" => "stream one-shot",
        "GET containers/**/logs" | "GET services/*/logs" | "GET tasks/*/logs" => {
            "stdout stderr since until tail follow timestamps details"
        }
        _ => "",
    };
    names.split_whitespace().chain(["filters"]).collect()
}

/// The query with only its reviewed parameters, re-encoded so that the engine cannot split it differently.
pub(crate) fn restrict(route: &str, query: &str) -> String {
    let allowed = parameters(route);
    let pairs = form_urlencoded::parse(query.as_bytes());
    let pairs = pairs.filter(|(name, _)| allowed.contains(&&**name));
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish()
}

/// Options of `ps` can print the environment. They are refused, because dropping them would return other columns than
/// the user asked for. `-ef` is the default.
pub(crate) fn has_ps_options(query: &str) -> bool {
    form_urlencoded::parse(query.as_bytes())
        .any(|(name, value)| name == "ps_args" && !matches!(&*value, "" | "-ef"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reviewed_parameters_are_forwarded() {
        for (route, sent, forwarded) in [
            ("GET containers/json", "%61ll=1&trunc_cmd=0", "all=1"),
            ("GET containers/**/top", "ps_args=e&all=1", ""),
            (
                "GET containers/**/top",
                "filters=;ps_args=e",
                "filters=%3Bps_args%3De",
            ),
            ("GET system/df", "type=a&type=b%20c", "type=a&type=b+c"),
            ("GET new", "all=1", ""),
        ] {
            assert_eq!(restrict(route, sent), forwarded, "{route}?{sent}");
        }
    }

    #[test]
    fn only_the_default_options_of_ps_are_accepted() {
        for query in ["ps_args=e", "ps%5Fargs=e", "ps_args=&ps_args=-ef+e"] {
            assert!(has_ps_options(query), "{query}");
        }
        for query in ["", "ps_args=", "ps_args=-ef"] {
            assert!(!has_ps_options(query), "{query}");
        }
    }
}
