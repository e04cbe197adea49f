use super::*;

fn kind(text: &str) -> DestinationKind {
    Destination::parse(text).unwrap().kind
}

#[test]
fn a_bucket_is_given_with_or_without_its_server() {
    let check = |text: &str, endpoint: Option<&str>, name: &str, prefix: &str| {
        let expect = Bucket {
            endpoint: endpoint.map(str::to_owned),
            name: name.to_owned(),
            prefix: prefix.to_owned(),
        };
        assert_eq!(kind(text), DestinationKind::S3(expect), "{text}");
    };
    check("s3://backups", None, "backups", "");
    check("s3://backups/host1/", None, "backups", "host1");
    check(
        "s3:s3.example.com/b/p/q",
        Some("https://s3.example.com"),
        "b",
        "p/q",
    );
    check("s3:http://[::1]:9000/b", Some("http://[::1]:9000"), "b", "");
}

#[test]
fn a_folder_of_another_host_is_relative_to_its_home_or_not() {
    let check = |text: &str, host: &str, port: Option<u16>, path: &str| {
        let expect = SshFolder {
            host: host.to_owned(),
            port,
            path: path.to_owned(),
        };
        assert_eq!(kind(text), DestinationKind::Sftp(expect), "{text}");
    };
    check("sftp:u@nas:backups", "u@nas", None, "backups");
    check("sftp:nas:/srv/b", "nas", None, "/srv/b");
    check("sftp://u@nas:2222//srv/b", "u@nas", Some(2222), "/srv/b");
    check("sftp://u@[::1]:22/b", "u@::1", Some(22), "b");
    check("sftp://u@[::1]/b", "u@::1", None, "b");
}

#[test]
fn an_invalid_destination_is_refused() {
    assert_eq!(kind("/srv/b"), DestinationKind::Folder("/srv/b".into()));
    for text in [
        "",
        "b",
        "s3:",
        "s3://",
        "s3:/b",
        "s3:ftp://x/b",
        "sftp:",
        "sftp:nas",
        "sftp:-oX:b",
        "sftp://h:x/b",
    ] {
        assert!(Destination::parse(text).is_err(), "{text}");
    }
}

#[test]
fn a_file_of_credentials_has_only_known_names_and_no_error_shows_a_line() {
    let read =
        Credentials::parse("# keys\nexport AWS_REGION=eu\n\nRESTIC_PASSWORD=\"a=b\"\n").unwrap();
    assert_eq!(read.get("RESTIC_PASSWORD"), Some("a=b"));
    assert_eq!(format!("{read:?}"), r#"{"AWS_REGION", "RESTIC_PASSWORD"}"#);
    let error = Credentials::parse("AWS_REGION=eu\nhunter2\n")
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("line 2 sets none of ") && !error.contains("hunter2"),
        "{error}"
    );
}
