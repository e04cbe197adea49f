//! The error of a certificate order, classified by the CA's problem type (RFC 8555, 6.7).

use instant_acme::{Error, Problem};

#[derive(Debug, Default)]
pub(super) struct OrderError {
    pub message: String,
    pub is_rate_limited: bool,
    pub is_account_refused: bool,
}

impl OrderError {
    /// An error with the types of these problems and their subproblems.
    pub fn of_problems(message: String, problems: &[Problem]) -> Self {
        let has = |name: &str| {
            let subproblems = problems.iter().flat_map(|it| &it.subproblems);
            let types = problems.iter().map(|it| &it.r#type);
            let mut types = types.chain(subproblems.map(|it| &it.r#type)).flatten();
            types.any(|urn| urn.rsplit(':').next() == Some(name))
        };
        Self {
            message,
            is_rate_limited: has("rateLimited"),
            is_account_refused: has("accountDoesNotExist") || has("unauthorized"),
        }
    }

    /// Prefixes the message with the URL of the CA's directory.
    pub fn at(mut self, directory: &str) -> Self {
        self.message = format!("{directory}: {}", self.message);
        self
    }
}

impl From<Error> for OrderError {
    fn from(error: Error) -> Self {
        match error {
            Error::Api(problem) => Self::of_problems(problem.to_string(), &[problem]),
            other => other.to_string().into(),
        }
    }
}

impl From<String> for OrderError {
    fn from(message: String) -> Self {
        Self {
            message,
            ..Self::default()
        }
    }
}

impl From<&str> for OrderError {
    fn from(message: &str) -> Self {
        message.to_owned().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_of_a_problem_counts_and_its_detail_does_not() {
        let classify = |name: &str| {
            let error = OrderError::from(Error::Api(Problem {
                r#type: Some(format!("urn:ietf:params:acme:error:{name}")),
                detail: Some("rateLimited.unauthorized.example.com".to_owned()),
                status: None,
                subproblems: Vec::new(),
            }));
            (error.is_rate_limited, error.is_account_refused)
        };
        assert_eq!(classify("rateLimited"), (true, false));
        assert_eq!(classify("unauthorized"), (false, true));
        assert_eq!(classify("accountDoesNotExist"), (false, true));
        assert_eq!(classify("rejectedIdentifier"), (false, false));
    }
}
