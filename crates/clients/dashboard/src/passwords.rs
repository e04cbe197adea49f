//! Password hashing and verification.

use argon2::{Argon2, PasswordHash, PasswordHasher as _, PasswordVerifier as _};
use skep_client::CliError;

const MIN_PASSWORD_LENGTH: usize = 8;

/// Hashes a password. Takes about 50 ms and 19 MiB, by design.
pub fn hash(password: &str) -> Result<String, CliError> {
    if password.chars().count() < MIN_PASSWORD_LENGTH {
        return Err(CliError::new(format!(
            "the password must have at least {MIN_PASSWORD_LENGTH} characters"
        )));
    }
    match Argon2::default().hash_password(password.as_bytes()) {
        Ok(hash) => Ok(hash.to_string()),
        Err(error) => Err(CliError::new(error.to_string())),
    }
}

/// Whether a password is the one that was hashed.
pub(crate) fn is_right(password: &str, hash: &str) -> bool {
    PasswordHash::new(hash).is_ok_and(|hash| {
        let argon2 = Argon2::default();
        argon2.verify_password(password.as_bytes(), &hash).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hashed_and_checked() {
        let kept = hash("correct horse").unwrap();
        assert!(kept.starts_with("$argon2id$"));
        assert!(is_right("correct horse", &kept));
        assert!(!is_right("correct horsf", &kept) && !is_right("x", "nonsense"));
        assert!(hash("short").unwrap_err().message.contains("8 characters"));
    }

    /// Version 0.2.0 hashed with argon2 0.5.
    #[test]
    fn a_hash_of_an_earlier_release_is_accepted() {
        let kept = "$argon2id$v=19$m=19456,t=2,p=1$MDEyMzQ1Njc4OWFiY2RlZg$\
                    rk2Mi3E4dgRMg0fHaYaptWVZRKqs//6b6k3/nntqGJk";
        assert!(is_right("correct horse", kept));
        assert!(!is_right("correct horsf", kept));
    }
}
