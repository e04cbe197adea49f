//! Reads secrets: credentials, and certificates that users supply. skep does not renew those.

use skep_manager::support::newest_secret;
use skep_objects::CERTIFICATE_LABEL;
use skep_objects::problems::{Problem, Subject};
use skep_objects::skep_v1::FrontCertificate;
use skep_objects::swarmkit::Secret;
use skep_store::{StoreObject as _, View};
use time::OffsetDateTime;

use super::leaf::Leaf;

pub(super) fn is_certificate(secret: &Secret) -> bool {
    secret.labels().contains_key(CERTIFICATE_LABEL)
}

/// Those that can be served, with the names of their secrets. The one that is valid for longest is the last.
pub(super) fn certificates(view: &View) -> Vec<(String, FrontCertificate)> {
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let secrets = view.secrets().filter(|secret| is_certificate(secret));
    let mut all: Vec<_> = secrets
        .filter_map(|secret| Some((secret.name(), read(secret).ok()?)))
        .collect();
    all.sort_by_key(|(_, (leaf, _))| (leaf.begin <= now, leaf.end));
    let served = |(name, (leaf, text)): (&str, (Leaf, &str))| {
        let certificate = FrontCertificate {
            names: leaf.names,
            chain: text.to_owned(),
            key: text.to_owned(),
            expires: leaf.end,
            ..FrontCertificate::default()
        };
        (name.to_owned(), certificate)
    };
    all.into_iter().map(served).collect()
}

/// A problem for each that cannot be served.
pub(super) fn problems(view: &View) -> impl Iterator<Item = Problem> {
    let secrets = view.secrets().filter(|secret| is_certificate(secret));
    secrets.filter_map(|secret| {
        Some(Problem {
            why: read(secret).err()?.to_owned(),
            check: "certificates".to_owned(),
            text: format!(
                "The certificate in the secret {} is not used",
                secret.name()
            ),
            advice: "remove the secret, and create it with the chain and its key in PEM".to_owned(),
            about: vec![Subject::new("secrets", &secret.id, secret.name())],
            ..Problem::default()
        })
    })
}

fn read(secret: &Secret) -> Result<(Leaf, &str), &'static str> {
    Leaf::with_key(secret.spec.as_ref().map_or(&[][..], |spec| &spec.data))
}

/// The id and the text of a secret's newest version.
pub(super) fn text<'a>(view: &'a View, name: &str) -> Option<(&'a str, String)> {
    let newest = newest_secret(view, name)?;
    Some((
        &newest.id,
        skep_objects::encoding::decode(&newest.spec.as_ref()?.data)
            .ok()?
            .into_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{Annotations, SecretSpec};
    use skep_store::{Store, Tx};

    use super::*;

    /// A certificate for these years and its key, as PEM.
    fn pair(begin: i32, end: i32) -> (String, String) {
        let mut params = rcgen::CertificateParams::new(["a.test".to_owned()]).unwrap();
        params.not_before = rcgen::date_time_ymd(begin, 1, 1);
        params.not_after = rcgen::date_time_ymd(end, 1, 1);
        let key = rcgen::KeyPair::generate().unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    #[tokio::test]
    async fn the_longest_valid_certificate_wins_and_broken_ones_are_problems() {
        let whole = |(chain, key): (String, String)| chain + &key;
        let store = Store::in_memory();
        for (name, text) in [
            ("a-renewed", whole(pair(2020, 2200))),
            ("b-old", whole(pair(2020, 2100))),
            ("c-future", whole(pair(2250, 2300))),
            ("mismatched", pair(2020, 2300).0 + &pair(2020, 2300).1),
            ("no-key", pair(2020, 2300).0),
            ("no-pem", "text".to_owned()),
        ] {
            let secret = Secret {
                id: name.to_owned(),
                spec: Some(SecretSpec {
                    annotations: Some(Annotations {
                        name: name.to_owned(),
                        labels: [(CERTIFICATE_LABEL.to_owned(), String::new())].into(),
                        ..Annotations::default()
                    }),
                    data: text.into_bytes(),
                    ..SecretSpec::default()
                }),
                ..Secret::default()
            };
            store
                .update(|tx: &mut Tx| tx.create_secret(secret))
                .await
                .unwrap();
        }
        let view = store.view();
        let served: Vec<String> = certificates(&view).into_iter().map(|it| it.0).collect();
        assert_eq!(served, ["c-future", "b-old", "a-renewed"]);
        let mut broken: Vec<String> = problems(&view).map(|it| it.about[0].name.clone()).collect();
        broken.sort();
        assert_eq!(broken, ["mismatched", "no-key", "no-pem"]);
    }
}
