//! The CORS options of the `headers` middleware.

use skep_middleware::table::{Cors, Middleware};

use super::options::Options;

pub(super) fn read(options: &mut Options<'_>) -> Result<Option<Middleware>, String> {
    options.text("addvaryheader");
    let max_age = options.text("accesscontrolmaxage").map(str::parse);
    let cors = Cors {
        origins: options.list("accesscontrolalloworiginlist"),
        origin_patterns: options.list("accesscontrolalloworiginlistregex"),
        methods: options.list("accesscontrolallowmethods"),
        headers: options.list("accesscontrolallowheaders"),
        exposed: options.list("accesscontrolexposeheaders"),
        with_credentials: options.is_true("accesscontrolallowcredentials")?,
        max_age_seconds: max_age
            .transpose()
            .map_err(|_| "accesscontrolmaxage is not a number")?,
    };
    Ok((cors != Cors::default()).then_some(Middleware::Cors(cors)))
}
