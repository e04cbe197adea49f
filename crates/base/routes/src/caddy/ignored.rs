//! The settings that skep ignores, because they neither restrict access nor change what a service receives.

use super::tree::Directive;

/// Whether a directive of a site, or of a `handle` in it, is ignored.
pub(super) fn is_ignored(directive: &Directive) -> bool {
    matches!(
        directive.name.as_str(),
        "log" | "log_append" | "log_name" | "log_skip" | "skip_log" | "tracing"
    )
}

/// Whether an option of `reverse_proxy` is ignored.
pub(super) fn is_ignored_option(option: &Directive) -> bool {
    let argument = option.words.first().map_or("", String::as_str);
    match option.name.as_str() {
        // Bodies are never buffered, and a change of the routes closes no stream.
        "flush_interval" | "request_buffers" | "response_buffers" | "stream_close_delay"
        | "stream_timeout" => true,
        "lb_retries" | "lb_retry_match" | "lb_try_duration" | "lb_try_interval"
        | "verbose_logs" => true,
        // The swarm decides which tasks get requests.
        "fail_duration" | "max_fails" | "unhealthy_latency" | "unhealthy_status" => true,
        name if name.starts_with("health_") => true,
        // The other policies keep a client on one task, which a service may rely on.
        "lb_policy" => matches!(
            argument,
            "least_conn" | "random" | "random_choose" | "round_robin"
        ),
        "transport" => argument == "http" && option.children().all(is_connection_tuning),
        _ => false,
    }
}

fn is_connection_tuning(setting: &Directive) -> bool {
    let name = setting.name.as_str();
    name.ends_with("_timeout") || name.ends_with("_buffer") || name.starts_with("keepalive")
}
